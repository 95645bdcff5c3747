import type { AnyField } from '../../src/protocol/schema.ts'
import type { Context, Range, Struct } from './struct.ts'
import {
  capitalize,
  condition,
  defaultValueOf,
  elementBytesMin,
  flexibleExpression,
  flexibleLine,
  indent,
  intersect,
  nullableRange,
  rangeOf,
  structOf,
  ternary,
  typeName,
  variable,
  variableType,
} from './struct.ts'

/** The int32 fields that `Reader.id` reads. It also reads the elements of every int32 array. */
const ID_FIELD = /^(index|partition|partitionIndex|(partition|broker|node|leader)Id)$/

/**
 * Generates the statements that read a field. `target` is the left side of the assignment: `name` or `const
 * name`.
 */
// biome-ignore lint/complexity/noExcessiveCognitiveComplexity: listed in complexity-exemptions.ts
function readField(context: Context, name: string, field: AnyField, within: Range, target: string): string[] {
  const range = rangeOf(field, within)
  const test = field.tag === undefined ? condition(range, within) : 'true'
  const flexible = field.tag === undefined ? flexibleExpression(context, within, field) : 'true'
  const defaultValue = defaultValueOf(context, field)
  if (field.type === 'array') {
    const minimum = elementBytesMin(context, field, range)
    const call = (method: string) => `reader.${method}(${flexible}, ${minimum})`
    const nullable = condition(nullableRange(field, range), intersect(range, within)!)
    const present = ternary(nullable, call('nullableArrayCount'), call('arrayCount'))
    const nested = test !== 'true' && present.includes('?') ? `(${present})` : present
    const count = `${name}Count`
    const lines = [`const ${count} = ${ternary(test, nested, defaultValue === 'null' ? '-1' : '0')}`]
    const element = field.element!
    if (element.fields) {
      const struct = structOf(context, element.fields)
      const type = target.startsWith('const') ? `: ${variableType(context, field)}` : ''
      lines.push(`${target}${type} = ${field.nullable ? `${count} < 0 ? null : []` : '[]'}`)
      const list = variable(name) + (field.nullable ? '!' : '')
      lines.push(
        `for (let index = 0; index < ${count}; index++) ${list}.push(read${struct.name}(reader, version))`,
      )
    } else {
      const call = `reader.${element.type}Array(${count}${element.type === 'string' ? `, ${flexible}` : ''})`
      lines.push(`${target} = ${field.nullable ? `${count} < 0 ? null : ${call}` : call}`)
    }
    return lines
  }
  const isId = field.type === 'int32' && ID_FIELD.test(name)
  const value = isId ? 'reader.id()' : readValue(context, field, range, flexible, test)
  return [`${target} = ${ternary(test, value, defaultValue)}`]
}

function readValue(context: Context, field: AnyField, range: Range, flexible: string, test: string): string {
  const nullable = condition(nullableRange(field, range), range)
  let value: string
  if (field.type === 'struct') {
    const call = `read${structOf(context, field.fields!).name}(reader, version)`
    const present = field.tag === undefined ? 'reader.present()' : 'reader.taggedPresent()'
    value = nullable === 'false' ? call : `${present} ? ${call} : null`
  } else if (['string', 'bytes', 'records'].includes(field.type)) {
    const method = field.type === 'string' ? 'string' : 'bytes'
    value = ternary(
      nullable,
      `reader.nullable${capitalize(method)}(${flexible})`,
      `reader.${method}(${flexible})`,
    )
  } else {
    value = `reader.${field.type}()`
  }
  return test !== 'true' && value.includes('?') ? `(${value})` : value
}

/** Generates a struct's read function. */
export function readerSource(context: Context, struct: Struct, exported: boolean): string[] {
  const entries = Object.entries(struct.fields)
  const tagged = entries.filter(([, field]) => field.tag !== undefined)
  const body: string[] = []
  for (const [name, field] of tagged)
    body.push(`let ${variable(name)}: ${variableType(context, field)} = ${defaultValueOf(context, field)}`)
  for (const [name, field] of entries) {
    if (field.tag === undefined)
      body.push(...readField(context, name, field, struct.range, `const ${variable(name)}`))
  }
  const flexible = flexibleExpression(context, struct.range)
  if (flexible !== 'false') {
    const section = tagged.length > 0 ? readTags(context, struct, tagged) : ['reader.skipTags()']
    if (flexible === 'true') body.push(...section)
    else if (section.length === 1) body.push(`if (flexible) ${section[0]}`)
    else body.push('if (flexible) {', ...indent(section), '}')
  }
  const lines = [...flexibleLine(context, struct.range, body), ...body]
  const version = lines.some((line) => /\bversion\b/.test(line)) ? 'version' : '_version'
  const members = entries.map(([name]) => (variable(name) === name ? name : `${name}: ${variable(name)}`))
  const names = members.join(', ')
  const result =
    names.length > 90
      ? ['return {', ...members.map((member) => `  ${member},`), '}']
      : [`return { ${names} }`]
  const head = `function read${struct.name}(reader: Reader, ${version}: number): ${typeName(struct, 'Buffer')} {`
  return [(exported ? 'export ' : '') + head, ...indent([...lines, ...result]), '}', '']
}

function readTags(context: Context, struct: Struct, tagged: readonly [string, AnyField][]): string[] {
  const cases = tagged.flatMap(([name, field]) => {
    const range = rangeOf(field, struct.range)
    const known = condition(range, intersect(context.flexible!, struct.range)!)
    const body = readField(context, name, field, struct.range, variable(name))
    const guarded =
      known === 'true' ? body : [`if (${known}) {`, ...indent(body), '} else reader.position = end']
    return [`case ${field.tag}: {`, ...indent([...guarded, 'break']), '}']
  })
  return [
    'for (let count = reader.tagCount(); count > 0; count--) {',
    '  const tag = reader.unsignedVarint()',
    '  const end = reader.tagEnd()',
    '  switch (tag) {',
    ...indent(indent(cases)),
    '    default:',
    '      reader.position = end',
    '  }',
    '  reader.leaveTag(end)',
    '}',
  ]
}
