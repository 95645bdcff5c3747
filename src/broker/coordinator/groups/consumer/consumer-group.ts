import type { ErrorName } from '../../../../protocol/error-codes.ts'
import { type Assignor, WorkMeter } from '../assignors/assignor.ts'
import { CONSUMER_ASSIGNORS, electAssignor } from '../assignors/consumer-assignors.ts'
import type { GroupDecisionBuilder } from '../group-decision-builder.ts'
import type { ClassicCommand, LeaveCommand, LeaveReply, MemberIdentity } from '../group-types.ts'
import { GroupType } from '../heartbeat/group-type.ts'
import type { HeartbeatMember } from '../heartbeat/member.ts'
import { SubscribingGroup } from '../heartbeat/subscribing-group.ts'
import { CONSUMER_RECORDS, type ConsumerMetadata } from './consumer-records.ts'

export type ConsumerMember = HeartbeatMember<ConsumerMetadata>

/** A group that uses the consumer rebalance protocol (KIP-848). */
export class ConsumerGroup extends SubscribingGroup<ConsumerMetadata> {
  readonly type: GroupType = CONSUMER_GROUP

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
    this.write(CONSUMER_RECORDS.partitionMetadata, null, null, decision)
  }

  override handleClassic(
    command: ClassicCommand,
    requestId: number,
    decision: GroupDecisionBuilder,
  ): boolean {
    if (command.kind !== 'leave') return super.handleClassic(command, requestId, decision)
    this.#leave(command, requestId, [], decision)
    return true
  }

  /** Handles LeaveGroup, with which admin clients remove members. A long list takes several decisions. */
  #leave(
    command: LeaveCommand,
    requestId: number,
    results: LeaveReply['members'][number][],
    decision: GroupDecisionBuilder,
  ): void {
    const work = new WorkMeter()
    const leaving = new Set<ConsumerMember>()
    while (results.length < command.members.length) {
      const identity = command.members[results.length]!
      const found = this.findMember(identity)
      const isError = typeof found === 'string'
      results.push({ ...identity, error: isError ? found : 'NONE' })
      if (!isError) leaving.add(found)
      if (work.spend(isError ? 1 : this.removalWork(found))) break
    }
    if (leaving.size > 0) this.removeMembers([...leaving], decision)
    if (results.length === command.members.length)
      decision.reply(requestId, { kind: 'leave', error: 'NONE', members: results })
    else
      decision.schedule(`leave-${requestId}`, this.id, 0, (_, next) =>
        this.#leave(command, requestId, results, next),
      )
  }
}

export const CONSUMER_GROUP = new GroupType('consumer', CONSUMER_RECORDS, (group) => new ConsumerGroup(group))
