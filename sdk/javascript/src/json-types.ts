type Unserializable = undefined | symbol | ((...parameters: never) => unknown)

/**
 * The type that a value has after `JSON.stringify` and `JSON.parse`, as a job's payload or result does. A `Date`
 * becomes a string, a `Map` or `Set` an empty object, and methods are lost. `undefined` becomes `null`, except in a
 * property, which is then missing.
 */
export type AsJson<Value> = Value extends string | number | boolean | null
  ? Value
  : Value extends { toJSON(): infer Json }
    ? AsJson<Json>
    : // biome-ignore lint/suspicious/noConfusingVoidType: the result type of a handler that returns nothing
      Value extends Unserializable | void
      ? null
      : Value extends object
        ? ObjectAsJson<Value>
        : Value

/** Unlike a mapped tuple, an array type is expanded only on use. Recursive types, such as that of any JSON value, need that. */
type ObjectAsJson<Value> = Value extends readonly [unknown, ...unknown[]]
  ? { [Index in keyof Value]: AsJson<Value[Index]> }
  : Value extends readonly (infer Item)[]
    ? AsJson<Item>[]
    : Value extends ReadonlyMap<unknown, unknown> | ReadonlySet<unknown> | RegExp
      ? Record<never, never>
      : { [Key in keyof Value as KeptKey<Key, Value[Key]>]: PropertyAsJson<Value[Key]> }

type KeptKey<Key, Value> = Value extends Unserializable ? never : Exclude<Key, symbol>

type PropertyAsJson<Value> = Value extends Unserializable ? undefined : AsJson<Value>
