/** The records of streams groups in __consumer_offsets (KIP-1071). */

import { array, int8, int16, int32, int64, message, string, struct, uint16 } from '../schema.ts'

const keyValue = {
  key: string(),
  value: string(),
}

export const StreamsGroupMetadataValue = message({
  kind: 'record-value',
  name: 'StreamsGroupMetadataValue',
  key: 17,
  versions: '0',
  flexible: '0+',
  fields: {
    epoch: int32(),
    metadataHash: int64(),
    validatedTopologyEpoch: int32({ tag: 0, default: -1 }),
    lastAssignmentConfigs: array({ tag: 1, nullable: true }).of(keyValue),
  },
})

export const StreamsGroupMemberMetadataValue = message({
  kind: 'record-value',
  name: 'StreamsGroupMemberMetadataValue',
  key: 19,
  versions: '0',
  flexible: '0+',
  fields: {
    instanceId: string({ nullable: true }),
    rackId: string({ nullable: true }),
    clientId: string(),
    clientHost: string(),
    rebalanceTimeoutMs: int32({ default: -1 }),
    topologyEpoch: int32(),
    processId: string(),
    userEndpoint: struct({ nullable: true, default: null }).of({
      host: string(),
      port: uint16(),
    }),
    clientTags: array().of(keyValue),
  },
})

export const StreamsGroupTargetAssignmentMetadataValue = message({
  kind: 'record-value',
  name: 'StreamsGroupTargetAssignmentMetadataValue',
  key: 20,
  versions: '0',
  flexible: '0+',
  fields: {
    assignmentEpoch: int32(),
    assignmentTimestamp: int64({ tag: 0 }),
  },
})

const taskIds = {
  subtopologyId: string(),
  partitions: array().of(int32()),
}

export const StreamsGroupTargetAssignmentMemberValue = message({
  kind: 'record-value',
  name: 'StreamsGroupTargetAssignmentMemberValue',
  key: 21,
  versions: '0',
  flexible: '0+',
  fields: {
    activeTasks: array().of(taskIds),
    standbyTasks: array().of(taskIds),
    warmupTasks: array().of(taskIds),
  },
})

const assignedTaskIds = {
  subtopologyId: string(),
  partitions: array().of(int32()),
  assignmentEpochs: array({ tag: 0, nullable: true }).of(int32()),
}

export const StreamsGroupCurrentMemberAssignmentValue = message({
  kind: 'record-value',
  name: 'StreamsGroupCurrentMemberAssignmentValue',
  key: 22,
  versions: '0',
  flexible: '0+',
  fields: {
    memberEpoch: int32(),
    previousMemberEpoch: int32(),
    state: int8(),
    activeTasks: array().of(assignedTaskIds),
    standbyTasks: array().of(assignedTaskIds),
    warmupTasks: array().of(assignedTaskIds),
    activeTasksPendingRevocation: array().of(assignedTaskIds),
    standbyTasksPendingRevocation: array().of(assignedTaskIds),
    warmupTasksPendingRevocation: array().of(assignedTaskIds),
  },
})

const topicInfo = {
  name: string(),
  partitions: int32(),
  replicationFactor: int16(),
  topicConfigs: array().of({ key: string(), value: string() }),
}

export const StreamsGroupTopologyValue = message({
  kind: 'record-value',
  name: 'StreamsGroupTopologyValue',
  key: 23,
  versions: '0',
  flexible: '0+',
  fields: {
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
  },
})
