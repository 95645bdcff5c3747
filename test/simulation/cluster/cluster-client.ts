import type { Environment } from '../../../src/base/environment.ts'
import type { Network } from '../../../src/base/network.ts'
import type { Uuid } from '../../../src/base/uuid.ts'
import type { ApiName, IncomingResponseOf, OutgoingRequestOf } from '../../../src/protocol/api.ts'
import { ERROR_CODES } from '../../../src/protocol/error-codes.ts'
import { ClientConnection, NoResponseError } from './client-connection.ts'

const CLIENT_PORT = 9092
const REQUEST_MS_MAX = 3_000
const RETRY_MS = 100
/** The age at which cached metadata is refreshed. */
const METADATA_MS_MAX = 5_000

/** A partition leader from a Metadata response. */
export interface ReportedLeader {
  readonly topic: string
  readonly partition: number
  readonly leaderId: number
  readonly leaderEpoch: number
}

/** A partition. If `topicId` is set, produce and fetch requests name the topic by its ID. */
export interface PartitionAddress {
  readonly topic: string
  readonly topicId?: Uuid
  readonly partition: number
}

/** The clocks and randomness of a model client, which are simulated or real. */
interface ClientProcess extends Environment {
  sleep(delayMs: number): Promise<void>
}

interface Leaders {
  readonly atMs: number
  readonly nodes: ReadonlyMap<number, string>
  readonly leaders: readonly number[]
}

/**
 * Routes a model client's requests. Like a real client, it caches leaders and coordinators and refreshes them
 * on errors.
 */
export class ClusterClient {
  /** Added to the configs of the topics that this client creates, if they can be tiered. */
  tieredConfigs: Readonly<Record<string, string>> = {}
  readonly process: ClientProcess
  readonly #network: Network
  readonly hosts: readonly string[]
  readonly #onLeader: (leader: ReportedLeader) => void
  readonly #connections = new Map<string, Promise<ClientConnection>>()
  readonly #topics = new Map<string, Leaders>()
  readonly #coordinators = new Map<string, string>()

  /** `onLeader` is called for each leader in a Metadata response. */
  constructor(
    process: ClientProcess,
    network: Network,
    hosts: readonly string[],
    onLeader: (leader: ReportedLeader) => void,
  ) {
    this.process = process
    this.#network = network
    this.hosts = hosts
    this.#onLeader = onLeader
  }

  /** Sends a request to one broker. @throws NoResponseError */
  async call<Name extends ApiName>(
    host: string,
    name: Name,
    version: number,
    request: OutgoingRequestOf<Name>,
    timeoutMs = REQUEST_MS_MAX,
  ): Promise<IncomingResponseOf<Name>> {
    const connection = await this.#connect(host)
    return connection.call(name, version, request, timeoutMs)
  }

  /** Sends a request to a random broker. @throws NoResponseError */
  callAny<Name extends ApiName>(
    name: Name,
    version: number,
    request: OutgoingRequestOf<Name>,
    timeoutMs = REQUEST_MS_MAX,
  ): Promise<IncomingResponseOf<Name>> {
    return this.call(this.anyHost(), name, version, request, timeoutMs)
  }

  /** A random bootstrap broker. */
  anyHost(): string {
    return this.hosts[Math.floor(this.process.random() * this.hosts.length)]!
  }

  /** Sends a request to a partition's leader. Returns null if no leader is known. @throws NoResponseError */
  async callLeader<Name extends ApiName>(
    topic: string,
    partition: number,
    name: Name,
    version: number,
    request: OutgoingRequestOf<Name>,
  ): Promise<IncomingResponseOf<Name> | null> {
    const host = await this.leaderOf(topic, partition)
    if (host === null) return null
    try {
      return await this.call(host, name, version, request)
    } catch (error) {
      this.invalidateMetadata(topic)
      throw error
    }
  }

  /** Drops the cached leaders of a topic. */
  invalidateMetadata(topic: string): void {
    this.#topics.delete(topic)
  }

  /**
   * Sends a request to the coordinator of a group (0) or transactional ID (1). Returns null if there is none.
   * @throws NoResponseError
   */
  async callCoordinator<Name extends ApiName>(
    key: string,
    keyType: 0 | 1,
    name: Name,
    version: number,
    request: OutgoingRequestOf<Name>,
    timeoutMs = REQUEST_MS_MAX,
  ): Promise<IncomingResponseOf<Name> | null> {
    const host = this.#coordinators.get(key) ?? (await this.#findCoordinator(key, keyType))
    if (host === null) return null
    try {
      return await this.call(host, name, version, request, timeoutMs)
    } catch (error) {
      this.#coordinators.delete(key)
      throw error
    }
  }

  /** Returns whether the coordinator has moved or is not ready, and if so drops it from the cache. */
  handleCoordinatorError(key: string, errorCode: number): boolean {
    if (!COORDINATOR_ERRORS.has(errorCode)) return false
    this.#coordinators.delete(key)
    return true
  }

  backOff(): Promise<void> {
    return this.process.sleep(RETRY_MS * (0.5 + this.process.random()))
  }

  async #findCoordinator(key: string, keyType: 0 | 1): Promise<string | null> {
    const { errorCode, host, port } = await this.callAny('FindCoordinator', 3, {
      key,
      keyType,
      coordinatorKeys: [],
    })
    if (errorCode !== 0) return null
    this.#coordinators.set(key, addressOf(host, port))
    return addressOf(host, port)
  }

  /** The host of a partition's leader, or null if there is none. @throws NoResponseError */
  async leaderOf(topic: string, partition: number): Promise<string | null> {
    let cached = this.#topics.get(topic)
    if (cached === undefined || this.process.monotonicMs() - cached.atMs > METADATA_MS_MAX) {
      cached = await this.#fetchMetadata(topic)
      this.#topics.set(topic, cached)
    }
    const host = cached.nodes.get(cached.leaders[partition] ?? -1) ?? null
    if (host === null) this.invalidateMetadata(topic)
    return host
  }

  async #fetchMetadata(name: string): Promise<Leaders> {
    const { brokers, topics } = await this.callAny('Metadata', 8, {
      topics: [{ name, topicId: '' as never }],
      allowAutoTopicCreation: false,
      includeClusterAuthorizedOperations: false,
      includeTopicAuthorizedOperations: false,
    })
    const leaders: number[] = []
    for (const { partitionIndex, leaderId, leaderEpoch } of topics[0]?.partitions ?? []) {
      leaders[partitionIndex] = leaderId
      if (leaderId >= 0) this.#onLeader({ topic: name, partition: partitionIndex, leaderId, leaderEpoch })
    }
    const nodes = new Map(brokers.map(({ nodeId, host, port }) => [nodeId, addressOf(host, port)]))
    return { atMs: this.process.monotonicMs(), nodes, leaders }
  }

  async #connect(host: string): Promise<ClientConnection> {
    const cached = this.#connections.get(host)
    if (cached !== undefined) {
      const connection = await cached.catch(() => null)
      if (connection !== null && !connection.isClosed) return connection
      if (this.#connections.get(host) === cached) this.#connections.delete(host)
    }
    const opening = this.#connections.get(host) ?? this.#open(host)
    this.#connections.set(host, opening)
    return opening
  }

  #open(address: string): Promise<ClientConnection> {
    const [host, port = CLIENT_PORT] = address.split(':')
    return ClientConnection.open(this.#network, host!, Number(port), this.process)
  }
}

/** The name under which a client knows a broker. Simulated brokers all use the default port. */
function addressOf(host: string, port: number): string {
  return port === CLIENT_PORT ? host : `${host}:${port}`
}

const COORDINATOR_ERRORS: ReadonlySet<number> = new Set([
  ERROR_CODES.NOT_COORDINATOR,
  ERROR_CODES.COORDINATOR_NOT_AVAILABLE,
  ERROR_CODES.COORDINATOR_LOAD_IN_PROGRESS,
])

/** A rejection handler that turns a missing response into null. */
export function nullIfNoResponse(error: unknown): null {
  if (isNoResponse(error)) return null
  throw error
}

/** Whether a request failed because no response arrived. Any other error is a bug in the model. */
export function isNoResponse(error: unknown): boolean {
  return error instanceof NoResponseError
}
