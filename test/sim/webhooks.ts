import { Webhooks } from '../../src/extensions/webhooks/webhooks.ts'
import { isRefused } from '../../src/machine/answers.ts'
import { errorName } from '../../src/protocol/error-codes.ts'
import { encodeBatch } from '../../src/protocol/records.ts'
import type { ClusterClient } from './cluster-client.ts'
import { initialised, isRetriable, sent } from './producers.ts'
import { Violation } from './violation.ts'
import { WebhookReceiver } from './webhook-receiver.ts'
import { PARTITIONS, type World } from './world.ts'

const TOPIC = 'events'
const KEYS = 3
const REGIONS = ['eu', 'us']
const RECORDS_MAX = 4
const LOOK_AGAIN_MS = 1_000
/** The time for whoever would bring something again. */
const LATE_MS = 5_000

/** Settings of all webhooks: nothing is ever given up, and a receiver is soon tried again. */
const PATIENT = {
  topics: [TOPIC],
  starts_at: 'earliest',
  body: 'as_is',
  timeout_ms: 1_000,
  retry: { schedule_ms: new Array<number>(100).fill(500) },
  breaker: { open_ms: 100 },
  disable_after_ms: null,
} as const

/**
 * Clients that write records, and receivers of webhooks. Each gets all that it wants, once or again under the same id, in the order that it asks for, and nothing
 * else.
 */
export class WebhookClients {
  readonly #world: World
  readonly #lives: Promise<void>[] = []
  readonly #receivers: readonly WebhookReceiver[]

  constructor(world: World) {
    this.#world = world
    const counted = (what: string): void => world.counted(what)
    this.#receivers = [
      new WebhookReceiver(
        'all',
        () => true,
        () => null,
        counted,
      ),
      new WebhookReceiver(
        'europe',
        ({ region }) => region === 'eu',
        ({ key }) => key,
        counted,
      ),
      new WebhookReceiver(
        'rows',
        () => true,
        ({ partition }) => String(partition),
        counted,
      ),
    ]
    world.outside = (process, request) => {
      const receiver = this.#receivers.find(({ url }) => url === request.url)
      if (receiver === undefined) throw new Violation(`webhooks: nobody asked for ${request.url}`)
      return receiver.take(process, request)
    }
  }

  begin(isOver: () => boolean): void {
    const owner = this.#world.newClient('owner')
    const begun = this.#begin(owner)
    this.#lives.push(begun)
    for (let partition = 0; partition < PARTITIONS; partition++)
      this.#lives.push(this.#write(this.#world.newClient(`h${partition}`), begun, partition, isOver))
    for (const life of this.#lives) this.#world.begin(life)
  }

  /** Waits until all is delivered, and looks whether anything comes that is over. @throws Violation */
  async finish(): Promise<void> {
    await Promise.all(this.#lives)
    // With a clock that is behind a broker would wait for it.
    for (const { process } of this.#world.hosts) process.wallAheadMs = 0
    for (const receiver of this.#receivers) receiver.isWell = true
    const { process } = this.#world.newClient('observer of webhooks')
    while (this.#receivers.some(({ missing }) => missing.length > 0)) await process.sleep(LOOK_AGAIN_MS)
    await process.sleep(LATE_MS)
    const counts = this.#receivers.map(({ requestCount }) => requestCount)
    await process.sleep(LATE_MS)
    for (const [index, { name, requestCount }] of this.#receivers.entries())
      if (requestCount !== counts[index])
        throw new Violation(`webhooks: ${name} is sent what it has had for long`)
  }

  async #begin(owner: ClusterClient): Promise<void> {
    await this.#world.makeTopic(owner, TOPIC, { 'segment.ms': '20000' })
    const filter = [{ header: 'region', in: ['eu'] }]
    await this.#put(owner, 'all', {})
    await this.#put(owner, 'europe', { ordering: 'key', filter })
    await this.#put(owner, 'rows', { ordering: 'partition' })
  }

  /** Puts a webhook at any of the brokers, until one says that it is there. */
  async #put(owner: ClusterClient, id: string, more: object): Promise<void> {
    const { url } = this.#receivers.find(({ name }) => name === id)!
    const definition = { ...PATIENT, url, ...more }
    for (;;) {
      const reply = await this.#world.askSome(async ({ webhooks }) => {
        const asked = new Webhooks(webhooks.port)
        const starts = await asked.startsOf(definition, null)
        return starts && asked.submit({ kind: 'put', id, definition, secret: null, starts }, null)
      })
      if (reply !== null && !isRefused(reply) && reply.kind === 'webhook') return
      await owner.pause()
    }
  }

  /** Writes to one partition, each batch until it is acknowledged. */
  async #write(
    client: ClusterClient,
    begun: Promise<void>,
    partition: number,
    isOver: () => boolean,
  ): Promise<void> {
    const { process } = client
    await begun
    const producerId = await initialised(client)
    const some = (count: number): number => Math.floor(process.random() * count)
    for (let sequence = 0; !isOver(); ) {
      await process.sleep(this.#world.habits.pauseMs * process.random())
      const count = 1 + some(RECORDS_MAX)
      const records = Array.from({ length: count }, (_, index) => {
        const region = REGIONS[some(REGIONS.length)]!
        const written = {
          value: `${partition}:${sequence + index}`,
          partition,
          region,
          key: `${partition}-${some(KEYS)}`,
        }
        for (const receiver of this.#receivers) receiver.expect(written)
        const headers = [{ key: 'region', value: Buffer.from(region) }]
        const [key, value] = [Buffer.from(written.key), Buffer.from(written.value)]
        return { timestamp: process.wallMs(), key, value, headers }
      })
      const batch = encodeBatch({ records, producerId, producerEpoch: 0, baseSequence: sequence })
      await this.#acknowledged(client, partition, batch)
      sequence += count
    }
  }

  async #acknowledged(client: ClusterClient, partition: number, batch: Buffer): Promise<void> {
    for (;;) {
      const answer = await sent(client, TOPIC, partition, batch, -1)
      if (answer?.errorCode === 0) return
      if (answer !== null && !isRetriable(answer.errorCode))
        throw new Violation(`webhooks: a record is refused with ${errorName(answer.errorCode)}`)
      client.forget(TOPIC)
      await client.pause()
    }
  }
}
