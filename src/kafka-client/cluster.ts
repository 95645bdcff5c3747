import { getOrCreate } from '../base/collections.ts'
import type { Environment } from '../base/environment.ts'
import type { ApiName, IncomingResponseOf } from '../protocol/api.ts'
import { ERROR_CODES } from '../protocol/error-codes.ts'
import { defaultMetadataRequestTopic, type MetadataResponse } from '../protocol/generated/metadata.ts'
import {
  ClientError,
  ConnectionError,
  InvalidResponseError,
  KafkaError,
  missingEntryError,
  TimeoutError,
  throwOnError,
} from './client-error.ts'
import type { Address } from './connection/address.ts'
import { BrokerPool, type ConnectionChannel } from './connection/broker-pool.ts'
import type { ClientSecurity } from './connection/client-security.ts'
import type { Connection, ConnectionOptions, RequestFields, RequestOptions } from './connection/connection.ts'
import { type ClientAuthenticator, SaslClient } from './connection/sasl-client.ts'
import { StallTracker } from './connection/stall-tracker.ts'
import { openNegotiated } from './connection/version-negotiation.ts'
import { DEFAULT_RETRY_POLICY, type RetryPolicy, withRetries } from './retry.ts'
import { type TopicMetadata, toTopicMetadata } from './topic-metadata.ts'
import type { TopicPartition } from './topic-partition.ts'

/** Connection options for `Cluster.open`. */
interface ClusterOptions extends ClientSecurity {
  /** The bootstrap addresses, tried in order until one responds. */
  readonly bootstrap: readonly Address[]
  readonly environment: Environment
  /**
   * The broker in whose process this client runs. The client connects to this address instead of the
   * advertised one.
   */
  readonly localBroker?: Address & { readonly nodeId: number }
  /**
   * Opens connections in place of TCP, for a client inside a broker. `nodeId` is undefined for the bootstrap
   * connection, which then carries every request that does not need a specific broker.
   */
  readonly connect?: (options: ConnectionOptions, nodeId?: number) => Promise<Connection>
  /** Opens and authenticates each connection to a remote broker. Default: `openNegotiated`. */
  readonly open?: typeof openNegotiated
  /** A custom authenticator. Takes precedence over `sasl`. */
  readonly login?: ClientAuthenticator
  /** The client ID, used in broker logs and quotas. Default: `millrace`. */
  readonly clientId?: string
  readonly connectTimeoutMs?: number
  readonly requestTimeoutMs?: number
  readonly retry?: RetryPolicy
  /**
   * Tracks the Kafka client's pending requests and retries, so that delays can be explained to the user.
   * Default: a new tracker.
   */
  readonly stalls?: StallTracker
}

/** A group or a transactional ID, each of which has a coordinator. */
type CoordinatorKey = { readonly groupId: string } | { readonly transactionalId: string }
/** The topics, group or transactional ID whose cached brokers a failed request may have used. */
type RetrySubject = { topics?: Iterable<string>; groupId?: string; transactionalId?: string }
type SendOptions = RequestOptions & { channel?: ConnectionChannel }

/** Kafka errors that indicate that the cached topic metadata is stale. */
const STALE_METADATA_ERRORS = new Set([
  'UNKNOWN_TOPIC_OR_PARTITION',
  'UNKNOWN_TOPIC_ID',
  'INCONSISTENT_TOPIC_ID',
  'LEADER_NOT_AVAILABLE',
  'NOT_LEADER_OR_FOLLOWER',
  'REPLICA_NOT_AVAILABLE',
  'FENCED_LEADER_EPOCH',
  'UNKNOWN_LEADER_EPOCH',
  'KAFKA_STORAGE_ERROR',
])
const STALE_COORDINATOR_ERRORS = new Set(['NOT_COORDINATOR', 'COORDINATOR_NOT_AVAILABLE'])

/** The maximum number of brokers in a Metadata response. The client may try to connect to each. */
const BROKERS_MAX = 2_000

const KEY_TYPE_GROUP = 0
const KEY_TYPE_TRANSACTION = 1
/** Distinguishes transactional IDs from group IDs in the coordinator cache. */
const TRANSACTION_KEY_PREFIX = '\u0000'

/**
 * A client's handle to a Kafka cluster. Routes requests to the right broker, opens connections lazily, and
 * refreshes stale leaders and coordinators. Producers, consumers and admin functions are built on it. Call
 * `close` when done.
 */
export class Cluster {
  readonly environment: Environment
  /** The pending requests and retries that this client is waiting for. */
  readonly stalls: StallTracker
  readonly #pool: BrokerPool
  readonly #topics = new Map<string, Promise<TopicMetadata>>()
  readonly #retryPolicy: RetryPolicy
  readonly #localBroker: ClusterOptions['localBroker']
  readonly #coordinators = new Map<string, Promise<number>>()
  readonly #isInProcess: boolean
  #controllerId = -1
  #isClosed = false

  private constructor(options: ClusterOptions) {
    this.environment = options.environment
    this.#retryPolicy = options.retry ?? DEFAULT_RETRY_POLICY
    this.#localBroker = options.localBroker
    this.stalls = options.stalls ?? new StallTracker(options.environment)
    const { sasl, ssl = false, environment, clientId = 'millrace' } = options
    const { connectTimeoutMs = 10_000, requestTimeoutMs = 30_000 } = options
    const shared = { ssl, environment, clientId, connectTimeoutMs, requestTimeoutMs, stalls: this.stalls }
    const login = options.login ?? (sasl === undefined ? null : new SaslClient(sasl, environment))
    const { open = openNegotiated } = options
    const connect = options.connect ?? ((target: ConnectionOptions) => open(target, login))
    this.#isInProcess = options.connect !== undefined
    this.#pool = new BrokerPool(options.bootstrap, options.environment, (address, nodeId) =>
      connect({ ...shared, address }, nodeId),
    )
  }

  /**
   * Connects to a bootstrap address and discovers the brokers. Tries each address once.
   * @throws ClientError if no address responds
   */
  static async open(options: ClusterOptions): Promise<Cluster> {
    const cluster = new Cluster(options)
    try {
      const connection = await cluster.#pool.bootstrapConnection()
      await cluster.#fetchMetadata(connection, [])
      return cluster
    } catch (error) {
      cluster.close()
      throw error
    }
  }

  get nodeIds(): readonly number[] {
    return this.#pool.nodeIds
  }

  /** Sends a request to any reachable broker. */
  async sendToAny<Name extends ApiName>(
    api: Name,
    body: RequestFields<Name>,
  ): Promise<IncomingResponseOf<Name>> {
    return (await this.anyConnection()).request(api, body)
  }

  /**
   * Returns a connection to any reachable broker, for callers that need more than `sendToAny`, such as API
   * versions.
   */
  anyConnection(): Promise<Connection> {
    return this.#isInProcess ? this.#pool.bootstrapConnection() : this.#pool.anyConnection()
  }

  /** Sends a request to the broker with ID `nodeId`. */
  async sendToNode<Name extends ApiName>(
    nodeId: number,
    api: Name,
    body: RequestFields<Name>,
    options: SendOptions = {},
  ): Promise<IncomingResponseOf<Name>> {
    return (await this.#pool.connection(nodeId, options.channel)).request(api, body, options)
  }

  /**
   * Sends a request to the controller. If the controller is unknown, sends it to any broker, which forwards
   * it.
   */
  async sendToController<Name extends ApiName>(
    api: Name,
    body: RequestFields<Name>,
  ): Promise<IncomingResponseOf<Name>> {
    if (this.#isInProcess || !this.nodeIds.includes(this.#controllerId)) return this.sendToAny(api, body)
    try {
      return await this.sendToNode(this.#controllerId, api, body)
    } catch (error) {
      // Changes are not retried after a timeout, so `withRetries` does not see this error.
      this.#controllerId = -1
      this.#pool.rotate()
      throw error
    }
  }

  /** Sends a request to the coordinator of a group or transactional ID. */
  async sendToCoordinator<Name extends ApiName>(
    key: CoordinatorKey,
    api: Name,
    body: RequestFields<Name>,
    options?: SendOptions,
  ): Promise<IncomingResponseOf<Name>> {
    const lookup =
      'groupId' in key ? this.coordinator(key.groupId) : this.transactionCoordinator(key.transactionalId)
    return this.sendToNode(await lookup, api, body, options)
  }

  /** Returns a connection to a broker, for callers that need more than `sendToNode`, such as API versions. */
  connection(nodeId: number, channel: ConnectionChannel): Promise<Connection> {
    return this.#pool.connection(nodeId, channel)
  }

  /**
   * Returns a topic's metadata, fetching it on a cache miss.
   * @throws KafkaError if the topic does not exist or access is denied
   */
  topic(name: string): Promise<TopicMetadata> {
    return cachedLookup(this.#topics, name, () => this.#loadTopic(name))
  }

  /**
   * Returns the node ID of a partition's leader, from cached metadata if possible.
   * @throws KafkaError if the partition does not exist or has no leader
   */
  async leader(topic: string, partition: number): Promise<number> {
    const found = (await this.topic(topic)).partitions[partition]
    const operation = `find the leader of ${topic} [${partition}]`
    if (found === undefined) throw new KafkaError(ERROR_CODES.UNKNOWN_TOPIC_OR_PARTITION, operation)
    if (found.leaderId >= 0) return found.leaderId
    this.invalidateTopic(topic)
    throw new KafkaError(ERROR_CODES.LEADER_NOT_AVAILABLE, operation)
  }

  /** Groups partitions by the broker ID of their leader. Throws as `leader` does. */
  async groupByLeader<Entry extends TopicPartition>(
    entries: readonly Entry[],
  ): Promise<Map<number, Entry[]>> {
    const byNode = new Map<number, Entry[]>()
    for (const entry of entries)
      getOrCreate(byNode, await this.leader(entry.topic, entry.partition), () => []).push(entry)
    return byNode
  }

  /** Removes a topic's stale metadata from the cache. */
  invalidateTopic(topic: string): void {
    this.#topics.delete(topic)
  }

  /**
   * Fetches fresh metadata for the named topics, or for all topics if `names` is null. Topic errors are
   * returned in the entries. With `createOnDemand`, a broker that has auto-creation enabled creates missing
   * topics.
   */
  async describeTopics(
    names: readonly string[] | null,
    options: { createOnDemand?: boolean } = {},
  ): Promise<MetadataResponse['topics']> {
    return (await this.#fetchMetadata(await this.anyConnection(), names, options.createOnDemand)).topics
  }

  /**
   * Returns the broker ID of a group's coordinator. The result is cached.
   * @throws KafkaError if the lookup fails
   */
  coordinator(groupId: string): Promise<number> {
    return cachedLookup(this.#coordinators, groupId, () => this.#findCoordinator(groupId, KEY_TYPE_GROUP))
  }

  /**
   * Returns the broker ID of a transactional ID's coordinator. The result is cached.
   * @throws KafkaError if the lookup fails
   */
  transactionCoordinator(transactionalId: string): Promise<number> {
    const key = `${TRANSACTION_KEY_PREFIX}${transactionalId}`
    const find = () => this.#findCoordinator(transactionalId, KEY_TYPE_TRANSACTION)
    return cachedLookup(this.#coordinators, key, find)
  }

  /** Removes a group's stale coordinator from the cache. */
  invalidateCoordinator(groupId: string): void {
    this.#coordinators.delete(groupId)
  }

  /**
   * Calls `attempt`, and retries it after retriable errors until the policy's timeout. Between attempts,
   * invalidates the cached leaders and coordinators of `subject` if the error shows that they are stale.
   */
  withRetries<T>(
    subject: RetrySubject,
    attempt: () => Promise<T>,
    policy: RetryPolicy = this.#retryPolicy,
  ): Promise<T> {
    const caller = {}
    const attemptAndInvalidate = async (): Promise<T> => {
      try {
        return await attempt()
      } catch (error) {
        if (error instanceof ClientError) {
          this.#invalidateAfterError(error, subject)
          if (error.retriable) this.recordRetry(caller, error)
        }
        throw error
      }
    }
    return withRetries(this.environment, policy, attemptAndInvalidate, () => this.#isClosed).finally(() =>
      this.stalls.clear(caller),
    )
  }

  /**
   * Records that `caller` will retry after `error`. The next metadata request goes to another broker, because
   * the last one may be partitioned from the cluster and would repeat its stale response.
   */
  recordRetry(caller: object, error: Error): void {
    this.stalls.record(caller, error.message)
    this.#pool.rotate()
  }

  /** Closes all connections. In-flight requests fail with a `ConnectionError`. */
  close(): void {
    this.#isClosed = true
    this.#pool.close()
  }

  #invalidateAfterError(error: ClientError, subject: RetrySubject): void {
    const isUnreachable = error instanceof ConnectionError || error instanceof TimeoutError
    if (isUnreachable || STALE_METADATA_ERRORS.has(error.name))
      for (const topic of subject.topics ?? []) this.invalidateTopic(topic)
    if (subject.groupId !== undefined && (isUnreachable || STALE_COORDINATOR_ERRORS.has(error.name)))
      this.invalidateCoordinator(subject.groupId)
    if (subject.transactionalId !== undefined && (isUnreachable || STALE_COORDINATOR_ERRORS.has(error.name)))
      this.#coordinators.delete(`${TRANSACTION_KEY_PREFIX}${subject.transactionalId}`)
    if (isUnreachable || error.name === 'NOT_CONTROLLER') this.#controllerId = -1
  }

  async #loadTopic(name: string): Promise<TopicMetadata> {
    const response = await this.#fetchMetadata(await this.anyConnection(), [name])
    const topic = response.topics.find((entry) => entry.name === name)
    if (topic === undefined) throw new InvalidResponseError(`the broker's metadata is missing topic ${name}`)
    return toTopicMetadata(topic)
  }

  async #fetchMetadata(
    connection: Connection,
    names: readonly string[] | null,
    allowAutoTopicCreation = false,
  ): Promise<MetadataResponse> {
    const response = await connection.request('Metadata', {
      topics: names === null ? null : names.map((name) => ({ ...defaultMetadataRequestTopic(), name })),
      allowAutoTopicCreation,
    })
    throwOnError(response.errorCode, 'fetch metadata')
    if (response.brokers.length > BROKERS_MAX)
      throw new InvalidResponseError(`the broker's metadata lists more than ${BROKERS_MAX} brokers`)
    if (response.brokers.length > 0) {
      const localBroker = this.#localBroker
      this.#pool.update(
        response.brokers.map((broker) =>
          broker.nodeId === localBroker?.nodeId ? { ...broker, ...localBroker } : broker,
        ),
      )
      this.#controllerId = response.controllerId
    }
    return response
  }

  async #findCoordinator(key: string, keyType: number): Promise<number> {
    const connection = await this.anyConnection()
    const isBatched = connection.versionOf('FindCoordinator') >= 4
    const response = await connection.request('FindCoordinator', {
      key: isBatched ? '' : key,
      keyType,
      coordinatorKeys: isBatched ? [key] : [],
    })
    const subject = `${keyType === KEY_TYPE_GROUP ? 'group' : 'transaction'} ${key}`
    const found = isBatched ? response.coordinators.find((entry) => entry.key === key) : response
    if (found === undefined) throw missingEntryError(subject)
    throwOnError(found.errorCode, `find the coordinator of ${subject}`, found.errorMessage)
    if (!this.nodeIds.includes(found.nodeId)) await this.#fetchMetadata(connection, [])
    return found.nodeId
  }
}

/**
 * Returns the cached lookup for `key`, or starts one. Concurrent callers share it. Failures are not cached.
 */
function cachedLookup<Value>(cache: Map<string, Promise<Value>>, key: string, load: () => Promise<Value>) {
  return getOrCreate(cache, key, () => {
    const loading = load()
    loading.catch(() => {
      if (cache.get(key) === loading) cache.delete(key)
    })
    return loading
  })
}
