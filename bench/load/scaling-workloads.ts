import assert from 'node:assert/strict'
import type { Millrace } from '../../sdk/javascript/src/node-client.ts'
import { groupBy, sumBy } from '../../src/base/collections.ts'
import { partitionOfKey } from '../../src/state-machine/partition-of-key.ts'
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
  /**
   * Prepares the brokers. Returns a function that runs `count` operations, and throws if a result is wrong. A round
   * of large batches has too few requests for V8 to optimize their code, so such a workload first sends
   * `smallRequestCount` small ones.
   */
  prepare(target: ScalingTarget, smallRequestCount: number): Promise<(count: number) => Promise<void>>
}

export const KEYED_DOMAIN = 'keyed'
export const KEY_COUNT = 20_000
/** A limit that allows every check of a benchmark, and refills too slowly to hide a lost one. */
export const GENEROUS_RULE = { limit: 1_000_000, window: '1d' } as const
/** The concurrent callers of the operations that the SDK batches. */
const CALLERS_PER_PROCESS = 512
/** The callers, and thus the operations per request, while a process warms up. */
const WARM_UP_CALLERS = 4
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

interface RoutingMap {
  readonly brokers: readonly { readonly id: number; readonly url: string }[]
  readonly services: Readonly<Record<string, readonly number[]>>
}

/** Returns each broker's URL, and which of the keys of a service's domain or namespace it leads. */
export async function keysByLeader(target: ScalingTarget, service: string, prefix: string, keyCount: number) {
  const { brokers, services } = await request<RoutingMap>('GET', `${target.url}/v1/routing`)
  const leaders = services[service]!
  const groups = groupBy(
    Array.from({ length: keyCount }, (_, index) => `user-${index}`),
    (key) => leaders[partitionOfKey(`${prefix}/${key}`, leaders.length)],
  )
  assert.equal(groups.size, target.processCount, `not every process leads a partition of ${service}`)
  return [...groups].map(([leader, keys]) => ({
    url: brokers.find(({ id }) => id === leader)?.url ?? target.url,
    keys,
  }))
}

/**
 * Runs about `count` operations, equally many on each key, and returns their number. Each leader has its own
 * callers, so that it receives the same batches as a single process. Shared callers would send batches a third as
 * long, because the SDK has two requests in flight per leader and collects a third.
 */
async function runPerLeader(
  leaders: readonly { readonly keys: readonly string[] }[],
  count: number,
  callersPerLeader: number,
  operation: (key: string) => Promise<unknown>,
): Promise<number> {
  const countPerKey = count / sumBy(leaders, ({ keys }) => keys.length)
  const runs = leaders.map(async ({ keys }) => {
    const share = Math.round(countPerKey * keys.length)
    await runConcurrently(share, callersPerLeader, (index) => operation(keys[index % keys.length]!))
    return share
  })
  return sumBy(await Promise.all(runs), (share) => share)
}

/** Creates the limit `api` in a domain that is partitioned by key. */
export async function createKeyedLimit({ client }: ScalingTarget): Promise<void> {
  await client.limits.partitionBy('key', { domain: KEYED_DOMAIN })
  await client.limits.set('api', GENEROUS_RULE, { domain: KEYED_DOMAIN })
}

const locks: ScalingWorkload = {
  name: 'locks',
  operationCount: 1_500,
  warmUpFactor: 5,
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
  async prepare(target, smallRequestCount) {
    await createKeyedLimit(target)
    const { limits } = target.client
    const options = { domain: KEYED_DOMAIN, headers: false }
    const check = (key: string) => limits.check('api', key, options)
    const allowedCount = async () => (await limits.get('api', { domain: KEYED_DOMAIN })).counts.allowed
    const leaders = await keysByLeader(target, 'rate-limiter', KEYED_DOMAIN, KEY_COUNT)
    // A check times out after 1 s. On shared cores, it can take longer while the code is still cold.
    await runPerLeader(leaders, smallRequestCount * WARM_UP_CALLERS, WARM_UP_CALLERS, (key) =>
      check(key).catch(() => {}),
    )
    return async (count) => {
      const countBefore = await allowedCount()
      const sent = await runPerLeader(leaders, count, CALLERS_PER_PROCESS, async (key) => {
        const { allowed, error } = await check(key)
        assert(allowed && error === undefined, `a check failed: ${error}`)
      })
      // A check that the SDK sends again can count twice.
      const counted = (await allowedCount()) - countBefore
      assert(counted >= sent && counted < 1.02 * sent, `the limit counted ${counted} of ${sent} checks`)
    }
  },
}

const counters: ScalingWorkload = {
  name: 'counters',
  operationCount: 50_000,
  async prepare(target, smallRequestCount) {
    const values = new Map<string, number>()
    const increment = async (name: string) => {
      const value = Number(await target.client.counters.increment('views', name))
      values.set(name, Math.max(values.get(name) ?? 0, value))
    }
    // The first increment creates the service's partitions.
    await increment('first')
    const leaders = await keysByLeader(target, 'counters', 'views', 2_000)
    let total =
      1 + (await runPerLeader(leaders, smallRequestCount * WARM_UP_CALLERS, WARM_UP_CALLERS, increment))
    return async (count) => {
      total += await runPerLeader(leaders, count, CALLERS_PER_PROCESS, increment)
      assert.equal(
        sumBy([...values.values()], (value) => value),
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
    for (const queue of QUEUES) await client.queues.set(queue, { retentionJobs: 0 })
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

/** Runs kcat with the given librdkafka settings. */
function kcat({ bootstrap }: ScalingTarget, flags: string, settings: object, input = Buffer.alloc(0)) {
  const configs = Object.entries(settings).flatMap(([name, value]) => ['-X', `${name}=${value}`])
  const args = ['-b', bootstrap, ...flags.split(' '), ...configs]
  return run('kcat', args, { input, timeoutMs: KCAT_TIMEOUT_MS })
}

const produce: ScalingWorkload = {
  name: 'Kafka produce',
  operationCount: 400_000,
  async prepare(target, smallRequestCount) {
    for (const name of ['events', 'warm-up'])
      await request('POST', `${target.url}/v1/topics`, { name, partition_count: TOPIC_PARTITION_COUNT })
    // Full batches and random partitions give every process count the same requests.
    const settings = {
      acks: 'all',
      'linger.ms': 100,
      'batch.num.messages': 200,
      'sticky.partitioning.linger.ms': 0,
    }
    const records = (count: number) => Buffer.alloc(count * RECORD.length, RECORD)
    await kcat(target, '-P -t warm-up', { ...settings, 'batch.num.messages': 1 }, records(smallRequestCount))
    return async (count) => {
      await kcat(target, '-P -t events', settings, records(count))
    }
  },
}

/** Reads the records that `produce` wrote, and thereby checks them. */
const consume: ScalingWorkload = {
  name: 'Kafka consume',
  operationCount: 2 * produce.operationCount,
  async prepare(target) {
    const read = (topic: string, partitionBytes: number) =>
      kcat(target, `-C -t ${topic} -e -q -o beginning -f .`, {
        'queued.min.messages': 1_000_000,
        'queued.max.messages.kbytes': 500_000,
        'max.partition.fetch.bytes': partitionBytes,
      })
    // Each response holds one batch.
    await read('warm-up', 1)
    return async (count) => assert.equal((await read('events', 32_768)).stdout.length, count)
  },
}

/** The workloads, in the order in which they must run. Each runs twice: once to warm up, once to be measured. */
export const SCALING_WORKLOADS = [locks, limit, counters, jobs, produce, consume]
