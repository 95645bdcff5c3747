type JsonValue =
  | string
  | number
  | boolean
  | null
  | readonly JsonValue[]
  | { readonly [name: string]: JsonValue | undefined }
/** The values that JSON omits from an object, although its type has them. */
type Omitted = symbol | ((...parameters: never) => unknown)
/** Built-in classes that the client rejects, because JSON would lose their content. */
type Opaque =
  | ReadonlyMap<unknown, unknown>
  | ReadonlySet<unknown>
  | RegExp
  | ArrayBufferLike
  | ArrayBufferView

/**
 * The type with which a value arrives as a job's payload or result. A `Date` becomes a string, a small `bigint` a
 * number, and methods are lost. `undefined` becomes `null`, except in a property, which is then missing. Getters are
 * lost too, but no type can show that.
 */
export type AsJson<Value> = Value extends JsonValue
  ? Value
  : Value extends { toJSON(): infer Json }
    ? AsJson<Json>
    : // biome-ignore lint/suspicious/noConfusingVoidType: the result type of a handler that returns nothing
      Value extends Omitted | undefined | void
      ? null
      : Value extends object
        ? ObjectAsJson<Value>
        : Value extends bigint
          ? number | bigint
          : Value

/** Unlike a mapped tuple, an array type is expanded only on use. Recursive types, such as that of any JSON value, need that. */
type ObjectAsJson<Value> = Value extends readonly [unknown, ...unknown[]]
  ? { [Index in keyof Value]: AsJson<Value[Index]> }
  : Value extends readonly (infer Item)[]
    ? AsJson<Item>[]
    : Value extends Opaque
      ? never
      : { [Key in keyof Value as KeptKey<Key, Value[Key]>]: PropertyAsJson<Value[Key]> }

type KeptKey<Key, Value> = Value extends Omitted ? never : Exclude<Key, symbol>

type PropertyAsJson<Value> = Value extends Omitted | undefined ? undefined : AsJson<Value>
