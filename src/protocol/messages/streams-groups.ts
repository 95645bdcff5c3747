/** Schemas of the Kafka Streams group protocol (KIP-1071). */

import {
  array,
  bool,
  int8,
  int16,
  int32,
  int64,
  message,
  responseTo,
  string,
  struct,
  uint16,
} from '../schema.ts'
import { groupDescribeQuery, partitionsOfTopic } from './common-structs.ts'

const keyValue = {
  key: string(),
  value: string(),
}

const topicInfo = {
  name: string(),
  partitions: int32(),
  replicationFactor: int16(),
  topicConfigs: array().of(keyValue),
}

const taskOffset = {
  subtopologyId: string(),
  partition: int32(),
  offset: int64(),
}

const taskIds = {
  subtopologyId: string(),
  partitions: array().of(int32()),
}

const endpoint = {
  host: string(),
  port: uint16(),
}

export const StreamsGroupHeartbeatRequest = message({
  kind: 'request',
  name: 'StreamsGroupHeartbeat',
  key: 88,
  versions: '0',
  flexible: '0+',
  fields: {
    groupId: string(),
    memberId: string(),
    memberEpoch: int32(),
    endpointInformationEpoch: int32(),
    instanceId: string({ nullable: true, default: null }),
    rackId: string({ nullable: true, default: null }),
    rebalanceTimeoutMs: int32({ default: -1 }),
    topology: struct({ nullable: true, default: null }).of({
      epoch: int32(),
      subtopologies: array().of({
        subtopologyId: string(),
        sourceTopics: array().of(string()),
        sourceTopicRegex: array().of(string()),
        stateChangelogTopics: array().of(topicInfo),
        repartitionSinkTopics: array().of(string()),
        repartitionSourceTopics: array().of(topicInfo),
        copartitionGroups: array().of({
          sourceTopics: array().of(int16()),
          sourceTopicRegex: array().of(int16()),
          repartitionSourceTopics: array().of(int16()),
        }),
      }),
    }),
    activeTasks: array({ nullable: true, default: null }).of(taskIds),
    standbyTasks: array({ nullable: true, default: null }).of(taskIds),
    warmupTasks: array({ nullable: true, default: null }).of(taskIds),
    processId: string({ nullable: true, default: null }),
    userEndpoint: struct({ nullable: true, default: null }).of(endpoint),
    clientTags: array({ nullable: true, default: null }).of(keyValue),
    taskOffsets: array({ nullable: true, default: null }).of(taskOffset),
    taskEndOffsets: array({ nullable: true, default: null }).of(taskOffset),
    shutdownApplication: bool(),
  },
})

export const StreamsGroupHeartbeatResponse = responseTo(StreamsGroupHeartbeatRequest, {
  throttleTimeMs: int32(),
  errorCode: int16(),
  errorMessage: string({ nullable: true, default: null }),
  memberId: string(),
  memberEpoch: int32(),
  heartbeatIntervalMs: int32(),
  acceptableRecoveryLag: int32(),
  taskOffsetIntervalMs: int32(),
  status: array({ nullable: true }).of({
    statusCode: int8(),
    statusDetail: string(),
  }),
  activeTasks: array({ nullable: true, default: null }).of(taskIds),
  standbyTasks: array({ nullable: true, default: null }).of(taskIds),
  warmupTasks: array({ nullable: true, default: null }).of(taskIds),
  endpointInformationEpoch: int32(),
  partitionsByUserEndpoint: array({ nullable: true, default: null }).of({
    userEndpoint: struct().of(endpoint),
    activePartitions: array().of(partitionsOfTopic),
    standbyPartitions: array().of(partitionsOfTopic),
  }),
})

export const StreamsGroupDescribeRequest = message({
  kind: 'request',
  name: 'StreamsGroupDescribe',
  key: 89,
  versions: '0',
  flexible: '0+',
  fields: groupDescribeQuery,
})

const assignment = {
  activeTasks: array().of(taskIds),
  standbyTasks: array().of(taskIds),
  warmupTasks: array().of(taskIds),
}

export const StreamsGroupDescribeResponse = responseTo(StreamsGroupDescribeRequest, {
  throttleTimeMs: int32(),
  groups: array().of({
    errorCode: int16(),
    errorMessage: string({ nullable: true, default: null }),
    groupId: string(),
    groupState: string(),
    groupEpoch: int32(),
    assignmentEpoch: int32(),
    topology: struct({ nullable: true, default: null }).of({
      epoch: int32(),
      subtopologies: array({ nullable: true, default: null }).of({
        subtopologyId: string(),
        sourceTopics: array().of(string()),
        repartitionSinkTopics: array().of(string()),
        stateChangelogTopics: array().of(topicInfo),
        repartitionSourceTopics: array().of(topicInfo),
      }),
    }),
    members: array().of({
      memberId: string(),
      memberEpoch: int32(),
      instanceId: string({ nullable: true, default: null }),
      rackId: string({ nullable: true, default: null }),
      clientId: string(),
      clientHost: string(),
      topologyEpoch: int32(),
      processId: string(),
      userEndpoint: struct({ nullable: true, default: null }).of(endpoint),
      clientTags: array().of(keyValue),
      taskOffsets: array().of(taskOffset),
      taskEndOffsets: array().of(taskOffset),
      assignment: struct().of(assignment),
      targetAssignment: struct().of(assignment),
      isClassic: bool(),
    }),
    authorizedOperations: int32({ default: -2147483648 }),
  }),
})
