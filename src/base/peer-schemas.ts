import type { Uuid } from './uuid.ts'

const TEXT_LENGTH_MAX = 500
const UUID_LENGTH = 16

/** Returns whether `value` is a string of at most `lengthMax` characters. */
export function isBoundedString(value: unknown, lengthMax: number): value is string {
  return typeof value === 'string' && value.length <= lengthMax
}

/** Returns whether `value` is a safe integer of at least `min`. */
export function isIntegerAtLeast(value: unknown, min: number): value is number {
  return Number.isSafeInteger(value) && (value as number) >= min
}

/** Returns whether `value` is a `Uuid`: a string of 16 one-byte characters. */
export function isUuid(value: unknown): value is Uuid {
  if (typeof value !== 'string' || value.length !== UUID_LENGTH) return false
  for (let index = 0; index < UUID_LENGTH; index++) if (value.charCodeAt(index) > 0xff) return false
  return true
}

/** Truncates a message from a peer for use in errors and logs. Returns '' if `value` is not a string. */
export function truncatePeerMessage(value: unknown): string {
  return typeof value === 'string' ? value.slice(0, TEXT_LENGTH_MAX) : ''
}

/** Like `truncatePeerMessage`, but for a message from another cluster, whose control characters become spaces. */
export function printablePeerMessage(value: unknown): string {
  return truncatePeerMessage(value).replace(/\p{Cc}/gu, ' ')
}

/** A type guard that validates an untrusted MessagePack value, from another broker or the metadata log. */
export type PeerSchema<Type> = (value: unknown) => value is Type

/** The type of the values that a `PeerSchema` accepts. */
export type Infer<Schema> = Schema extends PeerSchema<infer Type> ? Readonly<Type> : never

/* Schemas are composed from these combinators, so the compiler reports any field that is not validated. */

/** A schema that accepts any value. The code that uses the value must validate it. */
export const anyValue: PeerSchema<unknown> = (_value): _value is unknown => true

export const booleanValue: PeerSchema<boolean> = (value) => typeof value === 'boolean'

export function boundedString(lengthMax: number): PeerSchema<string> {
  return (value) => isBoundedString(value, lengthMax)
}

/** Returns a schema for integers from `min` to `max`, inclusive. */
export function integerInRange(min: number, max = Number.MAX_SAFE_INTEGER): PeerSchema<number> {
  return (value): value is number => isIntegerAtLeast(value, min) && value <= max
}

export function oneOf<const Literal>(...literals: readonly Literal[]): PeerSchema<Literal> {
  return (value): value is Literal => literals.includes(value as Literal)
}

export function nullOr<Type>(schema: PeerSchema<Type>): PeerSchema<Type | null> {
  return (value): value is Type | null => value === null || schema(value)
}

/** Returns a schema for arrays of at most `lengthMax` elements that match `schema`. */
export function listOf<Type>(schema: PeerSchema<Type>, lengthMax: number): PeerSchema<readonly Type[]> {
  return (value): value is readonly Type[] =>
    Array.isArray(value) && value.length <= lengthMax && value.every((element) => schema(element))
}

/** Returns a schema for a response that has exactly one result for each of a request's `items`. */
export function onePerItem<Type>(
  schema: PeerSchema<Type>,
  items: readonly unknown[],
): PeerSchema<readonly Type[]> {
  const isList = listOf(schema, items.length)
  return (value): value is readonly Type[] => isList(value) && value.length === items.length
}

/** Returns a schema for a field that may be absent. */
export function optional<Type>(schema: PeerSchema<Type>): PeerSchema<Type | undefined> {
  return either(oneOf(undefined), schema)
}

/** Returns a schema for arrays that have exactly one element for each of `schemas`. */
export function tupleOf<Tuple extends readonly unknown[]>(
  ...schemas: { [Index in keyof Tuple]: PeerSchema<Tuple[Index]> }
): PeerSchema<Readonly<Tuple>> {
  return (value): value is Tuple =>
    Array.isArray(value) &&
    value.length === schemas.length &&
    schemas.every((schema, index) => schema(value[index]))
}

/**
 * Returns a schema for objects with these fields. Extra fields are allowed, because a later release may add
 * some.
 */
export function objectOf<Type extends object>(
  fields: {
    readonly [Name in keyof Type]-?: PeerSchema<Type[Name]>
  },
): PeerSchema<Type> {
  const schemas = Object.entries(fields) as [string, PeerSchema<unknown>][]
  return (value): value is Type => {
    if (typeof value !== 'object' || value === null || Array.isArray(value)) return false
    return schemas.every(([name, schema]) => schema((value as Record<string, unknown>)[name]))
  }
}

/** Returns a schema that accepts a value if `first` or `second` accepts it. */
export function either<First, Second>(
  first: PeerSchema<First>,
  second: PeerSchema<Second>,
): PeerSchema<First | Second> {
  return (value): value is First | Second => first(value) || second(value)
}
