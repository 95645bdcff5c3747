import { setMaxListeners } from 'node:events'
import { rethrowAssertion } from '../../base/assert.ts'
import { messageOf } from '../../base/errors.ts'
import { TimeSlice } from '../../base/time-slice.ts'
import { sleep } from '../../base/timing.ts'
import type { Log } from '../../storage/log/log.ts'
import type { Segment } from '../../storage/log/segment.ts'
import { hasWrongBatches, LogScrubber, type SegmentCorruption } from '../../storage/recovery/log-scrubber.ts'
import type { Partition } from './partition.ts'
import type { PartitionTaskContext } from './partition-registry.ts'
import type { SegmentRepairer } from './segment-repairer.ts'

/**
 * The pause when there is nothing to scrub or a read has failed. Also the minimum interval between checks of
 * a file that readers report.
 */
const IDLE_MS = 60_000
const PAUSE_MS_MIN = 20

interface SealedSegment {
  readonly partition: Partition
  readonly segment: Segment
}

interface ScrubberOptions extends PartitionTaskContext {
  /**
   * The period in which all sealed segments are checked for corruption once. -1 disables periodic checks;
   * files that fail a read are still checked.
   */
  intervalMs: number
  repairer: SegmentRepairer
}

/**
 * Checks sealed segments for corruption in the background. Reads one file at a time in 1 MiB steps, at a rate
 * that covers all data once per `intervalMs`. A file that failed a read is checked immediately. Corruption is
 * logged with its location, and fetches of it return CORRUPT_MESSAGE until `SegmentRepairer` has repaired it.
 */
export class Scrubber {
  /** The number of bytes checked since startup. */
  checkedBytes = 0
  corruptionCount = 0
  readonly #options: ScrubberOptions
  readonly #shutdown = new AbortController()
  readonly #tasks = new Set<Promise<void>>()
  /** When each segment was last checked because of a read error. */
  readonly #lastCheckMs = new WeakMap<Segment, number>()

  constructor(options: ScrubberOptions) {
    this.#options = options
    // One pause per reported file can wait on the signal.
    setMaxListeners(0, this.#shutdown.signal)
  }

  /** The number of corrupt segments repaired from other brokers since startup. */
  get repairedCount(): number {
    return this.#options.repairer.repairedCount
  }

  start(): void {
    this.#options.registry.damageReports.listen((partition, path) => {
      if (!this.#shutdown.signal.aborted) this.#track(this.#checkReportedFile(partition, path))
    })
    for (const partition of this.#options.registry.partitions())
      this.#options.repairer.addCorruptSegments(partition)
    if (this.#options.intervalMs > 0) this.#track(this.#run())
  }

  #track(task: Promise<void>): void {
    const done: Promise<void> = task.finally(() => this.#tasks.delete(done))
    this.#tasks.add(done)
  }

  /** Stops scrubbing. Resolves when no check or repair is in progress. */
  async close(): Promise<void> {
    this.#shutdown.abort()
    await Promise.all([...this.#tasks, this.#options.repairer.close()])
  }

  async #run(): Promise<void> {
    // The first round starts at a random segment, so that a broker that restarts often still checks all data
    // eventually.
    let isFirstRound = true
    while (!this.#shutdown.signal.aborted) {
      const round = await this.#listSealedSegments()
      const from = isFirstRound ? Math.floor(this.#options.environment.random() * round.length) : 0
      isFirstRound = false
      const bytes = round.reduce((sum, { segment }) => sum + segment.byteLength, 0)
      if (bytes === 0) await this.#pause(Math.min(IDLE_MS, this.#options.intervalMs))
      for (const sealed of round.slice(from))
        if (!this.#shutdown.signal.aborted) await this.#scrub(sealed, bytes)
    }
  }

  /** Checks a segment file that failed a read. */
  async #checkReportedFile(partition: Partition, path: string): Promise<void> {
    const { log } = partition
    const segment = log.batches.segments.list.find(({ logPath }) => logPath === path)
    const nowMs = this.#options.environment.monotonicMs()
    if (segment === undefined || nowMs - (this.#lastCheckMs.get(segment) ?? -IDLE_MS) < IDLE_MS) return
    this.#lastCheckMs.set(segment, nowMs)
    const isSealed = new LogScrubber(log).sealedSegments().includes(segment)
    if (
      !isSealed &&
      (log.appendRejection() !== null || log.batches.isTruncating || !(await log.rollSegment()))
    )
      return
    await this.#scrub({ partition, segment }, Number.POSITIVE_INFINITY)
  }

  async #listSealedSegments(): Promise<SealedSegment[]> {
    const segments: SealedSegment[] = []
    const timeSlice = new TimeSlice(this.#options.environment)
    for (const partition of [...this.#options.registry.partitions()]) {
      const { log } = partition
      if (timeSlice.isExpired) await timeSlice.next()
      log.corruptRanges.trimTo(log.startOffset, log.endOffset)
      for (const segment of new LogScrubber(log).sealedSegments()) segments.push({ partition, segment })
    }
    return segments
  }

  async #scrub({ partition, segment }: SealedSegment, roundBytes: number): Promise<void> {
    const { log } = partition
    const scrub = new LogScrubber(log)
    const cursor = scrub.createCursor(segment)
    let isCorrupt = false
    try {
      while (!this.#shutdown.signal.aborted && log.appendRejection() !== 'closed') {
        const stepBytes = await scrub.scrubNext(cursor, (corruption) => {
          isCorrupt = true
          this.#reportCorruption(log, corruption)
        })
        // Damage that was known before is included, because the partition may have gained replicas.
        if (isCorrupt || log.corruptRanges.readableEndOffset(segment.baseOffset) < segment.endOffset)
          this.#options.repairer.add(partition, segment)
        if (stepBytes === 0) break
        this.checkedBytes += stepBytes
        // After the first corrupt batch, the rest of the segment is checked without the weekly rate limit.
        const pauseMs = isCorrupt ? 0 : (stepBytes / roundBytes) * this.#options.intervalMs
        await this.#pause(Math.max(PAUSE_MS_MIN, pauseMs))
      }
      if (hasWrongBatches(cursor)) this.#reportWrongBatches(log, segment)
    } catch (error) {
      rethrowAssertion(error)
      const reason = messageOf(error)
      this.#options.logger.error('failed to check a segment for corruption', { path: segment.path, reason })
      await this.#pause(IDLE_MS)
    }
  }

  #reportCorruption(
    { topic, partition, path: directory }: Log,
    { path, position, error, baseOffset, endOffset }: SegmentCorruption,
  ): void {
    this.corruptionCount++
    this.#options.logger.error('found corrupt records on disk; fetching them returns CORRUPT_MESSAGE', {
      topic,
      partition,
      path,
      position,
      reason: error,
      firstOffset: baseOffset,
      lastOffset: endOffset - 1,
      action: `none if another replica has the records; otherwise built-in services also stop at them until you restore the file, or stop the broker and run 'millrace log repair ${directory} --accept-loss'`,
    })
  }

  /** The segment stays readable: it is unknown which batch is wrong, and every record passed its CRC check. */
  #reportWrongBatches({ topic, partition }: Log, { logPath: path }: Segment): void {
    this.corruptionCount++
    this.#options.logger.error(
      'found a segment that has a corrupt offset or was replaced with another file',
      {
        topic,
        partition,
        path,
        action:
          "if another replica is intact, stop this broker and move the partition's directory away, so that it is copied again; otherwise restore a backup",
      },
    )
  }

  #pause(delayMs: number): Promise<void> {
    return sleep(this.#options.environment, delayMs, this.#shutdown.signal)
  }
}
