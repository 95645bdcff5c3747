import type { AnyField } from '../../src/protocol/schema.ts'
import type { Context, Range, Struct } from './struct.ts'
import {
  condition,
  defaultValueOf,
  flexibleExpression,
  flexibleLine,
  indent,
  intersect,
  messageName,
  nullableRange,
  rangeOf,
  SCALARS,
  structOf,
  typeName,
} from './struct.ts'

/** Generates the test for a field having a non-default value. */
export function differs(context: Context, name: string, field: AnyField): string {
  const value = `value.${name}`
  if (defaultValueOf(context, field) === 'null') return `${value} !== null`
  const orNull = field.nullable ? `${value} === null || ` : ''
  if (field.type === 'array') return `${orNull}${value}.length !== 0`
  if (field.type === 'bytes' || field.type === 'records') return `${orNull}${value}.byteLength !== 0`
  if (field.type !== 'struct') return `${value} !== ${defaultValueOf(context, field)}`
  context.needDefaultTest.add(field.fields!)
  return `${orNull}!isDefault${structOf(context, field.fields!).name}(${value})`
}

function writeField(context: Context, name: string, field: AnyField, within: Range): string[] {
  const range = rangeOf(field, within)
  const test = condition(range, within)
  const throwStatement = `throw unwritable('${messageName(context.message)}', '${name}', version)`
  const body = writeValue(
    context,
    name,
    field,
    range,
    flexibleExpression(context, within, field),
    throwStatement,
  )
  if (test === 'true') return body
  const lines = body.length === 1 ? [`if (${test}) ${body[0]}`] : [`if (${test}) {`, ...indent(body), '}']
  if (field.ignorable) return lines
  const last = lines.pop()!
  if (body.length === 1)
    return [...lines, last, `else if (${differs(context, name, field)}) ${throwStatement}`]
  return [...lines, `} else if (${differs(context, name, field)}) ${throwStatement}`]
}

function writeValue(
  context: Context,
  name: string,
  field: AnyField,
  range: Range,
  flexible: string,
  throwStatement: string,
): string[] {
  const value = `value.${name}`
  const nullable = condition(nullableRange(field, range), range)
  const guard =
    field.nullable && nullable !== 'true'
      ? [`if (${value} === null && !(${nullable})) ${throwStatement}`]
      : []
  if (field.type === 'array') {
    const element = field.element!
    const each = element.fields
      ? `for (const element of ${value}) write${structOf(context, element.fields).name}(writer, version, element)`
      : `writer.${element.type}Array(${value}${element.type === 'string' ? `, ${flexible}` : ''})`
    const count = field.nullable ? `${value} === null ? -1 : ${value}.length` : `${value}.length`
    return [
      ...guard,
      `writer.arrayCount(${count}, ${flexible})`,
      field.nullable ? `if (${value} !== null) ${each}` : each,
    ]
  }
  if (field.type === 'struct') {
    const write = `write${structOf(context, field.fields!).name}(writer, version, ${value})`
    if (!field.nullable) return [write]
    const present = field.tag === undefined ? 'present' : 'taggedPresent'
    return [`writer.${present}(${value} !== null)`, `if (${value} !== null) ${write}`]
  }
  const flexibleArgument = ['string', 'bytes', 'records'].includes(field.type) ? `, ${flexible}` : ''
  const method = field.type === 'int16' && name === 'errorCode' ? 'errorCode' : field.type
  return [...guard, `writer.${method}(${value}${flexibleArgument})`]
}

function writeTags(context: Context, struct: Struct, tagged: readonly [string, AnyField][]): string[] {
  const within = intersect(context.flexible!, struct.range)!
  const sorted = [...tagged].sort(([, left], [, right]) => left.tag! - right.tag!)
  const lines: string[] = ['let tags = 0']
  const parts: string[] = []
  for (const [name, field] of sorted) {
    const present = condition(rangeOf(field, within), within)
    const different = differs(context, name, field)
    const guarded = different.includes('||') && present !== 'true' ? `(${different})` : different
    const test = present === 'true' ? different : `${present} && ${guarded}`
    const throwStatement = `throw unwritable('${messageName(context.message)}', '${name}', version)`
    const body = writeValue(context, name, field, rangeOf(field, within), 'true', throwStatement)
    const size = field.nullable ? 0 : (SCALARS[field.type]?.size ?? 0)
    lines.push(`if (${test}) tags++`)
    const content =
      size > 0
        ? [`writer.tag(${field.tag}, ${size})`, ...body]
        : [`const mark = writer.beginTag(${field.tag})`, ...body, 'writer.endTag(mark)']
    parts.push(`if (${test}) {`, ...indent(content), '}')
  }
  return [...lines, 'writer.unsignedVarint(tags)', ...parts]
}

/**
 * Generates checks that throw if a non-ignorable tagged field is set in a version that does not support it.
 */
function unsupportedTagChecks(
  context: Context,
  struct: Struct,
  tagged: readonly [string, AnyField][],
): string[] {
  return tagged.flatMap(([name, field]) => {
    const absent = condition(rangeOf(field, struct.range), struct.range)
    if (field.ignorable || absent === 'true') return []
    const different = differs(context, name, field)
    const guarded = different.includes('||') ? `(${different})` : different
    return [
      `if (!(${absent}) && ${guarded}) throw unwritable('${messageName(context.message)}', '${name}', version)`,
    ]
  })
}

/** Generates a struct's write function. */
export function writerSource(context: Context, struct: Struct, exported: boolean): string[] {
  const entries = Object.entries(struct.fields)
  const tagged = entries.filter(([, field]) => field.tag !== undefined)
  const body: string[] = []
  for (const [name, field] of entries) {
    if (field.tag === undefined) body.push(...writeField(context, name, field, struct.range))
  }
  const flexible = flexibleExpression(context, struct.range)
  body.push(...unsupportedTagChecks(context, struct, tagged))
  if (flexible !== 'false') {
    const section = tagged.length > 0 ? writeTags(context, struct, tagged) : ['writer.unsignedVarint(0)']
    if (flexible === 'true') body.push(...section)
    else if (section.length === 1) body.push(`if (flexible) ${section[0]}`)
    else body.push('if (flexible) {', ...indent(section), '}')
  }
  const lines = [...flexibleLine(context, struct.range, body), ...body]
  const parameterName = (name: string) =>
    lines.some((line) => new RegExp(`(?<!\\.)\\b${name}\\b`).test(line)) ? name : `_${name}`
  const type = typeName(struct, 'RecordsSource')
  const head = `function write${struct.name}(${parameterName('writer')}: Writer, ${parameterName('version')}: number, ${parameterName('value')}: ${type}): void {`
  return [(exported ? 'export ' : '') + head, ...indent(lines), '}', '']
}
