import type { Environment } from '../../base/environment.ts'
import type { ApiName, IncomingResponseOf, OutgoingRequestOf } from '../../protocol/api.ts'
import { defaultFindCoordinatorRequest } from '../../protocol/generated/groups.ts'
import {
  defaultMetadataRequest,
  defaultMetadataRequestTopic,
  type MetadataResponse,
} from '../../protocol/generated/metadata.ts'
import type { Address } from './address.ts'
import { BrokerPool, type ConnectionChannel } from './broker-pool.ts'
import {
  ClientError,
  ConnectionError,
  InvalidResponseError,
  TimeoutError,
  throwOnError,
} from './client-error.ts'
import type { ClientSecurity } from './client-security.ts'
import type { Connection, ConnectionOptions, RequestOptions } from './connection.ts'
import { type Leader, MetadataCache, type TopicMetadata, toTopicMetadata } from './metadata-cache.ts'
import { DEFAULT_RETRY_POLICY, type RetryPolicy, withRetries } from './retry.ts'
import { type ClientAuthenticator, SaslClient } from './sasl-client.ts'
import { StallTracker } from './stall-tracker.ts'
import { openNegotiated } from './version-negotiation.ts'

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
  /** A custom authenticator. Takes precedence over `sasl`. */
  readonly login?: ClientAuthenticator
  /** The client ID, used in broker logs and quotas. Default: `millrace`. */
  readonly clientId?: string
  readonly connectTimeoutMs?: number
  readonly requestTimeoutMs?: number
  readonly retry?: RetryPolicy
  /** Records what the client is waiting for. Default: a new tracker. */
  readonly stalls?: StallTracker
}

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
  readonly #topics: MetadataCache
  readonly #retryPolicy: RetryPolicy
  readonly #localBroker: ClusterOptions['localBroker']
  readonly #coordinators = new Map<string, Promise<number>>()
  #controllerId = -1
  #clusterId: string | null = null
  #isClosed = false

  private constructor(options: ClusterOptions) {
    this.environment = options.environment
    this.#retryPolicy = options.retry ?? DEFAULT_RETRY_POLICY
    this.#localBroker = options.localBroker
    this.stalls = options.stalls ?? new StallTracker(options.environment)
    const { sasl, environment } = options
    const login = options.login ?? (sasl === undefined ? null : new SaslClient(sasl, environment))
    this.#pool = new BrokerPool(options.bootstrap, options.environment, (address) =>
      openNegotiated(connectionOptions(options, address, this.stalls), login),
    )
    this.#topics = new MetadataCache((topic) => this.#loadTopic(topic))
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

  /** The cluster ID, or null if the brokers do not report one. */
  get clusterId(): string | null {
    return this.#clusterId
  }

  get nodeIds(): readonly number[] {
    return this.#pool.nodeIds
  }

  /** Sends a request to any reachable broker. */
  async sendToAny<Name extends ApiName>(
    api: Name,
    body: OutgoingRequestOf<Name>,
  ): Promise<IncomingResponseOf<Name>> {
    return (await this.#pool.anyConnection()).request(api, body)
  }

  /**
   * Returns a connection to any reachable broker, for callers that need more than `sendToAny`, such as API
   * versions.
   */
  anyConnection(): Promise<Connection> {
    return this.#pool.anyConnection()
  }

  /** Sends a request to the broker with ID `nodeId`. */
  async sendToNode<Name extends ApiName>(
    nodeId: number,
    api: Name,
    body: OutgoingRequestOf<Name>,
    options: RequestOptions & { channel?: ConnectionChannel } = {},
  ): Promise<IncomingResponseOf<Name>> {
    return (await this.#pool.connection(nodeId, options.channel)).request(api, body, options)
  }

  /**
   * Sends a request to the controller. If the controller is unknown, sends it to any broker, which forwards
   * it.
   */
  async sendToController<Name extends ApiName>(
    api: Name,
    body: OutgoingRequestOf<Name>,
  ): Promise<IncomingResponseOf<Name>> {
    if (!this.nodeIds.includes(this.#controllerId)) return this.sendToAny(api, body)
    try {
      return await this.sendToNode(this.#controllerId, api, body)
    } catch (error) {
      // Changes are not retried after a timeout, so `withRetries` does not see this error.
      this.#controllerId = -1
      this.#pool.rotate()
      throw error
    }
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
    return this.#topics.topic(name)
  }

  /**
   * Returns a partition's leader, from cached metadata if possible.
   * @throws KafkaError if the partition does not exist or has no leader
   */
  leader(topic: string, partition: number): Promise<Leader> {
    return this.#topics.leader(topic, partition)
  }

  /** Removes a topic's stale metadata from the cache. */
  invalidateTopic(topic: string): void {
    this.#topics.invalidate(topic)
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
    return (await this.#fetchMetadata(await this.#pool.anyConnection(), names, options.createOnDemand)).topics
  }

  /**
   * Returns the broker ID of a group's coordinator. The result is cached.
   * @throws KafkaError if the lookup fails
   */
  coordinator(groupId: string): Promise<number> {
    const cached = this.#coordinators.get(groupId)
    if (cached !== undefined) return cached
    const lookup = this.#findCoordinator(groupId, KEY_TYPE_GROUP)
    this.#coordinators.set(groupId, lookup)
    lookup.catch(() => this.#coordinators.delete(groupId))
    return lookup
  }

  /**
   * Returns the broker ID of a transactional ID's coordinator. The result is cached.
   * @throws KafkaError if the lookup fails
   */
  transactionCoordinator(transactionalId: string): Promise<number> {
    const key = `${TRANSACTION_KEY_PREFIX}${transactionalId}`
    const cached = this.#coordinators.get(key)
    if (cached !== undefined) return cached
    const lookup = this.#findCoordinator(transactionalId, KEY_TYPE_TRANSACTION)
    this.#coordinators.set(key, lookup)
    lookup.catch(() => this.#coordinators.delete(key))
    return lookup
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
    subject: { topics?: Iterable<string>; groupId?: string; transactionalId?: string },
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

  #invalidateAfterError(
    error: ClientError,
    subject: { topics?: Iterable<string>; groupId?: string; transactionalId?: string },
  ): void {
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
    const response = await this.#fetchMetadata(await this.#pool.anyConnection(), [name])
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
      ...defaultMetadataRequest(),
      topics: names === null ? null : names.map((name) => ({ ...defaultMetadataRequestTopic(), name })),
      allowAutoTopicCreation,
    })
    throwOnError(response.errorCode, 'fetch metadata')
    if (response.brokers.length > 0) {
      const localBroker = this.#localBroker
      this.#pool.update(
        response.brokers.map((broker) =>
          broker.nodeId === localBroker?.nodeId ? { ...broker, ...localBroker } : broker,
        ),
      )
      this.#controllerId = response.controllerId
      this.#clusterId = response.clusterId
    }
    return response
  }

  async #findCoordinator(key: string, keyType: number): Promise<number> {
    const connection = await this.#pool.anyConnection()
    const isBatched = connection.versionOf('FindCoordinator') >= 4
    const response = await connection.request('FindCoordinator', {
      ...defaultFindCoordinatorRequest(),
      key: isBatched ? '' : key,
      keyType,
      coordinatorKeys: isBatched ? [key] : [],
    })
    const subject = `${keyType === KEY_TYPE_GROUP ? 'group' : 'transaction'} ${key}`
    const found = isBatched ? response.coordinators.find((entry) => entry.key === key) : response
    if (found === undefined) throw new InvalidResponseError(`the broker's response is missing ${subject}`)
    throwOnError(found.errorCode, `find the coordinator of ${subject}`, found.errorMessage)
    if (!this.nodeIds.includes(found.nodeId)) await this.#fetchMetadata(connection, [])
    return found.nodeId
  }
}

function connectionOptions(
  options: ClusterOptions,
  address: Address,
  stalls: StallTracker,
): ConnectionOptions {
  return {
    stalls,
    address,
    clientId: options.clientId ?? 'millrace',
    environment: options.environment,
    connectTimeoutMs: options.connectTimeoutMs ?? 10_000,
    requestTimeoutMs: options.requestTimeoutMs ?? 30_000,
    ssl: options.ssl ?? false,
  }
}
