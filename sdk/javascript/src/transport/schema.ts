/** The JSON Schema keywords that the requests of a `Millrace` client use. `$ref` is a key of `SCHEMAS`. */
export interface Schema {
  readonly $ref?: string
  readonly type?: string | readonly string[]
  readonly anyOf?: readonly Schema[]
  readonly 'x-also'?: Schema
  readonly 'x-duration'?: { readonly words: readonly string[] }
  readonly enum?: readonly unknown[]
  readonly pattern?: string
  readonly items?: Schema
  readonly properties?: Readonly<Record<string, Schema>>
  readonly required?: readonly string[]
  readonly propertyNames?: Schema
  readonly additionalProperties?: boolean | Schema
  readonly exclusiveMinimum?: number
  readonly [bound: `${'min' | 'max'}${string}`]: number
}
