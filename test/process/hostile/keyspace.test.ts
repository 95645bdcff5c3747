import { Redis } from 'ioredis'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { type BrokerProcess, startBroker } from '../../support/brokers/broker-process.ts'
import { freePorts } from '../../support/runtime/free-ports.ts'
import { cpuMsOf, peakMemoryMib } from './secured-broker.ts'

const IS_LINUX = process.platform === 'linux'
const REPEATS = 2
const SAMPLES_MAX = 5
/** Twice the work limit, to allow for cold code and garbage collection. */
const SCRIPT_CPU_MS_MAX = 500
/** The limit counts work, not time. On a slow machine, a script may cost this many times as much as an empty loop. */
const LOOP_MULTIPLE_MAX = 3
const LIMIT_ERROR = /exceeded the (work|memory|stack) limit.*changed nothing/

let broker: BrokerProcess
let attacker: Redis
let bystander: Redis
beforeAll(async () => {
  const [port] = await freePorts(1)
  broker = await startBroker({ settings: { 'resp.listener': `127.0.0.1:${port}` } })
  attacker = new Redis(port!, '127.0.0.1', { retryStrategy: () => null })
  bystander = attacker.duplicate()
  await increment()
})
afterAll(async () => {
  for (const redis of [attacker, bystander]) redis.disconnect()
  expect(await broker.stop()).toBe(0)
})

const increment = async () => Number(await bystander.eval(`return redis.call(('incr'):upper(), 'count')`, 0))

/** Runs scripts on the other connection until `attack` settles, and returns how many completed. */
async function countRepliesDuring(attack: () => Promise<unknown>): Promise<number> {
  const first = await increment()
  let isOver = false
  let count = 0
  const work = async () => {
    while (!isOver) expect(await increment()).toBe(first + ++count)
  }
  await Promise.all([
    attack().finally(() => {
      isOver = true
    }),
    work(),
  ])
  return count
}

async function cpuMsDuring(work: () => Promise<unknown>): Promise<number> {
  const startMs = cpuMsOf(broker.pid)
  await work()
  return cpuMsOf(broker.pid) - startMs
}

/** A script always does the same work, so a higher sample comes from the machine or a full garbage collection. */
async function expectLimitedCpuTime(attack: () => Promise<unknown>): Promise<void> {
  const emptyLoop = () => expect(attacker.eval('while true do end', 0)).rejects.toThrow(LIMIT_ERROR)
  let lowestMultiple = Number.POSITIVE_INFINITY
  for (let count = 0; count < SAMPLES_MAX && lowestMultiple >= LOOP_MULTIPLE_MAX; count++) {
    const cpuMs = await cpuMsDuring(attack)
    if (cpuMs < SCRIPT_CPU_MS_MAX) return
    lowestMultiple = Math.min(lowestMultiple, cpuMs / (await cpuMsDuring(emptyLoop)))
  }
  expect(lowestMultiple).toBeLessThan(LOOP_MULTIPLE_MAX)
}

it.each([
  ['an endless loop', 'while true do end'],
  ['an endless loop that catches errors', 'while true do pcall(function() while true do end end) end'],
  ['endless writes', `for i = 1, math.huge do redis.pcall('SET', 'attack:' .. i, i) end`],
  ['pattern backtracking', `return ('a'):rep(200):find(('a*'):rep(20) .. 'b')`],
  ['a doubling string', `local s = 'x' while true do s = s .. s end`],
  ['an exponential reply', 'local t = {} for i = 1, 60 do t = {t, t} end return t'],
])('stops %s and undoes its writes, while another client goes on', async (_, source) => {
  const attack = () =>
    expect(attacker.eval(`redis.call('SET', 'attack', 1) ${source}`, 0)).rejects.toThrow(LIMIT_ERROR)
  const replyCount = await countRepliesDuring(() => Promise.all(Array.from({ length: REPEATS }, attack)))
  expect(replyCount).toBeGreaterThan(1)
  expect(await attacker.keys('attack*')).toEqual([])
  if (IS_LINUX) await expectLimitedCpuTime(attack)
})

it.runIf(IS_LINUX)('limits the time to encode status replies that consist of line breaks', async () => {
  const attack = () =>
    attacker.eval(
      'local s = {ok = ARGV[1]} return {s, s, s, s, s, s, s, s, s, s, s, s, s, s, s, s}',
      0,
      '\n'.repeat(1e6),
    )
  await expectLimitedCpuTime(() => expect(attack().then(() => {})).rejects.toThrow(LIMIT_ERROR))
})

it('rejects a string of 1 GB, and undoes the writes of its script', async () => {
  await expect(attacker.eval(`redis.call('SET', 'attack', 1) return ('x'):rep(1e9)`, 0)).rejects.toThrow(
    LIMIT_ERROR,
  )
  expect(await bystander.exists('attack')).toBe(0)
})

it.each([
  ['os.exit(1)', "nonexistent global variable 'os'"],
  [`io.open('/etc/passwd')`, "nonexistent global variable 'io'"],
  [`package.loadlib('libc.so.6', 'system')`, "nonexistent global variable 'package'"],
  ['loadstring(string.dump(function() end))()', 'attempt to call a nil value'],
  ['redis.call = nil', 'readonly table'],
  [`rawset(redis, 'call', 0) getmetatable('').__index = {} error('replaced')`, /replaced|readonly table/],
])('keeps the script %s in its sandbox', async (source, error) => {
  const before = await increment()
  await expect(attacker.eval(source, 0)).rejects.toThrow(error)
  expect(await increment()).toBe(before + 1)
})

it('rejects a 100 MB argument without buffering it, and keeps the connection', async () => {
  const peakMib = async () => (IS_LINUX ? await peakMemoryMib(broker.pid) : 0)
  const beforeMib = await peakMib()
  await countRepliesDuring(async () => {
    await expect(attacker.set('large', Buffer.alloc(1e8))).rejects.toThrow(
      'ERR argument too large: 100000000 bytes',
    )
    expect(await attacker.exists('large')).toBe(0)
  })
  expect((await peakMib()) - beforeMib).toBeLessThan(80)
})
