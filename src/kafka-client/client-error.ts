import { errorName, isRetriable } from '../protocol/error-codes.ts'
import { type Address, formatAddress } from './connection/address.ts'

/** The base class of client errors. `retriable` is true if the same call may succeed later. */
export abstract class ClientError extends Error {
  abstract readonly retriable: boolean
}

/** The resource that a failed request referred to. */
export interface ErrorSubject {
  readonly kind: 'topic' | 'group' | 'transaction' | 'broker' | 'user'
  readonly name: string
}

/**
 * An error response from a broker. `code` is the Kafka error code, and `name` is its name, such as
 * `TOPIC_ALREADY_EXISTS`. `retriable` is true if the same call may succeed later.
 */
export class KafkaError extends ClientError {
  readonly code: number
  override readonly name: string
  readonly retriable: boolean
  /** The topic, group or other resource that the request referred to, or null if there was no single one. */
  readonly subject: ErrorSubject | null
  readonly #operation: string
  readonly #brokerMessage: string | null

  constructor(
    code: number,
    operation: string,
    details: { brokerMessage?: string | null; subject?: ErrorSubject | null; hint?: string } = {},
  ) {
    const { brokerMessage = null, subject = null, hint } = details
    const name = errorName(code)
    super(formatErrorMessage(name, code, operation, brokerMessage, hint))
    this.code = code
    this.name = name
    this.retriable = isRetriable(code)
    this.subject = subject
    this.#operation = operation
    this.#brokerMessage = brokerMessage
  }

  /** Returns a copy of this error whose message suggests a different fix. */
  withHint(hint: string): KafkaError {
    const { code, subject } = this
    return new KafkaError(code, this.#operation, { brokerMessage: this.#brokerMessage, subject, hint })
  }
}

/**
 * Thrown if a broker connection cannot be opened or is lost. If `sent` is true, the request was already sent
 * and the broker may have processed it.
 */
export class ConnectionError extends ClientError {
  override readonly name: string = 'ConnectionError'
  readonly retriable: boolean = true
  readonly address: Address
  /** The error message without the broker address. */
  readonly reason: string
  readonly sent: boolean

  constructor(address: Address, reason: string, options: { sent: boolean; cause?: unknown }) {
    super(`${formatAddress(address)}: ${reason}`, { cause: options.cause })
    this.address = address
    this.reason = reason
    this.sent = options.sent
  }
}

/**
 * A connection failure caused by mismatched TLS or authentication settings. If `isPermanent` is false, the
 * mismatch is only suspected (the broker may just have stopped), so the error is retriable.
 */
export class SecurityError extends ConnectionError {
  override readonly name = 'SecurityError'
  override readonly retriable: boolean

  constructor(
    address: Address,
    reason: string,
    options: { sent: boolean; isPermanent: boolean; cause?: unknown },
  ) {
    super(address, reason, options)
    this.retriable = !options.isPermanent
  }
}

/**
 * Thrown if a response does not arrive in time. The broker may have processed the request, or may still do
 * so.
 */
export class TimeoutError extends ClientError {
  override readonly name = 'TimeoutError'
  readonly retriable = true
}

/**
 * Thrown if the broker and the client have no version of an API in common, or the broker does not support a
 * feature.
 */
export class UnsupportedError extends ClientError {
  override readonly name = 'UnsupportedError'
  readonly retriable = false
}

/**
 * Thrown if a broker's response violates the Kafka protocol. A malformed frame also closes the connection.
 */
export class InvalidResponseError extends ClientError {
  override readonly name = 'BadAnswerError'
  readonly retriable = false
}

/**
 * Thrown if a client call has invalid arguments or is not allowed in the current state. The operation was not
 * performed.
 */
export class InvalidOperationError extends ClientError {
  override readonly name = 'RefusedError'
  readonly retriable = false
}

/**
 * Throws a `KafkaError` unless `code` is 0. `operation` completes the message "cannot ...", for example
 * `create topic orders`.
 */
export function throwOnError(
  code: number,
  operation: string,
  brokerMessage: string | null = null,
  subject: ErrorSubject | null = null,
): void {
  if (code !== 0) throw new KafkaError(code, operation, { brokerMessage, subject })
}

/**
 * Returns whether `error` is a `KafkaError`. If `names` are provided, the error's name must be one of them.
 */
export function isKafkaError(error: unknown, ...names: readonly string[]): error is KafkaError {
  return error instanceof KafkaError && (names.length === 0 || names.includes(error.name))
}

/** Returns the error for a response without an expected entry, such as `topic orders`. */
export function missingEntryError(description: string): InvalidResponseError {
  return new InvalidResponseError(`the broker's response is missing ${description}`)
}

/** A `catch` callback that turns a `ClientError` into null, and rethrows any other error. */
export function ignoreClientError(error: unknown): null {
  if (error instanceof ClientError) return null
  throw error
}

interface ErrorHelp {
  /** The explanation to use if the broker sent no error message. */
  readonly reason: string
  /** A suggested fix, if it is not obvious from the reason. */
  readonly hint?: string
  /** Set if the broker's error message should be dropped, because it would only repeat the resource name. */
  readonly ignoresBrokerMessage?: true
}

const ERROR_HELP: Readonly<Record<string, ErrorHelp>> = {
  UNKNOWN_TOPIC_OR_PARTITION: {
    reason: 'the topic or partition does not exist',
    hint: 'check the name, or create the topic',
    ignoresBrokerMessage: true,
  },
  UNKNOWN_TOPIC_ID: {
    reason: 'the topic was deleted, and possibly recreated',
    hint: 'refresh the metadata and try again',
  },
  LEADER_NOT_AVAILABLE: {
    reason: 'the partition has no leader right now',
    hint: 'try again, or check that its brokers are running',
  },
  NOT_LEADER_OR_FOLLOWER: { reason: 'the partition has a new leader', hint: 'try again' },
  TOPIC_ALREADY_EXISTS: {
    reason: 'the topic already exists',
    hint: 'choose another name',
    ignoresBrokerMessage: true,
  },
  INVALID_TOPIC_EXCEPTION: {
    reason: 'a topic name must be 1 to 249 characters from a-z A-Z 0-9 . _ - and must not be . or ..',
  },
  INVALID_PARTITIONS: { reason: 'the partition count must be at least 1 and cannot be reduced' },
  INVALID_REPLICATION_FACTOR: {
    reason: 'the replication factor is invalid',
    hint: 'use a replication factor between 1 and the number of brokers on different hosts',
  },
  INVALID_CONFIG: { reason: 'a config name or value is invalid' },
  OFFSET_OUT_OF_RANGE: {
    reason: 'the offset is out of range',
    hint: 'start from the earliest or latest offset',
  },
  MESSAGE_TOO_LARGE: {
    reason: 'the record is too large for the topic',
    hint: "send a smaller record, or raise the topic's max.message.bytes",
  },
  RECORD_LIST_TOO_LARGE: { reason: 'the batch is too large', hint: 'send fewer records per batch' },
  INVALID_RECORD: {
    reason: 'a record failed validation (for example, records in a compacted topic must have a key)',
  },
  INVALID_TIMESTAMP: {
    reason: "the record timestamp is too far from the broker's clock",
    hint: "check the timestamp and the client's clock",
  },
  NOT_ENOUGH_REPLICAS: {
    reason: 'there are too few in-sync replicas',
    hint: 'restart the offline brokers, or lower min.insync.replicas',
  },
  NOT_ENOUGH_REPLICAS_AFTER_APPEND: {
    reason: 'the record was written, but to too few in-sync replicas',
    hint: 'restart the offline brokers before relying on the record',
  },
  COORDINATOR_NOT_AVAILABLE: {
    reason: 'the coordinator is starting or moving to another broker',
    hint: 'try again',
  },
  COORDINATOR_LOAD_IN_PROGRESS: { reason: 'the coordinator is loading its state', hint: 'try again' },
  NOT_COORDINATOR: { reason: 'the coordinator has moved to another broker', hint: 'try again' },
  GROUP_ID_NOT_FOUND: {
    reason: 'the group does not exist',
    hint: 'check the name',
    ignoresBrokerMessage: true,
  },
  TRANSACTIONAL_ID_NOT_FOUND: {
    reason: 'the transactional id does not exist',
    hint: 'check the name',
    ignoresBrokerMessage: true,
  },
  RESOURCE_NOT_FOUND: {
    reason: 'the user does not exist',
    hint: 'check the name',
    ignoresBrokerMessage: true,
  },
  CONCURRENT_TRANSACTIONS: { reason: 'the previous transaction is still completing', hint: 'try again' },
  TRANSACTION_COORDINATOR_FENCED: {
    reason: 'another coordinator has taken over the transaction',
    hint: "check the transaction's current state",
  },
  INVALID_PRODUCER_EPOCH: {
    reason: 'the producer epoch is stale',
    hint: "check the producer's current state",
  },
  NON_EMPTY_GROUP: { reason: 'the group has active members', hint: 'stop its consumers first' },
  GROUP_SUBSCRIBED_TO_TOPIC: {
    reason: 'the group is still subscribed to the topic',
    hint: 'stop its consumers first',
  },
  UNKNOWN_MEMBER_ID: { reason: 'this consumer is no longer a member of the group', hint: 'rejoin the group' },
  INVALID_RECORD_STATE: {
    reason: 'the acquisition lock has expired',
    hint: 'acknowledge sooner, or raise share.record.lock.duration.ms',
  },
  INCONSISTENT_GROUP_PROTOCOL: {
    reason: 'the group is of another type, such as a share group, or its members use other assignors',
    hint: 'use another group name',
  },
  TOPIC_AUTHORIZATION_FAILED: {
    reason: 'the user is not authorized for this operation on the topic',
    hint: "grant access with 'millrace acl add'",
  },
  GROUP_AUTHORIZATION_FAILED: {
    reason: 'the user is not authorized for this operation on the group',
    hint: "grant access with 'millrace acl add'",
  },
  CLUSTER_AUTHORIZATION_FAILED: {
    reason: 'the user is not authorized for this operation on the cluster',
    hint: "grant access with 'millrace acl add'",
  },
  TRANSACTIONAL_ID_AUTHORIZATION_FAILED: {
    reason: 'the user is not authorized for this operation on the transactional id',
    hint: "grant access with 'millrace acl add'",
  },
  DELEGATION_TOKEN_AUTHORIZATION_FAILED: {
    reason: 'the user is not authorized to create delegation tokens for other users',
    hint: "grant create-tokens on the token's owner with 'millrace acl add'",
  },
  DELEGATION_TOKEN_AUTH_DISABLED: {
    reason: 'delegation tokens are not enabled on the broker',
    hint: 'set the same delegation.token.secret.key on all brokers',
  },
  DELEGATION_TOKEN_REQUEST_NOT_ALLOWED: {
    reason: 'delegation token requests are not allowed on anonymous or token-authenticated connections',
    hint: 'authenticate with a password or a certificate',
  },
  DELEGATION_TOKEN_OWNER_MISMATCH: {
    reason: 'the delegation token belongs to another user',
    hint: 'authenticate as its owner or one of its renewers',
  },
  DELEGATION_TOKEN_EXPIRED: { reason: 'the delegation token has expired', hint: 'create a new token' },
  TOPIC_DELETION_DISABLED: {
    reason: 'topic deletion is disabled',
    hint: 'set delete.topic.enable=true on the broker',
  },
  SASL_AUTHENTICATION_FAILED: { reason: 'authentication failed', hint: 'check the user name and password' },
  ILLEGAL_SASL_STATE: {
    reason: 'this listener does not use SASL authentication',
    hint: 'connect without credentials, or use a SASL listener',
  },
  UNSUPPORTED_SASL_MECHANISM: {
    reason: 'the SASL mechanism is not enabled on the broker',
    hint: 'use an enabled mechanism',
  },
  POLICY_VIOLATION: { reason: 'the request violates a broker policy' },
  KAFKA_STORAGE_ERROR: {
    reason: 'the broker cannot use its disk or the archive of tiered storage',
    hint: "check the broker's free disk space and its log",
  },
  REQUEST_TIMED_OUT: {
    reason: 'the request timed out on the broker and may still complete',
    hint: 'check the result before retrying',
  },
  THROTTLING_QUOTA_EXCEEDED: { reason: 'a quota was exceeded', hint: 'wait and try again' },
}

/**
 * Builds the message `cannot OPERATION: REASON; HINT (NAME)`. The broker's message, if any, replaces the
 * default reason.
 */
function formatErrorMessage(
  name: string,
  code: number,
  operation: string,
  brokerMessage: string | null,
  customHint: string | undefined,
): string {
  const help = ERROR_HELP[name]
  const brokerReason = (help?.ignoresBrokerMessage === true ? '' : (brokerMessage ?? ''))
    .trim()
    .replace(/\.$/, '')
  const reason = brokerReason !== '' ? brokerReason : help?.reason
  if (reason === undefined) return `cannot ${operation}: ${name} [${code}]`
  const hint = customHint ?? help?.hint
  return `cannot ${operation}: ${reason}${hint === undefined ? '' : `; ${hint}`} (${name})`
}

/** Returns the error message for a partition number that is out of range for a topic. */
export function unknownPartitionMessage(topic: string, partitionCount: number, partition: number): string {
  const validRange = partitionCount === 1 ? 'only partition 0' : `partitions 0 to ${partitionCount - 1}`
  return `partition ${partition} does not exist: topic ${topic} has ${validRange}`
}
