import { createHmac } from 'node:crypto'
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { Pool } from 'undici'
import { Producer } from '../../src/kafka-client/produce/producer.ts'
import { percentile } from '../../test/support/checkers/statistics.ts'
import { openCluster } from '../../test/support/clients/connect-kafka-client.ts'
import { sleep } from '../../test/support/runtime/wait.ts'

/** A webhook benchmark, passed to this program as a JSON argument. The receiver runs in this process. */
export type WebhooksTask =
  /** Baseline: signed requests from the HTTP client, without a broker. */
  | { readonly kind: 'client'; readonly seconds: number }
  /** Fan-out: every webhook receives every record. */
  | (BrokerTarget & { readonly kind: 'all'; readonly webhooks: number; readonly records: number })
  /** Each record matches one webhook. `failingShare` of the receivers hang, and as many return 500. */
  | (BrokerTarget & {
      readonly kind: 'each'
      readonly webhooks: number
      readonly perSecond: number
      readonly seconds: number
      readonly failingShare: number
    })

  /**
   * One webhook with per-key ordering. A tenth of the keys get errors, and half of their records never
   * succeed.
   */
  | (BrokerTarget & { readonly kind: 'ordered'; readonly keys: number; readonly records: number })

interface BrokerTarget {
  readonly bootstrap: string
  readonly http: number
  readonly topic: string
}

export interface WebhooksOutcome {
  readonly perSecond: number
  /** Time from the producer's send to the request's arrival, for healthy receivers only. */
  readonly p50Ms: number
  readonly p99Ms: number
  /** Ordering violations: records that arrived before the previous record of their key had finished. */
  readonly inversions?: number
}

const RECORD_BYTES = 1_024
const WARM_UP_RECORDS = 300
const CLIENT_CONNECTIONS = 50
const SETTLE_MS = 1_000
const PUT_CONCURRENCY = 16

/** An HTTP server that counts deliveries and records their latency. */
class Receiver {
  count = 0
  agesMs: number[] = []
  readonly #server: Server
  #awaited: { readonly count: number; readonly resolve: () => void } | null = null

  constructor() {
    this.#server = createServer((request, response) => this.#receive(request, response))
    this.#server.keepAliveTimeout = 60_000
  }

  async listen(): Promise<string> {
    await new Promise<void>((resolve) => this.#server.listen(0, '127.0.0.1', resolve))
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`
  }

  reset(): void {
    this.count = 0
    this.agesMs = []
  }

  reached(count: number): Promise<void> {
    return new Promise((resolve) => {
      this.#awaited = { count, resolve }
    })
  }

  #receive(request: IncomingMessage, response: ServerResponse): void {
    const kind = request.url!.slice(1, 2)
    const arrivedMs = performance.now()
    let body = ''
    request.on('data', (chunk: Buffer) => {
      if (body === '') body = chunk.latin1Slice(0, 40)
    })
    request.on('end', () => {
      if (kind === 'h') return
      response.writeHead(kind === 'f' ? 500 : 200, { 'content-length': 0 })
      response.end()
      if (kind === 'f') return
      this.agesMs.push(arrivedMs - Number(/"sent":([\d.]+)/.exec(body)?.[1]))
      if (++this.count === this.#awaited?.count) this.#awaited.resolve()
    })
  }
}

function recordOf(customer: number): { value: Buffer; headers: { key: string; value: Buffer }[] } {
  const head = `{"sent":${performance.now()},"pad":"`
  const value = Buffer.from(`${head}${'x'.repeat(RECORD_BYTES - head.length - 2)}"}`)
  return { value, headers: [{ key: 'customer', value: Buffer.from(String(customer)) }] }
}

async function putAll(http: number, count: number, bodyOf: (index: number) => object): Promise<void> {
  const pool = new Pool(`http://127.0.0.1:${http}`, { connections: PUT_CONCURRENCY })
  const puts = Array.from({ length: count }, async (_none, index) => {
    const { statusCode, body } = await pool.request({
      path: `/v1/webhooks/w${index}`,
      method: 'PUT',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify(bodyOf(index)),
    })
    const response = await body.text()
    if (statusCode !== 201) throw new Error(response)
  })
  await Promise.all(puts)
  await pool.close()
}

async function measureClient(seconds: number): Promise<WebhooksOutcome> {
  const receiver = new Receiver()
  const pool = new Pool(await receiver.listen(), { connections: CLIENT_CONNECTIONS })
  let isDone = false
  const sendLoop = async (): Promise<void> => {
    while (!isDone) {
      const { value } = recordOf(0)
      const signature = createHmac('sha256', 'secret').update(value).digest('base64')
      const headers = { 'webhook-signature': `v1,${signature}` }
      const { body } = await pool.request({ path: '/o', method: 'POST', headers, body: value })
      await body.dump()
    }
  }
  const loops = Array.from({ length: CLIENT_CONNECTIONS }, sendLoop)
  await sleep(SETTLE_MS)
  receiver.reset()
  await sleep(seconds * 1_000)
  const outcome = outcomeOf(receiver, seconds)
  isDone = true
  await Promise.all(loops)
  return outcome
}

function outcomeOf({ count, agesMs }: Receiver, seconds: number): WebhooksOutcome {
  return { perSecond: count / seconds, p50Ms: percentile(agesMs, 0.5), p99Ms: percentile(agesMs, 0.99) }
}

async function measureFanOut(task: Extract<WebhooksTask, { kind: 'all' }>): Promise<WebhooksOutcome> {
  const { bootstrap, http, topic, webhooks, records } = task
  const receiver = new Receiver()
  const url = await receiver.listen()
  await putAll(http, webhooks, (index) => ({ url: `${url}/o${index}`, topics: [topic] }))
  const producer = new Producer(await openCluster(bootstrap), { lingerMs: 0 })
  const deliver = async (count: number): Promise<number> => {
    receiver.reset()
    const arrived = receiver.reached(count * webhooks)
    const startMs = performance.now()
    await Promise.all(Array.from({ length: count }, () => producer.send(topic, recordOf(0))))
    await arrived
    return (performance.now() - startMs) / 1_000
  }
  await deliver(WARM_UP_RECORDS)
  return outcomeOf(receiver, await deliver(records))
}

/** State of the last record received for a key. */
interface KeyState {
  number: number
  attempts: number
  isFinished: boolean
}

const ORDERED_ATTEMPTS = 3
const SEND_BATCH_SIZE = 10_000

async function measureOrdered(task: Extract<WebhooksTask, { kind: 'ordered' }>): Promise<WebhooksOutcome> {
  const { bootstrap, http, topic, keys, records } = task
  const states = new Map<number, KeyState>()
  let inversions = 0
  let finished = 0
  let onAllFinished: () => void = () => {}
  const done = new Promise<void>((resolve) => {
    onAllFinished = resolve
  })
  const statusFor = (key: number, number: number): number => {
    const previous = states.get(key)
    const isNext = previous === undefined || number > previous.number
    if (isNext ? previous?.isFinished === false : number < previous.number) inversions++
    const state = isNext ? { number, attempts: 0, isFinished: false } : previous
    states.set(key, state)
    state.attempts++
    const round = Math.floor(number / keys)
    // For a failing key, every second record succeeds on its last attempt. The rest always fail.
    const isAccepted = key % 10 !== 0 || (round % 2 === 0 && state.attempts === ORDERED_ATTEMPTS)
    state.isFinished = isAccepted || state.attempts === ORDERED_ATTEMPTS
    if (state.isFinished && ++finished === records) onAllFinished()
    return isAccepted ? 200 : 500
  }
  const server = createServer((request, response) => {
    let body = ''
    request.on('data', (chunk: Buffer) => {
      body += chunk.toString()
    })
    request.on('end', () => {
      const [key, number] = body.split(' ').map(Number)
      response.writeHead(statusFor(key!, number!), { 'content-length': 0 }).end()
    })
  })
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/`
  const retry = { schedule_ms: [20, 40], jitter: 0 }
  await putAll(http, 1, () => ({
    url,
    topics: [topic],
    ordering: 'key',
    concurrency: 100,
    retry,
    breaker: null,
    body: 'as_is',
  }))
  const producer = new Producer(await openCluster(bootstrap), { lingerMs: 0 })
  const startMs = performance.now()
  for (let from = 0; from < records; from += SEND_BATCH_SIZE) {
    const count = Math.min(SEND_BATCH_SIZE, records - from)
    const sent = Array.from({ length: count }, (_none, index) => {
      const key = (from + index) % keys
      return producer.send(topic, {
        key: Buffer.from(String(key)),
        value: Buffer.from(`${key} ${from + index}`),
      })
    })
    await Promise.all(sent)
  }
  await done
  const seconds = (performance.now() - startMs) / 1_000
  return { perSecond: records / seconds, p50Ms: 0, p99Ms: 0, inversions }
}

async function measureFiltered(task: Extract<WebhooksTask, { kind: 'each' }>): Promise<WebhooksOutcome> {
  const { bootstrap, http, topic, webhooks, perSecond, seconds, failingShare } = task
  const receiver = new Receiver()
  const url = await receiver.listen()
  const failing = webhooks * failingShare
  const kindOf = (index: number) => (index < failing ? 'h' : index < 2 * failing ? 'f' : 'o')
  await putAll(http, webhooks, (index) => ({
    url: `${url}/${kindOf(index)}${index}`,
    topics: [topic],
    filter: [{ header: 'customer', in: [String(index)] }],
    timeout_ms: 30_000,
  }))
  const producer = new Producer(await openCluster(bootstrap), { lingerMs: 0 })
  const produce = async (forSeconds: number): Promise<void> => {
    const startMs = performance.now()
    const sent: Promise<unknown>[] = []
    for (let nowMs = startMs; nowMs < startMs + forSeconds * 1_000; nowMs = performance.now()) {
      for (; sent.length < ((nowMs - startMs) * perSecond) / 1_000; )
        sent.push(producer.send(topic, recordOf(sent.length % webhooks)))
      await sleep(1)
    }
    await Promise.all(sent)
  }
  await produce(Math.min(seconds, 5))
  await sleep(SETTLE_MS)
  receiver.reset()
  await produce(seconds)
  await sleep(SETTLE_MS)
  return outcomeOf(receiver, seconds)
}

const task = JSON.parse(process.argv[2]!) as WebhooksTask
const measure = {
  client: () => measureClient((task as { seconds: number }).seconds),
  all: measureFanOut,
  each: measureFiltered,
  ordered: measureOrdered,
}
console.log(JSON.stringify(await measure[task.kind](task as never)))
process.exit(0)
