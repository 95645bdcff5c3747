import { groupBy } from '../../../base/collections.ts'
import type { Environment } from '../../../base/environment.ts'
import { SerialQueue } from '../../../base/serial-queue.ts'
import { TimeSlice } from '../../../base/time-slice.ts'
import { sleep } from '../../../base/timing.ts'
import { batchNextOffset } from '../../../protocol/record-batch.ts'
import { decodeRecords } from '../../../protocol/records.ts'
import type { MachineLog } from '../../machine-log.ts'
import type { Rejected } from '../../pending-requests.ts'
import { decodeValueBlock } from '../adapter/adapter-event.ts'
import type { StoredValue, ValueReader, ValueText, ValueWrite } from '../service-machine.ts'
import { textOf, type ValueBlock } from './value-block.ts'
import { ValueCache } from './value-cache.ts'

/** Connects a `ValueStore` to the log, state machine and timers of one service partition. */
interface ValueStoreOptions {
  readonly log: MachineLog
  readonly environment: Environment
  readonly cacheBytes: number
  /** Returns the size of the values that the state machine still needs. */
  readonly storedBytes: () => number
  /** Returns the offset of a key's current value, or undefined if it has none. */
  offsetOf(key: number): number | undefined
  /** Stores values synchronously, and resolves to whether they were committed. */
  write(values: readonly ValueWrite[]): Promise<boolean>
  /** Fires a timer synchronously. Returns false if the state machine is too busy. */
  fire(timerId: number): boolean
  reschedule(timerId: number, delayMs: number): void
}

/** A value that must be read from the log. */
interface CacheMiss {
  readonly key: number
  readonly offset: number
  readonly isOptional?: boolean
  readonly value: { text: ValueText | null; isUnreadable?: true }
}

interface LocatedValue extends ValueWrite {
  readonly offset: number
}

/** The size of a read after a cache miss. A FIFO queue needs the values that follow next. */
const READ_AHEAD_BYTES = 64 * 1024
const SCAN_BYTES_MIN = 256 * 1024
const SCAN_BYTES_MAX = 8 * 1024 * 1024
/** The bytes to scan for each byte that clients add. If the scan falls behind, the log grows without limit. */
const SCAN_FACTOR = 4
/** The estimated size of the events that accompany a value in the log. */
const VALUE_EVENT_BYTES = 128
/** The values to relocate per commit, which takes a few milliseconds. */
const COPY_VALUES_MAX = 2_048
const COPY_BYTES_MAX = 512 * 1024
/** While disk space is low, relocation waits until no more than this remains to be copied. */
const LOW_SPACE_COPY_BYTES_MAX = 16 * 1024 * 1024
const RETRY_MS = 1_000

/**
 * Reads the values that a state machine keeps in its log, and relocates them before a checkpoint trims the
 * log (ADR 63). The state machine holds the only index: the offset of each key's value.
 */
export class ValueStore implements ValueReader {
  readonly #options: ValueStoreOptions
  readonly #cache: ValueCache
  /** Requests take turns to read, so each finds what the others have cached. */
  readonly #reads = new SerialQueue()
  /** The loads in progress. The log must not be trimmed under them. */
  readonly #loads = new Set<Promise<boolean>>()
  /** The cache misses of the current command that are not being loaded yet. */
  #misses: CacheMiss[] = []
  /** The loads that the replies of the current command wait for. */
  #commandLoads: Promise<boolean>[] = []
  /** The keys that each timer waits for, in firing order. */
  readonly #waitingTimers = new Map<number, readonly number[]>()
  /** The values of the timer that is firing again. The cache may have dropped them already. */
  #timerValues: readonly CacheMiss[] = []
  /** The estimated growth of the log since the scan's last read. */
  #addedBytes = 0
  #hasValues = false
  #isClosed = false

  constructor(options: ValueStoreOptions) {
    this.#options = options
    this.#cache = new ValueCache(options.log, options.cacheBytes, options.environment)
  }

  /** Registers a block that was replayed or is about to be appended. Only the latter is cached. */
  add(block: ValueBlock, offset: number): void {
    this.#hasValues = true
    this.#addedBytes += block.bytes.length + block.keys.length * VALUE_EVENT_BYTES
    if (offset >= this.#options.log.endOffset) this.#cache.add([[offset, block]])
  }

  /** Starts a command or query, whose replies do not wait for the values of earlier ones. */
  beginCommand(): void {
    if (!this.hasMisses) return
    this.#misses = []
    this.#commandLoads = []
  }

  /** Whether the current command has read a value that is not cached. */
  get hasMisses(): boolean {
    return this.#misses.length > 0 || this.#commandLoads.length > 0
  }

  readonly readValue = (key: number, isOptional?: boolean): StoredValue =>
    this.#lookUp(key, this.#misses, isOptional)

  readonly tryReadValues = (keys: readonly number[], timerId: number) => {
    const misses: CacheMiss[] = []
    const texts = keys.map((key) => this.#lookUp(key, misses).text)
    if (misses.length === 0) return texts
    const isIdle = this.#waitingTimers.size === 0
    this.#waitingTimers.set(timerId, keys)
    if (isIdle) void this.#serveTimers()
    return undefined
  }

  /** Resolves to `reply` when the values that the current command has read are filled in. */
  async whenLoaded<Reply>(reply: Reply): Promise<Reply | Rejected> {
    if (this.#misses.length > 0) this.#commandLoads.push(this.#load(this.#misses.splice(0)))
    return (await Promise.all(this.#commandLoads)).includes(false) ? { rejected: 'unavailable' } : reply
  }

  /** Copies the live values below `endOffset` to the end of the log. Yields until nothing needs the originals. */
  *relocateBefore(endOffset: number): Generator<null, void, undefined> {
    if (!this.#hasValues) return
    let isDone = false
    void this.#relocate(endOffset).then(() => (isDone = !this.#isClosed))
    while (!isDone) yield null
  }

  close(): void {
    this.#isClosed = true
    this.#cache.close()
  }

  #lookUp(key: number, misses: CacheMiss[], isOptional = false): StoredValue {
    const offset = this.#options.offsetOf(key)
    if (offset === undefined) return { text: null }
    const block = this.#cache.get(offset)
    if (block !== undefined) return { text: textOf(block, key) }
    const loaded = this.#timerValues.find((miss) => miss.key === key && miss.offset === offset)
    if (loaded !== undefined) return loaded.value
    const value = { text: null }
    misses.push({ key, offset, isOptional, value })
    return value
  }

  /** Fills in values. Resolves to false if a required value is unreadable. */
  #load(misses: CacheMiss[]): Promise<boolean> {
    const load = this.#fill(misses).finally(() => this.#loads.delete(load))
    this.#loads.add(load)
    return load
  }

  async #fill(misses: CacheMiss[]): Promise<boolean> {
    misses.sort((a, b) => a.offset - b.offset)
    for (const [offset, inBlock] of groupBy(misses, (miss) => miss.offset)) {
      const block = this.#cache.get(offset) ?? (await this.#reads.run(() => this.#fetch(offset)))
      if (block === 'lost') continue
      for (const { key, isOptional, value } of inBlock)
        if (block !== 'unreadable') value.text = textOf(block, key)
        else if (isOptional && !this.#isClosed) value.isUnreadable = true
        else return false
    }
    return true
  }

  /** Reads a block and caches its neighbours. A block is lost only if an operator has accepted data loss. */
  async #fetch(offset: number): Promise<ValueBlock | 'unreadable' | 'lost'> {
    const cached = this.#cache.get(offset)
    if (cached !== undefined) return cached
    if (offset < this.#options.log.startOffset) return this.#isClosed ? 'unreadable' : 'lost'
    const read = await this.#readBlocks(offset, READ_AHEAD_BYTES)
    if (read === null) return 'unreadable'
    this.#cache.add(read.blocks)
    return this.#cache.get(offset) ?? 'lost'
  }

  async #readBlocks(fromOffset: number, bytesMax: number) {
    if (this.#isClosed) return null
    const batches = await this.#options.log.read(fromOffset, bytesMax)
    if (batches.length === 0 || this.#isClosed) return null
    const blocks = new Map<number, ValueBlock>()
    for (const batch of batches)
      for (const record of decodeRecords(batch)) {
        const block = decodeValueBlock(record)
        if (block !== null) blocks.set(record.offset, block)
      }
    return { blocks, endOffset: batchNextOffset(batches.at(-1)!, 0) }
  }

  /** Loads the values of one waiting timer at a time, and fires it again. */
  async #serveTimers(): Promise<void> {
    const { environment, offsetOf, fire, reschedule } = this.#options
    const timeSlice = new TimeSlice(environment)
    for (const [timerId, keys] of this.#waitingTimers) {
      if (timeSlice.isExpired) await timeSlice.next()
      const values = keys.map((key) => ({ key, offset: offsetOf(key) ?? -1, value: { text: null } }))
      const isLoaded = await this.#load(values)
      if (this.#isClosed) return
      this.#timerValues = values
      this.#waitingTimers.set(timerId, [])
      const isServed = isLoaded && fire(timerId) && this.#waitingTimers.get(timerId)!.length === 0
      this.#timerValues = []
      this.#waitingTimers.delete(timerId)
      if (!isServed) reschedule(timerId, RETRY_MS)
    }
  }

  /** Collects live values across reads, so that a log with few of them needs few commits. */
  async #relocate(endOffset: number): Promise<void> {
    const live: LocatedValue[] = []
    let liveBytes = 0
    for await (const blocks of this.#scan(endOffset))
      for (const [offset, block] of blocks)
        for (const key of block.keys) {
          if (offset >= endOffset || this.#options.offsetOf(key) !== offset) continue
          const text = textOf(block, key)!
          live.push({ key, offset, text })
          liveBytes += Buffer.byteLength(text)
          if (live.length < COPY_VALUES_MAX && liveBytes < COPY_BYTES_MAX) continue
          await this.#copy(live.splice(0))
          liveBytes = 0
        }
    await this.#copy(live)
    await Promise.all(this.#loads)
  }

  /** Scans the log in order, like the cleaner of a log-structured file system. Retries until it succeeds. */
  async *#scan(endOffset: number): AsyncGenerator<ReadonlyMap<number, ValueBlock>> {
    const { log, storedBytes, environment } = this.#options
    this.#addedBytes = 0
    for (let offset = log.startOffset; offset < endOffset && !this.#isClosed; ) {
      // The previous checkpoint's trim can take effect late, because it waits for an fsync.
      offset = Math.max(offset, log.startOffset)
      const readBytes = Math.min(SCAN_BYTES_MAX, SCAN_BYTES_MIN + SCAN_FACTOR * this.#addedBytes)
      this.#addedBytes = 0
      const mayFillDisk = log.isLowOnSpace && storedBytes() > LOW_SPACE_COPY_BYTES_MAX
      const read = mayFillDisk ? null : await this.#readBlocks(offset, readBytes)
      if (read !== null) {
        yield read.blocks
        offset = read.endOffset
      } else if (!this.#isClosed) await sleep(environment, RETRY_MS)
    }
  }

  /** Appends the values that are still live. Retries until it succeeds. */
  async #copy(values: readonly LocatedValue[]): Promise<void> {
    const { offsetOf, write, environment } = this.#options
    while (!this.#isClosed) {
      // No `await` may separate this check from the write, or the copy could replace a newer value.
      const live = values.filter(({ key, offset }) => offsetOf(key) === offset)
      if (live.length === 0) return
      // Only the writes of clients speed up the scan.
      const addedBytes = this.#addedBytes
      const committed = write(live)
      this.#addedBytes = addedBytes
      if ((await committed) || this.#isClosed) return
      await sleep(environment, RETRY_MS)
    }
  }
}
