import { RateLimiterRedis } from 'rate-limiter-flexible'
import { afterAll, beforeAll, describe, expect, it, type TestContext, vi } from 'vitest'
import { DownloadError, fetchFromPypi } from '../../support/clients/client-generator.ts'
import { clientProgram, findPythonWith } from '../../support/clients/external-clients.ts'
import { uniqueName } from '../../support/data/unique-names.ts'
import { runJson } from '../../support/runtime/child-process.ts'
import { type Clients, Deployment, REDIS_PORT } from './deployments.ts'
import { LIMITERS, type Limiter, type Rule } from './limiters.ts'
import { type Lease, LOCKS, type LockLibrary } from './locks.ts'
import { PYTHON_PACKAGES } from './python-packages.ts'

const python = findPythonWith('pip', 'python3-pip')
const PACKAGES = PYTHON_PACKAGES.limits
const HOUR_MS = 3_600_000
const SHORT_TTL_MS = 1_000
/** Servers and libraries round their clocks to milliseconds. */
const ROUNDING_MS = 2
const POLLING = { timeout: 30_000, interval: 25 }

// Most tests wait for a key to expire, so they all run at once.
vi.setConfig({ maxConcurrency: 32 })

/** Creates a limiter in each instance, all for one new key. */
async function createLimiters(
  name: string,
  instances: readonly Clients[],
  rule: Omit<Rule, 'key'>,
  { onTestFinished }: TestContext,
): Promise<Limiter[]> {
  const key = uniqueName('limit')
  const limiters = await Promise.all(instances.map((clients) => LIMITERS[name]!(clients, { key, ...rule })))
  onTestFinished(async () => void (await Promise.all(limiters.map((limiter) => limiter.close()))))
  return limiters
}

/** Sends concurrent requests, spread over the limiters, and returns how many were allowed. */
async function countAllowed(limiters: readonly Limiter[], requestCount: number): Promise<number> {
  const hits = Array.from({ length: requestCount }, (_, index) => limiters[index % limiters.length]!.hit())
  return (await Promise.all(hits)).filter(Boolean).length
}

/** Tries to acquire a lock twice from each instance, all at once, and returns the granted leases. */
async function compete(library: LockLibrary, instances: readonly Clients[], key: string): Promise<Lease[]> {
  const attempts = [...instances, ...instances].map((clients) => library.tryAcquire(clients, key, HOUR_MS))
  return (await Promise.all(attempts)).filter((lease) => lease !== null)
}

function deploy(brokerCount: number): Deployment {
  const deployment = new Deployment()
  beforeAll(() => deployment.start(brokerCount))
  afterAll(() => deployment.stop())
  return deployment
}

describe.each([
  ['one broker', 1],
  ['three brokers', 3],
])('Redis libraries on %s', (_, brokerCount) => {
  const { instances } = deploy(brokerCount)

  describe.concurrent.each(Object.keys(LIMITERS))('%s', (name) => {
    it('allows exactly the limit among competing instances', async (context) => {
      const limiters = await createLimiters(name, instances, { limit: 10, windowMs: HOUR_MS }, context)
      expect(await countAllowed(limiters, 24)).toBe(10)
    })

    it('allows requests again after the window, and not before', async (context) => {
      const limiters = await createLimiters(name, instances, { limit: 1, windowMs: SHORT_TTL_MS }, context)
      const startMs = performance.now()
      expect(await limiters[0]!.hit()).toBe(true)
      await vi.waitUntil(() => limiters[1]!.hit(), POLLING)
      expect(performance.now() - startMs).toBeGreaterThan(SHORT_TTL_MS - ROUNDING_MS)
    })
  })

  describe.concurrent.each(Object.entries(LOCKS))('%s', (_, library) => {
    it('admits no extra holder, and extends and releases a lock', async () => {
      const key = uniqueName('lock')
      for (let round = 0; round < 3; round++) {
        const leases = await compete(library, instances, key)
        expect(leases).toHaveLength(library.holdersMax)
        for (const lease of leases) await lease.extend()
        expect(await compete(library, instances, key)).toEqual([])
        for (const lease of leases) await lease.release()
      }
    })

    it('frees an abandoned lock after its lease, and not before', async () => {
      const key = uniqueName('lock')
      const startMs = performance.now()
      for (const clients of instances.slice(0, library.holdersMax + 1))
        await vi.waitUntil(() => library.tryAcquire(clients, key, SHORT_TTL_MS), POLLING)
      expect(performance.now() - startMs).toBeGreaterThan(SHORT_TTL_MS - ROUNDING_MS)
    })
  })

  it.concurrent.each(['ioredis', 'nodeRedis'] as const)(
    'runs the transactions of rate-limiter-flexible with %s',
    async (client) => {
      const options = { useRedisPackage: client === 'nodeRedis', points: 5, duration: 0 }
      const [writer, reader] = instances.map(
        (clients) => new RateLimiterRedis({ storeClient: clients[client], ...options }),
      )
      const key = uniqueName('limit')
      await writer!.penalty(key, 3)
      await writer!.reward(key, 1)
      expect(await reader!.get(key)).toMatchObject({ consumedPoints: 2, msBeforeNext: -1 })
      await writer!.block(key, HOUR_MS / 1_000)
      expect((await reader!.get(key))!.msBeforeNext / HOUR_MS).toBeCloseTo(1, 1)
      await expect(reader!.consume(key)).rejects.toMatchObject({ remainingPoints: 0 })
      expect(await writer!.delete(key)).toBe(true)
      expect(await reader!.get(key)).toBeNull()
    },
  )

  it.skipIf(python.missing).concurrent(`runs limits and redis-py, with ${python.title}`, async ({ skip }) => {
    const command = python.command ?? 'python3'
    const modules = await fetchFromPypi(PACKAGES.join('-'), PACKAGES, command).catch((error: unknown) => {
      if (error instanceof DownloadError) skip(error.message)
      throw error
    })
    const args = [clientProgram('redis-libraries.py'), ...instances.map(({ url }) => url)]
    const environment = { PYTHONPATH: modules, PYTHONDONTWRITEBYTECODE: '1' }
    const [results] = await runJson(command, args, { environment })
    const strategy = { allowed: 10, remaining: 0, afterClear: 7, afterReset: 10, waitedForWindow: true }
    expect(results).toEqual({
      'fixed-window': strategy,
      'moving-window': strategy,
      'sliding-window-counter': strategy,
      lock: { total: 12, waitedForLease: true, staleRelease: 'LockNotOwnedError', extendedHours: 2 },
      pipeline: { replies: [1, true, 42, '42'], aborted: 'ResponseError', afterAbort: '42', total: 12 },
    })
  })
})

describe.skipIf(REDIS_PORT !== undefined)('Redis libraries during a failover', () => {
  const deployment = deploy(3)

  it('keep their counts and locks, and report no error', async (context) => {
    await deployment.instances[0]!.ioredis.set('creates-the-topic', 1)
    const leaderIndex = await deployment.leaderIndex()
    const survivors = deployment.instances.filter((_, index) => index !== leaderIndex)
    const limiterChecks = Object.keys(LIMITERS).map(async (name) => {
      const limiters = await createLimiters(name, survivors, { limit: 10, windowMs: HOUR_MS }, context)
      expect(await countAllowed(limiters, 6), name).toBe(6)
      return async () => expect(await countAllowed(limiters, 10), name).toBe(4)
    })
    const lockChecks = Object.entries(LOCKS).map(async ([name, library]) => {
      const leases = await compete(library, survivors, name)
      return async () => {
        expect(await compete(library, survivors, name), name).toEqual([])
        for (const lease of leases) await lease.extend().then(lease.release)
        expect(await compete(library, survivors, name), name).toHaveLength(library.holdersMax)
      }
    })
    const checks = await Promise.all([...limiterChecks, ...lockChecks])
    await deployment.kill(leaderIndex)
    await Promise.all(checks.map((check) => check()))
  })
})
