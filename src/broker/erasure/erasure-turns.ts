import { rethrowAssertion } from '../../base/assert.ts'
import { getOrCreate } from '../../base/collections.ts'
import { messageOf } from '../../base/errors.ts'
import { LogThrottle } from '../../base/log-throttle.ts'
import type { LogLevel } from '../../base/logger.ts'
import { TimeSlice } from '../../base/time-slice.ts'
import { StorageError } from '../../storage/files/storage-error.ts'
import type { CopyObstacle, ErasureContext, ErasureRun } from './erasure-worker.ts'
import type { StoredErasure } from './stored-erasure.ts'

/** The I/O after which a turn should end. */
export const TURN_BYTES = 16 * 1024 * 1024
/** The turns that the requests of one owner can have in progress. With two, one slow turn does not stop the owner. */
const TURNS_PER_OWNER_MAX = 2
/** A request that waits for an item is logged after this time, and then at the interval. */
const LOG_DELAY_MS = 60_000
const LOG_INTERVAL_MS = 10 * 60_000

/** Why a request cannot continue with an item now. */
export interface Obstacle {
  /** For the log and the request's status. It must not contain a key. */
  readonly reason: string
  /** The pause before the request's next turn with the item. Default: until the next poll. */
  readonly retryMs?: number
}

/** The work that `ErasureTurns` schedules. An item is what one turn uses exclusively, such as a partition. */
interface TurnWork<Item> {
  /** How an exception in `check` or `take` is logged, and how long its item then gets no turn. */
  readonly failure: { readonly level: LogLevel; readonly message: string; readonly retryMs: number }
  /** Returns the items that a request may have work for. Items are compared by identity. */
  itemsOf(erasure: StoredErasure): Iterable<Item>
  /**
   * Returns whether a request needs a turn with an item, or `done` if this broker has no work for it. It is called at each
   * poll and before each turn.
   */
  check(item: Item, erasure: StoredErasure): 'done' | 'due' | Obstacle
  /**
   * Does a bounded part of a request's work, and may serve other requests of `run.open` with it. Unless it resolves to an
   * obstacle, it must have made progress, because the next turn can follow at once.
   */
  take(item: Item, erasure: StoredErasure, run: ErasureRun): Promise<Obstacle | null>
  /** Returns the partition of an item, if it has one. */
  fieldsOf(item: Item): { readonly topic?: string; readonly partition?: number }
}

/** The items of one open request. */
interface RequestQueue<Item> {
  erasure: StoredErasure
  /** In the order of their turns. */
  readonly due: Set<Item>
  readonly waiting: Map<Item, { reason: string; retryAtMs: number; logAtMs: number }>
}

/** The open requests of one owner. */
interface OwnerQueue<Item> {
  /** By ID, in the order of their turns. */
  readonly requests: Map<string, RequestQueue<Item>>
  turnCount: number
}

/**
 * Runs one kind of erasure work so that no owner, request or item can hold up another. Owners run concurrently, the
 * requests of an owner take turns, and so do the items of a request. An exception or obstacle pauses only its item. The
 * limit on open requests bounds the number of owners.
 */
export class ErasureTurns<Item> {
  /** The number of turns that have ended with an exception. */
  failureCount = 0
  readonly #environment: ErasureContext['environment']
  readonly #work: TurnWork<Item>
  readonly #log: LogThrottle
  /** In the order in which they get an item that several need. */
  readonly #owners = new Map<string, OwnerQueue<Item>>()
  readonly #turns = new Map<Item, Promise<void>>()
  /** The items whose last turn has ended with an exception. */
  readonly #failures = new Map<Item, { readonly reason: string; readonly untilMs: number }>()
  readonly #timeSlice: TimeSlice
  #run: ErasureRun | null = null

  constructor({ environment, logger }: Pick<ErasureContext, 'environment' | 'logger'>, work: TurnWork<Item>) {
    this.#environment = environment
    this.#work = work
    this.#log = new LogThrottle(logger, environment)
    this.#timeSlice = new TimeSlice(environment)
  }

  /** Queues the work that is due, and forgets the requests that are no longer open. It does not wait for any turn. */
  async poll(run: ErasureRun): Promise<void> {
    this.#run = run
    for (const [item, { untilMs }] of this.#failures)
      if (untilMs <= this.#environment.monotonicMs()) this.#failures.delete(item)
    const timeSlice = new TimeSlice(this.#environment)
    for (const request of this.#updateRequests(run.open)) {
      const items = new Set(this.#work.itemsOf(request.erasure))
      for (const known of [request.due, request.waiting])
        for (const item of known.keys()) if (!items.has(item)) known.delete(item)
      for (const item of items)
        if (!request.due.has(item) && this.#isDue(request, item)) request.due.add(item)
      if (timeSlice.isExpired) await timeSlice.next()
    }
    this.#startTurns()
  }

  /** Resolves when the turns in progress have ended. No further one starts once `ErasureRun.isStopped` returns true. */
  async settled(): Promise<void> {
    await Promise.all(this.#turns.values())
  }

  /** Returns why a request cannot continue with some items. The list can also have items that it does not cover. */
  obstaclesOf({ owner, id }: StoredErasure): CopyObstacle[] {
    const waiting = this.#owners.get(owner)?.requests.get(id)?.waiting ?? []
    return [...this.#failures, ...waiting].map(([item, { reason }]) => {
      const { topic = null, partition = null } = this.#work.fieldsOf(item)
      return { topic, partition, reason }
    })
  }

  #updateRequests(open: readonly StoredErasure[]): RequestQueue<Item>[] {
    const current = new Set<RequestQueue<Item>>()
    for (const erasure of open) {
      const { requests } = getOrCreate(this.#owners, erasure.owner, () => ({
        requests: new Map(),
        turnCount: 0,
      }))
      const request = getOrCreate(requests, erasure.id, () => ({
        erasure,
        due: new Set<Item>(),
        waiting: new Map(),
      }))
      request.erasure = erasure
      current.add(request)
    }
    for (const [name, { requests, turnCount }] of this.#owners) {
      for (const [id, request] of requests) if (!current.has(request)) requests.delete(id)
      if (requests.size === 0 && turnCount === 0) this.#owners.delete(name)
    }
    return [...current]
  }

  #isDue(request: RequestQueue<Item>, item: Item): boolean {
    if (this.#failures.has(item)) return false
    let state: 'done' | 'due' | Obstacle
    try {
      state = this.#work.check(item, request.erasure)
    } catch (error) {
      this.#fail(request.erasure, item, error)
      return false
    }
    if (state === 'done') request.waiting.delete(item)
    else if (state !== 'due') this.#wait(request, item, state)
    if (state !== 'due') return false
    return (request.waiting.get(item)?.retryAtMs ?? 0) <= this.#environment.monotonicMs()
  }

  #wait({ erasure, waiting }: RequestQueue<Item>, item: Item, { reason, retryMs = 0 }: Obstacle): void {
    const nowMs = this.#environment.monotonicMs()
    const wait = getOrCreate(waiting, item, () => ({ reason, retryAtMs: 0, logAtMs: nowMs + LOG_DELAY_MS }))
    wait.reason = reason
    wait.retryAtMs = nowMs + retryMs
    if (nowMs < wait.logAtMs) return
    wait.logAtMs = nowMs + LOG_INTERVAL_MS
    this.#log.log('warn', 'erasure request is waiting', {
      id: erasure.id,
      ...this.#work.fieldsOf(item),
      reason,
    })
  }

  #startTurns(): void {
    if (this.#run!.isStopped()) return
    // Map iteration revisits an entry that has moved to the end.
    for (const [name, owner] of this.#owners)
      if (owner.turnCount < TURNS_PER_OWNER_MAX && this.#startTurn(owner)) moveToEnd(this.#owners, name)
  }

  /** Returns false if the owner has no item that is due and free. */
  #startTurn(owner: OwnerQueue<Item>): boolean {
    for (const [id, request] of owner.requests)
      for (const item of request.due) {
        if (this.#turns.has(item)) continue
        request.due.delete(item)
        if (!this.#isDue(request, item)) continue
        moveToEnd(owner.requests, id)
        owner.turnCount++
        const turn = this.#take(request, item).then(() => {
          owner.turnCount--
          this.#turns.delete(item)
          this.#startTurns()
        })
        this.#turns.set(item, turn)
        return true
      }
    return false
  }

  async #take(request: RequestQueue<Item>, item: Item): Promise<void> {
    const { erasure, due, waiting } = request
    const run = this.#run!
    try {
      const obstacle = await this.#work.take(item, erasure, run)
      // A poll during the turn can have queued the item.
      due.delete(item)
      if (obstacle !== null) this.#wait(request, item, obstacle)
      else {
        waiting.delete(item)
        due.add(item)
      }
    } catch (error) {
      this.#fail(erasure, item, error)
    }
    // Turns without I/O would otherwise follow each other without yielding to the event loop.
    if (this.#timeSlice.isExpired && !run.isStopped()) await this.#timeSlice.next()
  }

  #fail({ id }: StoredErasure, item: Item, error: unknown): void {
    rethrowAssertion(error)
    if (this.#run!.isStopped()) return
    const { level, message, retryMs } = this.#work.failure
    this.failureCount++
    this.#failures.set(item, { reason: messageOf(error), untilMs: this.#environment.monotonicMs() + retryMs })
    const path = error instanceof StorageError ? { path: error.path } : {}
    this.#log.log(level, message, { id, ...this.#work.fieldsOf(item), ...path, reason: messageOf(error) })
  }
}

function moveToEnd<Key, Value>(map: Map<Key, Value>, key: Key): void {
  const value = map.get(key)!
  map.delete(key)
  map.set(key, value)
}
