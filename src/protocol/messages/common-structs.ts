/**
 * Structs that several APIs share. If a new version changes a struct in only one API, copy it into that API.
 * Coordinator records do not use these, so that a change to an API cannot change a stored format.
 */

import { array, bool, int16, int32, string, struct, uuid } from '../schema.ts'

export const partitionsOfTopicId = {
  topicId: uuid(),
  partitions: array().of(int32()),
}

export const partitionsOfTopic = {
  topic: string(),
  partitions: array().of(int32()),
}

export const partitionIndexesOfTopic = {
  name: string(),
  partitionIndexes: array().of(int32()),
}

export const partitionError = {
  partitionIndex: int32(),
  errorCode: int16(),
}

export const topicErrors = {
  name: string(),
  partitions: array().of(partitionError),
}

export const nodeEndpoint = {
  nodeId: int32(),
  host: string(),
  port: int32(),
  rack: string({ nullable: true, default: null }),
}

export const groupHeartbeatResult = {
  throttleTimeMs: int32(),
  errorCode: int16(),
  errorMessage: string({ nullable: true, default: null }),
  memberId: string({ nullable: true, default: null }),
  memberEpoch: int32(),
  heartbeatIntervalMs: int32(),
  assignment: struct({ nullable: true, default: null }).of({
    topicPartitions: array().of(partitionsOfTopicId),
  }),
}

export const groupDescribeQuery = {
  groupIds: array().of(string()),
  includeAuthorizedOperations: bool(),
}
