import {
  boundedString,
  integerInRange,
  isUuid,
  nullOr,
  objectOf,
  type PeerSchema,
  tupleOf,
} from '../../base/peer-schemas.ts'
import type { Uuid } from '../../base/uuid.ts'
import { TOPIC_NAME_LENGTH_MAX } from '../../model/formats/topic-name.ts'
import type { PartitionRegistry } from '../partition/partition-registry.ts'
import { type PeerNetwork, tryRequest } from '../peers/peer-network.ts'
import type { RequesterConnection } from '../peers/peer-requests.ts'

const REQUEST_MS_MAX = 35_000

const MACHINE_REQUEST = 'machine'
const NOT_LEADER = Promise.resolve({ rejected: 'not-leader' })

/** The state machines of one internal topic's partitions that this broker leads. */
export interface LocalMachines {
  handleForwarded(partition: number, request: unknown, connection: RequesterConnection): Promise<unknown>
}

/** The wire format of a request to a partition's leader. With a null `topicId`, only the name must match. */
type PartitionRequest<Body> = readonly [topic: string, index: number, topicId: Uuid | null, body: Body]

/**
 * Sends requests to the broker that leads a partition, and serves such requests. Request bodies and responses
 * are plain data.
 */
export class PartitionLeaderRpc {
  readonly #peers: PeerNetwork
  readonly #registry: PartitionRegistry
  readonly #hosts = new Map<string, LocalMachines>()

  constructor(peers: PeerNetwork, registry: PartitionRegistry) {
    this.#peers = peers
    this.#registry = registry
  }

  /**
   * Sends a request to a partition's leader. Returns null, without sending, if this broker is the leader or
   * no leader is known.
   *
   * The promise resolves to the response, or to undefined if the request failed and its outcome is unknown.
   * It also fails when another broker takes over, because a leader that is paused keeps its connection open.
   * It resolves to null if `topicId` is given and the leader's topic of that name has a different id.
   */
  request(
    name: string,
    topic: string,
    index: number,
    body: unknown,
    topicId: Uuid | null = null,
    client?: string,
  ): Promise<unknown> | null {
    const node = this.#registry.leaderNode(topic, index)
    if (node === null || node === this.#registry.nodeId) return null
    const request: PartitionRequest<unknown> = [topic, index, topicId, body]
    const hasNewLeader = () => (this.#registry.leaderNode(topic, index) ?? node) !== node
    return tryRequest(this.#peers, node, name, request, REQUEST_MS_MAX, client, hasNewLeader)
  }

  /** Serves requests from other brokers to the state machines of an internal topic. */
  registerMachines(topic: string, machines: LocalMachines): void {
    if (this.#hosts.size === 0)
      this.serve(
        MACHINE_REQUEST,
        objectOf({}),
        (name, index, body, connection) =>
          this.#hosts.get(name)?.handleForwarded(index, body, connection) ?? NOT_LEADER,
      )
    this.#hosts.set(topic, machines)
  }

  /** Sends a request to the state machine on a partition's leader. See `request` for the result. */
  requestMachine(topic: string, index: number, request: unknown, client?: string): Promise<unknown> | null {
    return this.request(MACHINE_REQUEST, topic, index, request, null, client)
  }

  /**
   * Registers the handler for a request name. The handler must not forward the request, so a request to a
   * stale leader travels only one hop.
   */
  serve<Body>(
    name: string,
    body: PeerSchema<Body>,
    handler: (topic: string, index: number, body: Body, connection: RequesterConnection) => Promise<unknown>,
  ): void {
    const schema = tupleOf(boundedString(TOPIC_NAME_LENGTH_MAX), integerInRange(0), nullOr(isUuid), body)
    this.#peers.serve(name, schema, ([topic, index, topicId, requestBody], _, connection) => {
      if (topicId !== null && this.#registry.get(topic, index)?.topicId !== topicId)
        return Promise.resolve(null)
      return handler(topic, index, requestBody, connection)
    })
  }
}
