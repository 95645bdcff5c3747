import { rethrowAssertion } from '../../base/assert.ts'
import { sumBy } from '../../base/collections.ts'
import { boundedString, type Infer, integerInRange, listOf, objectOf } from '../../base/peer-schemas.ts'
import { SerialQueue } from '../../base/serial-queue.ts'
import { sleep } from '../../base/timing.ts'
import { uuidToString } from '../../base/uuid.ts'
import { SERVICES } from '../../extensions/services.ts'
import { ERASURE_KEYS_MAX, KEY_HASH_BYTES } from '../../model/broker/erasure.ts'
import { originOf } from '../../model/formats/record-origin.ts'
import { type RecordCursor, readRecord } from '../../protocol/records.ts'
import { ErasureFilter, hashKeys } from '../../storage/erasure/erasure-filter.ts'
import { fetchLogBounds } from '../cluster/log-ranges.ts'
import { hasBeenSource } from '../options/service-topic-configs.ts'
import type { Partition } from '../partition/partition.ts'
import { SourcePartition } from '../partition/service-input-partition.ts'
import { registerLeaderQuery } from '../service-host/partition-leader-query.ts'
import type { ErasureContext } from './erasure-worker.ts'

/** The internal topic to which long-delayed records move before retention deletes them from their delay topic. */
export const [COPIES_TOPIC] = SERVICES.flatMap(({ manifest }) => manifest.sources?.copiesTopic ?? [])

/** A count is one request, because a cursor would reveal how many copies other users have. */
const COUNT_MS_MAX = 10_000
/** The most matches that a count keeps in memory for one partition of the copies. */
const MATCHES_MAX = 100_000
const PARTITIONS_MAX = 100_000
const PAGE_BYTES = 1024 * 1024

/** Selects the copies from `offset` on that have one of the keys, and an original below `startOffsets`. */
const isScan = objectOf({
  topicId: boundedString(24),
  startOffsets: listOf(integerInRange(0), PARTITIONS_MAX),
  salt: boundedString(24),
  hashes: boundedString((ERASURE_KEYS_MAX * KEY_HASH_BYTES * 4) / 3),
  offset: integerInRange(0),
})
type Scan = Infer<typeof isScan>

/** Counts, for a dry run, the records of a delay topic that remain only in `COPIES_TOPIC`. */
export class DelayedCopies {
  readonly #context: ErasureContext
  /** The reads are not charged to a quota, so all counts take turns. */
  readonly #pages = new SerialQueue()
  readonly #scan

  constructor(context: ErasureContext) {
    this.#context = context
    this.#scan = registerLeaderQuery(context.services.routing, 'erasure-copies', isScan, (at, scan) =>
      this.#pages.run(() => this.#scanPage(at, scan)),
    )
  }

  /**
   * Counts the records with the keys below the topic's start offsets, each once. The caller checks the permission to
   * read the topic. Call it after reading the topic, so that a record that moves meanwhile is not missed.
   * @param matched Receives the index of each key that has such a record.
   */
  async count(
    name: string,
    keys: readonly Buffer[],
    matched: Set<number>,
  ): Promise<{ count: number; isComplete: boolean }> {
    const { environment, metadata } = this.#context
    const [topic, copies] = [name, COPIES_TOPIC!].map((each) => metadata.image.topics.get(each))
    if (!topic || !copies || !hasBeenSource(topic.configs)) return { count: 0, isComplete: true }
    const boundsOf = await fetchLogBounds(this.#context, [topic.id])
    const bounds = topic.partitions.map(({ index }) => boundsOf(topic.id, index))
    const startOffsets = bounds.map((each) => each?.startOffset ?? 0)
    let isComplete = !bounds.includes(undefined)
    if (startOffsets.every((offset) => offset === 0)) return { count: 0, isComplete }
    const salt = environment.randomBytes(16).toString('base64')
    const scan = { topicId: uuidToString(topic.id), startOffsets, salt, hashes: hashKeys(salt, keys) }
    const indexes = new Map(scan.hashes.match(/.{16}/g)!.map((hash, index) => [hash, index]))
    const endMs = environment.monotonicMs() + COUNT_MS_MAX
    const counting = copies.partitions.map(async ({ index: partition }) => {
      // A copy can be copied again, always within its partition.
      const originals = new Set<string>()
      for (let offset: number | null = 0; offset !== null; ) {
        const isAllowed = environment.monotonicMs() < endMs && originals.size < MATCHES_MAX
        const page: Page | null = isAllowed
          ? await this.#scan({ topicId: copies.id, partition }, { ...scan, offset })
          : null
        if (page === null || (page.originals.length > 0 && !page.hashes)) isComplete = false
        for (const hash of page?.hashes ?? []) matched.add(indexes.get(hash)!)
        for (const original of page?.originals ?? []) originals.add(original)
        offset = page?.nextOffset ?? null
      }
      return originals.size
    })
    return { count: sumBy(await Promise.all(counting), (count) => count), isComplete }
  }

  /** Reads the next batches on a partition's leader, with the filter by which a request erases copies. */
  async #scanPage(partition: Partition, scan: Scan): Promise<Page | null> {
    const { environment, services } = this.#context
    const startMs = environment.monotonicMs()
    const origins = [{ id: scan.topicId, name: '', endOffsets: scan.startOffsets }]
    const topics = [{ id: '', name: '', endOffsets: [Number.POSITIVE_INFINITY], origins }]
    const erasure = {
      kind: 'keys' as const,
      id: '',
      createdMs: 0,
      salt: scan.salt,
      hashes: scan.hashes,
      topics,
    }
    const erased = new ErasureFilter([erasure]).recordsOf('', 0)!
    const originals: string[] = []
    const hashes = new Set<string>()
    const visit = (record: RecordCursor): boolean => {
      if (!erased.isErased(record)) return true
      const { key, headers } = readRecord(record)
      const origin = originOf(headers)!
      hashes.add(hashKeys(scan.salt, [key!]))
      originals.push(`${origin.partition}/${origin.offset}`)
      return true
    }
    const source = new SourcePartition(partition, services.routing.batchThreads, environment)
    const from = Math.max(scan.offset, source.startOffset)
    const end = await source.visit(from, visit, PAGE_BYTES).catch(rethrowAssertion)
    // This leaves half of the time for other work.
    await sleep(environment, environment.monotonicMs() - startMs)
    return end === undefined
      ? null
      : { originals, hashes: [...hashes], nextOffset: end < source.lastStableOffset ? end : null }
  }
}

/** The `PARTITION/OFFSET` of each match's original. `nextOffset` is null at the end of the log. */
interface Page {
  readonly originals: readonly string[]
  /** The hashes of the keys that matched. A broker of release 0.1 omits them. */
  readonly hashes?: readonly string[]
  readonly nextOffset: number | null
}
