/** JSON Schema keywords that constrain or annotate a value without changing its type. */
const IGNORED_KEYWORDS = new Set([
  'contentMediaType',
  'default',
  'description',
  'exclusiveMinimum',
  'format',
  'maxItems',
  'maxLength',
  'maxProperties',
  'maximum',
  'minItems',
  'minLength',
  'minProperties',
  'minimum',
  'pattern',
  'propertyNames',
  'required',
  'x-duration',
])
const PRIMITIVES: Readonly<Record<string, string>> = {
  boolean: 'boolean',
  integer: 'number',
  null: 'null',
  number: 'number',
  string: 'string',
}

interface Schema {
  readonly $ref?: string
  readonly type?: string | readonly string[]
  readonly enum?: readonly unknown[]
  readonly const?: unknown
  readonly anyOf?: readonly Schema[]
  readonly items?: Schema
  readonly properties?: Readonly<Record<string, Schema>>
  readonly required?: readonly string[]
  readonly additionalProperties?: boolean | Schema
  readonly description?: string | undefined
  readonly 'x-also'?: Schema
}

/**
 * Converts JSON Schemas to TypeScript types. Supports the keywords that the HTTP API uses, and throws for
 * others.
 */
export class SchemaTypes {
  of(schema: Schema): string {
    const { 'x-also': also, ...first } = schema
    return also === undefined ? this.#ofOne(first) : `${this.#ofOne(first)} | ${this.of(also)}`
  }

  #ofOne(schema: Schema): string {
    const {
      $ref,
      type,
      enum: values,
      const: value,
      anyOf,
      items,
      properties,
      additionalProperties,
      ...rest
    } = schema
    const unknown = Object.keys(rest).filter((keyword) => !IGNORED_KEYWORDS.has(keyword))
    if (unknown.length > 0) throw new Error(`unsupported JSON Schema keywords: ${unknown.join(', ')}`)
    if ($ref !== undefined) return $ref.replace('#/components/schemas/', '')
    if (values !== undefined) return values.map((one) => JSON.stringify(one)).join(' | ')
    if (value !== undefined) return JSON.stringify(value)
    if (anyOf !== undefined) return anyOf.map((one) => this.of(one)).join(' | ')
    const types = type === undefined ? [] : [type].flat()
    return types.length === 0 ? 'unknown' : types.map((one) => this.#ofType(one, schema)).join(' | ')
  }

  #ofType(type: string, schema: Schema): string {
    if (type === 'array') return `(${this.of(schema.items ?? {})})[]`
    if (type !== 'object') return PRIMITIVES[type]!
    const { properties = {}, required = [], additionalProperties } = schema
    const members = Object.entries(properties).map(([name, member]) =>
      this.member(name, member, required.includes(name)),
    )
    const hasProperties = members.length > 0
    const indexType =
      typeof additionalProperties === 'object' && !hasProperties ? this.of(additionalProperties) : 'unknown'
    // With named properties the index type is `unknown`, because an index signature must cover them too.
    if (!hasProperties || additionalProperties === true) members.push(`[name: string]: ${indexType}`)
    return `{\n${members.join('\n')}\n}`
  }

  /** A member of an object type. */
  member(name: string, schema: Schema, isRequired: boolean): string {
    return `${this.comment(schema.description)}${JSON.stringify(name)}${isRequired ? '' : '?'}: ${this.of(schema)}`
  }

  comment(text: string | undefined): string {
    return text === undefined ? '' : `/** ${text.replaceAll('*/', '*\\/')} */\n`
  }
}
