import { rethrowAssertion } from '../../base/assert.ts'
import { ByteBudget } from '../../base/byte-budget.ts'
import { setNewest } from '../../base/collections.ts'
import type { Environment } from '../../base/environment.ts'
import { eraseBatches } from '../../storage/erasure/erase-records.ts'
import {
  BLOCK_BYTES,
  type Block,
  type BlockEntry,
  type ObjectHeader,
  type ObjectLocation,
  readBlock,
  readHeader,
} from './archive-object.ts'
import type { ArchiveStore } from './archive-store.ts'
import type { DownloadThrottle } from './download-throttle.ts'
import type { KeptErasures } from './kept-erasures.ts'

/** The memory for all downloaded blocks of a broker. */
export const READ_BUDGET_BYTES = 128 * 1024 * 1024
/** The part of the budget that one reader can hold. */
const READER_BYTES_MAX = READ_BUDGET_BYTES / 4
/** Charging small blocks for this size limits their number. */
const CHARGE_BYTES_MIN = 512 * 1024
/** Full blocks reuse buffers of this size, because allocating them causes frequent full garbage collections. */
const SPARE_BYTES = 1.3125 * BLOCK_BYTES
const SPARE_BUFFERS_MAX = 4
/** How many full blocks stay cached after they were read, for other readers. The buffers of the rest are reused. */
const FINISHED_BLOCKS_MAX = 4
const QUEUED_DOWNLOADS_MAX = 256
const HEADERS_MAX = 4096
/** A fetch of thousands of partitions would otherwise evict its own headers, and request them again in each pass. */
const READER_HEADER_DOWNLOADS_MAX = 16
/** How long a downloaded block is safe from eviction, unless it has been read to its end. */
const RESERVED_MS = 2_000
const IDLE_MS_MAX = 10_000
/** How long a failure is returned before the download is repeated. */
const FAILURE_MS = 1_000

/** A value, or a promise that resolves when the caller should request the value again. */
export type Attempt<Value> = Value | Promise<void>

/** Repeats `attempt` until it returns a value. */
export async function untilLoaded<Value>(attempt: () => Attempt<Value>): Promise<Value> {
  for (;;) {
    const result = attempt()
    if (!(result instanceof Promise)) return result
    await result
  }
}

/** The result of asynchronous work, for callers that must not wait for it. */
export class Download<Value> {
  /** Null until the work has succeeded. */
  value: Value | null = null
  /** Resolves when the work has succeeded or failed. */
  readonly settled: Promise<void>
  readonly #environment: Environment
  #failure: { readonly error: unknown } | null = null
  #settledAtMs = Number.POSITIVE_INFINITY

  constructor(environment: Environment, work: Promise<Value>) {
    this.#environment = environment
    this.settled = this.#await(work)
  }

  async #await(work: Promise<Value>): Promise<void> {
    try {
      this.value = await work
    } catch (error) {
      rethrowAssertion(error)
      this.#failure = { error }
    }
    this.#settledAtMs = this.#environment.monotonicMs()
  }

  /** The time since the work ended, which is negative while it runs. */
  get ageMs(): number {
    return this.#environment.monotonicMs() - this.#settledAtMs
  }

  /** Whether the work has failed, and should now be repeated. */
  get isExpired(): boolean {
    return this.#failure !== null && this.ageMs >= FAILURE_MS
  }

  /** @throws the error of the work */
  get(): Attempt<Value> {
    if (this.#failure !== null) throw this.#failure.error
    return this.value ?? this.settled
  }
}

type Erasures = Pick<KeptErasures, 'versionOf' | 'recordsOf'>

interface CachedBlock {
  readonly download: Download<Block>
  readonly reader: unknown
  readonly bytes: number
  usedAtMs: number
  isFinished: boolean
}

/**
 * Downloads the headers and blocks of archived objects, and keeps them while they are being read. Its blocks never have
 * an erased record. Downloads start in FIFO order as memory becomes available. A reader, such as a connection, holds at
 * most a quarter of the memory.
 */
export class BlockCache {
  readonly #store: ArchiveStore
  readonly #environment: Environment
  readonly #throttle: DownloadThrottle
  readonly #erasures: Erasures
  readonly #budget = new ByteBudget(READ_BUDGET_BYTES)
  readonly #headers = new Map<string, Download<ObjectHeader>>()
  /** The running downloads of headers, by reader. */
  readonly #headerDownloads = new Map<unknown, Set<Promise<void>>>()
  /** By object key and position, oldest first. */
  readonly #blocks = new Map<string, CachedBlock>()
  readonly #spareBuffers: Buffer[] = []
  #change: { readonly promise: Promise<void>; readonly notify: () => void } | null = null

  constructor(store: ArchiveStore, environment: Environment, throttle: DownloadThrottle, erasures: Erasures) {
    this.#erasures = erasures
    this.#store = store
    this.#throttle = throttle
    this.#environment = environment
  }

  get usedBytes(): number {
    return this.#budget.usedBytes
  }

  /** @throws StoreError */
  header(location: ObjectLocation, reader: unknown): Attempt<ObjectHeader> {
    let download = this.#headers.get(location.key)
    if (download === undefined || download.isExpired) {
      const running = this.#headerDownloads.get(reader) ?? new Set()
      if (running.size >= READER_HEADER_DOWNLOADS_MAX) return running.values().next().value!
      download = new Download(this.#environment, readHeader(this.#store, location))
      const ended = download.settled.then(() => {
        running.delete(ended)
        if (running.size === 0) this.#headerDownloads.delete(reader)
      })
      this.#headerDownloads.set(reader, running.add(ended))
    }
    setNewest(this.#headers, location.key, download, HEADERS_MAX)
    return download.get()
  }

  /** Forgets the header of a replaced object, or all headers. The new header matches no cached block that has changed. */
  forget(key?: string): void {
    if (key === undefined) this.#headers.clear()
    else this.#headers.delete(key)
  }

  /** Returns a block, which the caller may use only until it yields. @throws StoreError */
  block(key: string, entry: BlockEntry, reader: unknown): Attempt<Block> {
    const id = this.#idOf(key, entry)
    if (this.#blocks.get(id)?.download.isExpired) this.#evict(id)
    let cached = this.#blocks.get(id)
    if (cached === undefined) {
      const hasSpace = () => {
        const heldBytes = this.#bytesOf((block) => block.reader === reader)
        return heldBytes === 0 || heldBytes + chargeOf(entry) <= READER_BYTES_MAX
      }
      const isAdmitted = this.#evictUntil(hasSpace, (block) => block.reader === reader)
      if (!isAdmitted || this.#budget.waitingCount >= QUEUED_DOWNLOADS_MAX) return this.#nextChange()
      cached = this.#download(key, entry, reader)
    }
    cached.usedAtMs = this.#environment.monotonicMs()
    return cached.download.get()
  }

  /** Starts to download a block that `reader` will need soon, unless that delays others. Returns false then. */
  prefetch(key: string, entry: BlockEntry, reader: unknown): boolean {
    if (this.#blocks.has(this.#idOf(key, entry))) return true
    // It would delay the blocks that other readers need now.
    if (this.#throttle.isWaiting) return false
    const unread = (block: CachedBlock) => !block.isFinished
    const ownBytes = this.#bytesOf((block) => unread(block) && block.reader === reader) + chargeOf(entry)
    if (ownBytes > READER_BYTES_MAX * 0.6 || this.#bytesOf(unread) > READ_BUDGET_BYTES * 0.6) return false
    void this.block(key, entry, reader)
    return true
  }

  /** Records that a block has been read to its end, so that it can be evicted. */
  finish(key: string, entry: BlockEntry): void {
    const cached = this.#blocks.get(this.#idOf(key, entry))
    if (cached === undefined || cached.isFinished) return
    cached.isFinished = true
    this.#onChange()
  }

  /** Evicts idle blocks, and those that delay other downloads. Must be called about once per second. */
  expire(): void {
    const nowMs = this.#environment.monotonicMs()
    for (const [id, { download, usedAtMs }] of this.#blocks)
      if (download.isExpired || Math.min(download.ageMs, nowMs - usedAtMs) > IDLE_MS_MAX) this.#evict(id)
    if (this.#blocks.size === 0) this.#spareBuffers.length = 0
    this.#onChange()
  }

  /** A block that was downloaded before an erasure request must not be returned after it. */
  #idOf(key: string, { position, firstOffset, byteLength, crc }: BlockEntry): string {
    return `${key} ${position} ${firstOffset} ${byteLength} ${crc} ${this.#erasures.versionOf(key)}`
  }

  async #readWithoutErased(key: string, entry: BlockEntry): Promise<Block> {
    const block = await readBlock(this.#store, key, entry, this.#spareFor(entry))
    const erased = this.#erasures.recordsOf(key, entry.builtMs)
    const retained = erased && (await eraseBatches(block.bytes, erased, this.#environment))
    return retained ? block.withBatches(retained) : block
  }

  #download(key: string, entry: BlockEntry, reader: unknown): CachedBlock {
    const bytes = chargeOf(entry)
    const work = this.#budget
      .reserve(bytes)
      .then(() => this.#throttle.acquire(entry.byteLength))
      .then(() => this.#readWithoutErased(key, entry))
    // The object may have been replaced by erasure, or by an intact copy.
    work.catch(() => this.#headers.delete(key))
    const usedAtMs = this.#environment.monotonicMs()
    const cached = {
      download: new Download(this.#environment, work),
      reader,
      bytes,
      usedAtMs,
      isFinished: false,
    }
    this.#blocks.set(this.#idOf(key, entry), cached)
    this.#evictUntil(() => this.#budget.waitingCount === 0)
    return cached
  }

  #spareFor({ byteLength }: BlockEntry): Buffer | undefined {
    if (byteLength < 0.9 * BLOCK_BYTES || byteLength > SPARE_BYTES) return undefined
    const finished = [...this.#blocks].filter(([, block]) => block.isFinished && memoryOf(block) !== null)
    if (this.#spareBuffers.length === 0 && finished.length >= FINISHED_BLOCKS_MAX)
      this.#evict(finished[0]![0])
    return this.#spareBuffers.pop() ?? Buffer.allocUnsafeSlow(SPARE_BYTES)
  }

  /** Evicts finished blocks, and then other unreserved ones, until `isDone`. Returns whether that was reached. */
  #evictUntil(isDone: () => boolean, isCandidate: (block: CachedBlock) => boolean = () => true): boolean {
    if (isDone()) return true
    for (const evictsUnfinished of [false, true])
      for (const [id, block] of this.#blocks) {
        const isEvictable = block.isFinished || (evictsUnfinished && block.download.ageMs > RESERVED_MS)
        if (!isEvictable || !isCandidate(block)) continue
        this.#evict(id)
        if (isDone()) return true
      }
    return false
  }

  #evict(id: string): void {
    const block = this.#blocks.get(id)!
    const memory = memoryOf(block)
    if (memory !== null && this.#spareBuffers.length < SPARE_BUFFERS_MAX)
      this.#spareBuffers.push(Buffer.from(memory))
    this.#blocks.delete(id)
    this.#budget.release(block.bytes)
  }

  #bytesOf(isCounted: (block: CachedBlock) => boolean): number {
    let bytes = 0
    for (const block of this.#blocks.values()) if (isCounted(block)) bytes += block.bytes
    return bytes
  }

  #nextChange(): Promise<void> {
    if (this.#change === null) {
      let notify = () => {}
      const promise = new Promise<void>((resolve) => {
        notify = resolve
      })
      this.#change = { promise, notify }
    }
    return this.#change.promise
  }

  #onChange(): void {
    this.#evictUntil(() => this.#budget.waitingCount === 0)
    this.#change?.notify()
    this.#change = null
  }
}

function chargeOf({ byteLength }: BlockEntry): number {
  return Math.max(CHARGE_BYTES_MIN, byteLength)
}

/** Returns the memory of a downloaded block, if another block can reuse it. */
function memoryOf({ download }: CachedBlock): ArrayBufferLike | null {
  const memory = download.value?.bytes.buffer
  return memory?.byteLength === SPARE_BYTES ? memory : null
}
