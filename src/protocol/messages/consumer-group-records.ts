/** Schemas of the records of consumer groups in __consumer_offsets (KIP-848). */

import { array, bytes, int8, int32, int64, message, string, struct, uuid } from '../schema.ts'

export const ConsumerGroupMetadataValue = message({
  kind: 'record-value',
  name: 'ConsumerGroupMetadataValue',
  key: 3,
  versions: '0',
  flexible: '0+',
  fields: {
    epoch: int32(),
    metadataHash: int64({ tag: 0 }),
  },
})

export const ConsumerGroupPartitionMetadataValue = message({
  kind: 'record-value',
  name: 'ConsumerGroupPartitionMetadataValue',
  key: 4,
  versions: '0',
  flexible: '0+',
  fields: {
    topics: array().of({
      topicId: uuid(),
      topicName: string(),
      numPartitions: int32(),
      partitionMetadata: array().of({
        partition: int32(),
        racks: array().of(string()),
      }),
    }),
  },
})

export const ConsumerGroupMemberMetadataValue = message({
  kind: 'record-value',
  name: 'ConsumerGroupMemberMetadataValue',
  key: 5,
  versions: '0',
  flexible: '0+',
  fields: {
    instanceId: string({ nullable: true }),
    rackId: string({ nullable: true }),
    clientId: string(),
    clientHost: string(),
    subscribedTopicNames: array().of(string()),
    subscribedTopicRegex: string({ nullable: true }),
    rebalanceTimeoutMs: int32({ default: -1 }),
    serverAssignor: string({ nullable: true }),
    classicMemberMetadata: struct({ tag: 0, nullable: true }).of({
      sessionTimeoutMs: int32(),
      supportedProtocols: array().of({
        name: string(),
        metadata: bytes(),
      }),
    }),
  },
})

export const ConsumerGroupTargetAssignmentMetadataValue = message({
  kind: 'record-value',
  name: 'ConsumerGroupTargetAssignmentMetadataValue',
  key: 6,
  versions: '0',
  flexible: '0+',
  fields: {
    assignmentEpoch: int32(),
    assignmentTimestamp: int64({ tag: 0 }),
  },
})

export const ConsumerGroupTargetAssignmentMemberValue = message({
  kind: 'record-value',
  name: 'ConsumerGroupTargetAssignmentMemberValue',
  key: 7,
  versions: '0',
  flexible: '0+',
  fields: {
    topicPartitions: array().of({
      topicId: uuid(),
      partitions: array().of(int32()),
    }),
  },
})

const topicPartitions = {
  topicId: uuid(),
  partitions: array().of(int32()),
  assignmentEpochs: array({ tag: 0, nullable: true }).of(int32()),
}

export const ConsumerGroupCurrentMemberAssignmentValue = message({
  kind: 'record-value',
  name: 'ConsumerGroupCurrentMemberAssignmentValue',
  key: 8,
  versions: '0',
  flexible: '0+',
  fields: {
    memberEpoch: int32(),
    previousMemberEpoch: int32(),
    state: int8(),
    assignedPartitions: array().of(topicPartitions),
    partitionsPendingRevocation: array().of(topicPartitions),
  },
})

export const ConsumerGroupRegularExpressionValue = message({
  kind: 'record-value',
  name: 'ConsumerGroupRegularExpressionValue',
  key: 16,
  versions: '0',
  flexible: '0+',
  fields: {
    topics: array().of(string()),
    version: int64(),
    timestamp: int64(),
  },
})
