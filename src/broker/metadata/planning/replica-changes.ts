import { getOrCreate, isSameList, isSameSet } from '../../../base/collections.ts'
import type { Uuid } from '../../../base/uuid.ts'
import { onePerHost } from '../../../model/broker/host.ts'
import {
  FIRST_GENERATION,
  isReplicaId,
  nodeOfReplica,
  type ReplicaId,
  replicaIdOf,
} from '../../../raft/model/replica-id.ts'
import type { BrokerOptions } from '../../options/broker-options.ts'
import { mirrorOf } from '../../options/mirror-configs.ts'
import { type BrokerImage, hostOfBroker, isInCurrentDirectory } from '../broker-image.ts'
import { internalReplicationFactor } from '../internal-topics.ts'
import {
  type BrokerAssignment,
  type CommandOf,
  type ItemRejection,
  type ReportedPartition,
  reject,
} from '../metadata-command.ts'
import type { MetadataEvent, ReplicaChange } from '../metadata-event.ts'
import type { MetadataState, TopicImage } from '../metadata-image.ts'
import {
  type PartitionImage,
  type PartitionReport,
  type ReplicaAssignment,
  retainedReplicas,
} from '../partition-image.ts'
import { isFullyFenced, WRITE_FENCED } from '../write-fence.ts'
import { validateBrokerEpoch } from './broker-registration.ts'
import { brokerStatesOf, isBeingDrained, placeableBrokers, placeableHostCount } from './broker-states.ts'
import { validateReplicas } from './replica-assignment.ts'
import { ReplicaPlacement } from './replica-placement.ts'

/**
 * The maximum number of partitions whose state a leader reports to the controller at once. The resulting
 * event must fit in one batch.
 */
const REPORTS_MAX = 10_000

/** The maximum number of partitions that one command reassigns automatically. */
const REASSIGNMENTS_MAX = 500

/** Converts the broker assignment of new partitions to replica ids. */
export function initialReplicaIds(assignment: BrokerAssignment, state: MetadataState): ReplicaAssignment {
  const idsByNode = new Map<number, ReplicaId>()
  const idOf = (node: number) =>
    getOrCreate(idsByNode, node, () => newReplicaId(node, FIRST_GENERATION, state))
  return assignment.map((replicas) => replicas.map(idOf))
}

function newReplicaId(node: number, generation: number, { brokers }: MetadataState): ReplicaId {
  return replicaIdOf(node, brokers.get(node)!.directoryId, generation)
}

/**
 * Returns the event for a leader's partition reports, or a rejection. Stale and unchanged reports are
 * skipped, and the result is null if none remain.
 */
export function planPartitionReports(
  { brokerId, brokerEpoch, generation, partitions }: CommandOf<'report-partitions'>,
  state: MetadataState,
): MetadataEvent | ItemRejection | null {
  const rejection = validateBrokerEpoch(brokerId, brokerEpoch, state)
  if (rejection !== null) return rejection
  if (partitions.length > REPORTS_MAX || !partitions.every(isWellFormed))
    return reject(
      'INVALID_REQUEST',
      "A broker's partition state report to the controller contains too many partitions or invalid ones",
    )
  const changes = new ChangesByTopic<PartitionReport>()
  for (const { topicId, partition: index, ...report } of partitions) {
    const existing = state.topicsById.get(topicId)?.partitions[index]
    const previous = changes.get(topicId, index) ?? existing
    if (existing === undefined || previous === undefined || isOlder(report, previous)) continue
    const learners = mergeLearners(report, existing, generation === state.lastIssued.generation)
    const isUnchanged =
      previous === existing &&
      existing.leader === brokerId &&
      existing.leaderEpoch === report.leaderEpoch &&
      existing.minor === report.minor &&
      isSameSet(existing.voters, report.voters) &&
      isSameList(existing.learners, learners) &&
      isSameList(existing.isr, report.isr)
    if (!isUnchanged) changes.set(topicId, { index, ...report, learners })
  }
  return changes.isEmpty ? null : { kind: 'partitions-reported', leader: brokerId, topics: changes.topics() }
}

/**
 * Returns a partition's learners after a report. Reports can safely arrive late and in any order:
 * - A replica that was unassigned before its leader reported it is not added. It may have been deleted, and
 *   must never vote.
 * - A learner is removed only if it is unassigned and the report `isCurrent`, that is, newer than the last
 *   reassignment.
 */
function mergeLearners(
  { voters, learners }: Pick<ReportedPartition, 'voters' | 'learners'>,
  existing: PartitionImage,
  isCurrent: boolean,
): readonly ReplicaId[] {
  const canRemove = (id: ReplicaId): boolean =>
    isCurrent && learners !== undefined && !existing.replicaIds.includes(id)
  const isLearner = (id: ReplicaId): boolean =>
    learners?.includes(id) === true || (existing.learners.includes(id) && !canRemove(id))
  return retainedReplicas(existing).filter((id) => isLearner(id) && !voters.includes(id))
}

function isOlder(report: ReportVersion, existing: ReportVersion): boolean {
  return report.leaderEpoch === existing.leaderEpoch
    ? report.minor < existing.minor
    : report.leaderEpoch < existing.leaderEpoch
}

type ReportVersion = Pick<PartitionReport, 'leaderEpoch' | 'minor'>

/** Whether a report can be decoded again. It is written to the metadata log exactly as the broker sent it. */
function isWellFormed({ leaderEpoch, minor, voters, isr }: ReportedPartition): boolean {
  const isCount = (value: number): boolean => Number.isSafeInteger(value) && value >= 0
  return [leaderEpoch, minor, ...isr].every(isCount) && voters.length > 0 && voters.every(isReplicaId)
}

/** Groups partition changes by topic. The last change to a partition wins. */
class ChangesByTopic<Change extends { readonly index: number }> {
  readonly #changes = new Map<Uuid, Map<number, Change>>()

  get isEmpty(): boolean {
    return this.#changes.size === 0
  }

  get(id: Uuid, index: number): Change | undefined {
    return this.#changes.get(id)?.get(index)
  }

  set(id: Uuid, change: Change): void {
    getOrCreate(this.#changes, id, () => new Map()).set(change.index, change)
  }

  topics(): { readonly id: Uuid; readonly partitions: readonly Change[] }[] {
    return [...this.#changes].map(([id, changes]) => ({ id, partitions: [...changes.values()] }))
  }
}

/**
 * Returns the event that reassigns a partition, a rejection, or null if the partition already has these
 * replicas.
 */
export function planReassignment(
  { topicId, partition: index, replicas, isCancellation }: CommandOf<'change-replicas'>,
  state: MetadataState,
): MetadataEvent | ItemRejection | null {
  const topic = state.topicsById.get(topicId)
  if (topic === undefined) return reject('UNKNOWN_TOPIC_ID', 'No topic has this id')
  const partition = topic.partitions[index]
  if (partition === undefined) return reject('UNKNOWN_TOPIC_OR_PARTITION', 'The partition does not exist')
  const error = validateReplicas(replicas, null, new Set(state.brokers.keys()))
  if (error !== null) return error
  const generation = state.lastIssued.generation + 1
  const replicaIds = resolveReplicaIds(partition, replicas, generation, state)
  if (isSameList(replicaIds, partition.replicaIds)) return null
  if (!isReported(partition))
    return reject('LEADER_NOT_AVAILABLE', 'The partition has not elected its first leader yet')
  return {
    kind: 'replicas-changed',
    generation,
    isFactorExplicit: isCancellation !== true && replicas.length !== partition.replicas.length,
    topics: [{ id: topicId, partitions: [{ index, replicaIds }] }],
  }
}

/**
 * Returns the event that replaces all replicas of a mirror partition with empty ones on the same brokers, or a rejection.
 * They form a new Raft group, so no replica ever truncates committed records.
 */
export function planMirrorReset(
  { topicId, partition: index }: CommandOf<'reset-mirror'>,
  state: MetadataState,
): MetadataEvent | ItemRejection {
  const topic = state.topicsById.get(topicId)
  const partition = topic?.partitions[index]
  if (partition === undefined) return reject('UNKNOWN_TOPIC_OR_PARTITION', 'The partition does not exist')
  if (isFullyFenced(state)) return WRITE_FENCED
  if (mirrorOf(topic!.configs)?.phase !== 'mirroring')
    return reject('POLICY_VIOLATION', 'The topic is not a mirror')
  const error = validateReplicas(partition.replicas, null, new Set(state.brokers.keys()))
  if (error !== null) return error
  const generation = state.lastIssued.generation + 1
  const replicaIds = partition.replicas.map((node) => newReplicaId(node, generation, state))
  const topics = [{ id: topicId, partitions: [{ index, replicaIds }] }]
  return { kind: 'replicas-changed', generation, isFactorExplicit: false, discardsRecords: true, topics }
}

/**
 * Whether a partition's first leader has reported. It cannot be reassigned earlier, because its replicas may
 * still initialize their logs with the original voter set.
 */
export function isReported({ minor }: PartitionImage): boolean {
  return minor !== -1
}

/** Returns a partition's replica ids for the given brokers. A replica that still exists keeps its id. */
function resolveReplicaIds(
  partition: PartitionImage,
  replicas: readonly number[],
  generation: number,
  state: MetadataState,
): ReplicaId[] {
  const current = retainedReplicas(partition).filter((id) => !isLost(id, state))
  return replicas.map(
    (node) => current.find((id) => nodeOfReplica(id) === node) ?? newReplicaId(node, generation, state),
  )
}

/** Whether a replica was lost because its broker returned with a different data directory. */
function isLost(id: ReplicaId, { brokers }: MetadataState): boolean {
  const broker = brokers.get(nodeOfReplica(id))
  return broker !== undefined && !isInCurrentDirectory(broker, id)
}

/** The new brokers of a partition, the preferred leader first. */
export interface ReplicaMove {
  readonly topicId: Uuid
  readonly partition: PartitionImage
  readonly replicas: readonly number[]
}

/** The result of planning automatic reassignments. */
export interface ReplicaPlan {
  /** Null if nothing changes. */
  readonly event: MetadataEvent | null
  readonly changedCount: number
  /** Whether the per-command limit was reached. */
  readonly hasMore: boolean
}

/** Returns the plan that starts automatic reassignments. Skips those that change nothing. */
export function planReplicaChanges(moves: Iterable<ReplicaMove>, state: MetadataState): ReplicaPlan {
  const generation = state.lastIssued.generation + 1
  const changes = new ChangesByTopic<ReplicaChange>()
  let changedCount = 0
  for (const { topicId, partition, replicas } of moves) {
    const replicaIds = resolveReplicaIds(partition, replicas, generation, state)
    if (isSameList(replicaIds, partition.replicaIds)) continue
    changes.set(topicId, { index: partition.index, replicaIds })
    if (++changedCount === REASSIGNMENTS_MAX) break
  }
  const event = {
    kind: 'replicas-changed',
    generation,
    isFactorExplicit: false,
    topics: changes.topics(),
  } as const
  return { event: changes.isEmpty ? null : event, changedCount, hasMore: changedCount === REASSIGNMENTS_MAX }
}

/**
 * Yields the moves that add replicas if there are enough hosts, and that replace replicas that are lost, misplaced
 * or on a draining broker.
 */
export function* reconcilingMoves(
  state: MetadataState,
  options: BrokerOptions,
  random: number,
): Generator<ReplicaMove> {
  const placeable = placeableBrokers(state)
  const placement = new ReplicaPlacement(placeable, random)
  const candidates = findReassignmentCandidates(state, options, placement, availableRacksOf(placeable))
  const brokerStates = brokerStatesOf(state)
  for (const { topicId, partition, replicas, factor, colocated } of candidates) {
    const staying = replicas.filter((id) => !isBeingDrained(brokerStates, id) && !colocated.includes(id))
    yield { topicId, partition, replicas: targetReplicas(replicas, staying, factor, placement, state) }
  }
}

/**
 * Returns `replicas` with the brokers outside `staying` replaced, and extended up to `factor`, as far as
 * hosts are available.
 */
function targetReplicas(
  replicas: readonly number[],
  staying: readonly number[],
  factor: number,
  placement: ReplicaPlacement,
  { brokers }: MetadataState,
): readonly number[] {
  const count = Math.max(replicas.length, factor)
  if (staying.length === count) return replicas
  const placed = placement.place(staying, count)
  if (staying.length === replicas.length) return placed
  const added = placed.filter((id) => !staying.includes(id))
  const takeSibling = (id: number): number | undefined => {
    const position = added.findIndex((other) => hostOfBroker(other, brokers) === hostOfBroker(id, brokers))
    return position === -1 ? undefined : added.splice(position, 1)[0]
  }
  // Replacements within a host come first. Otherwise a replica without one could stay beside a new replica.
  const successors = replicas.map((id) => (staying.includes(id) ? id : takeSibling(id)))
  return [...replicas.map((id, position) => successors[position] ?? added.shift() ?? id), ...added]
}

interface ReassignmentCandidate {
  readonly topicId: Uuid
  readonly partition: PartitionImage
  /** The assigned brokers, without those whose replica must be removed because it shares a host. */
  readonly replicas: readonly number[]
  readonly factor: number
  /** The brokers whose replica shares a rack with another and should move (see `colocatedReplicas`). */
  readonly colocated: readonly number[]
}

const NO_REPLICAS: readonly number[] = []

/** Returns the racks that have a broker which can accept a replica. */
function availableRacksOf(brokers: readonly BrokerImage[]): ReadonlySet<string> {
  return new Set(
    brokers.flatMap(({ rack, isFenced, isDiskLow }) =>
      rack === null || isFenced || isDiskLow ? [] : [rack],
    ),
  )
}

/**
 * Returns the replicas that share a rack with an earlier replica and can move to a rack that the partition
 * does not use. Internal topics are created while brokers are still joining, so their placement would
 * otherwise depend on the join order.
 */
function colocatedReplicas(
  replicas: readonly number[],
  { brokers }: MetadataState,
  availableRacks: ReadonlySet<string>,
): readonly number[] {
  const racks = replicas.map((id) => brokers.get(id)?.rack ?? null)
  const unusedCount = [...availableRacks].filter((rack) => !racks.includes(rack)).length
  return replicas
    .filter((_, position) => racks[position] !== null && racks.indexOf(racks[position]!) < position)
    .slice(0, unusedCount)
}

/**
 * Returns the partitions that have had a leader and now have:
 * - fewer replicas than their target,
 * - a lost replica on an unfenced broker,
 * - a replica on a draining broker, or
 * - in an internal topic, two replicas on one host, or a replica that can move to an unused rack.
 *
 * Also records the load of all partitions in `placement`, except those that will grow or move. Those may all
 * still be on one broker, which would skew the placement.
 */
function findReassignmentCandidates(
  state: MetadataState,
  options: BrokerOptions,
  placement: ReplicaPlacement,
  availableRacks: ReadonlySet<string>,
): ReassignmentCandidate[] {
  const cache = new Map<ReplicaId, boolean>()
  const needsReplacement = (id: ReplicaId): boolean =>
    getOrCreate(
      cache,
      id,
      () => isLost(id, state) && state.brokers.get(nodeOfReplica(id))?.isFenced === false,
    )
  const candidates: ReassignmentCandidate[] = []
  const brokerStates = brokerStatesOf(state)
  const isDraining = (node: number): boolean => isBeingDrained(brokerStates, node)
  const hostOfNode = (node: number) => hostOfBroker(node, state.brokers)
  const hostCount = placeableHostCount(state)
  for (const topic of state.topics.values()) {
    const factor = targetReplicationFactor(topic, options, hostCount)
    const needsSpread = topic.internal && topic.hasDefaultReplication
    for (const partition of topic.partitions) {
      const replicas = needsSpread ? onePerHost(partition.replicas, hostOfNode) : partition.replicas
      const colocated = needsSpread ? colocatedReplicas(replicas, state, availableRacks) : NO_REPLICAS
      const isMisplaced = replicas !== partition.replicas || colocated.length > 0
      const needsMove = isMisplaced || (brokerStates.size > 0 && replicas.some(isDraining))
      const needsPlacement = isReported(partition) && (needsMove || replicas.length < factor)
      if (!needsPlacement) placement.recordExisting(partition.replicas)
      if (needsPlacement || (isReported(partition) && partition.replicaIds.some(needsReplacement)))
        candidates.push({ topicId: topic.id, partition, replicas, factor, colocated })
    }
  }
  return candidates
}

/**
 * Returns the replication factor to which a topic is raised automatically, or 0 if its factor was set
 * explicitly.
 */
export function targetReplicationFactor(
  topic: TopicImage,
  options: BrokerOptions,
  hostCount: number,
): number {
  if (!topic.hasDefaultReplication) return 0
  const factor = topic.internal
    ? internalReplicationFactor(topic.name, options)
    : options.get('default.replication.factor')
  return Math.min(factor, hostCount)
}
