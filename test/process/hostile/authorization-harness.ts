import { once } from 'node:events'
import { systemEnvironment } from '../../../src/base/environment.ts'
import { createTopic } from '../../../src/kafka-client/admin/topic-admin.ts'
import { Cluster } from '../../../src/kafka-client/cluster.ts'
import { defineHarness } from '../../harness/define-harness.ts'
import { integer, untimed } from '../../harness/options.ts'
import { median, percentile } from '../../support/checkers/statistics.ts'
import { WebhookReceiver } from '../../support/fakes/webhook-receiver.ts'
import { sleep } from '../../support/runtime/wait.ts'
import { topicEnds } from '../crash/committed-records.ts'
import { openTls } from './endpoint-clients.ts'
import { cpuMsOf, httpOf, type SecuredBroker, startSecuredBroker } from './secured-broker.ts'

const RATIO_MAX = 1.05
const WARM_UP_ROUNDS = 3
const CONNECTIONS = 50
const POLL_MS = 50
const USER = 'app'
const DELAY_TOPIC = 'app.delay'
const DUE_TOPIC = 'app.due'
const HOOK_TOPIC = 'app.events'

type Loads = Readonly<Record<string, () => Promise<unknown>>>

/** Calls `send` `count` times on each of the connections. */
function inParallel(count: number, send: (connection: number) => Promise<unknown>): Promise<unknown> {
  const run = async (connection: number): Promise<void> => {
    for (let index = 0; index < count; index++) await send(connection)
  }
  return Promise.all(Array.from({ length: CONNECTIONS }, (_, connection) => run(connection)))
}

function jsonClient(port: number, user: string) {
  const http = httpOf(port, user)
  return async (method: string, path: string, body?: unknown): Promise<{ token?: number }> => {
    const [status, text] = await http(method, path, body)
    if (status >= 300) throw new Error(`${method} ${path} failed: ${text}`)
    return JSON.parse(text)
  }
}

async function loadsOf({ ports, kafkaPort }: SecuredBroker): Promise<Loads> {
  const send = jsonClient(ports.http, USER)
  const kafka = await Cluster.open({
    bootstrap: [{ host: '127.0.0.1', port: kafkaPort }],
    environment: systemEnvironment,
    ssl: { rejectUnauthorized: false },
    sasl: { mechanism: 'plain', username: USER, password: USER },
  })
  for (const name of [DUE_TOPIC, HOOK_TOPIC]) await createTopic(kafka, { name, partitions: 1 })
  await createTopic(kafka, { name: DELAY_TOPIC, configs: { 'delayed.target': DUE_TOPIC } })
  const receiver = await WebhookReceiver.open()
  await send('PUT', `/v1/webhooks/${USER}`, { url: receiver.url, topics: [HOOK_TOPIC] })
  await send('PUT', `/v1/schedules/${USER}`, { pattern: '@manually', target: { topic: USER } })
  const sockets = Array.from({ length: CONNECTIONS }, () => openTls(ports.redis))
  const redis = async (connection: number, command: string): Promise<void> => {
    sockets[connection]!.write(`${command}\r\n`)
    const reply = String(await once(sockets[connection]!, 'data'))
    if (reply.startsWith('-')) throw new Error(`${command} failed: ${reply}`)
  }
  await inParallel(1, (connection) => redis(connection, `AUTH ${USER} ${USER}`))
  const produce = (topic: string, record: object) =>
    send('POST', `/v1/topics/${topic}/records`, new Array(500).fill(record))
  let dueCount = 0
  return {
    'limit checks over HTTP': () =>
      inParallel(20, () => send('POST', `/v1/limit-checks?domain=${USER}`, { name: 'api', key: 'k' })),
    'COUNTER.INCR over Redis': () =>
      inParallel(50, (connection) => redis(connection, `COUNTER.INCR ${USER}:${connection}`)),
    'locks over HTTP': () =>
      inParallel(5, async (connection) => {
        const path = `/v1/locks/${USER}-${connection}`
        await send('DELETE', `${path}?token=${(await send('PUT', path, {})).token}`)
      }),
    'triggered schedule runs': () => inParallel(10, () => send('POST', `/v1/schedules/${USER}/trigger`, {})),
    'delayed records': async () => {
      const record = { value: 'v', headers: [{ key: 'deliver-after', value: '100' }] }
      for (let batch = 0; batch < 4; batch++, dueCount += 500) await produce(DELAY_TOPIC, record)
      while ((await topicEnds(kafka, DUE_TOPIC, 0)).get(0)! < dueCount) await sleep(POLL_MS)
    },
    'webhook deliveries': async () => {
      await produce(HOOK_TOPIC, { value: '{}' })
      while (receiver.received.length < 500) await sleep(POLL_MS)
      receiver.received.length = 0
    },
  }
}

export const harness = defineHarness({
  details: `Sends the same loads to two brokers at once. Both use TLS and passwords; one also has 1,000 ACLs.
Prints the ratio of their CPU times, and fails if a median exceeds ${RATIO_MAX}.`,
  options: { runs: integer('measurements per load', 15), untimed },
  async run(options) {
    let hasPassed = true
    const settings = { 'egress.allowed.networks': '127.0.0.0/8' }
    const brokers = [
      await startSecuredBroker([USER], settings),
      await startSecuredBroker([USER], { ...settings, 'authorizer.class.name': '' }),
    ]
    try {
      const rules = Array.from({ length: 1_000 }, (_, index) => ({
        principal: `User:other-${index}`,
        operation: 'read',
        type: 'topic',
        name: `other-${index}`,
        pattern: 'prefixed',
      }))
      await jsonClient(brokers[0]!.ports.http, 'admin')('POST', '/v1/access/rules', { rules })
      const loads = await Promise.all(brokers.map(loadsOf))
      for (const name of Object.keys(loads[0]!)) {
        const cpuMs = async (index: number): Promise<number> => {
          const startMs = cpuMsOf(brokers[index]!.pid)
          await loads[index]![name]!()
          return cpuMsOf(brokers[index]!.pid) - startMs
        }
        const ratios: number[] = []
        for (let round = options.untimed ? 0 : -WARM_UP_ROUNDS; round < options.runs; round++) {
          // The loads share this process, so the order in which they start must not favor one broker.
          const first = Math.abs(round % 2)
          const [firstMs, secondMs] = await Promise.all([cpuMs(first), cpuMs(1 - first)])
          if (round >= 0) ratios.push(first === 0 ? firstMs / secondMs : secondMs / firstMs)
        }
        const [low, high] = [0.25, 0.75].map((share) => percentile(ratios, share).toFixed(2))
        console.log(`${name}: ${median(ratios).toFixed(2)} (quartiles ${low} to ${high})`)
        if (median(ratios) > RATIO_MAX && !options.untimed) hasPassed = false
      }
    } finally {
      await Promise.all(brokers.map(({ stop }) => stop()))
    }
    return hasPassed
  },
})
