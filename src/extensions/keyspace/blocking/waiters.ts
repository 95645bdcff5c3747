import { getOrCreate, sumBy } from '../../../base/collections.ts'
import type { MemoryPool } from '../../../base/memory-pool.ts'
import { type ByteString, type Reply, textOf, toByteString } from '../../../endpoint/resp-reply.ts'
import { type Element, type Pop, parsePop, replyOf, takeElement } from '../commands/blocking-pops.ts'
import { CommandError } from '../commands/command.ts'
import { typeOf } from '../commands/lookup.ts'
import { parseDouble } from '../commands/numbers.ts'
import { LimitError, type WorkMeter } from '../limit-error.ts'
import { qualifiedKey } from '../store/byte-strings.ts'
import { INTERNAL_DATABASE, type KeyStore, NO_DEADLINE } from '../store/key-store.ts'
import { checkLimit, KEY_BYTES_MAX } from '../store/limits.ts'
import type { SortedSet } from '../store/values.ts'
import type { Leases } from './leases.ts'
import { BLOCKED, type WaiterId, type WaitRequest } from './messages.ts'

/** An older broker would treat a waiter with a `type` or `destination` as one of BLPOP or BRPOP. */
const ALL_POPS_LEVEL = 2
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

/** A blocked client. It is stored as JSON. After a reservation, `keys` has only the key that had the element. */
interface Waiter extends WaiterId, Pop {
  readonly user: string
  /** Increases with each new waiter in the cluster. */
  readonly order: number
  readonly database: number
  /** Set once an element is reserved. `ttlMs` is the remaining life of its key at that time. */
  readonly reservation?: { readonly ttlMs: number | null }
}

/**
 * The clients that wait for an element, on all brokers. The leader moves each new element into a reservation
 * for the client that has waited longest, and that client's broker then claims it. As in Redis, a move takes effect
 * at once, so its reservation is only a copy of the element.
 */
export class Waiters {
  readonly leases: Leases
  readonly #store: KeyStore
  readonly #memory: MemoryPool
  /** The committed records, by their key. */
  readonly #waiters = new Map<ByteString, Waiter>()
  /** The waiters without a reservation, oldest first, by `queueKeyOf`. */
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
    } else if (this.#queues.size > 0)
      for (const type of ['list', 'zset'] as const) {
        const queueKey = queueKeyOf(type, database, key)
        if (this.#queues.has(queueKey)) this.#changed.add(queueKey)
      }
  }

  /** Adds a waiter for keys of the selected database, in the caller's transaction. Throws `LimitError`. */
  add({ sender, id, args }: WaitRequest, user: string, meter: WorkMeter): Reply {
    const pop = parsePop(args)
    if ((pop.type ?? pop.destination) !== undefined && this.#store.featureLevel < ALL_POPS_LEVEL)
      return {
        error: `ERR ${args[0]!.toUpperCase()} can wait only after the upgrade is finalized: run 'millrace cluster features --upgrade'`,
      }
    const keys = [...new Set(pop.keys)]
    checkLimit('the blocked command', keys.length, 'keys', WAITER_KEYS_MAX)
    for (const key of [...keys, pop.destination?.key ?? ''])
      checkLimit('the key', key.length, 'bytes', KEY_BYTES_MAX)
    meter.spend(workOf(keys))
    const { database } = this.#store
    this.#write({ sender, id, user, order: this.#nextOrder, database, ...pop, keys })
    return BLOCKED
  }

  /**
   * Returns the reply for an existing waiter, and ends the waiter unless it stays blocked. Returns undefined if it
   * ends without an element. Needs a transaction.
   */
  claim(request: WaitRequest, meter: WorkMeter): Reply | undefined {
    const waiter = this.#waiters.get(nameOf(RECORD, request))!
    meter.spend(workOf(waiter.keys))
    if (waiter.reservation === undefined && request.mayBlock) return BLOCKED
    const element = this.#delete(waiter)
    return element.length === 0 ? undefined : replyOf(waiter, waiter.keys[0]!, element)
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
    const work = waiter ? this.#serve(waiter, key.slice(2), nowMs) : KEY_WORK
    // The key keeps its position while it serves waiters.
    if (waiter === undefined || this.#queues.get(key)?.has(waiter)) this.#changed.delete(key)
    return work
  }

  #serve(waiter: Waiter, key: ByteString, nowMs: number): number {
    // If a move fails, the waiter gets an empty reservation. Its claim then runs the command, and gets the error.
    const wake = () => this.#write({ ...waiter, reservation: { ttlMs: null } })
    const reserve = () => this.#reserve(waiter, key)
    return this.#transact(waiter, nowMs, reserve, waiter.destination && wake)
  }

  /** Runs `change`. If there is a `fallback`, `change` must fit in memory, and `fallback` runs if it fails. */
  #transact(waiter: Waiter, nowMs: number, change: () => void, fallback?: () => void): number {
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
      // A popped element only changes its key, and it must do so even if the keyspace is full.
      store.commit(fallback ? 'checked' : 'unchecked')
    } catch (error) {
      // If a released element does not fit, the reservation stays, and its lease repeats the cancellation.
      if (!(error instanceof LimitError || error instanceof CommandError)) throw error
      // The rollback hides these bytes from the batch's own limit.
      work += store.pendingBytes / BYTES_PER_WORK
      store.rollback()
      if (fallback) work += this.#transact(waiter, nowMs, fallback)
    }
    return work
  }

  #reserve(waiter: Waiter, key: ByteString): void {
    const store = this.#store
    if (typeOf(store.get(key)) !== (waiter.type ?? 'list')) return
    const deadlineMs = store.deadlineOf(key)!
    const element = takeElement(store, key, waiter)
    const ttlMs = deadlineMs === NO_DEADLINE ? null : deadlineMs - store.clockMs
    this.#write({ ...waiter, keys: [key], reservation: { ttlMs } })
    store.splice(nameOf(ELEMENT, waiter), 0, 0, element)
  }

  /** Returns a popped element to its key, unless a value of another type has replaced it. */
  #release(waiter: Waiter): void {
    const store = this.#store
    const [item, score] = this.#delete(waiter)
    if (item === undefined || waiter.destination !== undefined) return
    const key = waiter.keys[0]!
    const value = store.get(key)
    if (value !== undefined && typeOf(value) !== (waiter.type ?? 'list')) return
    if (score === undefined) store.splice(key, waiter.isLeft ? 0 : Infinity, 0, [item])
    else if ((value as SortedSet | undefined)?.scoreOf(item) === undefined)
      store.setScore(key, item, parseDouble(score, 'round')!)
    const { ttlMs } = waiter.reservation!
    if (value === undefined && ttlMs !== null) store.setDeadline(key, store.clockMs + ttlMs)
  }

  #write(waiter: Waiter): void {
    this.#store.select(INTERNAL_DATABASE)
    this.#store.setString(nameOf(RECORD, waiter), toByteString(JSON.stringify(waiter)))
  }

  /** Deletes a waiter's record, selects its database, and returns its reserved element. */
  #delete(waiter: Waiter): Element {
    this.#store.select(INTERNAL_DATABASE)
    this.#store.delete(nameOf(RECORD, waiter))
    const element = this.#store.splice(nameOf(ELEMENT, waiter), 0, 2)
    this.#store.select(waiter.database)
    return element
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

/** Returns `key` after two characters. */
function queueKeyOf(type: 'list' | 'zset', database: number, key: ByteString): ByteString {
  return type[0] + qualifiedKey(database, key)
}

function queueKeysOf({ type, database, keys, reservation }: Waiter): ByteString[] {
  return reservation === undefined ? keys.map((key) => queueKeyOf(type ?? 'list', database, key)) : []
}

function bytesOf({ keys, destination }: Waiter): number {
  return (
    WAITER_BYTES +
    (destination?.key.length ?? 0) +
    sumBy(keys, ({ length }) => QUEUE_ENTRY_BYTES + 2 * length)
  )
}

function workOf(keys: readonly ByteString[]): number {
  return WAITER_WORK + sumBy(keys, ({ length }) => KEY_WORK + length / 32)
}
