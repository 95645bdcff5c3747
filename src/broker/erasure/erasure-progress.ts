import { getOrCreate } from '../../base/collections.ts'
import {
  booleanValue,
  boundedString,
  integerInRange,
  listOf,
  nullOr,
  objectOf,
  tupleOf,
} from '../../base/peer-schemas.ts'
import { uuidFromString, uuidToString } from '../../base/uuid.ts'
import { nodeOfReplica } from '../../raft/model/replica-id.ts'
import { deletedTopicTagOf, ROLLBACK_NAME, topicTagOf } from '../../storage/files/file-names.ts'
import { sanitizeForTerminal } from '../../storage/objects/object-store.ts'
import { ARCHIVE_STATES, partitionOfState } from '../metadata/archive-entry.ts'
import { retainedReplicas } from '../metadata/partition-image.ts'
import { tryRequest } from '../peers/peer-network.ts'
import {
  type CopyObstacle,
  type ErasureContext,
  type ErasureWorker,
  REPORT_REQUEST,
} from './erasure-worker.ts'
import { areServicesDone, type FollowUps } from './follow-ups.ts'
import { endOffsetOf, erasureOf, isInvalidErasure, type StoredErasure } from './stored-erasure.ts'

const REQUEST_MS_MAX = 5_000
const OBSTACLES_MAX = 200
const REASON_LENGTH_MAX = 1_000
const ITEMS_MAX = 1_000_000

const INVALID_STATE = "an archive state in the cluster metadata is invalid: see 'millrace cluster health'"

/** The state of one copy of the records of an erasure request. */
export interface CopyStatus {
  /** An `ErasureWorker.kind`, `disk` for a broker's write-ahead log and removed partitions, or `services` for `FollowUps`. */
  readonly kind: string
  /** Null for `disk`, the services' logs and invalid archive states. */
  readonly topic: string | null
  readonly partition: number | null
  /** Null for a copy that any leader can erase. */
  readonly brokerId: number | null
  readonly isDone: boolean
  /** Why a copy that is not done makes no progress, if a broker knows that. */
  readonly reason?: string | undefined
}

/** The fields of a copy that belongs to no partition and no broker. */
const CLUSTER_WIDE = { topic: null, partition: null, brokerId: null } as const

/** The copies that one broker has erased for one request. */
interface BrokerReport {
  /** Changes if the broker has restarted, or has had to erase a copy again. */
  readonly token: string
  readonly isDiskDone: boolean
  /** `topic` is an index in the request's topics. */
  readonly done: readonly (readonly [kind: string, topic: number, partitions: readonly number[]])[]
  readonly obstacles: readonly (CopyObstacle & { readonly kind: string })[]
}

/** The report of each registered broker, or null if it did not send one. */
type Reports = ReadonlyMap<number, BrokerReport | null>

const isReport = objectOf<BrokerReport>({
  token: boundedString(100),
  isDiskDone: booleanValue,
  done: listOf(
    tupleOf(boundedString(100), integerInRange(0), listOf(integerInRange(0), ITEMS_MAX)),
    ITEMS_MAX,
  ),
  obstacles: listOf(
    objectOf({
      kind: boundedString(100),
      topic: nullOr(boundedString(255)),
      partition: nullOr(integerInRange(0)),
      reason: boundedString(REASON_LENGTH_MAX),
    }),
    OBSTACLES_MAX,
  ),
})

/** Collects the progress of open erasure requests from all brokers. Replicas keep theirs only in memory. */
export class ErasureProgress {
  readonly #context: ErasureContext
  readonly #workers: readonly ErasureWorker[]
  readonly #followUps: FollowUps
  /** By request ID, the directories of deleted partitions when no other leftover log remained. */
  readonly #deletedDirectories = new Map<string, readonly string[]>()
  /** By request ID, the latest purge of the write-ahead log, and the state of the local copies at its start. */
  readonly #walPurges = new Map<string, { readonly token: number; isDone: boolean }>()

  constructor(context: ErasureContext, workers: readonly ErasureWorker[], followUps: FollowUps) {
    this.#followUps = followUps
    this.#context = context
    this.#workers = workers
  }

  /**
   * Returns the state of every copy. A broker that does not respond has erased nothing. If two consecutive calls return the
   * same token and only done copies, all copies were done at one instant, so none can have brought records back.
   */
  async collect(erasure: StoredErasure): Promise<{ copies: CopyStatus[]; token: string }> {
    const { image } = this.#context.metadata
    const reports = new Map(
      await Promise.all(
        Array.from(image.brokers.keys(), async (id) => [id, await this.#request(id, erasure)] as const),
      ),
    )
    const copies = [
      ...Array.from(image.brokers.keys(), (brokerId) => diskCopyOf(brokerId, reports)),
      ...this.#partitionCopies(erasure, reports),
      ...this.#serviceCopies(erasure, reports),
      ...this.#unledCopies(erasure),
    ]
    if (this.#mayCoverInvalidArchive(erasure))
      copies.push({ kind: 'archive', ...CLUSTER_WIDE, isDone: false, reason: INVALID_STATE })
    const token = JSON.stringify(Array.from(reports, ([id, report]) => [id, report?.token]))
    return { copies: withReasons(copies, reports), token }
  }

  /** Yields each worker's copies of each partition: one that any leader can erase, or one for each replica. */
  *#partitionCopies(erasure: StoredErasure, reports: Reports): Generator<CopyStatus> {
    const { brokers } = this.#context.metadata.image
    const doneOn = brokersByDoneCopy(reports)
    for (const { worker, position, topic, count } of this.#scopesOf(erasure))
      for (const partition of topic.partitions.slice(0, count)) {
        const copy = { kind: worker.kind, topic: topic.name, partition: partition.index }
        const done = doneOn.get(`${worker.kind} ${position} ${partition.index}`) ?? []
        if (worker.scope === 'leader') yield { ...copy, brokerId: null, isDone: done.length > 0 }
        else
          for (const brokerId of new Set(retainedReplicas(partition).map(nodeOfReplica)))
            if (brokers.has(brokerId)) yield { ...copy, brokerId, isDone: done.includes(brokerId) }
      }
  }

  *#serviceCopies(erasure: StoredErasure, reports: Reports): Generator<CopyStatus> {
    const isDone = areServicesDone(this.#context, erasure)
    if (isDone !== null) yield { kind: 'services', ...CLUSTER_WIDE, isDone }
    for (const report of reports.values())
      for (const obstacle of report?.obstacles ?? [])
        if (obstacle.kind === 'services') yield { ...obstacle, brokerId: null, isDone: false }
  }

  *#unledCopies(erasure: StoredErasure): Generator<CopyStatus> {
    for (const worker of this.#workers)
      for (const copy of worker.unledCopies?.(erasure) ?? [])
        yield { ...copy, kind: worker.kind, brokerId: null }
  }

  /** A request selects a deleted topic by the name in its archive state. If that state is invalid, any request can be meant. */
  #mayCoverInvalidArchive(erasure: StoredErasure): boolean {
    const { image } = this.#context.metadata
    if (erasure.kind === 'services') return false
    return ARCHIVE_STATES.invalidNames(image).some((name) => {
      const partition = partitionOfState(name)
      return (
        partition === null ||
        !image.topicsById.has(partition.topicId) ||
        endOffsetOf(erasure, partition) !== null
      )
    })
  }

  /** Returns this broker's report, or null if it does not know the request yet. */
  async report(id: string): Promise<BrokerReport | null> {
    const { metadata, registry } = this.#context
    const erasure = erasureOf(metadata.image, id)
    if (erasure === null) return null
    const areFilesGone = await this.#isDiskDone(erasure)
    let tokenSum = 0
    const done = this.#scopesOf(erasure).map(({ worker, position, topic, count }) => {
      const partitions: number[] = []
      for (let index = 0; index < count; index++) {
        const partition = registry.getById(topic.id, index)
        const token = partition === undefined ? null : worker.doneToken(erasure, partition)
        if (token !== null) partitions.push(index)
        tokenSum += (token ?? -1) + 1
      }
      return [worker.kind, position, partitions] as const
    })
    const isDiskDone = this.#isWalPurged(id, areFilesGone ? tokenSum : null)
    const searchObstacle = this.#followUps.obstacleOf(erasure)
    const obstacles = this.#workers
      .flatMap(
        ({ kind, turns }) => turns?.obstaclesOf(erasure).map((obstacle) => ({ ...obstacle, kind })) ?? [],
      )
      .concat(searchObstacle === null ? [] : { ...searchObstacle, kind: 'services' })
      .slice(0, OBSTACLES_MAX)
      .map((obstacle) => ({
        ...obstacle,
        reason: sanitizeForTerminal(obstacle.reason).slice(0, REASON_LENGTH_MAX),
      }))
    return { token: `${uuidToString(metadata.incarnation)} ${tokenSum}`, isDiskDone, done, obstacles }
  }

  async #request(brokerId: number, { id, completion }: StoredErasure): Promise<BrokerReport | null> {
    const { member, registry } = this.#context
    if (completion !== null) return null
    if (member === null || brokerId === registry.nodeId) return this.report(id)
    const response = await tryRequest(member.peers, brokerId, REPORT_REQUEST, id, REQUEST_MS_MAX)
    return isReport(response) ? response : null
  }

  /** Lists each existing topic of a request once for each worker that applies to it. */
  #scopesOf(erasure: StoredErasure) {
    return erasure.topics.flatMap(({ id, endOffsets }, position) => {
      const topic = this.#context.metadata.image.topicsById.get(uuidFromString(id)!)
      if (topic === undefined) return []
      return this.#workers
        .filter((worker) => worker.appliesTo(erasure, topic))
        .map((worker) => ({ worker, position, topic, count: endOffsets.length }))
    })
  }

  /**
   * Returns whether the write-ahead log was purged since the local copies reached the state `token`, and starts that if
   * needed. Until a copy is erased, it can still receive the records. A null token means that other files remain.
   */
  #isWalPurged(id: string, token: number | null): boolean {
    const { wal } = this.#context.directory
    if (token === null) this.#walPurges.delete(id)
    else if (this.#walPurges.get(id)?.token !== token) {
      const purge = { token, isDone: wal.isEmpty }
      this.#walPurges.set(id, purge)
      void wal.purge().then((isDone) => {
        purge.isDone ||= isDone
      })
    }
    return this.#walPurges.get(id)?.isDone === true
  }

  /** Returns whether the files of replicas that this broker no longer has are gone. No pass erases those. */
  async #isDiskDone(erasure: StoredErasure): Promise<boolean> {
    const { directory, fileSystem, metadata, registry } = this.#context
    const { image } = metadata
    for (const id of this.#deletedDirectories.keys())
      if (isInvalidErasure(image, id) || erasureOf(image, id)?.completion !== null) {
        this.#deletedDirectories.delete(id)
        this.#walPurges.delete(id)
      }
    const covered = new Set(erasure.topics.map(({ id }) => uuidFromString(id)!))
    const hasLeftover = [...directory.logs.values()].some(({ topic, topicId, partition }) => {
      if (this.#deletedDirectories.has(erasure.id) && !covered.has(topicId)) return false
      const assigned = image.topicsById.get(topicId)?.partitions[partition]
      if (assigned === undefined) return registry.privatePartition(topic) === undefined
      return !retainedReplicas(assigned).some((replica) => nodeOfReplica(replica) === image.nodeId)
    })
    if (hasLeftover) return false
    const entries = await fileSystem.list(directory.path)
    // No pass erases the service logs that a migration has kept.
    if (entries.includes(ROLLBACK_NAME)) return false
    const names = entries.filter((name) => name.endsWith('-delete'))
    const earlier = getOrCreate(this.#deletedDirectories, erasure.id, () => names)
    // Later deletions of other topics must not keep the request open, even if they have the name of a covered one.
    const tags = new Set<string | null>(Array.from(covered, topicTagOf))
    return !names.some((name) => earlier.includes(name) || tags.has(deletedTopicTagOf(name)))
  }
}

function diskCopyOf(brokerId: number, reports: Reports): CopyStatus {
  const isDone = reports.get(brokerId)?.isDiskDone === true
  return { kind: 'disk', topic: null, partition: null, brokerId, isDone }
}

/** Returns the brokers that have erased each copy, by `KIND TOPIC PARTITION`. See `BrokerReport.done`. */
function brokersByDoneCopy(reports: Reports): Map<string, number[]> {
  const doneOn = new Map<string, number[]>()
  for (const [brokerId, report] of reports)
    for (const [kind, topic, partitions] of report?.done ?? [])
      for (const partition of partitions)
        getOrCreate(doneOn, `${kind} ${topic} ${partition}`, () => []).push(brokerId)
  return doneOn
}

/** Adds to each pending copy what its broker has reported about it. A copy without a broker takes any broker's report. */
function withReasons(copies: readonly CopyStatus[], reports: Reports): CopyStatus[] {
  const reasons = new Map<string, string>()
  for (const [brokerId, report] of reports)
    for (const { kind, topic, partition, reason } of report?.obstacles ?? [])
      for (const id of [brokerId, null]) reasons.set(`${kind} ${topic} ${partition} ${id}`, reason)
  return copies.map((copy) => {
    const { kind, topic, partition, brokerId, isDone, reason } = copy
    if (isDone || reason !== undefined) return copy
    if (brokerId !== null && reports.get(brokerId) === null)
      return { ...copy, reason: 'the broker does not respond' }
    return { ...copy, reason: reasons.get(`${kind} ${topic} ${partition} ${brokerId}`) }
  })
}
