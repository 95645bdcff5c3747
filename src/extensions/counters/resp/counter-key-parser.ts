import type { RespCall } from '../../../endpoint/resp-command.ts'
import { type ErrorReply, respError } from '../../../endpoint/resp-reply.ts'
import type { Operation } from '../../../model/security/access-control.ts'
import type { Permission } from '../../../model/security/permissions.ts'
import { counterMachineKey, validateCounterName } from '../counter-name.ts'

/** The counter namespace for Redis keys without a `namespace:` prefix. */
const DEFAULT_NAMESPACE = 'default'
/** The maximum number of parsed Redis keys to cache. Most commands use a small set of keys. */
const CACHED_KEYS_MAX = 1_000

/** The counter that a Redis key refers to. */
export interface ParsedCounterKey {
  readonly namespace: string
  readonly name: string
  /** The partition that owns the counter. */
  readonly partition: number
}

/**
 * Parses and caches Redis keys of the form `namespace:name`. A key without a colon names a counter in the
 * `default` namespace.
 */
export class CounterKeyParser {
  #cache = new Map<string, ParsedCounterKey>()
  readonly #partitionOf: (key: string) => number

  constructor(partitionOf: (key: string) => number) {
    this.#partitionOf = partitionOf
  }

  /** Parses the argument at `index` as a counter key. Returns a Redis error if the key is invalid. */
  parse(call: RespCall, index: number): ParsedCounterKey | ErrorReply {
    const key = call.text(index)
    const cached = this.#cache.get(key)
    if (cached !== undefined) return cached
    const namespace = namespaceOf(key)
    const name = key.slice(key.indexOf(':') + 1)
    const error = validateCounterName(namespace, name)
    if (error !== null)
      return respError(`ERR invalid counter key (expected namespace:name or name): ${error}`)
    if (this.#cache.size === CACHED_KEYS_MAX) this.#cache = new Map()
    const counter = { namespace, name, partition: this.#partitionOf(counterMachineKey(namespace, name)) }
    this.#cache.set(key, counter)
    return counter
  }
}

function namespaceOf(key: string): string {
  const colon = key.indexOf(':')
  return colon < 0 ? DEFAULT_NAMESPACE : key.slice(0, colon)
}

/**
 * Returns a function that lists the permissions a Redis command needs for its key arguments in the index
 * range [`from`, `end`). Counter ACLs apply per namespace.
 */
export function keyPermissions(
  operation: Operation,
  from = 0,
  end = Number.POSITIVE_INFINITY,
): (call: RespCall) => readonly Permission[] {
  return (call) => {
    // Most commands have one key, which needs no set.
    if (Math.min(end, call.count) === from + 1)
      return [{ operation, type: 'counter', name: namespaceOf(call.text(from)) }]
    const namespaces = new Set<string>()
    for (let index = from; index < Math.min(end, call.count); index++)
      namespaces.add(namespaceOf(call.text(index)))
    return [...namespaces].map((name) => ({ operation, type: 'counter', name }))
  }
}
