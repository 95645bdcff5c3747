/** Schemas of the consumer group protocol with broker-side assignment (KIP-848). */

import { array, int8, int16, int32, message, responseTo, string, struct, uuid } from '../schema.ts'
import { groupDescribeQuery, groupHeartbeatResult, partitionsOfTopicId } from './common-structs.ts'

export const ConsumerGroupHeartbeatRequest = message({
  kind: 'request',
  name: 'ConsumerGroupHeartbeat',
  key: 68,
  versions: '0-1',
  flexible: '0+',
  fields: {
    groupId: string(),
    memberId: string(),
    memberEpoch: int32(),
    instanceId: string({ nullable: true, default: null }),
    rackId: string({ nullable: true, default: null }),
    rebalanceTimeoutMs: int32({ default: -1 }),
    subscribedTopicNames: array({ nullable: true, default: null }).of(string()),
    subscribedTopicRegex: string({ versions: '1+', nullable: true, default: null }),
    serverAssignor: string({ nullable: true, default: null }),
    topicPartitions: array({ nullable: true, default: null }).of(partitionsOfTopicId),
  },
})

export const ConsumerGroupHeartbeatResponse = responseTo(ConsumerGroupHeartbeatRequest, groupHeartbeatResult)

export const ConsumerGroupDescribeRequest = message({
  kind: 'request',
  name: 'ConsumerGroupDescribe',
  key: 69,
  versions: '0-1',
  flexible: '0+',
  fields: groupDescribeQuery,
})

const topicPartitions = {
  topicId: uuid(),
  topicName: string(),
  partitions: array().of(int32()),
}

const assignment = {
  topicPartitions: array().of(topicPartitions),
}

export const ConsumerGroupDescribeResponse = responseTo(ConsumerGroupDescribeRequest, {
  throttleTimeMs: int32(),
  groups: array().of({
    errorCode: int16(),
    errorMessage: string({ nullable: true, default: null }),
    groupId: string(),
    groupState: string(),
    groupEpoch: int32(),
    assignmentEpoch: int32(),
    assignorName: string(),
    members: array().of({
      memberId: string(),
      instanceId: string({ nullable: true, default: null }),
      rackId: string({ nullable: true, default: null }),
      memberEpoch: int32(),
      clientId: string(),
      clientHost: string(),
      subscribedTopicNames: array().of(string()),
      subscribedTopicRegex: string({ nullable: true, default: null }),
      assignment: struct().of(assignment),
      targetAssignment: struct().of(assignment),
      memberType: int8({ versions: '1+', default: -1, ignorable: true }),
    }),
    authorizedOperations: int32({ default: -2147483648 }),
  }),
})
