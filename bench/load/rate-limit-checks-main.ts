import { createRequire } from 'node:module'
import { join } from 'node:path'
import { Millrace } from '../../sdk/javascript/src/node-client.ts'
import { createLimiter } from '../../src/index.ts'
import { percentile } from '../../test/support/checkers/statistics.ts'
import { httpLength, measureClosedLoop, openConnection } from './closed-loop.ts'

/** A rate limit benchmark, passed to this program as a JSON argument. */
export type ChecksTask = { readonly seconds: number } & (
  | { readonly kind: 'in-process'; readonly keys: number }
  /** In-memory rate-limiter-flexible, installed in `directory`. */
  | { readonly kind: 'reference-in-process'; readonly keys: number; readonly directory: string }
  /** Remote checks with a fixed number in flight. */
  | { readonly kind: 'asked'; readonly concurrency: number; readonly url: string }
  | {
      readonly kind: 'reference-remote'
      readonly concurrency: number
      readonly directory: string
      readonly redisPort: number
      readonly isPipelined: boolean
    }
  /** HTTP requests of `checks` checks each, one in flight per connection. */
  | { readonly kind: 'http'; readonly connections: number; readonly port: number; readonly checks: number }
  /** CL.THROTTLE over RESP, one in flight per connection. */
  | { readonly kind: 'resp'; readonly connections: number; readonly port: number }
)

export interface ChecksOutcome {
  readonly checksPerSecond: number
  /** Latency of one check, or of one batched request. */
  readonly p99Ms: number
  /** Memory per key, excluding the key string. Only for `in-process`. */
  readonly bytesPerKey?: number
}

const KEYS = 10_000
const WARM_UP_MS = 1_000
/** Checks between two clock reads. */
const SLICE = 4_096
const SAMPLES = 50_000
const POINTS = 1_000_000_000
/** A prime stride, which visits all keys in a non-sequential order. */
const STEP = 7_919

const task = JSON.parse(process.argv[2]!) as ChecksTask

function keysOf(count: number): string[] {
  return Array.from({ length: count }, (_none, index) => `user:${index}`)
}

function usedBytes(): number {
  global.gc?.()
  const { heapUsed, arrayBuffers } = process.memoryUsage()
  return heapUsed + arrayBuffers
}

/** Measures throughput and latency of `checkAll` while cycling through the keys. */
async function measureKeys(
  keys: readonly string[],
  checkAll: (next: () => string, count: number) => unknown,
): Promise<ChecksOutcome> {
  let at = 0
  const next = (): string => {
    at = (at + STEP) % keys.length
    return keys[at]!
  }
  const runFor = async (ms: number): Promise<number> => {
    const startMs = performance.now()
    let nowMs = startMs
    let count = 0
    for (; nowMs - startMs < ms; nowMs = performance.now()) {
      await checkAll(next, SLICE)
      count += SLICE
    }
    return (count / (nowMs - startMs)) * 1000
  }
  await runFor(WARM_UP_MS)
  const checksPerSecond = await runFor(task.seconds * 1000)
  const timesMs: number[] = []
  while (timesMs.length < SAMPLES) {
    const startMs = performance.now()
    await checkAll(next, 1)
    timesMs.push(performance.now() - startMs)
  }
  return { checksPerSecond, p99Ms: percentile(timesMs, 0.99) }
}

/** Runs a closed-loop load in which each request carries `checks` checks. */
async function measureChecks(
  concurrency: number,
  checks: number,
  send: (client: number, iteration: number) => Promise<unknown>,
): Promise<ChecksOutcome> {
  const { responsesPerSecond, p99Ms } = await measureClosedLoop(task.seconds, concurrency, send)
  return { checksPerSecond: responsesPerSecond * checks, p99Ms }
}

function keyOf(client: number, iteration: number): string {
  return `user:${(client * STEP + iteration) % KEYS}`
}

const HTTP_HEAD = `POST /v1/limit-checks HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Type: application/json\r\nContent-Length: `

/** Validates a CL.THROTTLE reply (five integers) and returns its length. */
function throttleLength(prefix: string): number {
  const response = /^\*5\r\n(?::-?\d+\r\n){5}$/.exec(prefix)
  if (response === null) throw new Error(prefix)
  return response[0].length
}

async function measureResp(connections: number, port: number): Promise<ChecksOutcome> {
  const open = Array.from({ length: connections }, () => openConnection(port, throttleLength))
  const senders = await Promise.all(open)
  return await measureChecks(connections, 1, (client, iteration) => {
    const key = keyOf(client, iteration)
    const words = ['CL.THROTTLE', key, '1000000', '1000000', '60']
    return senders[client]!(`*5\r\n${words.map((word) => `$${word.length}\r\n${word}\r\n`).join('')}`)
  })
}

async function measureHttp(connections: number, port: number, checks: number): Promise<ChecksOutcome> {
  const open = await Promise.all(Array.from({ length: connections }, () => openConnection(port, httpLength)))
  const checkJson = (client: number, iteration: number) =>
    `{"name":"all","key":"${keyOf(client, iteration)}"}`
  return await measureChecks(connections, checks, (client, iteration) => {
    const all = Array.from({ length: checks }, (_none, index) =>
      checkJson(client, iteration * checks + index),
    )
    const body = checks === 1 ? all[0]! : `[${all.join()}]`
    return open[client]!(`${HTTP_HEAD}${body.length}\r\n\r\n${body}`)
  })
}

interface ReferenceLimiter {
  consume(key: string): Promise<unknown>
}

/** Returns a `require` for the packages installed in `directory`. */
function requireFrom(directory: string): NodeRequire {
  return createRequire(join(directory, 'package.json'))
}

async function measure(): Promise<ChecksOutcome> {
  switch (task.kind) {
    case 'in-process': {
      const keys = keysOf(task.keys)
      const before = usedBytes()
      const limiter = createLimiter({ limit: POINTS, window: '1h', keys: task.keys })
      for (const key of keys) limiter.check(key)
      const bytesPerKey = (usedBytes() - before) / task.keys
      const measured = await measureKeys(keys, (next, count) => {
        for (let index = 0; index < count; index++) limiter.check(next())
      })
      return { ...measured, bytesPerKey }
    }
    case 'reference-in-process': {
      const { RateLimiterMemory } = requireFrom(task.directory)('rate-limiter-flexible')
      const limiter: ReferenceLimiter = new RateLimiterMemory({ points: POINTS, duration: 3_600 })
      const keys = keysOf(task.keys)
      for (const key of keys) await limiter.consume(key)
      return await measureKeys(keys, async (next, count) => {
        for (let index = 0; index < count; index++) await limiter.consume(next())
      })
    }
    case 'asked': {
      const millrace = new Millrace(task.url)
      const outcome = await measureChecks(task.concurrency, 1, async (client, iteration) => {
        const { error } = await millrace.limits.check('all', keyOf(client, iteration), { headers: false })
        if (error !== undefined) throw new Error(error)
      })
      await millrace.close()
      return outcome
    }
    case 'reference-remote': {
      const load = requireFrom(task.directory)
      const { Redis } = load('ioredis')
      const storeClient = new Redis({ port: task.redisPort, enableAutoPipelining: task.isPipelined })
      const { RateLimiterRedis } = load('rate-limiter-flexible')
      const limiter: ReferenceLimiter = new RateLimiterRedis({ storeClient, points: POINTS, duration: 3_600 })
      return await measureChecks(task.concurrency, 1, (client, iteration) =>
        limiter.consume(keyOf(client, iteration)),
      )
    }
    case 'http':
      return await measureHttp(task.connections, task.port, task.checks)
    case 'resp':
      return await measureResp(task.connections, task.port)
  }
}

console.log(JSON.stringify(await measure()))
process.exit(0)
