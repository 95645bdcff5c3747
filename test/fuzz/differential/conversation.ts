import { randomUUID } from 'node:crypto'
import { type Uuid, uuidFromRandom, ZERO_UUID } from '../../../src/base/uuid.ts'
import type { ApiName, IncomingResponseOf, OutgoingRequestOf } from '../../../src/protocol/api.ts'
import { errorName } from '../../../src/protocol/error-codes.ts'
import { createTopics } from '../../support/clients/kafka-request-helpers.ts'
import type { WireClient } from '../../support/clients/wire-client.ts'
import type { Random } from '../random.ts'

/** A request and its response, in a form that is the same for every correct broker. */
export interface Exchange {
  readonly request: string
  readonly response: string
}

/** One kind of step of a workload, with its relative frequency. */
export type Action = readonly [weight: number, run: () => Promise<unknown>]

/** Prepares a broker, and returns the steps to choose from. */
export type Workload = (conversation: Conversation) => Promise<readonly Action[]>

const GROUP_RESOURCE = 32
const UNKNOWN_TOPIC_ID = uuidFromRandom(Buffer.alloc(16, 7))
const FREE_TEXT = /errorMessage$|^statusDetail$/i

/** The exchanges of one workload with one broker, which use topics and groups of their own. */
export class Conversation {
  /** The connection. Requests that are sent directly are not recorded. */
  readonly client: WireClient
  readonly random: Random
  /** Waits for work that Kafka finishes after its response, such as applying a config. */
  readonly settle: () => Promise<void>
  readonly exchanges: Exchange[] = []
  /** Stable names for the IDs that the broker chose. */
  readonly aliases = new Map<string, string>([
    [ZERO_UUID, ''],
    [UNKNOWN_TOPIC_ID, '#unknown'],
  ])
  /** Replaces the fields of these names before they are recorded. */
  readonly masks: Record<string, (value: never) => unknown> = {}
  readonly #prefix = `${randomUUID().slice(0, 8)}-`
  readonly #topicIds = new Map<string, Uuid>()
  readonly groupId = this.name('group')

  constructor(client: WireClient, random: Random, settle: () => Promise<void>) {
    this.client = client
    this.random = random
    this.settle = settle
  }

  /** Returns a topic or group name that no other conversation uses. */
  name(short: string): string {
    return this.#prefix + short
  }

  idOf(topic: string): Uuid {
    return this.#topicIds.get(topic) ?? UNKNOWN_TOPIC_ID
  }

  /** Returns `usual`, or with this probability one of the `unusual` values. */
  mostly<Value>(usual: Value, probability: number, ...unusual: Value[]): Value {
    return this.random.chance(probability) ? this.random.pick(unusual) : usual
  }

  subsetOf<Value>(values: readonly Value[], probability = 0.6): Value[] {
    return values.filter(() => this.random.chance(probability))
  }

  /** Sends a request and records the exchange. `view` selects what to record of the response. */
  async call<A extends ApiName>(
    api: A,
    version: number,
    request: OutgoingRequestOf<A>,
    view: (response: IncomingResponseOf<A>) => unknown = (response) => response,
  ): Promise<IncomingResponseOf<A>> {
    const response = await this.client.call(api, version, request)
    this.exchanges.push({
      response: this.#format(view(response), true),
      request: `${api} v${version} ${this.#format(request, false)}`,
    })
    return response
  }

  async createTopic(short: string, partitions: number): Promise<string> {
    const name = this.name(short)
    expectSuccess(await createTopics(this.client, [name], {}, { partitions }))
    for (;;) {
      await this.settle()
      const request = { topics: [{ name }], responsePartitionLimit: 1, cursor: null }
      const { errorCode, topicId } = (await this.client.call('DescribeTopicPartitions', 0, request))
        .topics[0]!
      if (errorCode !== 0) continue
      this.#topicIds.set(name, topicId)
      this.aliases.set(topicId, `#${short}`)
      return name
    }
  }

  async deleteTopics(): Promise<void> {
    const topicNames = [...this.#topicIds.keys()]
    await this.client.call('DeleteTopics', 5, { topicNames, topics: [], timeoutMs: 30_000 })
  }

  async configureGroup(values: Readonly<Record<string, number>>): Promise<void> {
    const configs = Object.entries(values).map(([name, value]) => ({
      name,
      value: String(value),
      configOperation: 0,
    }))
    const resources = [{ resourceType: GROUP_RESOURCE, resourceName: this.groupId, configs }]
    const { responses } = await this.client.call('IncrementalAlterConfigs', 1, {
      resources,
      validateOnly: false,
    })
    expectSuccess(responses[0]!.errorCode)
    await this.settle()
  }

  /** Formats a message. Fields that are 0, false or an empty string are omitted. */
  #format(value: unknown, sortsLists: boolean): string {
    if (typeof value === 'string') return this.aliases.get(value) ?? value.replaceAll(this.#prefix, '')
    if (Buffer.isBuffer(value)) return `${value.length}B`
    if (typeof value !== 'object' || value === null) return String(value)
    if (Array.isArray(value)) {
      const items = value.map((item) => this.#format(item, sortsLists))
      return `[${(sortsLists ? items.sort() : items).join(' ')}]`
    }
    const fields = Object.entries(value).flatMap(([name, field]) => {
      const mask = sortsLists ? this.masks[name] : undefined
      const text = this.#format(mask === undefined ? field : mask(field as never), sortsLists)
      return FREE_TEXT.test(name) || ['', '0', 'false'].includes(text) ? [] : [`${name}=${text}`]
    })
    return `{${fields.join(' ')}}`
  }
}

function expectSuccess(errorCode: number): void {
  if (errorCode !== 0) throw new Error(`failed to prepare the broker: ${errorName(errorCode)}`)
}
