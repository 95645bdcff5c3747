import type { Uuid } from '../../../../base/uuid.ts'
import * as codecs from '../../../../protocol/generated/share-group-records.ts'
import type { Assignment, Assignor } from '../assignors/assignor.ts'
import { assignSimple } from '../assignors/simple.ts'
import { GroupType } from '../heartbeat/group-type.ts'
import { type CurrentAssignment, UNASSIGNED } from '../heartbeat/member.ts'
import { fromTopicList, toTopicList } from '../heartbeat/partitions.ts'
import { recordType } from '../heartbeat/record-type.ts'
import { normalizeTopicNames, SubscribingGroup } from '../heartbeat/subscribing-group.ts'

type ShareMetadata = Readonly<codecs.ShareGroupMemberMetadataValue>

const SHARE_RECORDS = {
  member: recordType(
    10,
    codecs.readShareGroupMemberMetadataValue,
    codecs.writeShareGroupMemberMetadataValue,
    (metadata: ShareMetadata) => metadata,
    (value) => ({ ...value, subscribedTopicNames: normalizeTopicNames(value.subscribedTopicNames) }),
  ),
  epoch: recordType(11, codecs.readShareGroupMetadataValue, codecs.writeShareGroupMetadataValue),
  targetEpoch: recordType(
    12,
    codecs.readShareGroupTargetAssignmentMetadataValue,
    codecs.writeShareGroupTargetAssignmentMetadataValue,
  ),
  target: recordType(
    13,
    codecs.readShareGroupTargetAssignmentMemberValue,
    codecs.writeShareGroupTargetAssignmentMemberValue,
    (target: Assignment) => ({ topicPartitions: toTopicList(target) }),
    ({ topicPartitions }) => fromTopicList(topicPartitions),
  ),
  current: recordType(
    14,
    codecs.readShareGroupCurrentMemberAssignmentValue,
    codecs.writeShareGroupCurrentMemberAssignmentValue,
    ({ epoch, previousEpoch, assigned }: CurrentAssignment) => ({
      memberEpoch: epoch,
      previousMemberEpoch: previousEpoch,
      state: 0,
      assignedPartitions: toTopicList(assigned),
    }),
    ({ memberEpoch: epoch, previousMemberEpoch: previousEpoch, assignedPartitions }) => {
      const assigned = new Map<string, Map<number, number>>()
      for (const { topicId, partitions } of assignedPartitions)
        assigned.set(topicId, new Map(partitions.map((partition) => [partition, epoch])))
      return { ...UNASSIGNED, epoch, previousEpoch, assigned }
    },
  ),
}

/** The membership of a share group (KIP-932). Several members can consume the same partition. */
export class ShareGroup extends SubscribingGroup<ShareMetadata> {
  readonly type: GroupType = SHARE_GROUP
  /**
   * A cache of the topics that are known to have share state. A reset or deletion replaces it, so that the
   * next member's subscription reaches the share state and fences that change if it is still in flight.
   */
  initializedTopics = new Set<Uuid>()

  defaultMetadata(): ShareMetadata {
    return { rackId: null, clientId: '', clientHost: '', subscribedTopicNames: [] }
  }

  protected assignor(): Assignor {
    return assignSimple
  }

  protected override claimsOf(): readonly string[] {
    return []
  }

  override get state(): string {
    return this.members.size === 0 ? 'Empty' : 'Stable'
  }
}

export const SHARE_GROUP = new GroupType('share', SHARE_RECORDS, (group) => new ShareGroup(group))
