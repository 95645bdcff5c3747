import { sumBy } from '../../base/collections.ts'
import { messageOf } from '../../base/errors.ts'
import type { ArchiveStore } from '../../broker/archive/archive-store.ts'
import type { TopicSpecification } from '../../kafka-client/admin/topic-specification.ts'
import { ignoreClientError, isKafkaError } from '../../kafka-client/client-error.ts'
import type { Cluster } from '../../kafka-client/cluster.ts'
import { decodeFetched } from '../../kafka-client/consume/fetched-records.ts'
import { estimateRecordBytes } from '../../kafka-client/produce/producer-batch.ts'
import { TransactionalProducer } from '../../kafka-client/produce/transactional-producer.ts'
import type { ConsumedRecord } from '../../kafka-client/record.ts'
import { loadCompression } from '../../protocol/compression.ts'
import { batchBaseOffset } from '../../protocol/record-batch.ts'
import type { ErasedRecords } from '../../storage/compaction/compaction-filter.ts'
import { eraseBatches } from '../../storage/erasure/erase-records.ts'
import { ErasureFilter } from '../../storage/erasure/erasure-filter.ts'
import type { Repository } from '../repository/repository.ts'
import { readErasuresFor } from '../repository/stored-erasures.ts'
import { createTarget, fetchProgress, type Plan, RecoveryError, recoveryGroupId } from './recovery-target.ts'
import { scanHistory, type UncommittedTransactions } from './scan-history.ts'
import { type SelectedBackups, selectBackups } from './select-backups.ts'
import { type Cursor, TopicHistory } from './topic-history.ts'

/** One transaction is written while the next is read, so twice this much is in memory. */
const TRANSACTION_BYTES_MAX = 8 * 1024 * 1024
const TRANSACTION_RECORDS_MAX = 20_000
const TRANSACTION_TIMEOUT_MS = 120_000

/** The arguments of `recoverTopic`. */
export interface RecoveryOptions {
  readonly cluster: Cluster
  readonly repository: Repository
  readonly archive: ArchiveStore | null
  readonly topic: string
  readonly target: Omit<TopicSpecification, 'partitions'>
  /** The time, and the text that specified it. A relative time has the same text in each run. */
  readonly until: { readonly ms: number; readonly text: string } | null
  readonly skipsMissing: boolean
  /** Ends the run after its next commit. */
  readonly signal: AbortSignal
  readonly log: (message: string) => void
  readonly onProgress: (phase: 'scan' | 'copy', doneOffsetCount: number, totalOffsetCount: number) => void
}

/** The result of one run of a recovery. */
interface RecoveryResult {
  readonly isComplete: boolean
  /** The records that this run has written. */
  readonly recordCount: number
  /** The config overrides of the original topic. */
  readonly configs: ReadonlyMap<string, string>
}

/**
 * Copies the committed records of a topic from its backups and the archive into a new topic, or continues an earlier
 * run. Fences any other run with the same target.
 * @throws StoreError or ClientError, after which the recovery can be resumed
 */
export async function recoverTopic(options: RecoveryOptions): Promise<RecoveryResult> {
  const { cluster, target } = options
  await loadCompression()
  const groupId = recoveryGroupId(target.name)
  const producer = await TransactionalProducer.open(cluster, groupId, TRANSACTION_TIMEOUT_MS)
  try {
    return await new Recovery(options, producer).run()
  } catch (error) {
    // If the abort fails, the next run or the transaction timeout aborts the transaction.
    await producer.abort().catch(ignoreClientError)
    if (!isKafkaError(error, 'PRODUCER_FENCED', 'INVALID_PRODUCER_EPOCH')) throw error
    throw new RecoveryError(
      `the recovery into ${target.name} was interrupted because another one started or its transaction timed out: if no other is running, run the command again`,
    )
  } finally {
    await producer.close()
  }
}

class Recovery {
  readonly #options: RecoveryOptions
  readonly #producer: TransactionalProducer
  #recordCount = 0

  constructor(options: RecoveryOptions, producer: TransactionalProducer) {
    this.#options = options
    this.#producer = producer
  }

  async run(): Promise<RecoveryResult> {
    const { cluster, repository, topic, target, until, log } = this.#options
    const request = until === null ? topic : `${topic} --until ${until.text}`
    const resumed = await fetchProgress(cluster, target.name)
    if (resumed !== null && resumed.plan.request !== request)
      throw new RecoveryError(
        `topic ${target.name} is the target of another recovery (--topic ${resumed.plan.request}): repeat those options to resume it, or choose another name with --to`,
      )
    const untilMs = resumed?.plan.atMs ?? until?.ms ?? Number.POSITIVE_INFINITY
    const wanted = { topic, untilMs, topicId: resumed?.plan.topicId }
    const backups = await selectBackups(repository, wanted, (error) =>
      log(`skipped a corrupt backup: ${error}`),
    )
    const history = await TopicHistory.open({ ...this.#options, store: repository.store }, backups)
    const filter = new ErasureFilter(
      (await readErasuresFor(repository.store, backups.before ?? backups.after!)).filter(
        ({ kind }) => kind === 'keys',
      ),
    )
    if (resumed === null) for (const note of describeSources(topic, backups, history)) log(note)
    else log(`resuming the recovery into ${target.name}`)
    const ranges = resumed?.cursors ?? history.partitions.map(({ start, end }) => ({ offset: start, end }))
    const plan = resumed?.plan ?? {
      ...{ request, topicId: backups.topicId },
      atMs: Math.max(0, Math.floor(backups.after === null ? backups.before!.takenAtMs : untilMs)),
      targetId: await createTarget(cluster, { ...target, partitions: ranges.length }),
    }
    let doneCount = 0
    const limit = { topic, untilMs: resumed === null ? untilMs : Number.POSITIVE_INFINITY }
    const scanned = await scanHistory(history, limit, ranges, ({ from, to }, totalCount) => {
      if (this.#options.signal.aborted)
        throw new RecoveryError('interrupted: run the command again to resume')
      doneCount += to - from
      this.#options.onProgress('scan', doneCount, totalCount)
    })
    const cursors = ranges.map(({ offset }, partition) => ({ offset, end: scanned[partition]!.end }))
    if (resumed === null) await this.#commit(plan, [], cursors.entries())
    else checkReached(topic, ranges, (partition) => cursors[partition]!.end)
    const undecidedCount = sumBy(scanned, ({ uncommitted }) => uncommitted.undecidedCount)
    if (undecidedCount > 0) log(`left out the transactions that were still open: ${undecidedCount}`)
    const isComplete = await this.#copy(history, plan, cursors, scanned, filter)
    return { isComplete, recordCount: this.#recordCount, configs: history.configs }
  }

  /** Resolves to false if the run was interrupted. */
  async #copy(
    history: TopicHistory,
    plan: Plan,
    cursors: readonly Cursor[],
    scanned: readonly { readonly uncommitted: UncommittedTransactions }[],
    filter: ErasureFilter,
  ): Promise<boolean> {
    const { topic, signal, log, onProgress } = this.#options
    const remainingCount = () => sumBy(cursors, ({ offset, end }) => end - offset)
    const totalCount = remainingCount()
    const erased = cursors.map((_, partition) => filter.recordsOf(plan.topicId, partition))
    const committed = cursors.map(({ offset }) => offset)
    let [records, byteLength, committing] = [[] as ConsumedRecord[], 0, Promise.resolve()]
    const commit = async (): Promise<void> => {
      await committing
      const moved = [...cursors.entries()].filter(([index, { offset }]) => offset > committed[index]!)
      for (const [partition, { offset }] of moved) committed[partition] = offset
      if (moved.length > 0) committing = this.#commit(plan, records, moved)
      committing.catch(() => {})
      records = []
      byteLength = 0
      onProgress('copy', totalCount - remainingCount(), totalCount)
    }
    try {
      for await (const { partition, batch, from, to, isHidden } of history.read(cursors)) {
        if (batch === null)
          log(`skipped offsets ${from} to ${to - 1} of ${topic} [${partition}], which the archive lacks`)
        else if (!isHidden && !scanned[partition]!.uncommitted.has(batch, to)) {
          const bytes = await this.#withoutErased(batch, erased[partition]!)
          const fetched = { topic, partition, bytes, aborted: null }
          // With a predicate the records are copied, so they keep no download in memory.
          for (const record of decodeFetched(fetched, from, ({ offset }) => offset < to).records) {
            records.push(record)
            byteLength += estimateRecordBytes(record)
          }
        }
        if (signal.aborted) break
        if (byteLength >= TRANSACTION_BYTES_MAX || records.length >= TRANSACTION_RECORDS_MAX) await commit()
      }
      await commit()
    } finally {
      await committing
    }
    if (!signal.aborted) checkReached(topic, cursors, (partition) => cursors[partition]!.offset)
    return remainingCount() === 0
  }

  async #withoutErased(batch: Buffer, erased: ErasedRecords | null): Promise<Buffer> {
    const { topic, cluster } = this.#options
    if (erased === null || batchBaseOffset(batch, 0) >= erased.endOffset) return batch
    try {
      return (await eraseBatches(batch, erased, cluster.environment)) ?? batch
    } catch (error) {
      throw new RecoveryError(`cannot recover ${topic}: ${messageOf(error)}`)
    }
  }

  /** Writes the records and the current offsets of the cursors in one transaction. */
  async #commit(plan: Plan, records: readonly ConsumedRecord[], cursors: Iterable<[number, Cursor]>) {
    const { name } = this.#options.target
    const offsets = Array.from(cursors, ([partition, { offset, end }]) => ({
      ...{ topic: name, partition, offset },
      metadata: JSON.stringify({ ...plan, end }),
    }))
    const results = await Promise.allSettled(records.map((record) => this.#producer.send(name, record)))
    for (const result of results) if (result.status === 'rejected') throw result.reason
    await this.#producer.commit(recoveryGroupId(name), offsets)
    this.#recordCount += records.length
  }
}

function checkReached(topic: string, cursors: readonly Cursor[], reachedOf: (partition: number) => number) {
  for (const [partition, { end }] of cursors.entries())
    if (reachedOf(partition) < end)
      throw new RecoveryError(
        `cannot resume: no backup has offset ${reachedOf(partition)} of ${topic} [${partition}] any more; pass the original --archive, or recover into another topic`,
      )
}

/** Yields messages about what is recovered, and what cannot be. */
function* describeSources(topic: string, backups: SelectedBackups, { partitions }: TopicHistory) {
  const { before, after, predecessor } = backups
  const timeOf = ({ takenAtMs }: { takenAtMs: number }) => new Date(takenAtMs).toISOString()
  const used = [before, after].filter((backup) => backup !== null)
  yield `recovering ${topic} from ${used.map((one) => `backup ${one.sequence} (${timeOf(one)})`).join(' and ')}`
  if (predecessor !== null)
    yield `${topic} was deleted and created again: to recover the earlier topic, pass --until ${timeOf(predecessor)}`
  if (after === null) {
    const archivedCount = sumBy(partitions, ({ copiedEnd, end }) => end - copiedEnd)
    const exception = archivedCount === 0 ? '' : `, except for ${archivedCount} offsets that the archive has`
    yield `records written after ${timeOf(before!)} are in no backup and cannot be recovered${exception}`
  }
  for (const { topicId, partition, isBehind, endOffset } of used.at(-1)!.partitions) {
    if (topicId !== backups.topicId) continue
    const { end } = partitions[partition]!
    if (isBehind) yield `${topic} [${partition}] was offline during the backup, and ends at offset ${end}`
    else if (end < endOffset)
      yield `${topic} [${partition}] ends at offset ${end}, because the next records were deleted before backup ${after!.sequence}`
  }
}
