import type { Uuid } from '../../../../base/uuid.ts'
import * as codecs from '../../../../protocol/generated/consumer-group-records.ts'
import type { Assignment } from '../assignors/assignor.ts'
import { type CurrentAssignment, type HeartbeatMember, MEMBER_STATES } from '../heartbeat/member.ts'
import { fromTopicList, NO_PARTITIONS, type OwnedPartitions, toTopicList } from '../heartbeat/partitions.ts'
import { recordType } from '../heartbeat/record-type.ts'
import { normalizeTopicNames } from '../heartbeat/subscribing-group.ts'

/** The subscription and client details of a consumer group member. */
export type ConsumerMetadata = Readonly<codecs.ConsumerGroupMemberMetadataValue>

export type ConsumerMember = HeartbeatMember<ConsumerMetadata>

type OwnedList = codecs.ConsumerGroupCurrentMemberAssignmentValue['assignedPartitions']

/** The record types of consumer groups in `__consumer_offsets` (KIP-848). */
export const CONSUMER_RECORDS = {
  epoch: recordType(3, codecs.readConsumerGroupMetadataValue, codecs.writeConsumerGroupMetadataValue),
  /** Obsolete since KIP-1101. As in Kafka, it is only deleted. */
  partitionMetadata: recordType(
    4,
    codecs.readConsumerGroupPartitionMetadataValue,
    codecs.writeConsumerGroupPartitionMetadataValue,
  ),
  member: recordType(
    5,
    codecs.readConsumerGroupMemberMetadataValue,
    codecs.writeConsumerGroupMemberMetadataValue,
    (metadata: ConsumerMetadata) => metadata,
    (value) => ({
      ...value,
      subscribedTopicNames: normalizeTopicNames(value.subscribedTopicNames),
      classicMemberMetadata: value.classicMemberMetadata && {
        ...value.classicMemberMetadata,
        supportedProtocols: value.classicMemberMetadata.supportedProtocols.map(({ name, metadata }) => ({
          name,
          metadata: Buffer.from(metadata),
        })),
      },
    }),
  ),
  targetEpoch: recordType(
    6,
    codecs.readConsumerGroupTargetAssignmentMetadataValue,
    codecs.writeConsumerGroupTargetAssignmentMetadataValue,
  ),
  target: recordType(
    7,
    codecs.readConsumerGroupTargetAssignmentMemberValue,
    codecs.writeConsumerGroupTargetAssignmentMemberValue,
    (target: Assignment) => ({ topicPartitions: toTopicList(target) }),
    ({ topicPartitions }) => fromTopicList(topicPartitions),
  ),
  current: recordType(
    8,
    codecs.readConsumerGroupCurrentMemberAssignmentValue,
    codecs.writeConsumerGroupCurrentMemberAssignmentValue,
    (current: CurrentAssignment) => ({
      memberEpoch: current.epoch,
      previousMemberEpoch: current.previousEpoch,
      state: MEMBER_STATES.indexOf(current.state),
      assignedPartitions: toOwnedList(current.assigned),
      partitionsPendingRevocation: toOwnedList(current.revoking),
    }),
    (value) => ({
      epoch: value.memberEpoch,
      previousEpoch: value.previousMemberEpoch,
      state: MEMBER_STATES[value.state] ?? 'unrevoked',
      assigned: fromOwnedList(value.assignedPartitions, value.memberEpoch),
      revoking: fromOwnedList(value.partitionsPendingRevocation, value.memberEpoch),
    }),
  ),
  pattern: recordType(
    16,
    codecs.readConsumerGroupRegularExpressionValue,
    codecs.writeConsumerGroupRegularExpressionValue,
  ),
}

function toOwnedList(owned: OwnedPartitions): OwnedList {
  return Array.from(owned, ([topicId, epochs]) => ({
    topicId: topicId as Uuid,
    partitions: [...epochs.keys()],
    assignmentEpochs: [...epochs.values()],
  }))
}

/** Records from before KIP-1251 have no assignment epochs, so their partitions get the member's epoch. */
function fromOwnedList(list: OwnedList, memberEpoch: number): OwnedPartitions {
  if (list.length === 0) return NO_PARTITIONS
  return new Map(
    list.map(({ topicId, partitions, assignmentEpochs }) => [
      topicId,
      new Map(
        partitions.map((partition, index) => [
          partition,
          assignmentEpochs?.[index] ?? Math.max(0, memberEpoch),
        ]),
      ),
    ]),
  )
}
