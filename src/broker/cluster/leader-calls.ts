import type { Uuid } from '../../base/uuid.ts'
import type { PartitionRegistry } from '../partition/registry.ts'
import { isUuid } from '../peers/fields.ts'
import type { PeerNetwork } from '../peers/peer-network.ts'
import { type AskingConnection, PeerRequestError } from '../peers/peer-requests.ts'
import { nullOr, objectOf, type Shape, text, whole } from '../peers/shapes.ts'

const REQUEST_MS_MAX = 35_000
const TOPIC_LENGTH_MAX = 249

const MACHINE = 'machine'
const NOT_HERE = { refused: 'not-leader' } as const

/** The machines of an internal topic that are led here. */
interface MachinesHere {
  answer(partition: number, request: unknown, connection: AskingConnection): Promise<unknown>
}

/** A request about one partition, as it is sent. */
interface SentRequest<Body> {
  readonly topic: string
  readonly index: number
  /** The id that the topic is to have; null: whichever it has. */
  readonly topicId: Uuid | null
  readonly body: Body
}

/** Has the leader of a partition do something, where that is another broker. Bodies and answers are plain data. */
export class LeaderCalls {
  readonly #peers: PeerNetwork
  readonly #registry: PartitionRegistry
  readonly #hosts = new Map<string, MachinesHere>()

  constructor(peers: PeerNetwork, registry: PartitionRegistry) {
    this.#peers = peers
    this.#registry = registry
  }

  /**
   * Resolves to the leader's answer; to undefined where it has not said whether it was done. null: this broker leads the partition, or
   * nobody is known to. `topicId`: only a partition of this very topic is meant. Where another one has the name, the answer is null.
   */
  ask(
    name: string,
    topic: string,
    index: number,
    body: unknown,
    topicId: Uuid | null = null,
    client?: string,
  ): Promise<unknown> | null {
    const node = this.#registry.leaderNode(topic, index)
    if (node === null || node === this.#registry.nodeId) return null
    const request: SentRequest<unknown> = { topic, index, topicId, body }
    return this.#peers.request(node, name, request, REQUEST_MS_MAX, client).catch((error: unknown) => {
      if (error instanceof PeerRequestError) return undefined
      throw error
    })
  }

  /** Answers others for the machines of an internal topic. */
  host(topic: string, machines: MachinesHere): void {
    if (this.#hosts.size === 0)
      this.serve(
        MACHINE,
        objectOf({}),
        async (name, index, body, connection) =>
          this.#hosts.get(name)?.answer(index, body, connection) ?? NOT_HERE,
      )
    this.#hosts.set(topic, machines)
  }

  /** Has the machine of a partition asked; see `ask`. */
  askMachine(topic: string, index: number, request: unknown, client?: string): Promise<unknown> | null {
    return this.ask(MACHINE, topic, index, request, null, client)
  }

  /** Answers others. The handler asks nobody else: whoever was taken for the leader in vain is asked once. */
  serve<Body>(
    name: string,
    body: Shape<Body>,
    handler: (topic: string, index: number, body: Body, connection: AskingConnection) => Promise<unknown>,
  ): void {
    const shape = objectOf<SentRequest<Body>>({
      topic: text(TOPIC_LENGTH_MAX),
      index: whole(0),
      topicId: nullOr(isUuid),
      body,
    })
    this.#peers.serve(name, shape, async ({ topic, index, topicId, body: sent }, _, connection) => {
      if (topicId !== null && this.#registry.get(topic, index)?.topicId !== topicId) return null
      return handler(topic, index, sent, connection)
    })
  }
}
