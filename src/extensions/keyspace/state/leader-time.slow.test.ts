import { expect, it, vi } from 'vitest'
import { FakeKeyspaceCluster } from '../../../../test/support/fakes/fake-keyspace-cluster.ts'
import { ELEMENTS_MAX } from '../store/limits.ts'
import type { Batch } from './keyspace-command.ts'

/** Is charged about 60 ms, but runs much faster. */
const LONG_SCRIPT = "for i = 1, 60 do redis.call('GET', 'large') end return redis.call('INCR', 'n')"

async function setUp() {
  const cluster = new FakeKeyspaceCluster()
  const client = cluster.connect()
  await client.send('SET large', 'x'.repeat(400_000))
  const run = (script: string, sender = client) => cluster.until(sender.send('EVAL', script, '0'))
  await run('return 1')
  return { cluster, environment: cluster.environment, client, run }
}

it('lets users take turns with long requests, in a quarter of the time, while short ones go on', async () => {
  const { cluster, environment, client } = await setUp()
  const runs: [user: string, atMs: number][] = []
  const replies = ['hog', 'hog', 'hog', 'hog', 'ann', 'bob'].map(async (name) => {
    const reply = await cluster.connect({ name, scope: null }).send('EVAL', LONG_SCRIPT, '0')
    runs.push([name, environment.monotonicMs()])
    return reply
  })
  for (let count = 1; count <= 20; count++)
    expect(await cluster.until(client.send('INCR m'), 1)).toBe(`:${count}`)
  expect(runs).toHaveLength(1)
  expect((await cluster.until(Promise.all(replies))).sort()).toEqual([':1', ':2', ':3', ':4', ':5', ':6'])
  expect(
    runs
      .slice(0, 4)
      .map(([user]) => user)
      .sort(),
  ).toEqual(['ann', 'bob', 'hog', 'hog'])
  for (let index = 1; index < runs.length; index++)
    expect(runs[index]![1] - runs[index - 1]![1]).toBeGreaterThan(200)
})

it.each([
  ['SET other 1', '*1 :2'],
  ['SET watched 1', '*-1'],
])('keeps the watch of a transaction that waits for its turn: %s', async (line, expected) => {
  const { cluster, client, run } = await setUp()
  const other = cluster.connect()
  const sha = (await other.send('SCRIPT LOAD', LONG_SCRIPT)).slice(-40)
  await run(LONG_SCRIPT, other)
  await client.watch('watched')
  const deliver = vi.spyOn(cluster, 'deliver')
  const reply = client.exec(`EVALSHA ${sha} 0`)
  await vi.waitFor(() => expect(deliver.mock.results[0]?.value).toHaveProperty('deferrals'))
  await cluster.until(cluster.connect().send(line), 1)
  expect(await cluster.until(reply)).toBe(expected)
})

it("charges the leader's time to the quota, and holds the user's next expensive request", async () => {
  const { environment, client, run } = await setUp()
  vi.spyOn(client.peer, 'chargeTime').mockImplementation((ms) => (ms > 50 ? 5_000 : 0))
  await run(LONG_SCRIPT)
  const startMs = environment.monotonicMs()
  await run(LONG_SCRIPT)
  expect(environment.monotonicMs() - startMs).toBeGreaterThan(4_900)
})

it('stops a long request by the clock if the machine is slow, but never a short one', async () => {
  const { cluster, client, run } = await setUp()
  let nowMs = 0
  cluster.readClockMs = () => (nowMs += 600)
  expect(await run(LONG_SCRIPT)).toMatch(/work limit \(500 ms.*changed nothing/)
  expect(await cluster.until(client.send('INCR n'))).toBe(':1')
})

it('paces a request that takes far longer than its estimated work', async () => {
  const { cluster, environment, run } = await setUp()
  const script = LONG_SCRIPT.replace('60', '10')
  let nowMs = 0
  cluster.readClockMs = () => (nowMs += 90)
  expect(await run(script)).toBe(':1')
  const startMs = environment.monotonicMs()
  expect(await run(script, cluster.connect())).toBe(':2')
  expect(environment.monotonicMs() - startMs).toBeGreaterThan(250)
})

it('makes a long call of an HTTP route wait for its turn', async () => {
  const { cluster, environment } = await setUp()
  const caller = { name: '', clientHost: '' }
  const call = (count: number, isDeferred = false) => {
    const commands = Array.from({ length: count }, () => ['GET', 'large'])
    return cluster.deliver({ kind: 'call', caller, database: 0, commands, isDeferred })
  }
  const kindOf = (reply: object) => 'kind' in reply && reply.kind
  expect([call(150), call(150), call(1)].map(kindOf)).toEqual(['call', 'call-deferred', 'call'])
  environment.advance(250)
  expect(kindOf(call(150, true))).toBe('call')
})

it('runs no further batch in an iteration of the event loop that has been slow', async () => {
  const { cluster, environment } = await setUp()
  let nowMs = 0
  cluster.readClockMs = () => (nowMs += 60)
  const pipeline = {
    caller: { name: '', clientHost: '' },
    database: 0,
    isResp3: false,
    requests: [['INCR', 'n']],
  }
  const batch: Batch = {
    kind: 'batch',
    sender: '',
    sequence: 1,
    followsFailure: false,
    leaderId: null,
    pipelines: [pipeline],
  }
  const deliver = (sender: string) => cluster.deliver({ ...batch, sender })
  expect(['a', 'b', 'c'].map(deliver)).toMatchObject(
    [[[':1\r\n']], [[':2\r\n']], []].map((replies) => ({ replies })),
  )
  environment.advance(0)
  expect(deliver('c')).toMatchObject({ replies: [[':3\r\n']] })
})

it.each([
  [
    "'ZADD', 'k', i, name",
    "for _, name in ipairs(redis.call('ZRANGE', 'k', 0, -1)) do redis.call('ZREM', 'k', name) end",
  ],
  [
    "'HSET', 'k', name, i",
    "for _, name in ipairs(redis.call('HKEYS', 'k')) do redis.call('HDEL', 'k', name) end",
  ],
  ["'SADD', 'k', name", "while redis.call('SPOP', 'k') do end"],
  ["'LPUSH', 'k', name", "while redis.call('LPOP', 'k') do end"],
])('lets one script read and delete 25,000 elements of %s', async (add, drain) => {
  const { run } = await setUp()
  await run(`for i = 1, 25000 do local name = 'member:' .. i redis.call(${add}) end`)
  expect(
    await run(`local before = redis.call('EXISTS', 'k') ${drain} return {before, redis.call('EXISTS', 'k')}`),
  ).toBe('*2 :1 :0')
})

it('lets one script unpack and remove a full sorted set, as a rate limiter does after a pause', async () => {
  const { cluster, client, run } = await setUp()
  const pairs = Array.from({ length: ELEMENTS_MAX }, (_, index) => [
    `${index}`,
    `\x10${`${index}`.padEnd(16)}\x01\0\0\0`,
  ])
  for (let start = 0; start < ELEMENTS_MAX; start += 5_000)
    await cluster.until(client.send('ZADD k', ...pairs.slice(start, start + 5_000).flat()))
  const script = `local sum = 0
    for _, grant in ipairs(redis.call('ZRANGEBYSCORE', 'k', 0, 1e9)) do
      local _, count = struct.unpack('Bc0I', grant) sum = sum + count
    end
    return {sum, redis.call('ZREMRANGEBYSCORE', 'k', 0, 1e9)}`
  expect(await run(script)).toBe(`*2 :${ELEMENTS_MAX} :${ELEMENTS_MAX}`)
})
