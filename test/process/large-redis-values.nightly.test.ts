import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { join } from 'node:path'
import { Redis } from 'ioredis'
import { expect, it, onTestFinished } from 'vitest'
import { BrokerCluster } from '../support/brokers/broker-cluster.ts'
import { startBroker } from '../support/brokers/broker-process.ts'
import { Scrape } from '../support/clients/metrics-scrape.ts'
import { run } from '../support/runtime/child-process.ts'
import { freePorts } from '../support/runtime/free-ports.ts'
import { builtFile } from '../support/runtime/package-root.ts'
import { testDirectory } from '../support/runtime/test-directory.ts'

const VALUE = randomBytes(16 * 1024 * 1024)
const HOST = '127.0.0.1'
const SETTINGS = { 'service.memory.bytes': String(4 * 1024 ** 3) }
const TIMEOUT = { timeout: 300_000 }

function connect(port: number): Redis {
  const redis = new Redis(port, HOST, { retryStrategy: () => null }).on('error', () => {})
  onTestFinished(() => redis.disconnect())
  return redis
}

function millrace(...args: string[]) {
  return run(process.execPath, [builtFile('bin/millrace.cjs'), ...args], { timeoutMs: 120_000 })
}

/** A failed comparison of two large Buffers would print both. */
function expectValue(actual: unknown, expected = VALUE): void {
  expect(Buffer.isBuffer(actual) && actual.equals(expected)).toBe(true)
}

async function expectStored(redis: Redis): Promise<void> {
  for (const key of ['result', 'appended', 'scripted']) expectValue(await redis.getBuffer(key))
  expectValue(await redis.lindexBuffer('list', 0))
  expectValue(await redis.hgetBuffer('hash', 'field'))
  expectValue((await redis.smembersBuffer('set'))[0])
  expectValue((await redis.zrangeBuffer('zset', 0, '0'))[0])
}

it('carries values of 16 MiB through forwarding, pub/sub, a failover and a backup', TIMEOUT, async () => {
  const directory = testDirectory()
  const ports = await freePorts(12)
  const hosts = [0, 4, 8].map((at) => ({
    host: HOST,
    port: ports[at]!,
    peerPort: ports[at + 1]!,
    httpPort: ports[at + 2]!,
    respPort: ports[at + 3]!,
  }))
  const cluster = new BrokerCluster({ directory, hosts, settings: SETTINGS })
  onTestFinished(() => cluster.killAll())
  await cluster.startAll()
  await connect(hosts[0]!.respPort).set('first', 1)
  const scrapes = await Promise.all(hosts.map(({ httpPort }) => Scrape.of(`http://${HOST}:${httpPort}`)))
  const leader = scrapes.findIndex((scrape) => scrape.value('millrace_keyspace_keys') === 1)
  expect(leader).not.toBe(-1)
  const [writing, reading] = hosts.filter((_, index) => index !== leader)
  const redis = connect(writing!.respPort)
  const subscriber = connect(reading!.respPort)

  await subscriber.subscribe('result')
  const message = once(subscriber, 'messageBuffer')
  expect(await redis.multi().setex('result', 3_600, VALUE).publish('result', VALUE).exec()).toEqual([
    [null, 'OK'],
    [null, 1],
  ])
  expectValue((await message)[1])
  const popped = connect(reading!.respPort).blpopBuffer('queue', 60)
  await redis.rpush('queue', VALUE)
  expectValue((await popped)?.[1])
  await redis.append('appended', VALUE.subarray(0, -10))
  await redis.append('appended', VALUE.subarray(-10))
  await redis.eval("return redis.call('SET', KEYS[1], ARGV[1])", 1, 'scripted', VALUE)
  await redis.rpush('list', VALUE)
  await redis.hset('hash', 'field', VALUE)
  await redis.sadd('set', VALUE)
  await redis.zadd('zset', 1, VALUE)
  await expect(redis.append('appended', 'x')).rejects.toThrow('raise service.value.bytes.max')
  await expect(redis.set('k', Buffer.alloc(VALUE.length + 1))).rejects.toThrow(
    'raise service.value.bytes.max',
  )
  const preview = await fetch(`http://${HOST}:${reading!.httpPort}/v1/keyspace/key?name=hash`)
  expect(await preview.json()).toMatchObject({ size: 1, truncated: true })

  await cluster.kill(leader + 1)
  await expect.poll(() => redis.exists('zset'), { timeout: 60_000 }).toBe(1)
  await expectStored(redis)
  await cluster.start(leader + 1)
  const repository = join(directory, 'repository')
  await millrace(
    'backup',
    'create',
    repository,
    '--bootstrap',
    `${HOST}:${writing!.port}`,
    '--http',
    `${HOST}:${writing!.httpPort}`,
  )
  await cluster.killAll()
  const dataDirectory = join(directory, 'restored')
  await millrace('backup', 'restore', repository, '--data', dataDirectory)
  const restored = await startBroker({
    dataDirectory,
    settings: { ...SETTINGS, 'resp.listener': `${HOST}:${ports[3]}` },
  })
  onTestFinished(() => restored.kill())
  await expectStored(connect(ports[3]!))
})

it.each([
  [16, 8],
  [64, 2],
])(
  'lets workers that store results of %i MiB at the same time wait for request memory',
  TIMEOUT,
  async (mib, workerCount) => {
    const [port] = await freePorts(1)
    const value = Buffer.alloc(mib * 1024 * 1024, 'result')
    const settings = {
      ...SETTINGS,
      'resp.listener': `${HOST}:${port}`,
      'service.value.bytes.max': `${value.length}`,
    }
    const broker = await startBroker({ settings })
    onTestFinished(async () => void (await broker.stop()))
    const store = () => connect(port!).multi().setex('result', 3_600, value).publish('result', value).exec()
    const replies = await Promise.all(Array.from({ length: workerCount }, store))
    expect(replies).toEqual(
      Array(workerCount).fill([
        [null, 'OK'],
        [null, 0],
      ]),
    )
    expectValue(await connect(port!).getBuffer('result'), value)
  },
)
