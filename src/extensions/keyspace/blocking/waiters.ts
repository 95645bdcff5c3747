import { getOrCreate, sumBy } from '../../../base/collections.ts'
import type { MemoryPool } from '../../../base/memory-pool.ts'
import {
  type ByteString,
  NULL_ARRAY,
  type Reply,
  textOf,
  toByteString,
} from '../../../endpoint/resp-reply.ts'
import { LimitError, type WorkMeter } from '../limit-error.ts'
import { qualifiedKey } from '../store/byte-strings.ts'
import { INTERNAL_DATABASE, type KeyStore, NO_DEADLINE } from '../store/key-store.ts'
import { checkLimit, KEY_BYTES_MAX } from '../store/limits.ts'
import { List } from '../store/values.ts'
import type { Leases } from './leases.ts'
import { BLOCKED, type WaiterId, type WaitRequest } from './messages.ts'

const WAITER_KEYS_MAX = 1_024
/** The memory of a waiter in the queues, and of each of its keys. The store charges for the record. */
const WAITER_BYTES = 400
const QUEUE_ENTRY_BYTES = 250
/** The cost of encoding, parsing and queueing a record, in µs, and the same for each of its keys. */
const WAITER_WORK = 15
const KEY_WORK = 1
const BYTES_PER_WORK = 512
/** The prefixes of a waiter's record, and of the list that holds its reserved element. */
const RECORD = 'w'
const ELEMENT = 'e'

/** A blocked client. It is stored as JSON. */
interface Waiter extends WaiterId {
  readonly user: string
  /** Increases with each new waiter in the cluster. */
  readonly order: number
  readonly database: number
  /** After a reservation, only the key that had the element. */
  readonly keys: readonly ByteString[]
  readonly isLeft: boolean
  /** Set once an element is reserved. `ttlMs` is the remaining life of its list at that time. */
  readonly reservation?: { readonly ttlMs: number | null }
}

/**
 * The clients that wait for a list element, on all brokers. The leader moves each new element into a reservation
 * for the client that has waited longest, and that client's broker then claims it.
 */
export class Waiters {
  readonly leases: Leases
  readonly #store: KeyStore
  readonly #memory: MemoryPool
  /** The committed records, by their key. */
  readonly #waiters = new Map<ByteString, Waiter>()
  /** The waiters without a reservation, oldest first, by `qualifiedKey`. */
  readonly #queues = new Map<ByteString, Set<Waiter>>()
  /** The keys of `#queues` that have changed. */
  readonly #changed = new Set<ByteString>()
  readonly #cancelled: WaiterId[] = []
  #nextOrder = 0

  /** Loads the waiters of a store that has been replayed. */
  constructor(store: KeyStore, memory: MemoryPool, leases: Leases) {
    this.leases = leases
    this.#store = store
    this.#memory = memory
    store.select(INTERNAL_DATABASE)
    const waiters = store.keysWithPrefix(RECORD).map((name) => this.#read(name)!)
    store.select(0)
    for (const waiter of waiters.sort((a, b) => a.order - b.order)) this.#index(waiter)
    for (const key of this.#queues.keys()) this.#changed.add(key)
  }

  get count(): number {
    return this.#waiters.size
  }

  /** Whether `step` must run before the next request. */
  get hasWork(): boolean {
    return this.#changed.size > 0 || this.#cancelled.length > 0
  }

  has(id: WaiterId): boolean {
    return this.#waiters.has(nameOf(RECORD, id))
  }

  /** Receives each committed change of the store. */
  onChange(database: number, key: ByteString): void {
    if (database === INTERNAL_DATABASE) {
      if (key[0] === RECORD) this.#reload(key)
    } else if (this.#queues.size > 0) {
      const qualified = qualifiedKey(database, key)
      if (this.#queues.has(qualified)) this.#changed.add(qualified)
    }
  }

  /** Adds a waiter for keys of the selected database, in the caller's transaction. Throws `LimitError`. */
  add({ sender, id, args }: WaitRequest, user: string, meter: WorkMeter): Reply {
    const keys = [...new Set(args.slice(1, -1))]
    checkLimit('the blocked command', keys.length, 'keys', WAITER_KEYS_MAX)
    for (const key of keys) checkLimit('the key', key.length, 'bytes', KEY_BYTES_MAX)
    meter.spend(workOf(keys))
    const { database } = this.#store
    this.#write({ sender, id, user, order: this.#nextOrder, database, keys, isLeft: args[0] === 'blpop' })
    return BLOCKED
  }

  /** Returns the reply for an existing waiter, and ends the waiter unless it stays blocked. Needs a transaction. */
  claim(request: WaitRequest, meter: WorkMeter): Reply {
    const waiter = this.#waiters.get(nameOf(RECORD, request))!
    meter.spend(workOf(waiter.keys))
    if (waiter.reservation === undefined && request.mayBlock) return BLOCKED
    const element = this.#delete(waiter)
    return element === undefined ? NULL_ARRAY : [waiter.keys[0]!, element]
  }

  /** Schedules the end of a waiter, which need not exist. The last one is cancelled first. */
  cancel(id: WaiterId): void {
    this.#cancelled.push(id)
  }

  /** Cancels or serves at most one waiter, in its own transaction. Returns the work in µs. */
  step(nowMs: number): number {
    const cancelled = this.#cancelled.pop()
    if (cancelled !== undefined) {
      const waiter = this.#waiters.get(nameOf(RECORD, cancelled))
      return waiter === undefined ? KEY_WORK : this.#transact(waiter, nowMs, () => this.#release(waiter))
    }
    const key = this.#changed.values().next().value!
    const waiter = this.#queues.get(key)?.values().next().value
    const work = waiter ? this.#transact(waiter, nowMs, () => this.#reserve(waiter, key.slice(1))) : KEY_WORK
    // The key keeps its position while it serves waiters.
    if (waiter === undefined || this.#queues.get(key)?.has(waiter)) this.#changed.delete(key)
    return work
  }

  #transact(waiter: Waiter, nowMs: number, change: () => void): number {
    const store = this.#store
    let work = workOf(waiter.keys)
    store.select(waiter.database)
    store.begin(waiter.user, nowMs, {
      spend(amount) {
        work += amount
      },
    })
    try {
      change()
      // The element only moves, and it must do so even if the keyspace is full.
      store.commit('unchecked')
    } catch (error) {
      // The list is full. The reservation stays, and its lease repeats the cancellation.
      if (!(error instanceof LimitError)) throw error
      // The rollback hides these bytes from the batch's own limit.
      work += store.pendingBytes / BYTES_PER_WORK
      store.rollback()
    }
    return work
  }

  #reserve(waiter: Waiter, key: ByteString): void {
    const store = this.#store
    const list = store.get(key)
    if (!(list instanceof List)) return
    const deadlineMs = store.deadlineOf(key)!
    const elements = store.splice(key, waiter.isLeft ? 0 : list.size - 1, 1)
    const ttlMs = deadlineMs === NO_DEADLINE ? null : deadlineMs - store.clockMs
    this.#write({ ...waiter, keys: [key], reservation: { ttlMs } })
    store.splice(nameOf(ELEMENT, waiter), 0, 0, elements)
  }

  /** Returns a reserved element to its end of the list, unless a value of another type has replaced the list. */
  #release(waiter: Waiter): void {
    const store = this.#store
    const element = this.#delete(waiter)
    if (element === undefined) return
    const key = waiter.keys[0]!
    store.select(waiter.database)
    const list = store.get(key)
    if (list !== undefined && !(list instanceof List)) return
    store.splice(key, waiter.isLeft ? 0 : (list?.size ?? 0), 0, [element])
    const { ttlMs } = waiter.reservation!
    if (list === undefined && ttlMs !== null) store.setDeadline(key, store.clockMs + ttlMs)
  }

  #write(waiter: Waiter): void {
    this.#store.select(INTERNAL_DATABASE)
    this.#store.setString(nameOf(RECORD, waiter), toByteString(JSON.stringify(waiter)))
  }

  /** Deletes a waiter's record, and returns its reserved element. */
  #delete(waiter: Waiter): ByteString | undefined {
    this.#store.select(INTERNAL_DATABASE)
    this.#store.delete(nameOf(RECORD, waiter))
    return this.#store.splice(nameOf(ELEMENT, waiter), 0, 1)[0]
  }

  #read(name: ByteString): Waiter | undefined {
    const { database } = this.#store
    this.#store.select(INTERNAL_DATABASE)
    const record = this.#store.get(name) as ByteString | undefined
    this.#store.select(database)
    return record === undefined ? undefined : JSON.parse(textOf(record))
  }

  #reload(name: ByteString): void {
    const previous = this.#waiters.get(name)
    if (previous !== undefined) this.#unindex(previous)
    const waiter = this.#read(name)
    if (waiter !== undefined) this.#index(waiter)
  }

  #index(waiter: Waiter): void {
    this.#waiters.set(nameOf(RECORD, waiter), waiter)
    this.#nextOrder = Math.max(this.#nextOrder, waiter.order + 1)
    this.#memory.of(waiter.user).add(bytesOf(waiter))
    this.leases.add(waiter, waiter.reservation !== undefined)
    for (const key of queueKeysOf(waiter)) getOrCreate(this.#queues, key, () => new Set()).add(waiter)
  }

  #unindex(waiter: Waiter): void {
    this.#waiters.delete(nameOf(RECORD, waiter))
    this.#memory.of(waiter.user).add(-bytesOf(waiter))
    this.leases.remove(waiter)
    for (const key of queueKeysOf(waiter)) {
      const queue = this.#queues.get(key)!
      queue.delete(waiter)
      if (queue.size === 0) this.#queues.delete(key)
    }
  }
}

function nameOf(prefix: string, { sender, id }: WaiterId): ByteString {
  return `${prefix}${sender} ${id}`
}

function queueKeysOf({ database, keys, reservation }: Waiter): ByteString[] {
  return reservation === undefined ? keys.map((key) => qualifiedKey(database, key)) : []
}

function bytesOf({ keys }: Waiter): number {
  return WAITER_BYTES + sumBy(keys, ({ length }) => QUEUE_ENTRY_BYTES + 2 * length)
}

function workOf(keys: readonly ByteString[]): number {
  return WAITER_WORK + sumBy(keys, ({ length }) => KEY_WORK + length / 32)
}
