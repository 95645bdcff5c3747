import type { Steps } from '../../../../base/time-slice.ts'
import type { StreamsGroupMetadataValue } from '../../../../protocol/generated/streams-group-records.ts'
import type { Targets } from '../assignors/assignor.ts'
import type { GroupDecisionBuilder } from '../group-decision-builder.ts'
import type { OffsetToCommit } from '../group-types.ts'
import { GroupType } from '../heartbeat/group-type.ts'
import { HeartbeatGroup } from '../heartbeat/heartbeat-group.ts'
import { type HeartbeatMember, valueBytes } from '../heartbeat/member.ts'
import { NO_PARTITIONS } from '../heartbeat/partitions.ts'
import type { RecordType } from '../heartbeat/record-type.ts'
import { assignSticky } from './sticky-assignor.ts'
import { STREAMS_RECORDS, type StreamsMetadata } from './streams-records.ts'
import { layOutTasks, type TaskLayout } from './task-layout.ts'
import { roleOf, subtopologyIdOf, taskKey } from './tasks.ts'
import { inputTopicsOf, requiredTopicsOf, type Topology } from './topology.ts'

export type StreamsMember = HeartbeatMember<StreamsMetadata>

const STANDBY_REPLICAS_KEY = 'num.standby.replicas'
const DELAY_TIMER = 'initial-delay'
const NOT_VALIDATED = -1
const ENDPOINT_EPOCH_END = 2 ** 31

/** Estimates the heap size of a stored topology, with its task layout and topic index. */
export function topologyBytes(topology: Topology | null): number {
  return topology === null ? 0 : 3 * valueBytes(topology)
}

/** The stream threads of one Kafka Streams application, whose tasks the broker assigns (KIP-1071). */
export class StreamsGroup extends HeartbeatGroup<StreamsMetadata> {
  readonly type: GroupType = STREAMS_GROUP
  /** The topology of the first member that joined. It never changes. */
  topology: Topology | null = null
  /** The version of the members' endpoints and their tasks. Not persisted. */
  endpointEpoch = 0
  /** The member that requested the shutdown of the application. Not persisted. */
  shutdownRequester: string | null = null
  /** The connection on which each member was sent its current tasks. */
  readonly taskConnectionIds = new WeakMap<StreamsMember, number>()
  #isInitialDelayRunning = false
  /** The topology's epoch if its topics were ready at the group epoch. */
  #validatedTopologyEpoch = NOT_VALIDATED
  standbyReplicas = 0
  readonly #activeKeysByTopic = new Map<string, string>()
  #cachedLayout: { readonly hash: number; readonly layout: TaskLayout } | null = null

  defaultMetadata(): StreamsMetadata {
    return {
      instanceId: null,
      rackId: null,
      clientId: '',
      clientHost: '',
      rebalanceTimeoutMs: -1,
      topologyEpoch: -1,
      processId: '',
      userEndpoint: null,
      clientTags: [],
    }
  }

  topicNames(): Iterable<string> {
    return new Set(this.topology?.subtopologies.flatMap(requiredTopicsOf))
  }

  isSubscribedTo(topic: string): boolean {
    return this.members.size > 0 && this.#activeKeysByTopic.has(topic)
  }

  inputTopics(): Iterable<string> {
    return this.#activeKeysByTopic.keys()
  }

  protected override keyOfOffset({ topic }: OffsetToCommit): string {
    return this.#activeKeysByTopic.get(topic) ?? ''
  }

  /** A task is active on one member. A process has one state directory per task, so it runs only one copy. */
  protected override claimsOf({ processId }: StreamsMetadata, key: string): readonly string[] {
    const inProcess = `${processId.length}:${processId}${subtopologyIdOf(key)}`
    return roleOf(key) === 'active' ? [key, inProcess] : [inProcess]
  }

  override get state(): string {
    const isReady = this.#validatedTopologyEpoch === this.topology?.epoch
    return isReady || this.members.size === 0 ? super.state : 'NotReady'
  }

  /** Returns the group's tasks, or null while this broker's metadata may be older than the assignment. */
  layout(decision: GroupDecisionBuilder): TaskLayout | null {
    if (this.topology === null || !this.confirmCatalog(decision)) return null
    const hash = this.currentHash(decision)
    if (this.#cachedLayout?.hash !== hash) {
      const countOf = (topic: string) => decision.catalog.byName.get(topic)?.partitions.length ?? 0
      this.#cachedLayout = { hash, layout: layOutTasks(this.topology, countOf) }
    }
    return this.#cachedLayout.layout
  }

  assign(snapshot: readonly StreamsMember[], decision: GroupDecisionBuilder): Steps<Targets> {
    const members = snapshot.map(({ id, metadata: { processId }, target }) => ({
      id,
      processId,
      target: target ?? NO_PARTITIONS,
    }))
    return assignSticky(members, this.layout(decision)?.subtopologies ?? new Map(), this.standbyReplicas)
  }

  /** Postpones the next assignment, so that instances that start together do not move state between them. */
  startInitialDelay(decision: GroupDecisionBuilder): void {
    const delayMs = decision.config.settingsOf(this.id).streams.initialRebalanceDelayMs
    if (delayMs === 0 || this.#isInitialDelayRunning) return
    this.#isInitialDelayRunning = true
    decision.schedule(DELAY_TIMER, this.id, delayMs, (next) => {
      this.#isInitialDelayRunning = false
      if (this.members.size > 0) this.targetUpdater.update(next)
    })
  }

  override isAssignmentDue(decision: GroupDecisionBuilder): boolean {
    return !this.#isInitialDelayRunning && super.isAssignmentDue(decision)
  }

  /** True if `streams.num.standby.replicas` has changed since the group epoch was raised. */
  isStandbyCountChanged(decision: GroupDecisionBuilder): boolean {
    return this.#configuredStandbys(decision) !== this.standbyReplicas
  }

  /** A new coordinator may have an older config than its predecessor, and must not revoke standbys for that. */
  #configuredStandbys({ config, mayHaveStaleCatalog }: GroupDecisionBuilder): number {
    const { standbyReplicas } = config.settingsOf(this.id).streams
    return mayHaveStaleCatalog ? Math.max(standbyReplicas, this.standbyReplicas) : standbyReplicas
  }

  override raiseEpoch(decision: GroupDecisionBuilder, increase = 1): void {
    const layout = this.layout(decision)
    const validatedEpoch = layout?.problem === null ? this.topology!.epoch : NOT_VALIDATED
    const value = {
      epoch: this.epoch + increase,
      metadataHash: this.currentHash(decision),
      validatedTopologyEpoch: layout === null ? this.#validatedTopologyEpoch : validatedEpoch,
      lastAssignmentConfigs: [
        { key: STANDBY_REPLICAS_KEY, value: String(this.#configuredStandbys(decision)) },
      ],
    }
    // A task's input topics can get partitions while the tasks stay the same.
    if (value.metadataHash !== this.metadataHash && [...this.members.values()].some(hasEndpoint))
      this.raiseEndpointEpoch()
    this.write(STREAMS_RECORDS.epoch, null, value, decision)
  }

  /** Makes every member receive the list of endpoints again. */
  raiseEndpointEpoch(): void {
    this.endpointEpoch = (this.endpointEpoch + 1) % ENDPOINT_EPOCH_END
  }

  override removeMembers(
    members: readonly StreamsMember[],
    decision: GroupDecisionBuilder,
    increase = 1,
  ): void {
    super.removeMembers(members, decision, increase)
    if (members.some(hasEndpoint)) this.raiseEndpointEpoch()
    if (this.members.size === 0) this.shutdownRequester = null
  }

  override resume(decision: GroupDecisionBuilder): void {
    super.resume(decision)
    // Counting from 0 again would reuse epochs that members have from the previous coordinator.
    this.endpointEpoch = Math.floor(decision.context.random() * ENDPOINT_EPOCH_END)
  }

  override apply(record: RecordType<unknown>, subkey: string | null, state: unknown): void {
    super.apply(record, subkey, state)
    if (record === STREAMS_RECORDS.topology) this.#setTopology(state as Topology | null)
    else if (record === STREAMS_RECORDS.epoch && state !== null) {
      const { validatedTopologyEpoch, lastAssignmentConfigs } = state as StreamsGroupMetadataValue
      this.#validatedTopologyEpoch = validatedTopologyEpoch
      this.standbyReplicas = Number(
        lastAssignmentConfigs?.find(({ key }) => key === STANDBY_REPLICAS_KEY)?.value ?? 0,
      )
    }
  }

  #setTopology(topology: Topology | null): void {
    this.memory.add(topologyBytes(topology) - topologyBytes(this.topology))
    this.topology = topology
    this.#cachedLayout = null
    this.invalidateTopics()
    this.#activeKeysByTopic.clear()
    for (const subtopology of topology?.subtopologies ?? []) {
      const key = taskKey('active', subtopology.subtopologyId)
      for (const topic of inputTopicsOf(subtopology)) this.#activeKeysByTopic.set(topic, key)
    }
  }

  protected override writeOtherTombstones(decision: GroupDecisionBuilder): void {
    this.write(STREAMS_RECORDS.topology, null, null, decision)
    decision.clearTimer(`${DELAY_TIMER}/${this.id}`)
  }
}

function hasEndpoint({ metadata }: StreamsMember): boolean {
  return metadata.userEndpoint !== null
}

export const STREAMS_GROUP = new GroupType('streams', STREAMS_RECORDS, (group) => new StreamsGroup(group))
