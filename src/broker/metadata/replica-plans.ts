import {
  FIRST_GENERATION,
  isReplicaId,
  nodeOfReplica,
  type ReplicaId,
  replicaIdOf,
} from '../../base/replica-id.ts'
import type { Uuid } from '../../base/uuid.ts'
import { ERROR_CODES } from '../../protocol/error-codes.ts'
import type { BrokerOptions } from '../options/broker-options.ts'
import { replicasFault } from './assignment.ts'
import { dutiesOf, isToBeEmpty, placeableBrokers } from './broker-duty.ts'
import { type BrokerImage, hasReplica } from './broker-image.ts'
import { epochRefusal } from './broker-plans.ts'
import { internalReplicationFactor } from './internal-topics.ts'
import type { Assignment, CommandOf, Refused, ReportedPartition } from './metadata-command.ts'
import type { MetadataEvent, ReplicaChange } from './metadata-event.ts'
import type { MetadataState, TopicImage } from './metadata-image.ts'
import {
  isSameList,
  isSameSet,
  keptReplicas,
  type PartitionImage,
  type PartitionReport,
  type ReplicaAssignment,
} from './partition-image.ts'
import { ReplicaPlacement } from './replica-placement.ts'

/** The most partitions that one command reports: its event must fit in a batch. */
const REPORTS_MAX = 10_000

/** The most partitions that one command gives other replicas. */
const RAISED_MAX = 500

/** The names of the replicas with which partitions begin. */
export function firstReplicaIds(assignment: Assignment, state: MetadataState): ReplicaAssignment {
  const names = new Map<number, ReplicaId>()
  const nameOf = (node: number): ReplicaId => {
    const name = names.get(node) ?? newReplicaId(node, FIRST_GENERATION, state)
    names.set(node, name)
    return name
  }
  return assignment.map((replicas) => replicas.map(nameOf))
}

function newReplicaId(node: number, generation: number, { brokers }: MetadataState): ReplicaId {
  return replicaIdOf(node, brokers.get(node)?.directoryId ?? null, generation)
}

/** The event of what leaders report. What is older than what is known, and what changes nothing, is left out; null: all of it. */
export function planReports(
  { brokerId, brokerEpoch, generation, partitions }: CommandOf<'report-partitions'>,
  state: MetadataState,
): MetadataEvent | Refused | null {
  const refusal = epochRefusal(brokerId, brokerEpoch, state)
  if (refusal !== null) return refusal
  if (partitions.length > REPORTS_MAX || !partitions.every(isWellFormed))
    return {
      errorCode: ERROR_CODES.INVALID_REQUEST,
      message:
        "A broker's partition state report to the controller contains too many partitions or invalid ones",
    }
  const changes = new ChangesByTopic<PartitionReport>()
  for (const { topicId, partition: index, ...report } of partitions) {
    const known = state.topicsById.get(topicId)?.partitions[index]
    const before = changes.get(topicId, index) ?? known
    if (known === undefined || before === undefined || isOlder(report, before)) continue
    const learners = learnersOf(report, known, generation === state.given.generation)
    const isKnown =
      before === known &&
      known.leader === brokerId &&
      known.leaderEpoch === report.leaderEpoch &&
      known.minor === report.minor &&
      isSameSet(known.voters, report.voters) &&
      isSameList(known.learners, learners) &&
      isSameList(known.isr, report.isr)
    if (!isKnown) changes.set(topicId, { index, ...report, learners })
  }
  return changes.isEmpty ? null : { kind: 'partitions-reported', leader: brokerId, topics: changes.topics() }
}

/**
 * The learners after a report. One that was dropped before its leader told of it may be deleted, and must never vote. One goes only when it is
 * not wanted, by a report that `isCurrent`: made since replicas were changed last. So reports may come late, and in any order.
 */
function learnersOf(
  { voters, learners }: Pick<ReportedPartition, 'voters' | 'learners'>,
  known: PartitionImage,
  isCurrent: boolean,
): readonly ReplicaId[] {
  const mayGo = (id: ReplicaId): boolean =>
    isCurrent && learners !== undefined && !known.replicaIds.includes(id)
  const isLearner = (id: ReplicaId): boolean =>
    learners?.includes(id) === true || (known.learners.includes(id) && !mayGo(id))
  return keptReplicas(known).filter((id) => isLearner(id) && !voters.includes(id))
}

function isOlder(report: Place, known: Place): boolean {
  return report.leaderEpoch === known.leaderEpoch
    ? report.minor < known.minor
    : report.leaderEpoch < known.leaderEpoch
}

type Place = Pick<PartitionReport, 'leaderEpoch' | 'minor'>

/** True for a report that can be read again: it is written to the log as the broker has sent it. */
function isWellFormed({ leaderEpoch, minor, voters, isr }: ReportedPartition): boolean {
  const isCount = (value: number): boolean => Number.isSafeInteger(value) && value >= 0
  return (
    isCount(leaderEpoch) &&
    isCount(minor) &&
    isr.every(isCount) &&
    voters.length > 0 &&
    voters.every(isReplicaId)
  )
}

/** Changes of partitions, put together by topic. Of one partition the last counts. */
class ChangesByTopic<Change extends { readonly index: number }> {
  readonly #changes = new Map<Uuid, Map<number, Change>>()

  get isEmpty(): boolean {
    return this.#changes.size === 0
  }

  get(id: Uuid, index: number): Change | undefined {
    return this.#changes.get(id)?.get(index)
  }

  set(id: Uuid, change: Change): void {
    const ofTopic = this.#changes.get(id) ?? new Map<number, Change>()
    ofTopic.set(change.index, change)
    this.#changes.set(id, ofTopic)
  }

  topics(): { readonly id: Uuid; readonly partitions: readonly Change[] }[] {
    return [...this.#changes].map(([id, changes]) => ({ id, partitions: [...changes.values()] }))
  }
}

/** The event that gives a partition other replicas, or why it does not get them; null: it has these. */
export function planReplicas(
  { topicId, partition: index, replicas, isCalledOff }: CommandOf<'change-replicas'>,
  state: MetadataState,
): MetadataEvent | Refused | null {
  const topic = state.topicsById.get(topicId)
  if (topic === undefined) return { errorCode: ERROR_CODES.UNKNOWN_TOPIC_ID, message: 'No topic has this id' }
  const partition = topic.partitions[index]
  if (partition === undefined)
    return { errorCode: ERROR_CODES.UNKNOWN_TOPIC_OR_PARTITION, message: 'The partition does not exist' }
  const fault = replicasFault(replicas, null, new Set(state.brokers.keys()))
  if (fault !== null) return fault
  const generation = state.given.generation + 1
  const replicaIds = changedReplicaIds(partition, replicas, generation, state)
  if (isSameList(replicaIds, partition.replicaIds)) return null
  if (!isReported(partition))
    return {
      errorCode: ERROR_CODES.LEADER_NOT_AVAILABLE,
      message: 'The partition has not elected its first leader yet',
    }
  return {
    kind: 'replicas-changed',
    generation,
    isFactorChosen: isCalledOff !== true && replicas.length !== partition.replicas.length,
    topics: [{ id: topicId, partitions: [{ index, replicaIds }] }],
  }
}

/** Until then its replicas may begin at any time with the mark that names those of the creation: no others can be wanted. */
function isReported({ minor }: PartitionImage): boolean {
  return minor !== -1
}

/** The names of a partition's replicas on these brokers: those that are still kept keep theirs. */
function changedReplicaIds(
  partition: PartitionImage,
  replicas: readonly number[],
  generation: number,
  state: MetadataState,
): ReplicaId[] {
  const present = keptReplicas(partition).filter((id) => !isLost(id, state))
  return replicas.map(
    (node) => present.find((id) => nodeOfReplica(id) === node) ?? newReplicaId(node, generation, state),
  )
}

/** True for a replica whose broker came back with another directory. */
function isLost(id: ReplicaId, { brokers }: MetadataState): boolean {
  const broker = brokers.get(nodeOfReplica(id))
  return broker !== undefined && !hasReplica(broker, id)
}

/**
 * The event of a command that gives partitions the replicas which they should have: more, where there are brokers for them; others, where
 * some are lost, or on a broker that is to be empty. null when there is nothing to do; and whether there is more.
 */
export function planRaise(
  state: MetadataState,
  options: BrokerOptions,
  random: number,
): { readonly event: MetadataEvent | null; readonly changedCount: number; readonly hasMore: boolean } {
  const placeable = placeableBrokers(state)
  const placement = new ReplicaPlacement(placeable, random)
  const lacking = lackingPartitions(state, options, placement, openRacksOf(placeable))
  if (lacking.length === 0) return { event: null, changedCount: 0, hasMore: false }
  const generation = state.given.generation + 1
  const changes = new ChangesByTopic<ReplicaChange>()
  const duties = dutiesOf(state)
  const stays = (id: number): boolean => !isToBeEmpty(duties, id)
  let changedCount = 0
  let at = 0
  for (; at < lacking.length && changedCount < RAISED_MAX; at++) {
    const { topicId, partition, factor, crowded } = lacking[at]!
    const { index, replicas, replicaIds: before } = partition
    const staying = replicas.filter((id) => stays(id) && !crowded.includes(id))
    const raised = raisedReplicas(replicas, staying, factor, placement)
    const replicaIds = changedReplicaIds(partition, raised, generation, state)
    if (isSameList(replicaIds, before)) continue
    changes.set(topicId, { index, replicaIds })
    changedCount++
  }
  const hasMore = at < lacking.length
  if (changes.isEmpty) return { event: null, changedCount, hasMore }
  const topics = changes.topics()
  return {
    event: { kind: 'replicas-changed', generation, isFactorChosen: false, topics },
    changedCount,
    hasMore,
  }
}

/** The replicas with others in the place of those that do not stay, and more up to `factor`, as far as there are brokers for them. */
function raisedReplicas(
  replicas: readonly number[],
  staying: readonly number[],
  factor: number,
  placement: ReplicaPlacement,
): readonly number[] {
  const count = Math.max(replicas.length, factor)
  if (staying.length === count) return replicas
  const placed = placement.place(staying, Math.min(count, staying.length + placement.brokerCount))
  if (staying.length === replicas.length) return placed
  const added = placed.filter((id) => !staying.includes(id))
  return [...replicas.map((id) => (staying.includes(id) ? id : (added.shift() ?? id))), ...added]
}

interface LackingPartition {
  readonly topicId: Uuid
  readonly partition: PartitionImage
  readonly factor: number
  /** See crowdedReplicas. */
  readonly crowded: readonly number[]
}

const NO_REPLICAS: readonly number[] = []

/** The racks that have a broker which can take a replica. */
function openRacksOf(brokers: readonly BrokerImage[]): ReadonlySet<string> {
  return new Set(
    brokers.flatMap(({ rack, isFenced, isDiskLow }) =>
      rack === null || isFenced || isDiskLow ? [] : [rack],
    ),
  )
}

/**
 * The replicas that share a rack with an earlier one and can move to a rack that the partition does not use. Internal topics are created
 * while brokers are still joining, so their placement would otherwise depend on the order of the joins.
 */
function crowdedReplicas(
  { replicas }: PartitionImage,
  { brokers }: MetadataState,
  openRacks: ReadonlySet<string>,
): readonly number[] {
  const racks = replicas.map((id) => brokers.get(id)?.rack ?? null)
  const unusedCount = [...openRacks].filter((rack) => !racks.includes(rack)).length
  return replicas
    .filter((_, at) => racks[at] !== null && racks.indexOf(racks[at]!) < at)
    .slice(0, unusedCount)
}

/**
 * The partitions that have had a leader and have fewer replicas than they should, lost ones on a broker that is heard, or some on a broker
 * that is to be empty, or in an internal topic some that can move to an unused rack. All but those that are to have more, or other ones, are counted in `placement`: they may all be on one broker as yet,
 * which says nothing of where they will be.
 */
function lackingPartitions(
  state: MetadataState,
  options: BrokerOptions,
  placement: ReplicaPlacement,
  openRacks: ReadonlySet<string>,
): LackingPartition[] {
  const judged = new Map<ReplicaId, boolean>()
  const isToReplace = (id: ReplicaId): boolean => {
    const known = judged.get(id)
    if (known !== undefined) return known
    const isSo = isLost(id, state) && state.brokers.get(nodeOfReplica(id))?.isFenced === false
    judged.set(id, isSo)
    return isSo
  }
  const lacking: LackingPartition[] = []
  const duties = dutiesOf(state)
  const isToLeave = (node: number): boolean => isToBeEmpty(duties, node)
  for (const topic of state.topics.values()) {
    const factor = replicationFactorOf(topic, options, placement.brokerCount)
    const isToSpread = topic.internal && topic.hasDefaultReplication
    for (const partition of topic.partitions) {
      const crowded = isToSpread ? crowdedReplicas(partition, state, openRacks) : NO_REPLICAS
      const isToRise = isReported(partition) && partition.replicas.length < factor
      const isToMove =
        isReported(partition) &&
        (crowded.length > 0 || (duties.size > 0 && partition.replicas.some(isToLeave)))
      if (!isToRise && !isToMove) placement.count(partition.replicas)
      if (isToRise || isToMove || (isReported(partition) && partition.replicaIds.some(isToReplace)))
        lacking.push({ topicId: topic.id, partition, factor, crowded })
    }
  }
  return lacking
}

/** The number of replicas to which a topic is raised; 0: it keeps what somebody has chosen. */
export function replicationFactorOf(topic: TopicImage, options: BrokerOptions, brokerCount: number): number {
  if (!topic.hasDefaultReplication) return 0
  const factor = topic.internal
    ? internalReplicationFactor(topic.name, options)
    : options.get('default.replication.factor')
  return Math.min(factor, brokerCount)
}
