import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { createTopic } from '../../../../src/kafka-client/admin/topic-admin.ts'
import { ClientError } from '../../../../src/kafka-client/client-error.ts'
import type { Cluster } from '../../../../src/kafka-client/cluster.ts'
import { commitOffsets } from '../../../../src/kafka-client/consume/committed-offsets.ts'
import { TransactionalProducer } from '../../../../src/kafka-client/produce/transactional-producer.ts'
import { sleep } from '../../../support/runtime/wait.ts'
import { withStepTimeout } from '../cluster-load.ts'
import { httpRequest } from '../http-request.ts'

const EVENTS = 'steady-events'
const DELAYED = 'steady-delayed'
const IDLE = 'steady-idle'
const IDLE_PARTITIONS = 4
/**
 * The number of consumer groups that exist only to use memory. With an offset in each idle partition they
 * hold 4 MB, so a leaked group coordinator is obvious.
 */
const BALLAST_GROUPS = 250
const BALLAST_METADATA_BYTES = 4000
const TRANSACTION_TIMEOUT_MS = 60_000
const PAUSE_MS = 100

/**
 * Uses transactions and every service continuously, always with the same keys, so that their state has a
 * constant size.
 */
export class SteadyLoad {
  /** The successful operations of each kind. */
  readonly counts = new Map<string, number>()
  readonly #client: Cluster
  readonly #http: readonly string[]
  readonly #loops: Promise<void>[] = []
  readonly #receiver = createServer((request, response) => {
    this.#count('webhook deliveries')
    request.resume().on('end', () => response.end())
  })
  #producer: TransactionalProducer | null = null
  #requestCount = 0
  #isStopped = false

  /** `http` has the address of each broker's HTTP listener. */
  constructor(client: Cluster, http: readonly string[]) {
    this.#client = client
    this.#http = http
  }

  async start(): Promise<void> {
    await once(this.#receiver.listen(0, '127.0.0.1'), 'listening')
    const url = `http://127.0.0.1:${(this.#receiver.address() as AddressInfo).port}/`
    const create = (name: string, partitions: number, configs = {}) =>
      createTopic(this.#client, { name, partitions, replicationFactor: 3, configs })
    await Promise.all([create(IDLE, IDLE_PARTITIONS), create(EVENTS, 1)])
    await Promise.all([
      create(DELAYED, 1, { 'delayed.target': EVENTS }),
      this.#define('limits/steady', { limit: 1000, window: '1s' }),
      this.#define('schedules/steady', { pattern: '@every 1s', target: { topic: EVENTS } }),
      this.#define('webhooks/steady', { url, topics: [EVENTS] }),
      this.#commitBallast(),
    ])
    this.counts.set('webhook deliveries', 0)
    this.#repeat('transactions', () => this.#transact())
    this.#repeat('limit checks', () => this.#request('POST', 'limit-checks', { name: 'steady', key: 'k' }))
    this.#repeat('counter additions', () => this.#request('POST', 'counters/steady', { name: 'n' }))
    this.#repeat('lock requests', () => this.#request('PUT', 'locks/steady', { ttl_ms: 1000, wait_ms: 100 }))
  }

  /** Resolves when one more operation of each kind has succeeded. */
  async progress(): Promise<void> {
    for (const [kind, count] of [...this.counts]) {
      const advanced = async (): Promise<void> => {
        while (this.counts.get(kind) === count && !this.#isStopped) await sleep(PAUSE_MS / 10)
      }
      await withStepTimeout(`more ${kind} succeed`, Promise.race([advanced(), ...this.#loops]))
    }
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    await Promise.allSettled(this.#loops)
    await this.#producer?.close()
    this.#receiver.close().closeAllConnections()
  }

  async #commitBallast(): Promise<void> {
    const metadata = 'x'.repeat(BALLAST_METADATA_BYTES)
    const offsets = Array.from({ length: IDLE_PARTITIONS }, (_, partition) => ({
      topic: IDLE,
      partition,
      offset: 0,
      metadata,
    }))
    const groups = Array.from({ length: BALLAST_GROUPS }, (_, index) => `ballast-${index}`)
    await Promise.all(groups.map((group) => commitOffsets(this.#client, group, offsets)))
  }

  /** Writes a delayed record and an offset in one transaction. */
  async #transact(): Promise<boolean> {
    try {
      this.#producer ??= await TransactionalProducer.open(this.#client, 'steady', TRANSACTION_TIMEOUT_MS)
      const headers = [{ key: 'deliver-after', value: Buffer.from('200') }]
      await this.#producer.send(DELAYED, { value: Buffer.from('{}'), headers })
      await this.#producer.commit('steady-transactions', [
        { topic: IDLE, partition: 0, offset: 0, metadata: '' },
      ])
      return true
    } catch (error) {
      if (!(error instanceof ClientError)) throw error
      await this.#producer?.close()
      this.#producer = null
      return false
    }
  }

  async #define(path: string, body: object): Promise<void> {
    while (!(await this.#request('PUT', path, body))) await sleep(PAUSE_MS)
  }

  /**
   * Sends a request to the next broker. Resolves to false if the service is unavailable. A lock that is held
   * counts as success.
   */
  async #request(method: string, path: string, body: object): Promise<boolean> {
    const reply = await httpRequest(this.#http[this.#requestCount++ % this.#http.length]!, method, path, {
      body,
    })
    if (reply === null || reply.status >= 500) return false
    if (reply.status < 300 || reply.status === 409) return true
    throw new Error(`${method} ${path} failed: ${JSON.stringify(reply)}`)
  }

  #repeat(kind: string, operation: () => Promise<boolean>): void {
    this.counts.set(kind, 0)
    const loop = async (): Promise<void> => {
      while (!this.#isStopped) {
        if (await operation()) this.#count(kind)
        await sleep(PAUSE_MS)
      }
    }
    this.#loops.push(loop())
  }

  #count(kind: string): void {
    this.counts.set(kind, (this.counts.get(kind) ?? 0) + 1)
  }
}
