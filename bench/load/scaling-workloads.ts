import assert from 'node:assert/strict'
import type { Millrace } from '../../sdk/javascript/src/node-client.ts'
import { sumBy } from '../../src/base/collections.ts'
import { run } from '../../test/support/runtime/child-process.ts'

/** The brokers of one host, as a client sees them. */
export interface ScalingTarget {
  readonly client: Millrace
  readonly url: string
  readonly bootstrap: string
  readonly processCount: number
}

/** Work whose cost is compared between process counts. The load grows with the number of processes. */
interface ScalingWorkload {
  readonly name: string
  /** The operations of one round for each process. */
  readonly operationCount: number
  /** The length of the warm-up, in rounds. Default: 1. */
  readonly warmUpFactor?: number
  /** Prepares the brokers. Returns a function that runs `count` operations, and throws if a result is wrong. */
  prepare(target: ScalingTarget): Promise<(count: number) => Promise<void>>
}

export const KEYED_DOMAIN = 'keyed'
export const KEY_COUNT = 20_000
/** A limit that allows every check of a benchmark, and refills too slowly to hide a lost one. */
export const GENEROUS_RULE = { limit: 1_000_000, window: '1d' } as const
/** The concurrent callers of the operations that the SDK batches. */
const CALLERS_PER_PROCESS = 512
const QUEUES = Array.from({ length: 32 }, (_, index) => `queue-${index}`)
const TOPIC_PARTITION_COUNT = 32
const RECORD = `${'x'.repeat(100)}\n`
const KCAT_TIMEOUT_MS = 300_000

/** Runs operations 0 to `count` - 1, of which `concurrency` are in progress at a time. */
export async function runConcurrently(
  count: number,
  concurrency: number,
  operation: (index: number, caller: number) => Promise<unknown>,
): Promise<void> {
  let next = 0
  const callers = Array.from({ length: concurrency }, async (_, caller) => {
    while (next < count) await operation(next++, caller)
  })
  await Promise.all(callers)
}

/** Sends a JSON request that the SDK has no method for, and returns the response body. */
export async function request<Body>(method: string, url: string, body?: object): Promise<Body> {
  const content = body && { headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) }
  const response = await fetch(url, { method, ...content })
  const text = await response.text()
  assert(response.ok, `${method} ${url}: ${text}`)
  return JSON.parse(text)
}

/** Creates the limit `api` in a domain that is partitioned by key. */
export async function createKeyedLimit({ client }: ScalingTarget): Promise<void> {
  await client.limits.partitionBy('key', { domain: KEYED_DOMAIN })
  await client.limits.set('api', GENEROUS_RULE, { domain: KEYED_DOMAIN })
}

const locks: ScalingWorkload = {
  name: 'locks',
  operationCount: 1_500,
  warmUpFactor: 4,
  async prepare({ client, processCount }) {
    const tokens = new Map<string, number>()
    const callerCount = 16 * processCount
    return (count) =>
      runConcurrently(count, callerCount, async (index, caller) => {
        const name = `lock-${(index % 50) * callerCount + caller}`
        const { token, release } = await client.locks.acquire(name)
        assert(token > (tokens.get(name) ?? 0), `the fencing token of ${name} did not increase`)
        tokens.set(name, token)
        await release()
      })
  },
}

const limit: ScalingWorkload = {
  name: 'one limit',
  operationCount: 100_000,
  async prepare(target) {
    await createKeyedLimit(target)
    const { limits } = target.client
    const options = { domain: KEYED_DOMAIN, headers: false }
    const check = (index: number) => limits.check('api', `user-${index % KEY_COUNT}`, options)
    const allowedCount = async () => (await limits.get('api', { domain: KEYED_DOMAIN })).counts.allowed
    // A check times out after 1 s. On shared cores, a burst can take longer while the code is still cold.
    await runConcurrently(5_000 * target.processCount, 256, (index) => check(index).catch(() => {}))
    return async (count) => {
      const countBefore = await allowedCount()
      await runConcurrently(count, CALLERS_PER_PROCESS * target.processCount, async (index) => {
        const { allowed, error } = await check(index)
        assert(allowed && error === undefined, `a check failed: ${error}`)
      })
      // A check that the SDK sends again can count twice.
      const counted = (await allowedCount()) - countBefore
      assert(counted >= count && counted < 1.02 * count, `the limit counted ${counted} of ${count} checks`)
    }
  },
}

const counters: ScalingWorkload = {
  name: 'counters',
  operationCount: 50_000,
  async prepare({ client, processCount }) {
    const values = new Array<number>(2_000).fill(0)
    let total = 0
    return async (count) => {
      await runConcurrently(count, CALLERS_PER_PROCESS * processCount, async (index) => {
        const page = index % values.length
        const value = Number(await client.counters.increment('views', `page-${page}`))
        values[page] = Math.max(values[page]!, value)
      })
      total += count
      assert.equal(
        sumBy(values, (value) => value),
        total,
      )
    }
  },
}

const jobs: ScalingWorkload = {
  name: '32 queues',
  operationCount: 4_000,
  warmUpFactor: 2,
  async prepare({ client }) {
    for (const queue of QUEUES) await client.queues.set(queue, { retention_jobs: 0 })
    const unfinished = new Map<number, () => void>()
    let total = 0
    return async (count) => {
      const workers = QUEUES.map((queue) =>
        client.jobs.worker<number>(queue, () => {}, {
          concurrency: 16,
          onOutcome({ payload }) {
            assert(unfinished.has(payload), `job ${payload} ran twice`)
            unfinished.get(payload)!()
            unfinished.delete(payload)
          },
        }),
      )
      // Each queue keeps 16 jobs in progress, whatever the number of processes.
      await runConcurrently(count, 16 * QUEUES.length, async (_, caller) => {
        const payload = total++
        const finished = new Promise<void>((resolve) => unfinished.set(payload, resolve))
        await Promise.all([client.jobs.enqueue(QUEUES[caller % QUEUES.length]!, payload), finished])
      })
      await Promise.all(workers.map((worker) => worker.stop()))
      assert.equal(unfinished.size, 0, 'jobs were lost')
    }
  },
}

/** Runs kcat on the benchmark's topic with the given librdkafka settings. */
function kcat({ bootstrap }: ScalingTarget, flags: string, settings: object, input = Buffer.alloc(0)) {
  const configs = Object.entries(settings).flatMap(([name, value]) => ['-X', `${name}=${value}`])
  const args = ['-b', bootstrap, '-t', 'events', ...flags.split(' '), ...configs]
  return run('kcat', args, { input, timeoutMs: KCAT_TIMEOUT_MS })
}

const produce: ScalingWorkload = {
  name: 'Kafka produce',
  operationCount: 400_000,
  async prepare(target) {
    await request('POST', `${target.url}/v1/topics`, {
      name: 'events',
      partition_count: TOPIC_PARTITION_COUNT,
    })
    // Full batches and random partitions give every process count the same requests.
    const settings = {
      acks: 'all',
      'linger.ms': 100,
      'batch.num.messages': 200,
      'sticky.partitioning.linger.ms': 0,
    }
    return async (count) => {
      await kcat(target, '-P', settings, Buffer.alloc(count * RECORD.length, RECORD))
    }
  },
}

/** Reads the records that `produce` wrote, and thereby checks them. */
const consume: ScalingWorkload = {
  name: 'Kafka consume',
  operationCount: 2 * produce.operationCount,
  prepare: async (target) => async (count) => {
    const settings = {
      'queued.min.messages': 1_000_000,
      'queued.max.messages.kbytes': 500_000,
      'max.partition.fetch.bytes': 32_768,
    }
    const { stdout } = await kcat(target, '-C -e -q -o beginning -f .', settings)
    assert.equal(stdout.length, count)
  },
}

/** The workloads, in the order in which they must run. Each runs twice: once to warm up, once to be measured. */
export const SCALING_WORKLOADS = [locks, limit, counters, jobs, produce, consume]
