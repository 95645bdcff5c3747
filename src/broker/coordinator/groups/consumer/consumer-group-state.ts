import { addTo } from '../../../../base/collections.ts'
import type { ErrorName } from '../../../../protocol/error-codes.ts'
import type { Assignor } from '../assignors/assignor.ts'
import { CONSUMER_ASSIGNORS, electAssignor } from '../assignors/consumer-assignors.ts'
import type { GroupDecisionBuilder } from '../group-decision-builder.ts'
import type { MemberIdentity } from '../group-types.ts'
import type { RecordType } from '../heartbeat/record-type.ts'
import { normalizeTopicNames, SubscribingGroup } from '../heartbeat/subscribing-group.ts'
import { CONSUMER_RECORDS, type ConsumerMember, type ConsumerMetadata } from './consumer-records.ts'
import { PatternSubscriptions } from './pattern-subscriptions.ts'

/** The members, regex subscriptions and assignor of a consumer group, without its request handling. */
export abstract class ConsumerGroupState extends SubscribingGroup<ConsumerMetadata> {
  readonly patterns: PatternSubscriptions = new PatternSubscriptions(this)
  #classicCount = 0
  /** The number of classic members that support each protocol. */
  readonly #protocolCounts = new Map<string, number>()

  defaultMetadata(): ConsumerMetadata {
    return {
      instanceId: null,
      rackId: null,
      clientId: '',
      clientHost: '',
      subscribedTopicNames: [],
      subscribedTopicRegex: '',
      rebalanceTimeoutMs: -1,
      serverAssignor: null,
      classicMemberMetadata: null,
    }
  }

  /** Returns the name of the assignor that most members prefer. */
  assignorName({ config }: GroupDecisionBuilder): string {
    const votes = Array.from(this.members.values(), ({ metadata }) => metadata.serverAssignor)
    return electAssignor(votes, config.settingsOf(this.id).consumer.assignors)
  }

  protected assignor(decision: GroupDecisionBuilder): Assignor {
    return CONSUMER_ASSIGNORS.get(this.assignorName(decision))!
  }

  protected override topicListsOf(member: ConsumerMember): readonly (readonly string[])[] {
    return [member.metadata.subscribedTopicNames, this.patterns.topicsOf(member)]
  }

  override mayOwn(member: ConsumerMember, topicId: string, decision: GroupDecisionBuilder): boolean {
    return (
      super.mayOwn(member, topicId, decision) &&
      this.patterns.authorize(member, decision.catalog.byId.get(topicId)?.name)
    )
  }

  override apply(record: RecordType<unknown>, subkey: string | null, state: unknown): void {
    super.apply(record, subkey, state)
    if (record === CONSUMER_RECORDS.member && state === null) this.patterns.forget(subkey!)
    if (record !== CONSUMER_RECORDS.pattern) return
    const { resolved } = this.patterns
    this.countTopics(resolved.get(subkey!) ?? [], -1)
    if (state === null) resolved.delete(subkey!)
    else resolved.set(subkey!, normalizeTopicNames((state as { topics: string[] }).topics))
    this.countTopics(resolved.get(subkey!) ?? [], 1)
  }

  protected override indexMetadata(member: ConsumerMember, change: 1 | -1): void {
    super.indexMetadata(member, change)
    const { subscribedTopicRegex, classicMemberMetadata } = member.metadata
    this.patterns.count(subscribedTopicRegex, change)
    if (classicMemberMetadata === null) return
    this.#classicCount += change
    for (const { name } of classicMemberMetadata.supportedProtocols) addTo(this.#protocolCounts, name, change)
  }

  override raiseEpoch(decision: GroupDecisionBuilder, increase?: number): void {
    this.patterns.prune(decision)
    super.raiseEpoch(decision, increase)
  }

  override removalWork(member: ConsumerMember): number {
    return super.removalWork(member) + this.patterns.topicsOf(member).length
  }

  override sessionTimeoutMs(member: ConsumerMember, decision: GroupDecisionBuilder): number {
    return member.metadata.classicMemberMetadata?.sessionTimeoutMs ?? super.sessionTimeoutMs(member, decision)
  }

  get hasOnlyClassicMembers(): boolean {
    return this.#classicCount > 0 && this.#classicCount === this.members.size
  }

  /** Returns whether all classic members support a protocol. A downgrade needs one such protocol. */
  isCommonProtocol(name: string): boolean {
    return (this.#protocolCounts.get(name) ?? 0) === this.#classicCount
  }

  override isClassicMember({ metadata }: ConsumerMember): boolean {
    return metadata.classicMemberMetadata !== null
  }

  /** Returns the member that the IDs identify, or the error. With an instance ID, the member ID may be empty. */
  findMember({ memberId, instanceId }: MemberIdentity): ConsumerMember | ErrorName {
    const member = instanceId === null ? this.members.get(memberId) : this.staticMembers.get(instanceId)
    if (member === undefined) return 'UNKNOWN_MEMBER_ID'
    return memberId === '' || memberId === member.id ? member : 'FENCED_INSTANCE_ID'
  }

  protected override writeOtherTombstones(decision: GroupDecisionBuilder): void {
    this.patterns.prune(decision)
    this.patterns.cancel(decision)
    this.write(CONSUMER_RECORDS.partitionMetadata, null, null, decision)
  }
}
