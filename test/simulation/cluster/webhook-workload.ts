import { WebhookFacade } from '../../../src/extensions/webhooks/http/webhook-facade.ts'
import { errorName } from '../../../src/protocol/error-codes.ts'
import { encodeBatch } from '../../../src/protocol/records.ts'
import { isRejected } from '../../../src/state-machine/pending-requests.ts'
import type { ClusterClient } from './cluster-client.ts'
import { type ClusterSimulation, PARTITIONS } from './cluster-simulation.ts'
import { initProducerId, isRetriable, sendToLeader } from './producers.ts'
import { Violation } from './violation.ts'
import { WebhookReceiver } from './webhook-receiver.ts'

const TOPIC = 'events'
const KEYS = 3
const REGIONS = ['eu', 'us']
const RECORDS_MAX = 4
const POLL_MS = 1_000
/** How long to wait for late duplicates. */
const DUPLICATE_WAIT_MS = 5_000

/** Settings for all webhooks: retry quickly and never give up. */
const BASE_DEFINITION = {
  topics: [TOPIC],
  starts_at: 'earliest',
  body: 'as_is',
  timeout_ms: 1_000,
  retry: { schedule_ms: new Array<number>(100).fill(500) },
  breaker: { open_ms: 100 },
  disable_after_ms: null,
} as const

/**
 * The webhook workload. Each receiver must get exactly the matching records, at least once, with stable IDs
 * and in the configured order.
 */
export class WebhookClients {
  readonly #simulation: ClusterSimulation
  readonly #tasks: Promise<void>[] = []
  readonly #receivers: readonly WebhookReceiver[]

  constructor(simulation: ClusterSimulation) {
    this.#simulation = simulation
    const countEvent = (description: string): void => simulation.countEvent(description)
    this.#receivers = [
      new WebhookReceiver(
        'all',
        () => true,
        () => null,
        countEvent,
      ),
      new WebhookReceiver(
        'europe',
        ({ region }) => region === 'eu',
        ({ key }) => key,
        countEvent,
      ),
      new WebhookReceiver(
        'rows',
        () => true,
        ({ partition }) => String(partition),
        countEvent,
      ),
    ]
    simulation.outboundHttp = (process, request) => {
      const receiver = this.#receivers.find(({ url }) => url === request.url)
      if (receiver === undefined) throw new Violation(`webhooks: unexpected request to ${request.url}`)
      return receiver.handle(process, request)
    }
  }

  start(isFinished: () => boolean): void {
    const owner = this.#simulation.newClient('owner')
    const ready = this.#setUp(owner)
    this.#tasks.push(ready)
    for (let partition = 0; partition < PARTITIONS; partition++)
      this.#tasks.push(this.#write(this.#simulation.newClient(`h${partition}`), ready, partition, isFinished))
    for (const task of this.#tasks) this.#simulation.spawn(task)
  }

  /** Waits until all records are delivered, then checks that deliveries stop. @throws Violation */
  async finish(): Promise<void> {
    await Promise.all(this.#tasks)
    // A broker whose clock is behind would postpone deliveries.
    for (const { process } of this.#simulation.hosts) process.wallAheadMs = 0
    for (const receiver of this.#receivers) receiver.isHealthy = true
    const { process } = this.#simulation.newClient('observer of webhooks')
    while (this.#receivers.some(({ missing }) => missing.length > 0)) await process.sleep(POLL_MS)
    await process.sleep(DUPLICATE_WAIT_MS)
    const counts = this.#receivers.map(({ requestCount }) => requestCount)
    await process.sleep(DUPLICATE_WAIT_MS)
    for (const [index, { name, requestCount }] of this.#receivers.entries())
      if (requestCount !== counts[index])
        throw new Violation(`webhooks: ${name} still receives records that were delivered long ago`)
  }

  async #setUp(owner: ClusterClient): Promise<void> {
    await this.#simulation.ensureTopic(owner, TOPIC, { 'segment.ms': '20000' })
    const filter = [{ header: 'region', in: ['eu'] }]
    await this.#put(owner, 'all', {})
    await this.#put(owner, 'europe', { ordering: 'key', filter })
    await this.#put(owner, 'rows', { ordering: 'partition' })
  }

  /** Creates a webhook, retrying on random brokers until one confirms it. */
  async #put(owner: ClusterClient, id: string, overrides: object): Promise<void> {
    const { url } = this.#receivers.find(({ name }) => name === id)!
    const definition = { ...BASE_DEFINITION, url, ...overrides }
    for (;;) {
      const reply = await this.#simulation.callRandomBroker(async ({ webhooks }) => {
        const service = new WebhookFacade(webhooks.port)
        const starts = await service.fetchStartOffsets(definition, null)
        return starts && service.submit({ kind: 'put', id, definition, secret: null, starts }, null)
      })
      if (reply !== null && !isRejected(reply) && reply.kind === 'webhook') return
      await owner.backOff()
    }
  }

  /** Produces to one partition, retrying each batch until it is acknowledged. */
  async #write(
    client: ClusterClient,
    ready: Promise<void>,
    partition: number,
    isFinished: () => boolean,
  ): Promise<void> {
    const { process } = client
    await ready
    const producerId = await initProducerId(client)
    const randomInt = (count: number): number => Math.floor(process.random() * count)
    for (let sequence = 0; !isFinished(); ) {
      await process.sleep(this.#simulation.profile.pauseMs * process.random())
      const count = 1 + randomInt(RECORDS_MAX)
      const records = Array.from({ length: count }, (_, index) => {
        const region = REGIONS[randomInt(REGIONS.length)]!
        const written = {
          value: `${partition}:${sequence + index}`,
          partition,
          region,
          key: `${partition}-${randomInt(KEYS)}`,
        }
        for (const receiver of this.#receivers) receiver.expect(written)
        const headers = [{ key: 'region', value: Buffer.from(region) }]
        const key = Buffer.from(written.key)
        const value = Buffer.from(written.value)
        return { timestamp: process.wallMs(), key, value, headers }
      })
      const batch = encodeBatch({ records, producerId, producerEpoch: 0, baseSequence: sequence })
      await this.#produceWithRetry(client, partition, batch)
      sequence += count
    }
  }

  async #produceWithRetry(client: ClusterClient, partition: number, batch: Buffer): Promise<void> {
    for (;;) {
      const response = await sendToLeader(client, TOPIC, partition, batch, -1)
      if (response?.errorCode === 0) return
      if (response !== null && !isRetriable(response.errorCode))
        throw new Violation(`webhooks: a record was rejected with ${errorName(response.errorCode)}`)
      client.invalidateMetadata(TOPIC)
      await client.backOff()
    }
  }
}
