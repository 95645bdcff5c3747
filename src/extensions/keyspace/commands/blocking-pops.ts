import { type ByteString, NULL_ARRAY, type Reply } from '../../../endpoint/resp-reply.ts'
import type { KeyStore } from '../store/key-store.ts'
import { keyword } from './arguments.ts'
import { type Arguments, type Command, CommandError, command, MOVE, usage } from './command.ts'
import { move, toSide } from './lists.ts'
import { lookUp } from './lookup.ts'
import { formatDouble, parseDouble } from './numbers.ts'

/** A call of a blocking command, which pops from the first of its keys that exists. Waiters store these fields. */
export interface Pop {
  readonly keys: readonly ByteString[]
  /** The left end of a sorted set has the lowest score. */
  readonly isLeft: boolean
  /** Default: a list. */
  readonly type?: 'zset'
  /** The list that receives the element. */
  readonly destination?: { readonly key: ByteString; readonly isLeft: boolean }
}

/** A list item, or a member and its score. Empty if there is none. */
export type Element = readonly ByteString[]

const POP = { ...usage({ access: 'read-write', last: -2 }), isBlocking: true }

/** These commands never wait here. The waiting is in `../blocking/`. */
export const BLOCKING_COMMANDS: readonly Command[] = [
  command('BLPOP key [key ...] timeout', POP, popFirst),
  command('BRPOP key [key ...] timeout', POP, popFirst),
  command('BZPOPMIN key [key ...] timeout', POP, popFirst),
  command('BZPOPMAX key [key ...] timeout', POP, popFirst),
  command('BLMOVE source destination LEFT|RIGHT LEFT|RIGHT timeout', { ...MOVE, isBlocking: true }, popFirst),
  command('BRPOPLPUSH source destination timeout', { ...MOVE, isBlocking: true }, popFirst),
]

/** Converts a timeout in seconds, where 0 means none. The result is negative if the timeout is out of range. */
export function parseTimeoutMs(text: ByteString): number | undefined {
  const seconds = parseDouble(text, 'round')
  if (seconds === undefined) return undefined
  return seconds * 1_000 < 2 ** 63 ? Math.ceil(seconds * 1_000) : -1
}

/** Parses a call of a blocking command, apart from its timeout. Throws `CommandError`. */
export function parsePop(args: Arguments): Pop {
  const name = keyword(args[0])
  if (name === 'blmove' || name === 'brpoplpush') {
    const [from, to] = name === 'blmove' ? args.slice(3, 5).map(toSide) : ['right', 'left']
    return {
      keys: [args[1]!],
      isLeft: from === 'left',
      destination: { key: args[2]!, isLeft: to === 'left' },
    }
  }
  const pop = { keys: args.slice(1, -1), isLeft: name === 'blpop' || name === 'bzpopmin' }
  return name.startsWith('bz') ? { ...pop, type: 'zset' } : pop
}

/** Removes or moves one element of `key`. Throws `CommandError` if a key has the wrong type. */
export function takeElement(store: KeyStore, key: ByteString, { isLeft, type, destination }: Pop): Element {
  const value = lookUp({ store }, key, type ?? 'list')
  if (value === undefined) return []
  if (destination !== undefined)
    return [
      move(store, key, destination.key, isLeft ? 'left' : 'right', destination.isLeft ? 'left' : 'right')!,
    ]
  const index = isLeft ? 0 : value.size - 1
  if (value.type === 'list') return store.splice(key, index, 1)
  const element = [value.members.at(index)!, formatDouble(value.scores.at(index)!)]
  store.deleteRanks(key, index, index + 1)
  return element
}

/** Returns the reply to a call that has taken an element of `key`. */
export function replyOf(pop: Pop, key: ByteString, [item, score]: Element): Reply {
  if (pop.destination !== undefined) return item!
  return score === undefined ? [key, item!] : [key, item!, { double: score }]
}

function popFirst(args: Arguments, { store }: { store: KeyStore }): Reply {
  const pop = parsePop(args)
  const timeoutMs = parseTimeoutMs(args.at(-1)!)
  if (timeoutMs === undefined) throw new CommandError('ERR timeout is not a float or out of range')
  if (timeoutMs < 0) throw new CommandError('ERR timeout is negative')
  for (const key of pop.keys) {
    const element = takeElement(store, key, pop)
    if (element.length > 0) return replyOf(pop, key, element)
  }
  return pop.destination === undefined ? NULL_ARRAY : null
}
