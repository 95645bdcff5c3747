import type { Environment } from '../../../base/environment.ts'
import type { MemoryPool } from '../../../base/memory-pool.ts'
import { SerialQueue } from '../../../base/serial-queue.ts'
import { type Steps, TimeSlice } from '../../../base/time-slice.ts'
import type { Keyring } from '../../../model/security/keyring.ts'
import type { AuthorizedLookups } from '../../../state-machine/service/input/authorized-topics.ts'
import type { Readers, SourcePage, SourceTopics } from '../../../state-machine/service/input/source-topics.ts'
import type { PartitionId } from '../../../state-machine/service/service-machine.ts'
import type { RecordFilter } from '../filter/record-filter.ts'
import { withoutForgedHeaders } from './broker-headers.ts'
import type { PartitionProgress } from './partition-progress.ts'
import { SubscriptionIndex } from './subscription-index.ts'

/** The services of the broker that reading a backlog needs. */
export interface BacklogDependencies {
  readonly sourceTopics: Pick<SourceTopics, 'read' | 'longPoll'>
  readonly lookups: Pick<AuthorizedLookups, 'find'>
  readonly cache: MemoryPool
  readonly environment: Environment
  readonly keyring: Keyring
}

/** The offsets of all records that `filter` selects between a webhook's position and `endOffset`. */
interface Backlog {
  readonly progress: PartitionProgress
  readonly filter: RecordFilter
  readonly offsets: number[]
  endOffset: number
  /** Whether the backlog has stopped growing. The webhook gets a new one when it reaches `endOffset`. */
  isSealed: boolean
}

const OFFSET_BYTES = 12
const BACKLOG_OFFSETS_MAX = 10_000
/** A scan offers all records of a read, so a failing webhook can exceed its memory by this many deliveries. */
const OFFSETS_PER_READ_MAX = 32

/**
 * A cache of the offsets that the paused and lagging webhooks of one partition have yet to read. A page that is read
 * for any webhook is indexed for all, so each catches up by fetching only its own records.
 */
export class BacklogIndex {
  readonly #dependencies: BacklogDependencies
  readonly #source: PartitionId
  readonly #topic: string
  readonly #backlogs = new Map<PartitionProgress, Backlog>()
  readonly #subscriptions = new SubscriptionIndex()
  /** Webhooks extend their backlogs one at a time, because they would otherwise read the same pages. */
  readonly #extensions = new SerialQueue()

  constructor(dependencies: BacklogDependencies, source: PartitionId, topic: string) {
    this.#dependencies = dependencies
    this.#source = source
    this.#topic = topic
  }

  /** Returns the backlog of a detached webhook. Starts a new one if it has none for its filter and position. */
  track(progress: PartitionProgress): Backlog {
    const { position, dispatcher } = progress
    const known = this.#backlogs.get(progress)
    if (known?.filter === dispatcher.filter && known.endOffset >= position + Number(known.isSealed))
      return known
    this.#drop(progress)
    const backlog = { progress, filter: dispatcher.filter, offsets: [], endOffset: position, isSealed: false }
    this.#backlogs.set(progress, backlog)
    this.#subscriptions.add(progress)
    return backlog
  }

  /** Frees the backlogs of the webhooks that have caught up or were removed, or with `isClosing` of all. */
  prune(isClosing = false): void {
    for (const progress of this.#backlogs.keys())
      if (isClosing || progress.isRemoved || !progress.isDetached) this.#drop(progress)
  }

  #drop(progress: PartitionProgress): void {
    const backlog = this.#backlogs.get(progress)
    if (backlog === undefined) return
    backlog.isSealed = true
    this.#dependencies.cache.add(-OFFSET_BYTES * backlog.offsets.splice(0).length)
    this.#backlogs.delete(progress)
    this.#subscriptions.delete(progress)
  }

  /** Reads the next page for a detached webhook. The page may omit the records of other webhooks. */
  async catchUp(progress: PartitionProgress, headOffset: number): Promise<SourcePage | null> {
    const { cache, lookups } = this.#dependencies
    const { position } = progress
    const readers = () => [progress.actor]
    const backlog = this.track(progress)
    const { offsets } = backlog
    cache.add(-OFFSET_BYTES * offsets.splice(0, offsets.findLastIndex((one) => one < position) + 1).length)
    if (backlog.endOffset === position && this.#hasRoom(progress))
      await this.#extensions.run(() => this.#extend(backlog, headOffset))
    if (backlog.endOffset === position || this.#backlogs.get(progress) !== backlog)
      return this.read('longPoll', position, readers)
    const wanted = offsets.slice(0, OFFSETS_PER_READ_MAX)
    const endOffset = offsets[wanted.length] ?? backlog.endOffset
    if (wanted.length === 0) return { startOffset: position, endOffset, records: [] }
    const found = await lookups.find(this.#source, wanted, readers)
    const nextOffset = wanted[found?.records.length ?? 0] ?? endOffset
    if (found !== null && nextOffset >= found.endOffset)
      return { startOffset: position, endOffset: nextOffset, records: found.records }
    // Only a page shows whether retention has deleted records, which the webhook must report as missed.
    this.#drop(progress)
    return this.read('longPoll', position, readers)
  }

  /**
   * Indexes one more page for a backlog, and one for the backlog that is furthest behind. That one merges with each
   * backlog that it reaches, so the partition is read at most twice, in whatever order its webhooks resume.
   */
  async #extend({ progress, endOffset }: Backlog, headOffset: number): Promise<void> {
    if (endOffset >= headOffset || (await this.read('read', endOffset, () => [progress.actor])) === null)
      return
    let last: Backlog | undefined
    for (const backlog of this.#backlogs.values())
      if (!backlog.isSealed && backlog.endOffset < (last?.endOffset ?? endOffset)) last = backlog
    if (last && (await this.read('read', last.endOffset, () => [last.progress.actor])) === null)
      last.isSealed = true
  }

  /** Reads a page, and adds it to the backlogs that end in it. */
  async read(method: 'read' | 'longPoll', offset: number, readers: Readers): Promise<SourcePage | null> {
    const page = await this.#dependencies.sourceTopics[method](this.#source, offset, readers)
    if (page === null) return null
    this.prune()
    const growing = new Map<PartitionProgress, Backlog>()
    for (const backlog of this.#backlogs.values()) {
      if (backlog.isSealed || backlog.endOffset < offset || backlog.endOffset >= page.endOffset) continue
      if (backlog.endOffset < page.startOffset) backlog.isSealed = true
      else growing.set(backlog.progress, backlog)
    }
    if (growing.size > 0) await new TimeSlice(this.#dependencies.environment).run(this.#add(page, growing))
    return page
  }

  /** Offsets leave half of the cache to the requests in flight. A pause may never end, so it gets only a quarter. */
  #hasRoom({ dispatcher }: PartitionProgress): boolean {
    const { usedBytes, capacityBytes } = this.#dependencies.cache
    return usedBytes <= capacityBytes / (dispatcher.webhook.pause === null ? 2 : 4)
  }

  *#add(page: SourcePage, growing: ReadonlyMap<PartitionProgress, Backlog>): Steps<void> {
    const { cache, keyring } = this.#dependencies
    for (const stored of page.records) {
      const record = withoutForgedHeaders({ source: this.#source, topic: this.#topic, ...stored }, keyring)
      const isWaiting = (progress: PartitionProgress): boolean => {
        const backlog = growing.get(progress)
        return backlog?.isSealed === false && record.offset >= backlog.endOffset
      }
      for (const progress of this.#subscriptions.recipientsOf(record, isWaiting)) {
        const backlog = growing.get(progress)!
        backlog.isSealed = backlog.offsets.length === BACKLOG_OFFSETS_MAX || !this.#hasRoom(progress)
        backlog.endOffset = backlog.isSealed ? record.offset : record.offset + 1
        if (backlog.isSealed) continue
        backlog.offsets.push(record.offset)
        cache.add(OFFSET_BYTES)
      }
      yield
    }
    for (const backlog of growing.values())
      if (!backlog.isSealed) backlog.endOffset = Math.max(backlog.endOffset, page.endOffset)
  }
}
