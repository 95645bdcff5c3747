import type { Environment, Timer } from '../../base/environment.ts'

/**
 * A request that waits for a log to reach an offset. `onComplete` is called once, with 0 on success or a
 * Kafka error code.
 */
export interface OffsetWaiter {
  onComplete(errorCode: number): void
}

interface WaiterEntry {
  readonly endOffset: number
  readonly deadlineMs: number
  readonly waiter: OffsetWaiter
}

/**
 * The produce purgatory: a queue of requests that wait for a log to reach an offset. Appends arrive in offset
 * order, so the queue is naturally sorted. Waiters are completed synchronously when the log advances.
 */
export class OffsetWaiters {
  #queue: WaiterEntry[] = []
  #head = 0

  get count(): number {
    return this.#queue.length - this.#head
  }

  add(endOffset: number, deadlineMs: number, waiter: OffsetWaiter): void {
    const last = this.#queue.length - 1
    const entry = { endOffset, deadlineMs, waiter }
    if (last < this.#head || this.#queue[last]!.endOffset <= endOffset) {
      this.#queue.push(entry)
      return
    }
    // A retried batch waits for its original's offset. That is rare, so a linear search from the back is
    // enough.
    let index = last
    while (index >= this.#head && this.#queue[index]!.endOffset > endOffset) index--
    this.#queue.splice(index + 1, 0, entry)
  }

  /**
   * Completes the waiters up to `endOffset`. A non-zero `errorCode` reports an error even though the offset
   * was reached.
   */
  advance(endOffset: number, errorCode = 0): void {
    while (this.#head < this.#queue.length && this.#queue[this.#head]!.endOffset <= endOffset) {
      const { waiter } = this.#queue[this.#head]!
      this.#queue[this.#head++] = COMPLETED_ENTRY
      waiter.onComplete(errorCode)
    }
    if (this.#head === this.#queue.length) {
      this.#queue.length = 0
      this.#head = 0
    } else if (this.#head > 1024 && this.#head * 2 > this.#queue.length) {
      this.#queue.splice(0, this.#head)
      this.#head = 0
    }
  }

  /** Fails all waiters, for example because the partition was deleted or its disk has failed. */
  fail(errorCode: number): void {
    const failed = this.#queue.slice(this.#head)
    this.#queue.length = 0
    this.#head = 0
    for (const { waiter } of failed) waiter.onComplete(errorCode)
  }

  /** Fails the waiters beyond `endOffset`, whose batches may stay queued indefinitely. */
  failBeyond(endOffset: number, errorCode: number): void {
    let end = this.#queue.length
    while (end > this.#head && this.#queue[end - 1]!.endOffset > endOffset) end--
    if (end === this.#queue.length) return
    const failed = this.#queue.splice(end)
    for (const { waiter } of failed) waiter.onComplete(errorCode)
  }

  /** Fails the waiters whose deadline has passed. */
  expire(nowMs: number, errorCode: number): void {
    const expired: WaiterEntry[] = []
    const remaining: WaiterEntry[] = []
    for (let index = this.#head; index < this.#queue.length; index++) {
      const entry = this.#queue[index]!
      if (entry.deadlineMs <= nowMs) expired.push(entry)
      else remaining.push(entry)
    }
    if (expired.length === 0) return
    this.#queue = remaining
    this.#head = 0
    for (const { waiter } of expired) waiter.onComplete(errorCode)
  }
}

const COMPLETED_ENTRY: WaiterEntry = { endOffset: 0, deadlineMs: 0, waiter: { onComplete() {} } }

/**
 * A fetch that waits for data. Wakes once: when its partitions have enough new bytes, a partition's state
 * changes, or the wait times out. Holds no buffers, so the woken fetch reads its partitions again.
 */
export class DelayedFetch {
  #neededBytes: number
  #wake: (() => void) | null
  #timer: Timer | null = null
  #purgatories: FetchPurgatory[] = []

  constructor(neededBytes: number, wake: () => void) {
    this.#neededBytes = neededBytes
    this.#wake = wake
  }

  /** Starts the timeout. Must be called at most once. */
  start(environment: Environment, waitMs: number): void {
    if (this.#wake !== null) this.#timer = environment.setTimer(waitMs, () => this.wake())
  }

  watch(purgatory: FetchPurgatory): void {
    if (this.#wake === null) return
    purgatory.add(this)
    this.#purgatories.push(purgatory)
  }

  addBytes(bytes: number): void {
    this.#neededBytes -= bytes
    if (this.#neededBytes <= 0) this.wake()
  }

  wake(): void {
    const wake = this.#wake
    this.cancel()
    wake?.()
  }

  /** Stops waiting without waking the fetch, for example because its connection has closed. */
  cancel(): void {
    this.#wake = null
    this.#timer?.cancel()
    this.#timer = null
    for (const purgatory of this.#purgatories) purgatory.delete(this)
    this.#purgatories = []
  }
}

/** The delayed fetches that wait on one partition at one isolation level. */
export class FetchPurgatory {
  /** Counts the events that can wake a fetch. Read-only outside this class. */
  revision = 0
  /** Most partitions have one consumer, whose fetch comes and goes often. That is much slower in a set. */
  #first: DelayedFetch | null = null
  #others: Set<DelayedFetch> | null = null

  get count(): number {
    return (this.#first === null ? 0 : 1) + (this.#others?.size ?? 0)
  }

  add(delayedFetch: DelayedFetch): void {
    if (this.count === 0) this.#first = delayedFetch
    else if (this.#first !== delayedFetch)
      this.#others = (this.#others ?? new Set<DelayedFetch>()).add(delayedFetch)
  }

  delete(delayedFetch: DelayedFetch): void {
    if (this.#first === delayedFetch) this.#first = null
    else this.#others?.delete(delayedFetch)
  }

  addBytes(bytes: number): void {
    this.revision++
    const others = this.#others && [...this.#others]
    this.#first?.addBytes(bytes)
    if (others !== null) for (const delayedFetch of others) delayedFetch.addBytes(bytes)
  }

  wakeAll(): void {
    this.revision++
    for (const delayedFetch of [this.#first, ...(this.#others ?? [])]) delayedFetch?.wake()
  }
}
