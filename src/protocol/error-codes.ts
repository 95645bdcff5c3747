/**
 * A Kafka protocol error's code and message. `retriable` marks an error after which the same request may be
 * sent again.
 */
type ErrorDefinition = readonly [code: number, message: string, retriable?: 'retriable']

const ERRORS = {
  UNKNOWN_SERVER_ERROR: [-1, 'The broker encountered an unexpected error'],
  NONE: [0, ''],
  OFFSET_OUT_OF_RANGE: [1, 'The offset is out of range for the partition'],
  CORRUPT_MESSAGE: [2, 'The record batch is corrupt or invalid', 'retriable'],
  UNKNOWN_TOPIC_OR_PARTITION: [3, 'This broker does not host the topic or partition', 'retriable'],
  INVALID_FETCH_SIZE: [4, 'The fetch size is not valid'],
  LEADER_NOT_AVAILABLE: [5, 'The partition has no leader at the moment', 'retriable'],
  NOT_LEADER_OR_FOLLOWER: [
    6,
    'This broker is not the leader, or not a replica, of the partition',
    'retriable',
  ],
  REQUEST_TIMED_OUT: [7, 'The request timed out', 'retriable'],
  BROKER_NOT_AVAILABLE: [8, 'The broker is not available'],
  REPLICA_NOT_AVAILABLE: [9, 'The replica is not available on this broker', 'retriable'],
  MESSAGE_TOO_LARGE: [10, 'The batch is larger than the topic allows'],
  STALE_CONTROLLER_EPOCH: [11, 'The controller epoch is stale'],
  OFFSET_METADATA_TOO_LARGE: [12, 'The metadata of a committed offset is too long'],
  NETWORK_EXCEPTION: [13, 'The connection closed before a response was received', 'retriable'],
  COORDINATOR_LOAD_IN_PROGRESS: [14, 'The coordinator is still loading its state', 'retriable'],
  COORDINATOR_NOT_AVAILABLE: [15, 'The coordinator is not available', 'retriable'],
  NOT_COORDINATOR: [16, 'This broker is not the coordinator', 'retriable'],
  INVALID_TOPIC_EXCEPTION: [17, 'The topic name is invalid'],
  RECORD_LIST_TOO_LARGE: [18, 'The record batch is larger than the segment size'],
  NOT_ENOUGH_REPLICAS: [
    19,
    'There are fewer in-sync replicas than min.insync.replicas requires',
    'retriable',
  ],
  NOT_ENOUGH_REPLICAS_AFTER_APPEND: [
    20,
    'The records were written, but to fewer in-sync replicas than required',
    'retriable',
  ],
  INVALID_REQUIRED_ACKS: [21, 'The acks value must be -1, 0 or 1'],
  ILLEGAL_GENERATION: [22, "The generation id does not match the group's current generation"],
  INCONSISTENT_GROUP_PROTOCOL: [23, "The member's protocols are incompatible with those of the group"],
  INVALID_GROUP_ID: [24, 'The group id is not valid'],
  UNKNOWN_MEMBER_ID: [25, 'The member id is not in the group'],
  INVALID_SESSION_TIMEOUT: [26, 'The session timeout is outside the range that the broker allows'],
  REBALANCE_IN_PROGRESS: [27, 'The group is rebalancing: rejoin'],
  INVALID_COMMIT_OFFSET_SIZE: [28, 'The offsets to commit are too large for one batch'],
  TOPIC_AUTHORIZATION_FAILED: [29, 'Topic authorization failed'],
  GROUP_AUTHORIZATION_FAILED: [30, 'Group authorization failed'],
  CLUSTER_AUTHORIZATION_FAILED: [31, 'Cluster authorization failed'],
  INVALID_TIMESTAMP: [32, 'The timestamp of a record is out of the allowed range'],
  UNSUPPORTED_SASL_MECHANISM: [33, 'The SASL mechanism is not enabled'],
  ILLEGAL_SASL_STATE: [34, 'The request is not valid in the current SASL state'],
  UNSUPPORTED_VERSION: [35, 'The version of the API is not supported'],
  TOPIC_ALREADY_EXISTS: [36, 'The topic already exists'],
  INVALID_PARTITIONS: [37, 'The number of partitions is not valid'],
  INVALID_REPLICATION_FACTOR: [
    38,
    'The replication factor is not valid or larger than the number of brokers',
  ],
  INVALID_REPLICA_ASSIGNMENT: [39, 'The replica assignment is not valid'],
  INVALID_CONFIG: [40, 'The configuration is not valid'],
  NOT_CONTROLLER: [41, 'This broker is not the controller', 'retriable'],
  INVALID_REQUEST: [42, 'The request is malformed or inconsistent'],
  UNSUPPORTED_FOR_MESSAGE_FORMAT: [43, "The broker's message format does not support the request"],
  POLICY_VIOLATION: [44, 'The request violates a broker policy'],
  OUT_OF_ORDER_SEQUENCE_NUMBER: [45, "The producer's sequence number is out of order"],
  DUPLICATE_SEQUENCE_NUMBER: [46, "The producer's sequence number is a duplicate"],
  INVALID_PRODUCER_EPOCH: [47, 'The producer has been replaced by one with a newer epoch'],
  INVALID_TXN_STATE: [48, 'The operation is not valid in the current transaction state'],
  INVALID_PRODUCER_ID_MAPPING: [49, 'The producer id is not assigned to the transactional id'],
  INVALID_TRANSACTION_TIMEOUT: [50, "The transaction timeout exceeds the broker's maximum"],
  CONCURRENT_TRANSACTIONS: [51, 'Another operation on the same transaction is in progress', 'retriable'],
  TRANSACTION_COORDINATOR_FENCED: [52, 'The transaction coordinator was replaced by a newer one'],
  TRANSACTIONAL_ID_AUTHORIZATION_FAILED: [53, 'Transactional id authorization failed'],
  SECURITY_DISABLED: [54, 'Security is not enabled on the broker'],
  OPERATION_NOT_ATTEMPTED: [55, 'The operation was not attempted because another part of the request failed'],
  KAFKA_STORAGE_ERROR: [56, 'A disk error occurred while accessing the partition', 'retriable'],
  LOG_DIR_NOT_FOUND: [57, 'The log directory does not exist'],
  SASL_AUTHENTICATION_FAILED: [58, 'SASL authentication failed'],
  UNKNOWN_PRODUCER_ID: [59, 'The broker has no state for the producer id'],
  REASSIGNMENT_IN_PROGRESS: [60, 'The partition is being reassigned'],
  DELEGATION_TOKEN_AUTH_DISABLED: [61, 'Delegation tokens are not enabled'],
  DELEGATION_TOKEN_NOT_FOUND: [62, 'The delegation token does not exist'],
  DELEGATION_TOKEN_OWNER_MISMATCH: [63, 'The delegation token belongs to another user'],
  DELEGATION_TOKEN_REQUEST_NOT_ALLOWED: [64, 'Delegation tokens need an authenticated connection'],
  DELEGATION_TOKEN_AUTHORIZATION_FAILED: [65, 'Delegation token authorization failed'],
  DELEGATION_TOKEN_EXPIRED: [66, 'The delegation token has expired'],
  INVALID_PRINCIPAL_TYPE: [67, 'The type of the principal is not supported'],
  NON_EMPTY_GROUP: [68, 'The group has active members'],
  GROUP_ID_NOT_FOUND: [69, 'The group does not exist'],
  FETCH_SESSION_ID_NOT_FOUND: [70, 'The fetch session does not exist', 'retriable'],
  INVALID_FETCH_SESSION_EPOCH: [71, 'The fetch session epoch is invalid', 'retriable'],
  LISTENER_NOT_FOUND: [
    72,
    'The leader has no listener with the same name as the one that received the request',
    'retriable',
  ],
  TOPIC_DELETION_DISABLED: [73, 'Topic deletion is disabled'],
  FENCED_LEADER_EPOCH: [74, "The leader epoch in the request is older than the broker's", 'retriable'],
  UNKNOWN_LEADER_EPOCH: [75, "The leader epoch in the request is newer than the broker's", 'retriable'],
  UNSUPPORTED_COMPRESSION_TYPE: [76, 'The compression type is not supported by this request version'],
  STALE_BROKER_EPOCH: [77, 'The broker epoch is stale'],
  OFFSET_NOT_AVAILABLE: [78, "The new leader's high watermark has not caught up yet", 'retriable'],
  MEMBER_ID_REQUIRED: [79, 'The member must rejoin the group with its assigned member id'],
  PREFERRED_LEADER_NOT_AVAILABLE: [80, 'The preferred leader is not available', 'retriable'],
  GROUP_MAX_SIZE_REACHED: [81, 'The group has reached its maximum size'],
  FENCED_INSTANCE_ID: [82, 'The group instance id is in use by another member'],
  ELIGIBLE_LEADERS_NOT_AVAILABLE: [83, 'No eligible leader is available', 'retriable'],
  ELECTION_NOT_NEEDED: [84, 'No leader election is needed for the partition', 'retriable'],
  NO_REASSIGNMENT_IN_PROGRESS: [85, 'No partition reassignment is in progress'],
  GROUP_SUBSCRIBED_TO_TOPIC: [86, 'The group is subscribed to the topic'],
  INVALID_RECORD: [87, 'A record failed validation'],
  UNSTABLE_OFFSET_COMMIT: [88, 'An open transaction has pending offset commits', 'retriable'],
  THROTTLING_QUOTA_EXCEEDED: [89, 'The throttling quota was exceeded: wait and retry', 'retriable'],
  PRODUCER_FENCED: [90, 'A newer producer with the same transactional id has taken over'],
  RESOURCE_NOT_FOUND: [91, 'The resource does not exist'],
  DUPLICATE_RESOURCE: [92, 'The same resource appears twice in the request'],
  UNACCEPTABLE_CREDENTIAL: [93, 'The SCRAM credential does not meet the requirements'],
  INCONSISTENT_VOTER_SET: [94, 'The sender and the recipient have different sets of quorum voters'],
  INVALID_UPDATE_VERSION: [95, 'The feature level in the update is not valid'],
  FEATURE_UPDATE_FAILED: [96, 'The features could not be updated'],
  PRINCIPAL_DESERIALIZATION_FAILURE: [97, 'The principal in the forwarded request cannot be deserialized'],
  SNAPSHOT_NOT_FOUND: [98, 'The metadata snapshot does not exist'],
  POSITION_OUT_OF_RANGE: [99, 'The position is out of range for the metadata snapshot'],
  UNKNOWN_TOPIC_ID: [100, 'This broker does not host a topic with this id', 'retriable'],
  DUPLICATE_BROKER_REGISTRATION: [101, 'The broker id is already in use'],
  BROKER_ID_NOT_REGISTERED: [102, 'The broker is not registered'],
  INCONSISTENT_TOPIC_ID: [103, "The topic id in the request does not match the log's topic id", 'retriable'],
  INCONSISTENT_CLUSTER_ID: [104, 'The cluster id in the request does not match this cluster'],
  TRANSACTIONAL_ID_NOT_FOUND: [105, 'The transactional id does not exist'],
  FETCH_SESSION_TOPIC_ID_ERROR: [106, 'The fetch session uses topic ids inconsistently', 'retriable'],
  INELIGIBLE_REPLICA: [107, 'The replica is not eligible to join the in-sync replicas'],
  NEW_LEADER_ELECTED: [108, 'A new leader was elected while the request was in progress'],
  OFFSET_MOVED_TO_TIERED_STORAGE: [109, 'The offset has moved to tiered storage'],
  FENCED_MEMBER_EPOCH: [110, 'The member epoch is fenced: rejoin the group'],
  UNRELEASED_INSTANCE_ID: [111, 'The group instance id is still in use by another member'],
  UNSUPPORTED_ASSIGNOR: [112, 'The partition assignor is not supported'],
  STALE_MEMBER_EPOCH: [113, 'The member epoch is stale: retry with the current epoch'],
  MISMATCHED_ENDPOINT_TYPE: [114, 'The request was sent to the wrong endpoint type (broker or controller)'],
  UNSUPPORTED_ENDPOINT_TYPE: [115, 'The endpoint type (broker or controller) is not supported'],
  UNKNOWN_CONTROLLER_ID: [116, 'The controller id is unknown'],
  UNKNOWN_SUBSCRIPTION_ID: [117, 'The client metrics subscription id is invalid or outdated'],
  TELEMETRY_TOO_LARGE: [118, 'The client metrics payload is too large'],
  INVALID_REGISTRATION: [119, 'The registration of the controller is not valid'],
  TRANSACTION_ABORTABLE: [120, 'The transaction has to be aborted'],
  INVALID_RECORD_STATE: [121, 'The record cannot be acknowledged in its current share group state'],
  SHARE_SESSION_NOT_FOUND: [122, 'The share session does not exist', 'retriable'],
  INVALID_SHARE_SESSION_EPOCH: [123, 'The share session epoch is invalid', 'retriable'],
  FENCED_STATE_EPOCH: [124, 'The state epoch of the share partition is stale'],
  INVALID_VOTER_KEY: [125, 'The quorum voter key does not match the receiving replica'],
  DUPLICATE_VOTER: [126, 'The voter is already in the quorum'],
  VOTER_NOT_FOUND: [127, 'The voter is not in the quorum'],
  INVALID_REGULAR_EXPRESSION: [128, 'The regular expression is not valid'],
  REBOOTSTRAP_REQUIRED: [129, 'The client must reconnect through its bootstrap servers'],
  STREAMS_INVALID_TOPOLOGY: [130, 'The Streams topology is not valid'],
  STREAMS_INVALID_TOPOLOGY_EPOCH: [131, 'The Streams topology epoch is not valid'],
  STREAMS_TOPOLOGY_FENCED: [132, 'The Streams topology epoch is stale'],
  SHARE_SESSION_LIMIT_REACHED: [133, 'The limit on share sessions was reached', 'retriable'],
  GROUP_DELETION_FAILED: [134, 'The group could not be deleted'],
  STREAMS_TOPOLOGY_DESCRIPTION_UPDATE_FAILED: [135, 'The Streams topology description could not be stored'],
  CONTROLLER_ID_NOT_REGISTERED: [136, 'The controller is not registered'],
} as const satisfies Record<string, ErrorDefinition>

export type ErrorName = keyof typeof ERRORS

/** All Kafka protocol error codes, by name. */
export const ERROR_CODES = Object.fromEntries(
  Object.entries(ERRORS).map(([name, [code]]) => [name, code]),
) as {
  readonly [Name in ErrorName]: (typeof ERRORS)[Name][0]
}

const nameByCode = new Map<number, ErrorName>()
for (const name of Object.keys(ERROR_CODES) as ErrorName[]) nameByCode.set(ERROR_CODES[name], name)

/** Returns the name of a Kafka error code, or UNKNOWN_SERVER_ERROR if the code is unknown. */
export function errorName(code: number): ErrorName {
  return nameByCode.get(code) ?? 'UNKNOWN_SERVER_ERROR'
}

/** Returns a human-readable message for a Kafka error code. The message for NONE is empty. */
export function errorMessage(code: number): string {
  return ERRORS[errorName(code)][1]
}

/** Returns whether a client may retry a request that failed with this Kafka error code. */
export function isRetriable(code: number): boolean {
  return ERRORS[errorName(code)][2] === 'retriable'
}

/** The error fields of a Kafka response, or of one result in it. */
export interface ApiError {
  readonly errorCode: number
  readonly errorMessage: string | null
}

export function apiError(name: ErrorName, errorMessage: string | null = null): ApiError {
  return { errorCode: ERROR_CODES[name], errorMessage }
}

/** Returns the response fields for an error code, with Kafka's standard message. */
export function standardError(errorCode: number): ApiError {
  return { errorCode, errorMessage: errorMessage(errorCode) }
}

export function invalidRequest(message: string): ApiError {
  return apiError('INVALID_REQUEST', message)
}
