import { errorName, isRetriable } from '../protocol/error-codes.ts'
import { type Address, formatAddress } from './address.ts'

/** The base class of client errors. `retriable` is true if the same call may succeed later. */
export abstract class ClientError extends Error {
  abstract readonly retriable: boolean
}

/** The resource that a failed request referred to. */
export interface Subject {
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
  readonly subject: Subject | null
  readonly #attempted: string
  readonly #brokerMessage: string | null

  constructor(
    code: number,
    attempted: string,
    details: { brokerMessage?: string | null; subject?: Subject; hint?: string } = {},
  ) {
    const { brokerMessage = null, subject = null, hint } = details
    const name = errorName(code)
    super(explain(name, code, attempted, brokerMessage, hint))
    this.code = code
    this.name = name
    this.retriable = isRetriable(code)
    this.subject = subject
    this.#attempted = attempted
    this.#brokerMessage = brokerMessage
  }

  /** Returns a copy of this error whose message suggests a different fix. */
  withHint(hint: string): KafkaError {
    return new KafkaError(this.code, this.#attempted, {
      brokerMessage: this.#brokerMessage,
      ...(this.subject === null ? {} : { subject: this.subject }),
      hint,
    })
  }
}

/**
 * The error of a connection that could not be made, or broke. `sent`: the request had left, so that the broker may have
 * done what it asked.
 */
export class ConnectionError extends ClientError {
  override readonly name: string = 'ConnectionError'
  readonly retriable: boolean = true
  readonly address: Address
  /** The message without the address. */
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
 * The error of a connection over which client and broker have other ideas of TLS or a login. `isLasting`: it will be so again; else it
 * only looks like that, and the broker may as well have been stopped.
 */
export class SecurityError extends ConnectionError {
  override readonly name = 'SecurityError'
  override readonly retriable: boolean

  constructor(
    address: Address,
    reason: string,
    options: { sent: boolean; isLasting: boolean; cause?: unknown },
  ) {
    super(address, reason, options)
    this.retriable = !options.isLasting
  }
}

/** The error of a request without an answer in time. The broker may have done what it was asked, or may yet do it. */
export class TimeoutError extends ClientError {
  override readonly name = 'TimeoutError'
  readonly retriable = true
}

/** The error where the broker has no version of an API that this client has, or lacks a feature. */
export class UnsupportedError extends ClientError {
  override readonly name = 'UnsupportedError'
  readonly retriable = false
}

/** The error of an answer that is not what the protocol says. The connection it came on is closed. */
export class BadAnswerError extends ClientError {
  override readonly name = 'BadAnswerError'
  readonly retriable = false
}

/** The error of a call that makes no sense or cannot be done in this state; nothing was sent. */
export class RefusedError extends ClientError {
  override readonly name = 'RefusedError'
  readonly retriable = false
}

/** Throws when a broker answered with an error. `attempted` continues "cannot": `create topic orders`. */
export function throwOnError(
  code: number,
  attempted: string,
  brokerMessage: string | null = null,
  subject?: Subject,
): void {
  if (code !== 0)
    throw new KafkaError(code, attempted, { brokerMessage, ...(subject === undefined ? {} : { subject }) })
}

/** Whether `error` is a broker's answer, of one of the names when any are given. */
export function isKafkaError(error: unknown, ...names: readonly string[]): error is KafkaError {
  return error instanceof KafkaError && (names.length === 0 || names.includes(error.name))
}

interface Advice {
  /** The reason, for where the broker does not say it. */
  readonly why: string
  /** The advice, where that is more than the reason says. */
  readonly hint?: string
  /** Whether the attempt names the thing already: the broker's sentence would only name it again. */
  readonly isEnough?: true
}

const ADVICE: Readonly<Record<string, Advice>> = {
  UNKNOWN_TOPIC_OR_PARTITION: {
    why: 'the topic or partition does not exist',
    hint: 'check the name, or create the topic',
    isEnough: true,
  },
  UNKNOWN_TOPIC_ID: {
    why: 'the topic was deleted, and possibly recreated',
    hint: 'refresh the metadata and try again',
  },
  LEADER_NOT_AVAILABLE: {
    why: 'the partition has no leader right now',
    hint: 'try again, or check that its brokers are running',
  },
  NOT_LEADER_OR_FOLLOWER: { why: 'the partition has a new leader', hint: 'try again' },
  TOPIC_ALREADY_EXISTS: {
    why: 'the topic already exists',
    hint: 'choose another name, or delete the topic first',
    isEnough: true,
  },
  INVALID_TOPIC_EXCEPTION: {
    why: 'a topic name must be 1 to 249 characters from a-z A-Z 0-9 . _ - and must not be . or ..',
  },
  INVALID_PARTITIONS: { why: 'the partition count must be at least 1 and cannot be reduced' },
  INVALID_REPLICATION_FACTOR: {
    why: 'the replication factor is invalid',
    hint: 'use a replication factor between 1 and the number of brokers',
  },
  INVALID_CONFIG: { why: 'a config name or value is invalid' },
  OFFSET_OUT_OF_RANGE: {
    why: 'the offset is out of range',
    hint: 'start from the earliest or latest offset',
  },
  MESSAGE_TOO_LARGE: {
    why: 'the record is too large for the topic',
    hint: "send a smaller record, or raise the topic's max.message.bytes",
  },
  RECORD_LIST_TOO_LARGE: { why: 'the batch is too large', hint: 'send fewer records per batch' },
  INVALID_RECORD: {
    why: 'a record failed validation (for example, records in a compacted topic must have a key)',
  },
  INVALID_TIMESTAMP: {
    why: "the record timestamp is too far from the broker's clock",
    hint: "check the timestamp and the client's clock",
  },
  NOT_ENOUGH_REPLICAS: {
    why: 'there are too few in-sync replicas',
    hint: 'restart the offline brokers, or lower min.insync.replicas',
  },
  NOT_ENOUGH_REPLICAS_AFTER_APPEND: {
    why: 'the record was written, but to too few in-sync replicas',
    hint: 'restart the offline brokers before relying on the record',
  },
  COORDINATOR_NOT_AVAILABLE: {
    why: 'the coordinator is starting or moving to another broker',
    hint: 'try again',
  },
  COORDINATOR_LOAD_IN_PROGRESS: { why: 'the coordinator is loading its state', hint: 'try again' },
  NOT_COORDINATOR: { why: 'the coordinator has moved to another broker', hint: 'try again' },
  GROUP_ID_NOT_FOUND: { why: 'the group does not exist', hint: 'check the name', isEnough: true },
  TRANSACTIONAL_ID_NOT_FOUND: {
    why: 'the transactional id does not exist',
    hint: 'check the name',
    isEnough: true,
  },
  RESOURCE_NOT_FOUND: { why: 'the user does not exist', hint: 'check the name', isEnough: true },
  CONCURRENT_TRANSACTIONS: { why: 'the previous transaction is still completing', hint: 'try again' },
  TRANSACTION_COORDINATOR_FENCED: {
    why: 'another coordinator has taken over the transaction',
    hint: "check the transaction's current state",
  },
  INVALID_PRODUCER_EPOCH: { why: 'the producer epoch is stale', hint: "check the producer's current state" },
  NON_EMPTY_GROUP: { why: 'the group has active members', hint: 'stop its consumers first' },
  GROUP_SUBSCRIBED_TO_TOPIC: {
    why: 'the group is still subscribed to the topic',
    hint: 'stop its consumers first',
  },
  UNKNOWN_MEMBER_ID: { why: 'this consumer is no longer a member of the group', hint: 'rejoin the group' },
  INCONSISTENT_GROUP_PROTOCOL: {
    why: 'the members of the group have no assignor in common',
    hint: 'use another group name',
  },
  TOPIC_AUTHORIZATION_FAILED: {
    why: 'the user is not authorized for this operation on the topic',
    hint: "grant access with 'millrace acl add'",
  },
  GROUP_AUTHORIZATION_FAILED: {
    why: 'the user is not authorized for this operation on the group',
    hint: "grant access with 'millrace acl add'",
  },
  CLUSTER_AUTHORIZATION_FAILED: {
    why: 'the user is not authorized for this operation on the cluster',
    hint: "grant access with 'millrace acl add'",
  },
  TRANSACTIONAL_ID_AUTHORIZATION_FAILED: {
    why: 'the user is not authorized for this operation on the transactional id',
    hint: "grant access with 'millrace acl add'",
  },
  DELEGATION_TOKEN_AUTHORIZATION_FAILED: {
    why: 'the user is not authorized to create delegation tokens for other users',
    hint: "grant create-tokens on the token's owner with 'millrace acl add'",
  },
  DELEGATION_TOKEN_AUTH_DISABLED: {
    why: 'delegation tokens are not enabled on the broker',
    hint: 'set the same delegation.token.secret.key on all brokers',
  },
  DELEGATION_TOKEN_REQUEST_NOT_ALLOWED: {
    why: 'delegation token requests are not allowed on anonymous or token-authenticated connections',
    hint: 'authenticate with a password or a certificate',
  },
  DELEGATION_TOKEN_OWNER_MISMATCH: {
    why: 'the delegation token belongs to another user',
    hint: 'authenticate as its owner or one of its renewers',
  },
  DELEGATION_TOKEN_EXPIRED: { why: 'the delegation token has expired', hint: 'create a new token' },
  TOPIC_DELETION_DISABLED: {
    why: 'topic deletion is disabled',
    hint: 'set delete.topic.enable=true on the broker',
  },
  SASL_AUTHENTICATION_FAILED: { why: 'authentication failed', hint: 'check the user name and password' },
  ILLEGAL_SASL_STATE: {
    why: 'this listener does not use SASL authentication',
    hint: 'connect without credentials, or use a SASL listener',
  },
  UNSUPPORTED_SASL_MECHANISM: {
    why: 'the SASL mechanism is not enabled on the broker',
    hint: 'use an enabled mechanism',
  },
  POLICY_VIOLATION: { why: 'the request violates a broker policy' },
  KAFKA_STORAGE_ERROR: {
    why: 'the broker cannot write to its disk',
    hint: "check the broker's free disk space and its log",
  },
  REQUEST_TIMED_OUT: {
    why: 'the request timed out on the broker and may still complete',
    hint: 'check the result before retrying',
  },
  THROTTLING_QUOTA_EXCEEDED: { why: 'a quota was exceeded', hint: 'wait and try again' },
}

/** The message of an error, with each thing once: the broker's words, where it has some, stand in place of ours. */
function explain(
  name: string,
  code: number,
  attempted: string,
  brokerMessage: string | null,
  wanted: string | undefined,
): string {
  const advice = ADVICE[name]
  const said = (advice?.isEnough === true ? '' : (brokerMessage ?? '')).trim().replace(/\.$/, '')
  const why = said !== '' ? said : advice?.why
  if (why === undefined) return `cannot ${attempted}: ${name} [${code}]`
  const hint = wanted ?? advice?.hint
  return `cannot ${attempted}: ${why}${hint === undefined ? '' : `; ${hint}`} (${name})`
}
