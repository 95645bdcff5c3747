/** The records of share groups in __consumer_offsets (KIP-932). */

import { array, int8, int32, int64, message, string, uuid } from '../schema.ts'

export const ShareGroupMemberMetadataValue = message({
  kind: 'record-value',
  name: 'ShareGroupMemberMetadataValue',
  key: 10,
  versions: '0',
  flexible: '0+',
  fields: {
    rackId: string({ nullable: true }),
    clientId: string(),
    clientHost: string(),
    subscribedTopicNames: array().of(string()),
  },
})

export const ShareGroupMetadataValue = message({
  kind: 'record-value',
  name: 'ShareGroupMetadataValue',
  key: 11,
  versions: '0',
  flexible: '0+',
  fields: {
    epoch: int32(),
    metadataHash: int64(),
  },
})

export const ShareGroupTargetAssignmentMetadataValue = message({
  kind: 'record-value',
  name: 'ShareGroupTargetAssignmentMetadataValue',
  key: 12,
  versions: '0',
  flexible: '0+',
  fields: {
    assignmentEpoch: int32(),
    assignmentTimestamp: int64({ tag: 0 }),
  },
})

export const ShareGroupTargetAssignmentMemberValue = message({
  kind: 'record-value',
  name: 'ShareGroupTargetAssignmentMemberValue',
  key: 13,
  versions: '0',
  flexible: '0+',
  fields: {
    topicPartitions: array().of({
      topicId: uuid(),
      partitions: array().of(int32()),
    }),
  },
})

export const ShareGroupCurrentMemberAssignmentValue = message({
  kind: 'record-value',
  name: 'ShareGroupCurrentMemberAssignmentValue',
  key: 14,
  versions: '0',
  flexible: '0+',
  fields: {
    memberEpoch: int32(),
    previousMemberEpoch: int32(),
    state: int8(),
    assignedPartitions: array().of({
      topicId: uuid(),
      partitions: array().of(int32()),
    }),
  },
})
