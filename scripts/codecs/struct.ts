import type { AnyField, Fields, Message, Versions } from '../../src/protocol/schema.ts'

export interface Range {
  readonly first: number
  readonly last: number
}

/** A message or nested struct. Each gets a generated type, default value, reader and writer. */
export interface Struct {
  readonly name: string
  readonly type: string
  readonly fields: Fields
  readonly range: Range
}

export interface Context {
  readonly message: Message
  readonly range: Range
  readonly flexible: Range | null
  readonly structs: Map<Fields, Struct>
  readonly needDefaultTest: Set<Fields>
}

export const SCALARS: Record<string, { type: string; zero: string; size: number }> = {
  bool: { type: 'boolean', zero: 'false', size: 1 },
  int8: { type: 'number', zero: '0', size: 1 },
  int16: { type: 'number', zero: '0', size: 2 },
  uint16: { type: 'number', zero: '0', size: 2 },
  int32: { type: 'number', zero: '0', size: 4 },
  int64: { type: 'number', zero: '0', size: 8 },
  float64: { type: 'number', zero: '0', size: 8 },
  uuid: { type: 'Uuid', zero: 'ZERO_UUID', size: 16 },
  string: { type: 'string', zero: "''", size: 0 },
  bytes: { type: 'Buffer', zero: 'EMPTY_BYTES', size: 0 },
  records: { type: 'Records', zero: 'EMPTY_BYTES', size: 0 },
}

export function parseRange(versions: Versions): Range {
  const [first, last] = versions.replace('+', '-Infinity').split('-')
  return { first: Number(first), last: Number(last ?? first) }
}

export function intersect(left: Range, right: Range): Range | null {
  const overlap = { first: Math.max(left.first, right.first), last: Math.min(left.last, right.last) }
  return overlap.first <= overlap.last ? overlap : null
}

export function rangeOf(field: AnyField, within: Range): Range {
  const range = intersect(field.versions ? parseRange(field.versions) : within, within)
  if (range === null) throw new Error(`field is not present in any version: ${JSON.stringify(field)}`)
  return range
}

export function nullableRange(field: AnyField, range: Range): Range | null {
  if (field.nullable === undefined) return null
  return field.nullable === true ? range : intersect(parseRange(field.nullable), range)
}

/**
 * Generates the test for `version` being in `range`, given that it is in `within`. May be a constant `true`
 * or `false`.
 */
export function condition(range: Range | null, within: Range): string {
  const overlap = range && intersect(range, within)
  if (!overlap) return 'false'
  if (overlap.first === overlap.last && overlap.last < within.last && overlap.first > within.first)
    return `version === ${overlap.first}`
  const tests: string[] = []
  if (overlap.first > within.first) tests.push(`version >= ${overlap.first}`)
  if (overlap.last < within.last) tests.push(`version <= ${overlap.last}`)
  return tests.join(' && ') || 'true'
}

export function ternary(test: string, yes: string, no: string): string {
  if (test === 'true' || yes === no) return yes
  return test === 'false' ? no : `${test} ? ${yes} : ${no}`
}

function singular(name: string): string {
  if (name.endsWith('ies')) return `${name.slice(0, -3)}y`
  return /[^su]s$/.test(name) ? name.slice(0, -1) : name
}

/** Returns a field's variable name in a reader, avoiding the reader's own locals. */
export function variable(name: string): string {
  return ['reader', 'version', 'flexible', 'tag', 'count', 'end', 'index'].includes(name)
    ? `${name}Field`
    : name
}

export function capitalize(name: string): string {
  return name.charAt(0).toUpperCase() + name.slice(1)
}

function structFields(field: AnyField): Fields | undefined {
  return field.type === 'array' ? field.element?.fields : field.fields
}

/**
 * Registers a struct and its nested structs, named by field path. A shared struct keeps its first name and
 * covers the versions of all its uses.
 */
export function collectStructs(context: Context, struct: Struct): void {
  const existing = context.structs.get(struct.fields)
  const range = existing
    ? {
        first: Math.min(existing.range.first, struct.range.first),
        last: Math.max(existing.range.last, struct.range.last),
      }
    : struct.range
  context.structs.set(struct.fields, { ...(existing ?? struct), range })
  for (const [name, field] of Object.entries(struct.fields)) {
    const fields = structFields(field)
    if (!fields) continue
    const owner = existing ?? struct
    const path = owner.name + capitalize(field.type === 'array' ? singular(name) : name)
    const nullable = field.nullable
      ? `NonNullable<${owner.name}PARAMETER['${name}']>`
      : `${owner.name}PARAMETER['${name}']`
    const type = field.type === 'array' ? `${nullable}[number]` : nullable
    collectStructs(context, { name: path, type, fields, range: rangeOf(field, range) })
  }
}

export function hasRecords(fields: Fields): boolean {
  return Object.values(fields).some((field) => {
    const inner = structFields(field)
    return field.type === 'records' || (inner !== undefined && hasRecords(inner))
  })
}

export function structOf(context: Context, fields: Fields): Struct {
  const struct = context.structs.get(fields)
  if (!struct) throw new Error('struct was not registered by collectStructs')
  return struct
}

export function typeName(struct: Struct, records: 'Buffer' | 'RecordsSource'): string {
  return hasRecords(struct.fields) ? `${struct.name}<${records}>` : struct.name
}

export function defaultValueOf(context: Context, field: AnyField): string {
  if (field.default === null) return 'null'
  if (field.type === 'array') return '[]'
  if (field.type === 'struct') return `default${structOf(context, field.fields!).name}()`
  if (field.type === 'records' && field.nullable) return 'null'
  if (field.default !== undefined)
    return typeof field.default === 'string' ? `'${field.default}'` : String(field.default)
  return SCALARS[field.type]!.zero
}

/** The type of a field's variable in a reader. */
export function variableType(context: Context, field: AnyField): string {
  const fields = structFields(field)
  const element = fields
    ? typeName(structOf(context, fields), 'Buffer')
    : SCALARS[(field.element ?? field).type]!.type
  const type = (element === 'Records' ? 'Buffer' : element) + (field.type === 'array' ? '[]' : '')
  return field.nullable ? `${type} | null` : type
}

/** Returns a struct's minimum encoded size across its versions. */
function bytesMin(context: Context, fields: Fields, range: Range): number {
  let least = Number.POSITIVE_INFINITY
  for (let version = range.first; version <= range.last; version++) {
    const at = { first: version, last: version }
    const flexible = context.flexible !== null && intersect(context.flexible, at) !== null
    let sum = flexible ? 1 : 0
    for (const field of Object.values(fields)) {
      if (field.tag === undefined && intersect(rangeOf(field, range), at))
        sum += fieldBytesMin(context, field, flexible, at)
    }
    least = Math.min(least, sum)
  }
  return Math.max(1, least)
}

function fieldBytesMin(context: Context, field: AnyField, flexible: boolean, at: Range): number {
  if (field.type === 'struct') return field.nullable ? 1 : bytesMin(context, field.fields!, at)
  if (field.type === 'string') return flexible && field.compact !== false ? 1 : 2
  if (field.type === 'array' || field.type === 'bytes' || field.type === 'records') return flexible ? 1 : 4
  return SCALARS[field.type]!.size
}

export function elementBytesMin(context: Context, field: AnyField, range: Range): number {
  const element = field.element!
  if (element.fields)
    return bytesMin(context, element.fields, intersect(range, structOf(context, element.fields).range)!)
  return SCALARS[element.type]!.size || (context.flexible && intersect(context.flexible, range) ? 1 : 2)
}

export function flexibleExpression(context: Context, within: Range, field?: AnyField): string {
  if (field?.compact === false) return 'false'
  const test = condition(context.flexible, within)
  return test === 'true' || test === 'false' ? test : 'flexible'
}

export function flexibleLine(context: Context, range: Range, body: readonly string[]): string[] {
  const used =
    flexibleExpression(context, range) === 'flexible' && body.some((line) => /\bflexible\b/.test(line))
  return used ? [`const flexible = ${condition(context.flexible, range)}`] : []
}

export function messageName(message: Message): string {
  return message.kind === 'request' || message.kind === 'response'
    ? message.name + capitalize(message.kind)
    : message.name
}

export function indent(lines: readonly string[]): string[] {
  return lines.map((line) => (line === '' ? line : `  ${line}`))
}
