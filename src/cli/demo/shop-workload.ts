import { once, setMaxListeners } from 'node:events'
import { connect } from 'node:net'
import { createClient, type HttpClient } from '../../../sdk/javascript/src/client.ts'
import type { LeasedJob } from '../../../sdk/javascript/src/generated/models.ts'
import { Millrace } from '../../../sdk/javascript/src/millrace.ts'
import type { JobHandler } from '../../../sdk/javascript/src/services/job-handlers.ts'
import { sleep } from '../../base/timing.ts'
import type { EmbeddedBroker } from '../../embedded/embedded-broker.ts'
import { Cluster } from '../../kafka-client/cluster.ts'
import { commitOffsets } from '../../kafka-client/consume/committed-offsets.ts'
import { ShareConsumer } from '../../kafka-client/consume/share-consumer.ts'
import { Producer } from '../../kafka-client/produce/producer.ts'
import { TransactionalProducer } from '../../kafka-client/produce/transactional-producer.ts'
import type { OutgoingRecord } from '../../kafka-client/record.ts'
import { Consumer, type Handler } from '../../kafka-client/retries/consumer.ts'
import type { Io } from '../common/io/io.ts'

const CUSTOMERS = ['ada', 'bruno', 'chen', 'dara', 'emre', 'fatima', 'gus', 'hana']
const PRODUCTS = ['espresso-beans', 'filter-papers', 'hand-grinder', 'kettle', 'mug', 'scale']
const PAGES = ['home', 'search', 'product', 'cart', 'checkout']
const REGIONS = ['us', 'eu', 'apac']
const BACKLOG_ORDERS = 60
const ERROR_PAUSE_MS = 5_000

/** The producers, consumers, workers and HTTP clients of the demo's online shop. */
export class ShopWorkload {
  readonly #broker: EmbeddedBroker
  readonly #io: Io
  readonly #http: HttpClient
  readonly #millrace: Millrace
  readonly #stop = new AbortController()
  readonly #clients: { close(): unknown }[] = []
  #orderNumber = 1_000

  constructor(broker: EmbeddedBroker, io: Io) {
    this.#broker = broker
    this.#io = io
    this.#http = createClient(broker.httpUrl!)
    this.#millrace = new Millrace(broker.httpUrl!)
    this.#clients.push(this.#millrace)
    setMaxListeners(0, this.#stop.signal)
  }

  /** Writes some past orders and starts the traffic. Call `close` even if this rejects. */
  async start(): Promise<void> {
    const { environment } = this.#io
    const cluster = await Cluster.open({ bootstrap: [this.#broker], environment, clientId: 'storefront' })
    this.#clients.push(cluster)
    const producer = new Producer(cluster, {})
    await Promise.all(
      times(BACKLOG_ORDERS, (index) => this.#placeOrder(producer, (BACKLOG_ORDERS - index) * 5_000)),
    )
    // This group has offsets but no members, like an application that has crashed.
    await commitOffsets(
      cluster,
      'analytics',
      times(3, (partition) => ({ topic: 'orders', partition, offset: 2 })),
    )
    await Promise.all([
      this.#consume('fulfilment', 'orders', () => {}),
      this.#consume('recommendations', 'page-views', () => {}),
      this.#consume('search-ranking', 'page-views', () => {}),
      this.#consume('billing', 'payments', ({ value }) => {
        if (JSON.parse(String(value)).currency === 'XTS') throw new RangeError('unsupported currency XTS')
      }),
    ])
    await Promise.all(times(3, (index) => this.#printLabels(`printer-${index + 1}`)))
    this.#repeat('orders', 500, () => this.#placeOrder(producer, 0))
    this.#repeat('page views', 200, () => this.#viewPages(producer))
    this.#repeat('cart reminders', 4_000, () => this.#remind(producer))
    this.#repeat('stock updates', 1_000, () => this.#updateStock(cluster))
    this.#repeat('rate limit checks', 250, () => this.#checkLimits())
    this.#repeat('Redis commands', 1_000, () => this.#writeRedisKeys())
    this.#repeat('scheduled jobs', 0, () => this.#work('jobs', (run) => this.#runSchedule(run)))
    this.#repeat('emails', 2_000, () => this.#enqueueEmails())
    this.#repeat('email workers', 0, () =>
      this.#work<{ to: string }>('emails', ({ payload }) => this.#sendEmail(payload)),
    )
    for (const owner of ['worker-1', 'worker-2', 'worker-3'])
      this.#repeat('locks', 0, () => this.#holdLock(owner))
  }

  async close(): Promise<void> {
    this.#stop.abort()
    await Promise.allSettled(this.#clients.map((client) => client.close()))
  }

  /** Runs `step` until the demo stops. Errors are expected, because the user can delete any resource. */
  async #repeat(name: string, pauseMs: number, step: () => Promise<unknown>): Promise<void> {
    const { signal } = this.#stop
    let isFailing = false
    while (!signal.aborted) {
      try {
        await step()
        isFailing = false
      } catch (error) {
        if (!isFailing && !signal.aborted)
          this.#io.log(`the demo's ${name} failed and will be retried: ${error}`)
        isFailing = true
      }
      await this.#sleep(isFailing ? ERROR_PAUSE_MS : pauseMs)
    }
  }

  #sleep(durationMs: number): Promise<void> {
    return sleep(this.#io.environment, durationMs, this.#stop.signal)
  }

  async #consume(group: string, topic: string, handler: Handler): Promise<void> {
    const brokers = this.#broker.bootstrap
    this.#clients.push(await Consumer.start({ brokers, group, topics: [topic], handler, retries: ['100ms'] }))
  }

  /** Starts one worker of the demo's work queue. Some jobs are invalid, and some succeed only on a retry. */
  async #printLabels(clientId: string): Promise<void> {
    const cluster = await Cluster.open({
      bootstrap: [this.#broker],
      environment: this.#io.environment,
      clientId,
    })
    this.#clients.push(cluster)
    const consumer = new ShareConsumer(cluster, { groupId: 'label-printers', topics: ['shipping-labels'] })
    this.#repeat('label printers', 0, async () => {
      for (const job of await consumer.poll(1_000, 1)) {
        await this.#sleep(200 + skewed(600))
        const isValid = String(job.value).includes('"address":"')
        const isJammed = job.offset % 10 === 5 && job.deliveryCount === 1
        await consumer.acknowledge([job], !isValid ? 'reject' : isJammed ? 'release' : 'accept')
      }
    })
  }

  #placeOrder(producer: Producer, ageMs: number): Promise<unknown> {
    const id = `order-${++this.#orderNumber}`
    const items = times(1 + skewed(3), () => ({ sku: pick(PRODUCTS), quantity: 1 + skewed(4) }))
    const cents = 900 + skewed(15_000)
    const order = { id, customer: pick(CUSTOMERS), total: cents / 100, items }
    const payment = { order: id, amount: order.total, currency: this.#orderNumber % 25 === 0 ? 'XTS' : 'EUR' }
    const address = this.#orderNumber % 40 === 2 ? null : `${1 + skewed(90)} Mill Lane`
    const timestampMs = Date.now() - ageMs
    return Promise.all([
      producer.send('orders', {
        ...record(id, order, { type: 'order.placed', region: pick(REGIONS) }),
        timestampMs,
      }),
      producer.send('payments', { ...record(id, payment), timestampMs }),
      producer.send('shipping-labels', record(id, { order: id, address })),
      ageMs === 0 &&
        this.#http.POST('/v1/counters/{namespace}', {
          params: { path: { namespace: 'sales' } },
          body: [{ name: 'orders' }, { name: 'revenue-cents', by: cents }],
        }),
    ])
  }

  #viewPages(producer: Producer): Promise<unknown> {
    const view = () =>
      record(pick(PAGES), 1, {
        'counter.uniq': `visitor-${skewed(5_000)}`,
        'counter.topk': pick(PRODUCTS),
        'counter.value': String(20 + skewed(400)),
      })
    return Promise.all(times(varying(20), () => producer.send('page-views', view())))
  }

  #remind(producer: Producer): Promise<unknown> {
    const customer = pick(CUSTOMERS)
    const headers = { 'deliver-after': `${60 + skewed(600)}s`, 'schedule-id': `cart-${this.#orderNumber}` }
    return producer.send('delay.cart-reminders', record(customer, { customer, sku: pick(PRODUCTS) }, headers))
  }

  async #updateStock(cluster: Cluster): Promise<void> {
    const producer = await TransactionalProducer.open(cluster, 'stock-updater', 60_000)
    try {
      await Promise.all(
        PRODUCTS.map((sku) => producer.send('inventory', record(sku, { in_stock: skewed(500) }))),
      )
      await this.#sleep(2_000)
      await producer.commit('stock-updater', [])
    } finally {
      await producer.close()
    }
  }

  #checkLimits(): Promise<unknown> {
    const body = [
      ...times(varying(8), () => ({ name: 'api', key: pick(CUSTOMERS) })),
      { name: 'login', key: `203.0.113.${skewed(40)}` },
      { name: 'search', key: pick(CUSTOMERS) },
    ]
    return this.#http.POST('/v1/limit-checks', { body })
  }

  /** Writes the kinds of keys that Redis rate-limit and lock libraries use. */
  async #writeRedisKeys(): Promise<void> {
    const customer = pick(CUSTOMERS)
    const commands = [
      `INCR coupon-attempts:${customer}`,
      `EXPIRE coupon-attempts:${customer} 60 NX`,
      `SET checkout-lock:${customer} order-${this.#orderNumber} NX PX 30000`,
      `HINCRBY reserved-stock ${pick(PRODUCTS)} 1`,
      `ZADD semaphore:exports ${Date.now()} worker-${1 + skewed(3)}`,
      'QUIT',
    ]
    const { hostname, port } = new URL(`redis://${this.#broker.redisAddress}`)
    const socket = connect(Number(port), hostname).resume()
    socket.write(`${commands.join('\r\n')}\r\n`)
    await once(socket, 'close')
  }

  /** Runs a worker until the demo stops or the user deletes its queue. */
  async #work<Payload>(queue: string, handler: JobHandler<Payload>): Promise<void> {
    // Some jobs fail on purpose. By default, the SDK would print a stack trace for each.
    const options = { owner: 'worker-1', concurrency: 2, onError() {}, onOutcome() {} }
    await this.#millrace.jobs.worker(queue, handler, options).done
  }

  async #runSchedule({ scheduleId: schedule }: LeasedJob): Promise<void> {
    await this.#sleep(300 + skewed(900))
    if (schedule === 'sync-exchange-rates')
      throw new Error('rates.example.com returned 401: the API key has expired')
  }

  #enqueueEmails(): Promise<unknown> {
    const email = { to: `${pick(CUSTOMERS)}@example.com`, order: `order-${this.#orderNumber}` }
    return this.#millrace.jobs.enqueueMany('emails', [
      { payload: { ...email, template: 'receipt' }, priority: 5 },
      { payload: { ...email, template: 'review-request' }, delayMs: 60_000 },
    ])
  }

  async #sendEmail({ to }: { readonly to: string }): Promise<object> {
    await this.#sleep(500 + skewed(1_500))
    if (to.startsWith('chen@')) throw new Error(`552 the mailbox of ${to} is full`)
    return { status: 'delivered' }
  }

  #holdLock(owner: string): Promise<void> {
    const options = { owner, signal: this.#stop.signal }
    return this.#millrace.locks.withLock('reindex-catalog', () => this.#sleep(20_000), options)
  }
}

function record(key: string, value: unknown, headers: Readonly<Record<string, string>> = {}): OutgoingRecord {
  return {
    key: Buffer.from(key),
    value: Buffer.from(JSON.stringify(value)),
    headers: Object.entries(headers).map(([key, text]) => ({ key, value: Buffer.from(text) })),
  }
}

function times<Item>(count: number, create: (index: number) => Item): Item[] {
  return Array.from({ length: count }, (_, index) => create(index))
}

/** Returns a random integer below `end`. Small ones are more likely, so that rankings have a clear order. */
function skewed(end: number): number {
  return Math.floor(Math.random() ** 2 * end)
}

function pick(choices: readonly string[]): string {
  return choices[skewed(choices.length)]!
}

/** Returns a count that rises and falls around `mean` over time. */
function varying(mean: number): number {
  return Math.round(mean * (1 + 0.35 * Math.sin(Date.now() / 7_000) + 0.15 * Math.sin(Date.now() / 1_900)))
}
