import type { ByteString } from '../../../endpoint/resp-reply.ts'
import type { Hash, List, SortedSet, UnorderedSet, Value } from '../store/values.ts'
import { type CommandContext, CommandError } from './command.ts'

/** The value of each type that the TYPE command reports. */
export interface ValuesByType {
  string: ByteString
  hash: Hash
  list: List
  set: UnorderedSet
  zset: SortedSet
}

const WRONG_TYPE = new CommandError('WRONGTYPE Operation against a key holding the wrong kind of value')

/** Returns the name that the TYPE command reports. */
export function typeOf(value: Value | undefined): keyof ValuesByType | 'none' {
  return typeof value === 'string' ? 'string' : (value?.type ?? 'none')
}

/** Returns the value of a key, or undefined if it is missing. Throws `CommandError` if it has another type. */
export function lookUp<Type extends keyof ValuesByType>(
  context: Pick<CommandContext, 'store'>,
  key: ByteString,
  type: Type,
): ValuesByType[Type] | undefined {
  const value = context.store.get(key)
  if (value !== undefined && typeOf(value) !== type) throw WRONG_TYPE
  return value as ValuesByType[Type] | undefined
}
