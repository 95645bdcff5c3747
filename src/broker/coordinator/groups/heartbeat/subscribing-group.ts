import { addTo, partitionPoint, sumBy } from '../../../../base/collections.ts'
import type { Steps } from '../../../../base/time-slice.ts'
import { type ApiError, apiError, invalidRequest } from '../../../../protocol/error-codes.ts'
import { type Assignor, type AssignorMember, type Targets, WorkMeter } from '../assignors/assignor.ts'
import type { GroupDecisionBuilder } from '../group-decision-builder.ts'
import { checkMemory } from './heartbeat.ts'
import { HeartbeatGroup } from './heartbeat-group.ts'
import type { HeartbeatMember, MemberMetadata } from './member.ts'
import { NO_PARTITIONS } from './partitions.ts'

/** The limits of one subscription, which keep a member's record within one batch. */
const MEMBER_TOPICS_MAX = 10_000
const SUBSCRIPTION_BYTES_MAX = 512 * 1024
const GROUP_TOPICS_MAX = 20_000
const TOPIC_BYTES = 96

interface SubscriberMetadata extends MemberMetadata {
  /** Sorted and distinct. See `normalizeTopicNames`. */
  readonly subscribedTopicNames: readonly string[]
}

/** Returns INVALID_REQUEST if a subscription is too large to store, otherwise null. */
export function checkTopicNames(names: readonly string[] | null): ApiError | null {
  if (names === null) return null
  if (
    names.length <= MEMBER_TOPICS_MAX &&
    sumBy(names, (name) => Buffer.byteLength(name)) <= SUBSCRIPTION_BYTES_MAX
  )
    return null
  return invalidRequest(
    `A subscription can have at most ${MEMBER_TOPICS_MAX} topic names and ${SUBSCRIPTION_BYTES_MAX} bytes.`,
  )
}

/** Returns the stored form of a subscription: sorted and without duplicates. */
export function normalizeTopicNames(names: readonly string[]): string[] {
  return [...names].sort().filter((name, index, sorted) => index === 0 || name !== sorted[index - 1])
}

/**
 * A group whose members subscribe to topics by name and are assigned partitions by topic ID: a consumer or share
 * group. Members with equal subscriptions share one list of names.
 */
export abstract class SubscribingGroup<Metadata extends SubscriberMetadata> extends HeartbeatGroup<Metadata> {
  /** The distinct subscriptions, by their JSON text. */
  readonly #subscriptions = new Map<string, { readonly names: readonly string[]; memberCount: number }>()
  /** The number of distinct subscriptions that include each topic. */
  readonly #topicCounts = new Map<string, number>()

  protected abstract assignor(decision: GroupDecisionBuilder): Assignor

  /** Returns the sorted lists of topic names that together form a member's subscription. */
  protected topicListsOf({ metadata }: HeartbeatMember<Metadata>): readonly (readonly string[])[] {
    return [metadata.subscribedTopicNames]
  }

  topicNames(): Iterable<string> {
    return this.#topicCounts.keys()
  }

  isSubscribedTo(topic: string): boolean {
    return this.#topicCounts.has(topic)
  }

  inputTopics(): Iterable<string> {
    return this.#topicCounts.keys()
  }

  override mayOwn(
    member: HeartbeatMember<Metadata>,
    topicId: string,
    decision: GroupDecisionBuilder,
  ): boolean {
    const name = decision.catalog.byId.get(topicId)?.name
    if (name === undefined) return !this.confirmCatalog(decision)
    return this.topicListsOf(member).some((names) => hasTopicName(names, name))
  }

  /** Returns an error if storing a member's metadata would exceed the topic or memory limits, otherwise null. */
  checkCapacity(memberId: string, metadata: Metadata): ApiError | null {
    if (metadata === this.members.get(memberId)?.metadata) return null
    const names = metadata.subscribedTopicNames
    const growthBytes = this.growthBytes(memberId, metadata)
    if (this.#subscriptions.has(JSON.stringify(names))) return checkMemory(this, growthBytes)
    return this.checkTopicCapacity(names, growthBytes)
  }

  /** Returns an error unless the group can store another list of topics and `growthBytes` more. */
  checkTopicCapacity(names: readonly string[], growthBytes: number): ApiError | null {
    if (this.#topicCounts.size + names.filter((name) => !this.isSubscribedTo(name)).length > GROUP_TOPICS_MAX)
      return apiError(
        'GROUP_MAX_SIZE_REACHED',
        `A group can subscribe to at most ${GROUP_TOPICS_MAX} topics.`,
      )
    return checkMemory(this, growthBytes + topicListBytes(names))
  }

  /** Charges a member the encoded size of its shared subscription, which bounds the group's description. */
  protected override memberBytes(memberId: string, metadata: Metadata): number {
    const encodedBytes = sumBy(metadata.subscribedTopicNames, (name) => name.length + 8)
    return super.memberBytes(memberId, { ...metadata, subscribedTopicNames: [] }) + encodedBytes
  }

  protected override indexMetadata(member: HeartbeatMember<Metadata>, change: 1 | -1): void {
    super.indexMetadata(member, change)
    const names = member.metadata.subscribedTopicNames
    if (names.length === 0) return
    const key = JSON.stringify(names)
    const shared = this.#subscriptions.get(key)
    if (shared === undefined) {
      this.#subscriptions.set(key, { names, memberCount: 1 })
      this.countTopics(names, 1)
      return
    }
    member.metadata = { ...member.metadata, subscribedTopicNames: shared.names }
    shared.memberCount += change
    if (shared.memberCount > 0) return
    this.#subscriptions.delete(key)
    this.countTopics(names, -1)
  }

  /** Adds a list of names to the group's subscribed topics and charges its memory, or reverses that. */
  protected countTopics(names: readonly string[], change: 1 | -1): void {
    for (const name of names) addTo(this.#topicCounts, name, change)
    this.memory.add(change * topicListBytes(names))
    this.invalidateTopics()
  }

  *assign(snapshot: readonly HeartbeatMember<Metadata>[], decision: GroupDecisionBuilder): Steps<Targets> {
    const assignor = this.assignor(decision)
    const work = new WorkMeter()
    const partitionCounts = new Map<string, number>()
    const idsByList = new Map<readonly string[], string[]>()
    const members: AssignorMember[] = []
    // The matches of a member's pattern are not in the snapshot, so they are read before the first pause.
    const subscriptions = snapshot.map((member) => this.topicListsOf(member))
    if (work.spend(snapshot.length)) yield
    for (const [index, { id, metadata, target }] of snapshot.entries()) {
      const lists = subscriptions[index]!
      for (const names of lists) {
        if (idsByList.has(names)) continue
        const ids: string[] = []
        idsByList.set(names, ids)
        for (const name of names) {
          if (work.spend(2)) yield
          const topic = decision.catalog.byName.get(name)
          if (topic === undefined) continue
          ids.push(topic.id)
          partitionCounts.set(topic.id, topic.partitions.length)
        }
      }
      const topics = chain(lists.map((names) => idsByList.get(names)!))
      members.push({ id, instanceId: metadata.instanceId ?? null, topics, target: target ?? NO_PARTITIONS })
      if (work.spend(4)) yield
    }
    return yield* assignor({ members, partitionCounts })
  }
}

/** Returns whether a sorted list of topic names includes `name`. */
export function hasTopicName(names: readonly string[], name: string): boolean {
  return names[partitionPoint(names, (other) => other < name)] === name
}

/** Estimates the heap size of one distinct subscription in a group. */
export function topicListBytes(names: readonly string[]): number {
  return sumBy(names, (name) => TOPIC_BYTES + 4 * name.length)
}

function* chain(lists: readonly (readonly string[])[]): Iterable<string> {
  for (const list of lists) yield* list
}
