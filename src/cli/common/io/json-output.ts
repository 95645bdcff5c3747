import { stringifyJson } from '../../../base/exact-json.ts'

/** The names of the fields of `Value` that are not in snake_case. The keys of a `Record` are data, and pass. */
export type MisnamedFields<Value> = 0 extends 1 & Value
  ? never
  : Value extends readonly (infer Item)[]
    ? MisnamedFields<Item>
    : Value extends object
      ? [keyof Value] extends [never]
        ? 'the fields of an untyped object'
        : { [Key in keyof Value & string]: MisnamedKey<Key> | MisnamedFields<Value[Key]> }[keyof Value &
            string]
      : never

type MisnamedKey<Key extends string> = string extends Key ? never : Key extends Lowercase<Key> ? never : Key

/** A parameter of type `Value & SnakeCaseOnly<Value>` rejects a value that has a camelCase field at any depth. */
export type SnakeCaseOnly<Value> = unknown extends Value
  ? never
  : [MisnamedFields<Value>] extends [never]
    ? unknown
    : { readonly rename_to_snake_case: MisnamedFields<Value> }

/** Serializes a command's JSON output, without a newline. A field that is not in snake_case does not compile. */
export function formatJson<Value>(value: Value & SnakeCaseOnly<Value>): string {
  return stringifyJson(value)
}

type SnakeCaseName<Name> = Name extends `${infer First}${infer Rest}`
  ? `${First extends Lowercase<First> ? First : `_${Lowercase<First>}`}${SnakeCaseName<Rest>}`
  : Name

/** The result of `toSnakeCase`. */
export type SnakeCased<Value> = Value extends string | number
  ? Value
  : Value extends readonly (infer Item)[]
    ? SnakeCased<Item>[]
    : {
        [Key in keyof Value as string extends Key
          ? 'Data passed to toSnakeCase'
          : SnakeCaseName<Key>]: SnakeCased<Value[Key]>
      }

/**
 * Renames the fields of plain objects, at any depth. Add maps whose keys are data, such as configs, to the result
 * instead: `formatJson` rejects a `Record` that this function has converted.
 */
export function toSnakeCase<Value>(value: Value): SnakeCased<Value>
export function toSnakeCase(value: unknown): unknown {
  if (typeof value !== 'object' || value === null || 'toJSON' in value) return value
  if (Array.isArray(value)) return value.map(toSnakeCase)
  return Object.fromEntries(
    Object.entries(value).map(([name, field]) => [
      name.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`),
      toSnakeCase(field),
    ]),
  )
}
