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
import type { Repository } from '../repository/repository.ts'
import { type RecoveryErasures, readRecoveryErasures } from './recovery-erasures.ts'
import {
  createTarget,
  encodeProgress,
  fetchProgress,
  type MissingRange,
  type PartitionProgress,
  type Plan,
  RecoveryError,
  recoveryGroupId,
} from './recovery-target.ts'
import { type ScannedPartition, scanHistory } from './scan-history.ts'
import { type OtherTopic, type SelectedBackups, selectBackups } from './select-backups.ts'
import type { GapReason, OffsetRange } from './source-reader.ts'
import { describeErasures, digestOfErasures, listTargetErasures } from './target-erasures.ts'
import { TopicHistory } from './topic-history.ts'

/** One transaction is written while the next is read, so twice this much is in memory. */
const TRANSACTION_BYTES_MAX = 8 * 1024 * 1024
const TRANSACTION_RECORDS_MAX = 20_000
const TRANSACTION_TIMEOUT_MS = 120_000
const LOGGED_TOPICS_MAX = 5

/** The arguments of `recoverTopic`. */
export interface RecoveryOptions {
  readonly cluster: Cluster
  readonly repository: Repository
  readonly archive: ArchiveStore | null
  readonly topic: string
  /** Selects one of several topics that have had the name. Default: the time selects it. */
  readonly topicId?: string | undefined
  readonly target: Omit<TopicSpecification, 'partitions'>
  /** The time, and the text that specified it. A relative time has the same text in each run. */
  readonly until: { readonly ms: number; readonly text: string } | null
  readonly skipsMissing: boolean
  /** Ends the run after its next commit. */
  readonly signal: AbortSignal
  readonly log: (message: string) => void
  readonly onProgress: (phase: 'scan' | 'copy', doneOffsetCount: number, totalOffsetCount: number) => void
}

/** The offsets that all runs of a recovery have copied from one partition. Offsets are those of the original topic. */
export interface RecoveredPartition extends Pick<PartitionProgress, 'ending' | 'openTransactionCount'> {
  readonly partition: number
  /** The committed records in `[from, to)` were copied, except for `missing` and for the erased ones. */
  readonly from: number
  readonly to: number
  readonly missing: readonly MissingRange[]
  /** Offsets that a rollback or an unsafe recovery has used twice. Only one of their two histories was recovered. */
  readonly conflict: OffsetRange | null
}

/** The result of one run of a recovery. */
interface RecoveryResult {
  /** False if the run was interrupted. True does not imply that nothing is missing: see `partitions`. */
  readonly isComplete: boolean
  readonly topicId: string
  /** The records that this run has written. */
  readonly recordCount: number
  /** The config overrides of the original topic, or null if no backup has the topic. */
  readonly configs: ReadonlyMap<string, string> | null
  readonly partitions: readonly RecoveredPartition[]
  /** The other topics of the same name, newest first, with the times that recover them. */
  readonly others: readonly OtherTopic[]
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
  #hasDoubt = false

  constructor(options: RecoveryOptions, producer: TransactionalProducer) {
    this.#options = options
    this.#producer = producer
  }

  async run(): Promise<RecoveryResult> {
    const { cluster, repository, topic, topicId, target, until, log } = this.#options
    const request = [topic, topicId && `--topic-id ${topicId}`, until && `--until ${until.text}`]
      .filter(Boolean)
      .join(' ')
    const resumed = await fetchProgress(cluster, target.name)
    if (resumed !== null && resumed.plan.request !== request)
      throw new RecoveryError(
        `topic ${target.name} is the target of another recovery (--topic ${resumed.plan.request}): repeat those options to resume it, or choose another name with --to`,
      )
    const untilMs = resumed?.plan.atMs ?? until?.ms ?? Number.POSITIVE_INFINITY
    const wanted = { topic, untilMs, topicId: resumed?.plan.topicId ?? topicId }
    const backups = await selectBackups(this.#options, wanted)
    const forks = resumed?.progress.map((partition) => partition.forks) ?? null
    const sources = { ...this.#options, store: repository.store }
    const history = await TopicHistory.open(sources, backups, forks)
    const erasures = await listTargetErasures(cluster, [topic, target.name])
    const filters = await readRecoveryErasures(sources, history, backups.topicId, erasures)
    if (resumed === null) for (const note of describeSources(topic, backups, history)) log(note)
    else log(`resuming the recovery into ${target.name}`)
    const plan = resumed?.plan ?? {
      request,
      topicId: backups.topicId,
      erasuresDigest: digestOfErasures(erasures),
      // A later backup must not become the one before this time.
      atMs: Math.max(
        0,
        Math.floor(Math.min(untilMs, Math.max(...history.backups.map(({ takenAtMs }) => takenAtMs)))),
      ),
      targetId: await createTarget(cluster, { ...target, partitions: history.partitions.length }),
    }
    const { progress, scanned } =
      resumed === null
        ? await this.#start(history, plan, backups.timestampMax)
        : await this.#resume(history, resumed.progress)
    const isComplete = await this.#copy(history, plan, progress, scanned, filters)
    const erasuresAfter = await listTargetErasures(cluster, [topic, target.name])
    log(describeErasures(target.name, plan.erasuresDigest, erasures, erasuresAfter))
    const partitions = progress.map(
      ({ start, offset, missing, ending, openTransactionCount, conflict }, partition) => ({
        partition,
        from: start,
        to: offset,
        missing,
        ending,
        openTransactionCount,
        conflict,
      }),
    )
    const { configs } = history
    return {
      isComplete,
      topicId: plan.topicId,
      recordCount: this.#recordCount,
      configs,
      partitions,
      others: backups.others,
    }
  }

  /** Finds where each partition ends, and commits that. */
  async #start(history: TopicHistory, plan: Plan, timestampMax: number) {
    const ranges = history.partitions.map(({ start, end, isEndKnown }) => ({
      offset: start,
      end,
      isEndKnown,
    }))
    const scanned = await this.#scan(history, ranges, timestampMax)
    const digests = await history.lastDigests(scanned)
    const progress = history.partitions.map(
      ({ start, forks, conflict, isEndKnown, ...found }, partition): PartitionProgress => {
        const { end, deletedCount, uncommitted } = scanned[partition]!
        return {
          start,
          offset: start,
          end,
          missing: [],
          deletedCount,
          forks,
          conflict,
          ending: end < found.end ? 'timestamp' : isEndKnown ? 'backup' : 'unknown',
          openTransactionCount: uncommitted.undecidedCount,
          lastDigest: digests[partition] ?? null,
        }
      },
    )
    await this.#commit(plan, [], progress.entries())
    return { progress, scanned }
  }

  /** Checks that the sources still have the records that the first run has selected. */
  async #resume(history: TopicHistory, progress: PartitionProgress[]) {
    const { topic, skipsMissing } = this.#options
    const ranges = progress.map(({ offset, end, ending }) => ({
      offset,
      end,
      isEndKnown: ending !== 'unknown',
    }))
    const scanned = await this.#scan(history, ranges, Number.POSITIVE_INFINITY)
    const digests = await history.lastDigests(progress)
    for (const [partition, state] of progress.entries()) {
      const { deletedCount } = scanned[partition]!
      const digest = digests[partition]
      if (
        state.offset < state.end &&
        digest !== null &&
        state.lastDigest !== null &&
        digest !== state.lastDigest
      )
        throw new RecoveryError(
          `cannot resume: the backups now have other records of ${topic} [${partition}], because the cluster was rolled back; recover into another topic`,
        )
      if (deletedCount > state.deletedCount && !skipsMissing)
        throw new RecoveryError(
          `cannot resume: no backup has ${deletedCount - state.deletedCount} of the remaining offsets of ${topic} [${partition}] any more; pass the original --archive, pass --skip-missing, or recover into another topic`,
        )
      state.deletedCount = deletedCount
    }
    return { progress, scanned }
  }

  #scan(history: TopicHistory, ranges: Parameters<typeof scanHistory>[2], untilMs: number) {
    const { topic, signal, onProgress } = this.#options
    let doneCount = 0
    return scanHistory(history, { topic, untilMs }, ranges, ({ from, to }, totalCount) => {
      if (signal.aborted) throw new RecoveryError('interrupted: run the command again to resume')
      doneCount += to - from
      onProgress('scan', doneCount, totalCount)
    })
  }

  /** Resolves to false if the run was interrupted. */
  async #copy(
    history: TopicHistory,
    plan: Plan,
    cursors: readonly PartitionProgress[],
    scanned: readonly ScannedPartition[],
    { filter, doubtful }: RecoveryErasures,
  ): Promise<boolean> {
    const { topic, signal, onProgress } = this.#options
    const remainingCount = () => sumBy(cursors, ({ offset, end }) => end - offset)
    const totalCount = remainingCount()
    // Consecutive batches of a partition mostly have the same source.
    const latest: { builtMs: number | null; erased: ErasedRecords | null }[] = []
    const erasedIn = ({ partition, builtMs = null }: { partition: number; builtMs?: number | null }) => {
      if (latest[partition]?.builtMs !== builtMs)
        latest[partition] = {
          builtMs,
          erased: filter.recordsOf(plan.topicId, partition, undefined, undefined, builtMs),
        }
      return latest[partition]!.erased
    }
    const inDoubt = cursors.map((_, partition) => doubtful.recordsOf(plan.topicId, partition))
    const committed = cursors.map(({ offset }) => offset)
    let records = [] as ConsumedRecord[]
    let byteLength = 0
    let committing = Promise.resolve()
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
      for await (const item of history.read(cursors)) {
        const { partition, from, to } = item
        if (item.batch === null) addGap(cursors[partition]!, item)
        else if (item.isVisible !== false && !scanned[partition]!.uncommitted.has(item.batch, to)) {
          const bytes = await this.#withoutErased(item.batch, erasedIn(item))
          await this.#reportDoubt(bytes, inDoubt[partition]!)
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
    return remainingCount() === 0
  }

  /** Logs once that the recovery writes a record which may have been erased. */
  async #reportDoubt(batch: Buffer, inDoubt: ErasedRecords | null): Promise<void> {
    if (this.#hasDoubt || (await this.#withoutErased(batch, inDoubt)) === batch) return
    this.#hasDoubt = true
    const { log, target } = this.#options
    log(
      `${target.name} gets records with an erased key, whose timestamps are shortly after the request: if their producer's clock was fast, they are older, so erase their keys again`,
    )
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
  async #commit(
    plan: Plan,
    records: readonly ConsumedRecord[],
    cursors: Iterable<[number, PartitionProgress]>,
  ) {
    const { name } = this.#options.target
    const offsets = Array.from(cursors, ([partition, progress]) => ({
      topic: name,
      partition,
      offset: progress.offset,
      metadata: encodeProgress(plan, progress),
    }))
    const results = await Promise.allSettled(records.map((record) => this.#producer.send(name, record)))
    for (const result of results) if (result.status === 'rejected') throw result.reason
    await this.#producer.commit(recoveryGroupId(name), offsets)
    this.#recordCount += records.length
  }
}

function addGap(
  progress: PartitionProgress,
  { from, to, reason }: OffsetRange & { readonly reason: GapReason },
): void {
  const { missing } = progress
  const isContinued = missing.at(-1)?.to === from && missing.at(-1)!.reason === reason
  missing.push({ from: isContinued ? missing.pop()!.from : from, to, reason })
  if (reason === 'deleted') progress.deletedCount = Math.max(0, progress.deletedCount - (to - from))
}

/** Yields messages about the sources, so that the operator can stop a recovery of the wrong topic early. */
function* describeSources(topic: string, { others }: SelectedBackups, { backups }: TopicHistory) {
  const format = (ms: number) => new Date(ms).toISOString()
  yield `recovering ${topic} from ${backups.map((one) => `backup ${one.sequence} (${format(one.takenAtMs)})`).join(' and ')}`
  const earlier = others.filter(({ isEarlier }) => isEarlier)
  // The topics next to the recovered one come first.
  const later = others.filter(({ isEarlier }) => !isEarlier).reverse()
  for (const [list, order] of [
    [earlier, 'earlier'],
    [later, 'later'],
  ] as const) {
    for (const [index, { topicId, untilMs }] of list.slice(0, LOGGED_TOPICS_MAX).entries()) {
      const option = untilMs === null ? `--topic-id ${topicId}` : `--until ${format(untilMs)}`
      const which = index === 0 ? `the ${order} topic` : `a still ${order} topic`
      yield `${topic} was deleted and created again: to recover ${which}, pass ${option}${untilMs === null ? ' without --until' : ''} and another --to`
    }
    if (list.length > LOGGED_TOPICS_MAX)
      yield `--json lists all ${list.length} ${order} topics with this name`
  }
}
