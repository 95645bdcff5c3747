import { expect, it, onTestFinished } from 'vitest'
import { counterService } from '../../../src/extensions/counters/service.ts'
import { jobService } from '../../../src/extensions/jobs/service.ts'
import { keyspaceService } from '../../../src/extensions/keyspace/service.ts'
import { lockService } from '../../../src/extensions/locks/service.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { MemoryCluster } from '../../support/brokers/memory-cluster.ts'
import { jsonRequester } from '../../support/brokers/service-broker.ts'
import { RespSocket } from '../../support/clients/resp-socket.ts'
import { runCli } from '../../support/clients/run-cli.ts'

const BUDGET_BYTES = 4_000_000
const VALUE_BYTES = 20_000
const SERVICES = [keyspaceService, counterService, jobService, lockService]
const LISTENERS = { 'http.listener': '127.0.0.1:0', 'resp.listener': '127.0.0.1:0' }

async function connect({ broker }: MemoryBroker): Promise<RespSocket> {
  const redis = await RespSocket.open('127.0.0.1', broker.resp!.port)
  onTestFinished(() => redis.close())
  return redis
}

/** Stores values under the keys `0`, `1` and so on. Resolves to the part of the budget that they took, and the last reply. */
async function store(redis: RespSocket, shareMax = 1) {
  let count = 0
  let reply: string | null = 'OK'
  while (reply === 'OK' && count * VALUE_BYTES < shareMax * BUDGET_BYTES)
    reply = (await redis.call('SET', `${count++}`, 'v'.repeat(VALUE_BYTES))).text
  return { share: (count * VALUE_BYTES) / BUDGET_BYTES, reply }
}

async function start(overrides: Record<string, string> = {}) {
  const settings = { ...LISTENERS, 'service.memory.bytes': `${BUDGET_BYTES}`, ...overrides }
  const broker = await MemoryBroker.start(settings, { services: SERVICES.map((service) => service.clone()) })
  onTestFinished(() => broker.stop())
  const health = async () => {
    const { out, notes } = await runCli(broker.port, 'cluster health')
    return [out, notes].join('\n')
  }
  return { redis: await connect(broker), http: jsonRequester(broker, '/v1/'), health }
}

it('warns before the keyspace is full, and keeps the other services working when it is', async () => {
  const { redis, http, health } = await start()
  await store(redis, 0.5)
  expect(await health()).not.toContain('service.memory')
  expect((await store(redis, 0.7)).reply).toBe('OK')
  expect(await health()).toMatch(/memory of the keyspace service: 8\d%[\s\S]*Raise service\.memory\.bytes/)

  const { share, reply } = await store(redis)
  expect(reply).toMatch(/^OOM .*service\.memory\.bytes=4000000/)
  expect(share).toBeGreaterThan(0.75)
  const responses = [
    await http('PUT', 'locks/report', { owner: 'ann' }),
    await http('POST', 'counters/web', { name: 'home' }),
    await http('PUT', 'queues/mail', {}),
    await http('POST', 'queues/mail/jobs', { payload: 1 }),
  ]
  expect(responses.filter(({ status }) => status >= 300)).toEqual([])

  await redis.call('DEL', ...Array.from({ length: 200 }, (_, key) => `${key}`))
  expect(await health()).not.toContain('service.memory')
})

it.each([
  [{}, 75, 0.58],
  [{ 'service.memory.per.user.percent': '50' }, 50, 0.38],
])('gives the only Redis user of a broker with ACLs its share: %j', async (settings, percent, shareMin) => {
  const { redis } = await start({
    'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
    'super.users': 'User:ANONYMOUS',
    ...settings,
  })
  const { share, reply } = await store(redis)
  expect(reply).toContain(`service.memory.per.user.percent=${percent}`)
  expect(share).toBeGreaterThan(shareMin)
  expect(share).toBeLessThan(shareMin + 0.08)
})

it("warns about a resource's share of the disk space", async () => {
  const { http, health } = await start({ 'service.storage.bytes': '2000000' })
  await http('PUT', 'queues/mail', {})
  for (let job = 0; job < 13; job++) await http('POST', 'queues/mail/jobs', { payload: 'v'.repeat(100_000) })
  expect(await health()).toMatch(
    /one resource's share of the disk space of the jobs service: 9\d%[\s\S]*Raise service\.memory\.per\.resource\.percent or service\.storage\.bytes/,
  )
})

it("stays within the smallest broker's budget, before and after a failover", async () => {
  const cluster = await MemoryCluster.start(LISTENERS, 2, SERVICES)
  onTestFinished(() => cluster.stop())
  const small = await cluster.join({ 'service.memory.bytes': `${BUDGET_BYTES}` })
  await cluster.done((await connect(small.broker)).call('SET', 'creates-the-topic', '1'))
  await cluster.pass(6_000)
  const leader = await cluster.leaderOf('__millrace_keyspace')
  const redis = await connect(cluster.members.find((member) => member !== leader)!.broker)
  const before = await cluster.done(store(redis))
  expect(before.reply).toContain('service.memory.bytes=4000000')
  expect(before.share).toBeGreaterThan(0.75)

  await cluster.done(leader.broker.stop())
  await cluster.pass(3_000)
  expect(await cluster.done(store(redis))).toMatchObject({ share: expect.closeTo(before.share, 1) })
})
