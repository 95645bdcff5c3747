import type { Environment } from '../../base/environment.ts'
import type { Logger } from '../../base/logger.ts'
import { Turn } from '../../base/turn.ts'
import type { Log } from '../../storage/log/log.ts'
import type { Segment } from '../../storage/log/segment.ts'
import { type Corruption, LogScrub } from '../../storage/recovery/log-scrub.ts'
import type { Healer } from './healer.ts'
import type { Partition } from './partition.ts'
import type { PartitionRegistry } from './registry.ts'

/** Pause when there is nothing to be read, or when reading failed; a file that gave a reader an error is looked at as often. */
const IDLE_MS = 60_000
const PAUSE_MS_MIN = 20

interface Sealed {
  readonly partition: Partition
  readonly segment: Segment
}

/**
 * The scrubber: reads what gets no more records again, all of it in `intervalMs`: a megabyte at a time, at the rate that
 * this takes, and one file after the other; at once where a reader could not read. What the disk has changed is said with its place,
 * and readers of it are told, until the healer has brought it back.
 */
export class Scrubber {
  /** Bytes that were checked since the start. */
  checkedBytes = 0
  corruptionCount = 0
  readonly #registry: PartitionRegistry
  readonly #environment: Environment
  readonly #logger: Logger
  readonly #intervalMs: number
  readonly #healer: Healer
  /** Ends each of the pauses. */
  readonly #pauses = new Set<() => void>()
  readonly #working = new Set<Promise<void>>()
  /** When a segment was looked at because of a reader. */
  readonly #lookedMs = new WeakMap<Segment, number>()
  #isClosed = false

  /** `intervalMs` of -1: nothing is read but what a reader could not read. */
  constructor(options: {
    registry: PartitionRegistry
    environment: Environment
    logger: Logger
    intervalMs: number
    healer: Healer
  }) {
    this.#registry = options.registry
    this.#environment = options.environment
    this.#logger = options.logger
    this.#intervalMs = options.intervalMs
    this.#healer = options.healer
  }

  /** Damaged segments that other brokers have made whole. */
  get healedCount(): number {
    return this.#healer.healedCount
  }

  start(): void {
    this.#registry.damageReports.listen((partition, path) => {
      if (!this.#isClosed) this.#work(this.#look(partition, path))
    })
    for (const partition of this.#registry.partitions()) this.#healer.addCorrupt(partition)
    if (this.#intervalMs > 0) this.#work(this.#run())
  }

  #work(work: Promise<void>): void {
    const done: Promise<void> = work.finally(() => this.#working.delete(done))
    this.#working.add(done)
  }

  /** Resolves when nothing is being read any more. */
  async close(): Promise<void> {
    this.#isClosed = true
    for (const end of this.#pauses) end()
    await Promise.all([...this.#working, this.#healer.close()])
  }

  async #run(): Promise<void> {
    // A start in the middle of what there is: also of brokers that are often started anew, all is read in time.
    let isFirst = true
    while (!this.#isClosed) {
      const round = await this.#sealed()
      const from = isFirst ? Math.floor(this.#environment.random() * round.length) : 0
      isFirst = false
      const bytes = round.reduce((sum, { segment }) => sum + segment.byteLength, 0)
      if (bytes === 0) await this.#pause(Math.min(IDLE_MS, this.#intervalMs))
      for (const sealed of round.slice(from)) if (!this.#isClosed) await this.#scrub(sealed, bytes)
    }
  }

  /** Looks at a file that did not give a reader what it should. */
  async #look(partition: Partition, path: string): Promise<void> {
    const { log } = partition
    const segment = log.batches.segments.list.find(({ logPath }) => logPath === path)
    const nowMs = this.#environment.monotonicMs()
    if (segment === undefined || nowMs - (this.#lookedMs.get(segment) ?? -IDLE_MS) < IDLE_MS) return
    this.#lookedMs.set(segment, nowMs)
    const isSealed = new LogScrub(log).sealed().includes(segment)
    if (!isSealed && (log.refusal() !== null || log.batches.isCutting || !(await log.beginSegment()))) return
    await this.#scrub({ partition, segment }, Number.POSITIVE_INFINITY)
  }

  async #sealed(): Promise<Sealed[]> {
    const all: Sealed[] = []
    const turn = new Turn(this.#environment)
    for (const partition of [...this.#registry.partitions()]) {
      const { log } = partition
      if (turn.isOver) await turn.next()
      log.corruptions.forget(log.startOffset, log.endOffset)
      for (const segment of new LogScrub(log).sealed()) all.push({ partition, segment })
    }
    return all
  }

  async #scrub({ partition, segment }: Sealed, roundBytes: number): Promise<void> {
    const { log } = partition
    const scrub = new LogScrub(log)
    const cursor = scrub.begin(segment)
    let isBroken = false
    try {
      while (!this.#isClosed && log.refusal() !== 'closed') {
        const count = await scrub.step(cursor, (corruption) => {
          isBroken = true
          this.#found(log, corruption)
        })
        // Damage that was known before is included, because the partition may have gained replicas.
        if (isBroken || log.corruptions.readEnd(segment.baseOffset) < segment.endOffset)
          this.#healer.add(partition, segment)
        if (count === 0) return
        this.checkedBytes += count
        // After the first corrupt batch, the rest of the segment is checked without the weekly rate limit.
        await this.#pause(
          isBroken ? PAUSE_MS_MIN : Math.max(PAUSE_MS_MIN, (count / roundBytes) * this.#intervalMs),
        )
      }
    } catch (error) {
      const reason = error instanceof Error ? error.message : String(error)
      this.#logger.error('failed to check a segment for corruption', { path: segment.path, reason })
      await this.#pause(IDLE_MS)
    }
  }

  #found({ topic, partition }: Log, { path, position, fault, baseOffset, endOffset }: Corruption): void {
    this.corruptionCount++
    this.#logger.error('found corrupt records on disk; fetching them returns CORRUPT_MESSAGE', {
      ...{ topic, partition, path, position, reason: fault },
      firstOffset: baseOffset,
      lastOffset: endOffset - 1,
    })
  }

  async #pause(ms: number): Promise<void> {
    if (this.#isClosed) return
    await new Promise<void>((resolve) => {
      const end = (): void => {
        timer.cancel()
        this.#pauses.delete(end)
        resolve()
      }
      const timer = this.#environment.setTimer(ms, end)
      this.#pauses.add(end)
    })
  }
}
