import { beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import { ManualEnvironment } from '../../../src/base/environment.ts'
import type { HttpSender } from '../../../src/base/http-sender.ts'
import { SERVICES } from '../../../src/extensions/services.ts'
import { encodeBatch } from '../../../src/protocol/records.ts'
import type { BuiltInService } from '../../../src/state-machine/service/define-service.ts'
import { MemoryFileSystem } from '../../../src/storage/files/memory-file-system.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { createTopics, produce } from '../../support/clients/kafka-request-helpers.ts'
import { RespSocket } from '../../support/clients/resp-socket.ts'
import { callRoute } from '../../support/clients/route-calls.ts'
import { SkewedEnvironment } from '../../support/fakes/skewed-environment.ts'
import { nextIdleTurn, nextTurn, settled } from '../../support/runtime/wait.ts'

const MONTH_MS = 30 * 86_400_000
const PERIOD_MS = 600_000
/** Longer than the scheduler takes to notice a clock step. */
const NOTICED_MS = 11_000

/** Starts a period of `PERIOD_MS` under a new name. Resolves to a function that checks whether it is over. */
type Period = (cluster: Cluster, name: string) => Promise<() => Promise<boolean>>

/** Everything that the services measure in time, by service. */
const PERIODS: Readonly<Record<string, Readonly<Record<string, Period>>>> = {
  jobs: {
    async delay(cluster, name) {
      await cluster.http(`PUT queues/${name}`)
      await cluster.http(`POST queues/${name}/jobs`, { payload: 1, delay_ms: PERIOD_MS })
      return () => cluster.hasWork(name)
    },
    async deduplication(cluster, name) {
      const enqueue = () => cluster.http(`POST queues/${name}/jobs`, { payload: 1, deduplication_id: 'once' })
      await cluster.http(`PUT queues/${name}`, { deduplication_window_ms: PERIOD_MS })
      const { id } = await enqueue()
      await cluster.work(name, { action: 'complete' })
      return async () => (await enqueue()).id !== id
    },
    async snooze(cluster, name) {
      await cluster.http(`PUT queues/${name}`)
      await cluster.http(`POST queues/${name}/jobs`, { payload: 1 })
      await cluster.work(name, { action: 'release', delay_ms: PERIOD_MS })
      return () => cluster.hasWork(name)
    },
    async timeout(cluster, name) {
      await cluster.http(`PUT queues/${name}`, { timeout_ms: PERIOD_MS, retry: { delay_ms: 0 } })
      await cluster.http(`POST queues/${name}/jobs`, { payload: 1 })
      await cluster.http(`POST queues/${name}/take`, { lease_ms: 100 * PERIOD_MS })
      return () => cluster.hasWork(name)
    },
    'queue-rate': jobRate('rate_limit'),
    'group-rate': jobRate('group_rate_limit'),
  },
  scheduler: {
    async cron(cluster, name) {
      await cluster.http(`PUT queues/${name}`)
      await cluster.http(`PUT schedules/${name}`, { pattern: '*/10 * * * *', target: { queue: name } })
      return () => cluster.hasWork(name)
    },
    async backoff(cluster, name) {
      const retry = { delay_ms: PERIOD_MS, jitter: 0 }
      await cluster.http(`PUT queues/${name}`)
      await cluster.http(`PUT schedules/${name}`, { pattern: '@manually', target: { queue: name, retry } })
      await cluster.http(`POST schedules/${name}/trigger`)
      await cluster.work(name, { action: 'fail' })
      return () => cluster.hasWork(name)
    },
  },
  'rate-limiter': {
    bucket: limit('token_bucket'),
    fixed: limit('fixed_window'),
    log: limit('sliding_log'),
    async override(cluster, name) {
      await cluster.http(`PUT limits/${name}`, { limit: 1_000, window: '1s' })
      await cluster.http(`PUT limits/${name}/overrides/ann`, { limit: 1, expires_in: '10m' })
      return async () => (await cluster.http('POST limit-checks', { name, key: 'ann', cost: 2 })).allowed
    },
  },
  counters: {
    async expiry(cluster, name) {
      await cluster.redis(`COUNTER.INCR ${name}`)
      await cluster.redis(`COUNTER.EXPIRE ${name} ${PERIOD_MS / 1_000}`)
      return async () => (await cluster.redis(`COUNTER.EXISTS ${name}`)) === '0'
    },
  },
  locks: {
    async lease(cluster, name) {
      const acquire = () => cluster.redis(`LOCK.ACQUIRE ${name} ${PERIOD_MS}`)
      await acquire()
      return async () => (await acquire()) !== null
    },
  },
  // Receipts do not expire.
  relay: {},
  keyspace: {
    async ttl(cluster, name) {
      await cluster.redis(`SET ${name} 1 PX ${PERIOD_MS}`)
      return async () => (await cluster.redis(`GET ${name}`)) === null
    },
  },
  delayed: {
    async record(cluster, name) {
      await cluster.addWebhook(name)
      await cluster.createTopic(`later-${name}`, { 'delayed.target': name })
      await cluster.produce(`later-${name}`, [{ key: 'deliver-after', value: Buffer.from(`${PERIOD_MS}`) }])
      return async () => cluster.attemptsOf(name) > 0
    },
  },
  webhooks: {
    async retry(cluster, name) {
      await cluster.addWebhook(name)
      await cluster.produce(name)
      while (cluster.attemptsOf(name) === 0) await nextTurn()
      return async () => cluster.attemptsOf(name) > 1
    },
  },
}

function jobRate(setting: string): Period {
  return async (cluster, name) => {
    await cluster.http(`PUT queues/${name}`, { [setting]: { limit: 1, window: '10m' } })
    await cluster.http(`POST queues/${name}/jobs`, { payload: 1, group: 'ann' })
    await cluster.work(name, { action: 'release' })
    return () => cluster.hasWork(name)
  }
}

function limit(algorithm: string): Period {
  return async (cluster, name) => {
    const check = async () => (await cluster.http('POST limit-checks', { name, key: 'ann' })).allowed
    await cluster.http(`PUT limits/${name}`, { algorithm, limit: 1, window: '10m' })
    await check()
    return check
  }
}

/** The fields that the periods read from HTTP responses. */
interface Body {
  readonly id: string
  readonly allowed: boolean
  readonly jobs: readonly { readonly id: string; readonly token: number }[]
}

interface Host {
  readonly environment: SkewedEnvironment
  readonly fileSystem: MemoryFileSystem
  peerPort: number
  services: readonly BuiltInService[]
  broker?: MemoryBroker
}

let services: readonly BuiltInService[]
beforeAll(async () => {
  services = await Promise.all(SERVICES.map(({ load }) => load()))
  for (const service of services) await service.load()
})

/** Brokers with all services. Requests go to the first broker, whose clock is the wrong one. */
class Cluster {
  readonly #time = new ManualEnvironment({ wallMs: Date.UTC(2026, 11, 24) })
  readonly #hosts: Host[] = []
  readonly #attempts: string[] = []
  readonly #periods = new Map<string, () => Promise<boolean>>()
  readonly #sender: HttpSender = {
    send: async ({ url }) => {
      this.#attempts.push(url)
      return { status: 500, headers: {}, body: '' }
    },
    validateUrl: async () => null,
    close: async () => {},
  }

  static async start(count: number): Promise<Cluster> {
    const cluster = new Cluster()
    onTestFinished(() => cluster.#stop())
    while (cluster.#hosts.length < count) {
      const environment = new SkewedEnvironment(cluster.#time)
      cluster.#hosts.push({ environment, fileSystem: new MemoryFileSystem(), peerPort: 0, services: [] })
      await cluster.done(cluster.#start(cluster.#hosts.at(-1)!))
    }
    await cluster.pass(NOTICED_MS)
    return cluster
  }

  get #first(): Host {
    return this.#hosts[0]!
  }

  async #start(host: Host): Promise<void> {
    const settings = {
      'resp.listener': '127.0.0.1:0',
      'peer.listener': `127.0.0.1:${host.peerPort}`,
      'log.message.timestamp.type': 'LogAppendTime',
      ...(host !== this.#first && { 'peer.join': `127.0.0.1:${this.#first.peerPort}` }),
    }
    host.services = services.map((service) => service.clone())
    host.broker = await MemoryBroker.start(settings, { ...host, sender: this.#sender })
    host.peerPort = host.broker.peerPort
  }

  async #stop(): Promise<void> {
    await this.done(Promise.all(this.#hosts.map(({ broker }) => broker?.stop())))
  }

  async done<Value>(work: Promise<Value>): Promise<Value> {
    let isSettled = false
    void Promise.allSettled([work]).then(() => {
      isSettled = true
    })
    for (let turn = 1; !isSettled; turn++) {
      // On a busy machine, a whole period could otherwise pass while a broker loads a module.
      await (turn % 100 === 0 ? vi.dynamicImportSettled() : nextIdleTurn())
      this.#time.advance(5)
    }
    return work
  }

  async pass(ms: number, stepMs = 100): Promise<void> {
    for (let leftMs = ms; leftMs > 0; leftMs -= stepMs) {
      this.#time.advance(stepMs)
      await settled(5)
    }
  }

  /** Sets the first broker's clock. With `restarts`, all brokers stop, and only a bare majority starts again. */
  async setClock(skewMs: number, restarts: boolean): Promise<void> {
    if (restarts) {
      for (const { broker } of this.#hosts) await broker!.holdPorts()
      await this.#stop()
    }
    this.#first.environment.skewMs = skewMs
    if (restarts) await this.done(Promise.all(this.#hosts.slice(0, 2).map((host) => this.#start(host))))
    await this.pass(NOTICED_MS)
  }

  async startPeriods(prefix: string): Promise<void> {
    for (const [kind, start] of Object.values(PERIODS).flatMap((periods) => Object.entries(periods)))
      this.#periods.set(`${prefix}-${kind}`, await this.done(start(this, `${prefix}-${kind}`)))
    // Rate limits and webhooks store their progress in the background.
    await this.pass(3_000)
  }

  async periodsThatAre(state: 'over' | 'running'): Promise<string[]> {
    const names: string[] = []
    for (const [name, isOver] of this.#periods)
      if ((await this.done(isOver())) === (state === 'over')) names.push(name)
    return names
  }

  /** Resolves to the ID of a job that is enqueued with an Idempotency-Key. */
  async enqueueOnce(key: string): Promise<string> {
    await this.done(this.http('PUT queues/keyed'))
    return (await this.done(this.http('POST queues/keyed/jobs', { payload: 1 }, key))).id
  }

  async http(line: string, body: object = {}, idempotencyKey?: string): Promise<Body> {
    const [method, path] = line.split(' ') as ['PUT' | 'POST', string]
    const owner = path.startsWith('limit')
      ? 'rate-limiter'
      : path.startsWith('webhooks')
        ? 'webhooks'
        : path.startsWith('queues')
          ? 'jobs'
          : 'scheduler'
    const service = this.#first.services.find(({ name }) => name === owner)!
    const reply = await callRoute(service, { method, path, body, ...(idempotencyKey && { idempotencyKey }) })
    expect(reply.status, JSON.stringify(reply.body)).toBeOneOf([200, 201, 202, 429])
    return reply.body as Body
  }

  /** Takes the next job or run of a queue, and sends a report for it. */
  async work(queue: string, report: object): Promise<void> {
    const { id, token } = (await this.http(`POST queues/${queue}/take`, { wait_ms: 10_000 })).jobs[0]!
    await this.http(`POST queues/${queue}/reports`, { reports: [{ id, token, ...report }] })
  }

  async hasWork(queue: string): Promise<boolean> {
    return (await this.http(`POST queues/${queue}/take`)).jobs.length > 0
  }

  async redis(command: string): Promise<string | null> {
    const socket = await RespSocket.open('127.0.0.1', this.#first.broker!.broker.resp!.port)
    const { raw, text } = await socket.call(...command.split(' ')).finally(() => socket.close())
    expect(raw).not.toMatch(/^-/)
    return text
  }

  async createTopic(name: string, configs = {}): Promise<void> {
    const client = await this.#first.broker!.connect()
    expect(await createTopics(client, [name], configs, { replicationFactor: this.#hosts.length })).toBe(0)
  }

  /** Writes a record. In a cluster, also checks that the wrong clock did not stamp it. */
  async produce(topic: string, headers: { key: string; value: Buffer }[] = []): Promise<void> {
    const timestamp = this.#time.wallMs()
    const batch = encodeBatch({ records: [{ timestamp, key: null, value: Buffer.from('1'), headers }] })
    for (;;)
      for (const { broker } of this.#hosts) {
        const client = await broker!.connect().catch(() => null)
        const written = client && (await produce(client, topic, batch))
        if (written?.errorCode !== 0) continue
        if (this.#hosts.length > 1)
          expect(Math.abs(written.logAppendTimeMs - timestamp)).toBeLessThan(PERIOD_MS)
        return
      }
  }

  /** Creates a topic with a webhook whose deliveries fail. */
  async addWebhook(name: string): Promise<void> {
    const retry = { schedule_ms: [PERIOD_MS], jitter: 0 }
    await this.createTopic(name)
    await this.http(`PUT webhooks/${name}`, { url: `https://example.com/${name}`, topics: [name], retry })
  }

  attemptsOf(name: string): number {
    return this.#attempts.filter((url) => url.endsWith(name)).length
  }
}

it('covers every service', () => {
  expect(Object.keys(PERIODS).sort()).toEqual(SERVICES.map(({ manifest }) => manifest.name).sort())
})

describe.each([
  ['at startup', true],
  ['while running', false],
])('a clock that changes %s', { timeout: 60_000 }, (_when, restarts) => {
  it.each([
    ['behind on a single broker', 1, [-MONTH_MS]],
    ['behind or ahead on one of three brokers', 3, [-MONTH_MS, MONTH_MS]],
  ])('ends nothing early if it is %s', async (_how, count, skewsMs) => {
    const cluster = await Cluster.start(count)
    const jobIds = new Map<string, string>()
    for (const [index, skewMs] of [...skewsMs, 0].entries()) {
      await cluster.startPeriods(`step${index}`)
      jobIds.set(`step${index}`, await cluster.enqueueOnce(`step${index}`))
      await cluster.setClock(skewMs, restarts)
      expect(await cluster.periodsThatAre('over')).toEqual([])
      for (const [key, id] of jobIds) expect(await cluster.enqueueOnce(key)).toBe(id)
    }
  })

  it('repeats no scheduled time while it is behind on a single broker', async () => {
    const cluster = await Cluster.start(1)
    await cluster.done(cluster.http('PUT queues/a'))
    await cluster.done(cluster.http('PUT schedules/a', { pattern: '* * * * *', target: { queue: 'a' } }))
    const completeRun = async () => {
      await cluster.pass(60_000, 5_000)
      const { jobs } = await cluster.done(cluster.http('POST queues/a/take'))
      const reports = jobs.map(({ id, token }) => ({ id, token, action: 'complete' }))
      if (jobs.length > 0) await cluster.done(cluster.http('POST queues/a/reports', { reports }))
      return jobs.length
    }
    for (let minute = 0; minute < 4; minute++) expect(await completeRun()).toBe(1)
    await cluster.setClock(-240_000, restarts)
    for (let minute = 0; minute < 3; minute++) expect(await completeRun()).toBe(0)
    await cluster.setClock(0, restarts)
    expect(await completeRun()).toBe(1)
  })

  it('lets the services continue after it was ahead on a single broker', async () => {
    const cluster = await Cluster.start(1)
    await cluster.setClock(MONTH_MS, restarts)
    await cluster.startPeriods('ahead')
    await cluster.setClock(0, restarts)
    await cluster.startPeriods('corrected')
    expect(await cluster.periodsThatAre('over')).toEqual([])
    await cluster.pass(2 * PERIOD_MS, 5_000)
    // These store only the date at which they end.
    const late = restarts ? ['ahead-record'] : ['ahead-override', 'ahead-expiry', 'ahead-record']
    expect(await cluster.periodsThatAre('running')).toEqual(late)
  })
})
