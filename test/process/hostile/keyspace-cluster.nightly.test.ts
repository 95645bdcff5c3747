import { mkdtemp, readdir, readFile, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Redis } from 'ioredis'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { ELEMENTS_MAX } from '../../../src/extensions/keyspace/store/limits.ts'
import {
  BATCH_HEADER_BYTES,
  BATCH_MAGIC,
  batchBytes,
  batchLeaderEpoch,
  batchMagic,
} from '../../../src/protocol/record-batch.ts'
import { type BrokerProcess, startBroker } from '../../support/brokers/broker-process.ts'
import { freePorts } from '../../support/runtime/free-ports.ts'

const BROKER_COUNT = 3
const USERS = ['ann', 'bob', 'cy', 'dee']
/** Scripts that take much time for the work that they are charged, or take long to roll back. */
const ENDLESS_SCRIPTS = [
  "for i = 1, 1e9 do redis.call('ZADD', 'attack', math.random(1e9), i) end",
  "for i = 1, 1e9 do redis.call('SET', 'attack:' .. i, i) end",
  "local t = {} for i = 1, 1e9 do t[i % 1e5] = {i .. 'x'} end",
]

const brokers: BrokerProcess[] = []
const clients: Redis[] = []
let directory: string
let ports: number[]

function connect(broker: number, user: string): Redis {
  clients.push(
    new Redis(ports[broker]!, '127.0.0.1', { username: user, password: user, retryStrategy: () => null }),
  )
  return clients.at(-1)!
}

/** Returns the leader epochs of the batches in the keyspace's log. An election starts a new epoch. */
async function readEpochs(): Promise<Set<number>> {
  const epochs = new Set<number>()
  for (const file of await readdir(directory, { recursive: true })) {
    if (!/__millrace_keyspace-0.*\.log$/.test(file)) continue
    const log = await readFile(join(directory, file))
    for (
      let at = 0;
      at + BATCH_HEADER_BYTES <= log.length && batchMagic(log, at) === BATCH_MAGIC;
      at += batchBytes(log, at)
    )
      epochs.add(batchLeaderEpoch(log, at))
  }
  return epochs
}

beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'millrace-'))
  ports = await freePorts(2 * BROKER_COUNT)
  for (let index = 0; index < BROKER_COUNT; index++) {
    const settings = {
      'node.id': String(index + 1),
      'resp.listener': `127.0.0.1:${ports[index]}`,
      'listener.security.protocol.map': 'PLAINTEXT:PLAINTEXT,RESP:SASL_PLAINTEXT',
      'listener.name.resp.plain.sasl.jaas.config': `x required ${USERS.map((user) => `user_${user}="${user}"`).join(' ')};`,
      'peer.listener': `127.0.0.1:${ports[BROKER_COUNT + index]}`,
      ...(index > 0 && { 'peer.join': `127.0.0.1:${ports[BROKER_COUNT]}` }),
    }
    brokers.push(await startBroker({ dataDirectory: join(directory, String(index)), settings }))
  }
  await connect(0, 'ann').eval("redis.call('SET', 'count', 0)", 0)
}, 60_000)

afterAll(async () => {
  for (const client of clients) client.disconnect()
  for (const broker of brokers) await broker.kill()
  await rm(directory, { recursive: true })
})

it('holds no election while every user sends endless scripts through every broker', async () => {
  const bystander = connect(1, 'ann')
  const epochs = await readEpochs()
  expect(epochs.size).toBeGreaterThan(0)
  const attacks = USERS.flatMap((user, index) =>
    brokers.flatMap((_, broker) => {
      const client = connect(broker, user)
      const scripts = [0, 1].map((step) => ENDLESS_SCRIPTS[(index + broker + step) % ENDLESS_SCRIPTS.length]!)
      return scripts.map((script) => client.eval(script, 0).catch(String))
    }),
  )
  let isOver = false
  const errors = Promise.all(attacks).finally(() => {
    isOver = true
  })
  let count = 0
  while (!isOver) expect(await bystander.incr('count')).toBe(++count)
  for (const error of await errors) expect(error).toMatch(/exceeded the work limit/)
  expect(count).toBeGreaterThan(10 * attacks.length)
  expect(await readEpochs()).toEqual(epochs)
}, 300_000)

it('returns, renames and trims the largest binary sorted set through every broker', async () => {
  const all = brokers.map((_, broker) => connect(broker, 'bob'))
  const fill =
    "for i = ARGV[1], ARGV[1] + 999 do redis.call('ZADD', 'set0', 1e12 + i, ('\\255'):rep(36) .. i) end"
  for (let start = 0; start < ELEMENTS_MAX; start += 1_000) await all[0]!.eval(fill, 0, start)
  await expect(all[0]!.zadd('set0', 0, '')).rejects.toThrow('100001 elements')
  for (const [index, client] of all.entries()) {
    expect((await client.zrangeBuffer(`set${index}`, '0', '-1', 'WITHSCORES')).length).toBe(2 * ELEMENTS_MAX)
    await client.rename(`set${index}`, `set${index + 1}`)
  }
  expect(await all[0]!.zremrangebyrank(`set${BROKER_COUNT}`, 0, -2)).toBe(ELEMENTS_MAX - 1)
}, 60_000)
