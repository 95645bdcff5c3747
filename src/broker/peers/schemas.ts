/** A type guard that validates an untrusted value from another broker. */
export type PeerSchema<Type> = (value: unknown) => value is Type

/* Schemas are composed from these combinators, so the compiler reports any field that is not validated. */

/** A schema that accepts any value. The code that uses the value must validate it. */
export const anyValue: PeerSchema<unknown> = (_value): _value is unknown => true

export const booleanValue: PeerSchema<boolean> = (value) => typeof value === 'boolean'

export function boundedString(lengthMax: number): PeerSchema<string> {
  return (value): value is string => typeof value === 'string' && value.length <= lengthMax
}

/** Returns a schema for integers from `min` to `max`, inclusive. */
export function integerInRange(min: number, max = Number.MAX_SAFE_INTEGER): PeerSchema<number> {
  return (value): value is number =>
    Number.isSafeInteger(value) && min <= Number(value) && Number(value) <= max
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

/** Returns a schema for two-element tuples. */
export function pairOf<First, Second>(
  first: PeerSchema<First>,
  second: PeerSchema<Second>,
): PeerSchema<readonly [First, Second]> {
  return (value): value is readonly [First, Second] =>
    Array.isArray(value) && value.length === 2 && first(value[0]) && second(value[1])
}

/** Returns a schema for three-element tuples. */
export function tripleOf<First, Second, Third>(
  first: PeerSchema<First>,
  second: PeerSchema<Second>,
  third: PeerSchema<Third>,
): PeerSchema<readonly [First, Second, Third]> {
  return (value): value is readonly [First, Second, Third] =>
    Array.isArray(value) && value.length === 3 && first(value[0]) && second(value[1]) && third(value[2])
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
