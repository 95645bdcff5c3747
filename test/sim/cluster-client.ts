import type { Network } from '../../src/base/network.ts'
import type { Uuid } from '../../src/base/uuid.ts'
import type { ApiName, IncomingResponseOf, OutgoingRequestOf } from '../../src/protocol/api.ts'
import { ERROR_CODES } from '../../src/protocol/error-codes.ts'
import { ClientConnection, UnansweredError } from './client-connection.ts'
import type { SimulatedProcess } from './clock.ts'

const CLIENT_PORT = 9092
const REQUEST_MS_MAX = 3_000
const RETRY_MS = 100
/** A client asks for leaders anew after this time, whether it has to or not. */
const METADATA_MS_MAX = 5_000

/** The leader of a partition, as a broker has named it. */
export interface ToldLeader {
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

interface Leaders {
  readonly atMs: number
  readonly nodes: ReadonlyMap<number, string>
  readonly leaders: readonly number[]
}

/** The routing of a model client: finds leaders and coordinators as real clients do, and asks anew where one is not what it was. */
export class ClusterClient {
  readonly process: SimulatedProcess
  readonly #network: Network
  readonly hosts: readonly string[]
  readonly #told: (leader: ToldLeader) => void
  readonly #connections = new Map<string, Promise<ClientConnection>>()
  readonly #topics = new Map<string, Leaders>()
  readonly #coordinators = new Map<string, string>()

  /** `told` hears of each leader that a broker names. */
  constructor(
    process: SimulatedProcess,
    network: Network,
    hosts: readonly string[],
    told: (leader: ToldLeader) => void,
  ) {
    this.process = process
    this.#network = network
    this.hosts = hosts
    this.#told = told
  }

  /** Asks one broker. @throws UnansweredError */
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

  /** Asks any broker, another one each time. @throws UnansweredError */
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

  /** Asks the leader of a partition. null: there is none, as far as is known. @throws UnansweredError */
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
      this.forget(topic)
      throw error
    }
  }

  /** The leaders of a topic are others than was said. */
  forget(topic: string): void {
    this.#topics.delete(topic)
  }

  /** Asks the coordinator of a group (0) or transactional id (1). null: there is none now. @throws UnansweredError */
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

  /** Whether a coordinator's answer means that it is to be looked for again, or asked later. */
  isElsewhere(key: string, errorCode: number): boolean {
    if (!ELSEWHERE.has(errorCode)) return false
    this.#coordinators.delete(key)
    return true
  }

  pause(): Promise<void> {
    return this.process.sleep(RETRY_MS * (0.5 + this.process.random()))
  }

  async #findCoordinator(key: string, keyType: 0 | 1): Promise<string | null> {
    const { errorCode, host } = await this.callAny('FindCoordinator', 3, {
      key,
      keyType,
      coordinatorKeys: [],
    })
    if (errorCode !== 0) return null
    this.#coordinators.set(key, host)
    return host
  }

  /** The host of a partition's leader, or null if there is none. @throws UnansweredError */
  async leaderOf(topic: string, partition: number): Promise<string | null> {
    let known = this.#topics.get(topic)
    if (known === undefined || this.process.monotonicMs() - known.atMs > METADATA_MS_MAX) {
      known = await this.#ask(topic)
      this.#topics.set(topic, known)
    }
    const host = known.nodes.get(known.leaders[partition] ?? -1) ?? null
    if (host === null) this.forget(topic)
    return host
  }

  async #ask(name: string): Promise<Leaders> {
    const { brokers, topics } = await this.callAny('Metadata', 8, {
      topics: [{ name, topicId: '' as never }],
      allowAutoTopicCreation: false,
      includeClusterAuthorizedOperations: false,
      includeTopicAuthorizedOperations: false,
    })
    const leaders: number[] = []
    for (const { partitionIndex, leaderId, leaderEpoch } of topics[0]?.partitions ?? []) {
      leaders[partitionIndex] = leaderId
      if (leaderId >= 0) this.#told({ topic: name, partition: partitionIndex, leaderId, leaderEpoch })
    }
    const nodes = new Map(brokers.map(({ nodeId, host }) => [nodeId, host]))
    return { atMs: this.process.monotonicMs(), nodes, leaders }
  }

  async #connect(host: string): Promise<ClientConnection> {
    const known = this.#connections.get(host)
    if (known !== undefined) {
      const connection = await known.catch(() => null)
      if (connection !== null && !connection.isClosed) return connection
      if (this.#connections.get(host) === known) this.#connections.delete(host)
    }
    const opening = this.#connections.get(host) ?? this.#open(host)
    this.#connections.set(host, opening)
    return opening
  }

  #open(host: string): Promise<ClientConnection> {
    return ClientConnection.open(this.#network, host, CLIENT_PORT, this.process)
  }
}

const ELSEWHERE: ReadonlySet<number> = new Set([
  ERROR_CODES.NOT_COORDINATOR,
  ERROR_CODES.COORDINATOR_NOT_AVAILABLE,
  ERROR_CODES.COORDINATOR_LOAD_IN_PROGRESS,
])

/** A rejection handler that turns a missing response into null. */
export function nullIfUnanswered(error: unknown): null {
  if (isUnanswered(error)) return null
  throw error
}

/** Whether a request failed for want of an answer; everything else is a fault of the model. */
export function isUnanswered(error: unknown): boolean {
  return error instanceof UnansweredError
}
