import { describe, expect, it, vi } from 'vitest'
import { limitEndpoints } from '../../../../test/support/clients/rate-limit-endpoints.ts'
import { fakeServicePort } from '../../../../test/support/fakes/fake-service-port.ts'
import { httpRequest } from '../../../../test/support/fakes/http-request.ts'
import { LimiterFixture } from '../../../../test/support/fixtures/limiter-fixture.ts'
import { promisesSettled } from '../../../../test/support/runtime/wait.ts'
import { ManualEnvironment } from '../../../base/environment.ts'
import { partitionOfKey, partitionOfRoute } from '../../../state-machine/partition-of-key.ts'
import { type CheckBody, type LimitCheck, parseLimitCheck } from '../checks/limit-check.ts'
import { copyChange } from '../http/domain-requests.ts'
import { rateLimiterManifest } from '../manifest.ts'
import type { LimitRule } from '../rules/limit-rule.ts'
import type { LimiterCommand, LimiterReply } from '../state/limiter-machine.ts'
import { copyDefinitions, startDefinitionCopier } from '../worker/definition-copier.ts'
import { LimitChecker } from './limit-checker.ts'

const domain = 'default'
const HOME = partitionOfKey(domain, 4)
const OTHER = (HOME + 1) % 4
/** One key of each partition, by partition. */
const KEYS = [...'abcd'].sort(
  (a, b) => partitionOfKey(`${domain}/${a}`, 4) - partitionOfKey(`${domain}/${b}`, 4),
)
const API = { name: 'api', limit: 5, window: '1h', match: { user: '*' }, on_error: 'deny' } as const

/** Creates four partitions with a key-partitioned domain, and a broker that leads none of them. */
async function createCluster() {
  const environment = new ManualEnvironment()
  const partitions = KEYS.map((_, partition) => new LimiterFixture({ partition, partitionCount: 4 }))
  /** The partition of each batch of checks. */
  const visited: number[] = []
  const port = fakeServicePort<LimiterCommand, LimiterReply>(
    { environment, batching: rateLimiterManifest.batching, plannedPartitionCount: () => 4 },
    {
      async submit(route, command) {
        const partition = partitionOfRoute(route, 4)
        if (command.kind === 'check') visited.push(partition)
        return partitions[partition]!.isAvailable
          ? partitions[partition]!.request(command)
          : { rejected: 'not-leader' }
      },
    },
  )
  const home = partitions[HOME]!
  const set = (rule: LimitRule) => home.request({ kind: 'set', domain, rule })
  await home.request({ kind: 'partition', domain, isByKey: true, copiedRevision: 0 })
  await set(API)
  await copyDefinitions(port, domain)
  const limits = new LimitChecker(port)
  const check = async (bodies: readonly CheckBody[], name = 'ann') => {
    const checks = bodies.map((body) => parseLimitCheck(body) as LimitCheck)
    const reply = await limits.check(domain, checks, { principal: { ...httpRequest({}).principal, name } })
    return 'results' in reply ? reply.results : []
  }
  const remaining = async () =>
    (await check(KEYS.map((key) => ({ name: 'api', key })))).map((result) =>
      'error' in result ? result.allowed : result.remaining,
    )
  const wait = async (ms: number) => {
    environment.advance(ms)
    await promisesSettled()
  }
  const startCopier = () => startDefinitionCopier(home.machine.partitioning, port, environment)
  return { environment, partitions, home, port, limits, visited, set, check, remaining, wait, startCopier }
}

describe('routing by key', () => {
  it("sends the checks of every endpoint straight to their key's partition", async () => {
    const { limits, visited, remaining } = await createCluster()
    await remaining()
    for (const endpoint of limitEndpoints(limits)) {
      visited.length = 0
      await limitEndpoints(limits)[0]!.reset!(KEYS[OTHER]!)
      expect(await endpoint.check(KEYS[OTHER]!, 2), endpoint.name).toMatchObject({
        allowed: true,
        remaining: 3,
      })
      expect(visited).toEqual([OTHER, OTHER])
    }
  })

  it('follows a redirect if the cached rules give the wrong key', async () => {
    const { port, set, check, remaining } = await createCluster()
    await remaining()
    await set({ ...API, match: { team: '*' } })
    await copyDefinitions(port, domain)
    const results = await check(KEYS.map((team) => ({ descriptor: { user: 'ann', team } })))
    expect(results).toMatchObject(KEYS.map(() => ({ remaining: 3 })))
  })

  it.each([HOME, OTHER])(
    'fails only the keys of partition %i if it is down, also on a new broker',
    async (down) => {
      const { partitions, remaining } = await createCluster()
      partitions[down]!.isAvailable = false
      expect((await remaining()).filter((_, partition) => partition !== down)).toEqual([4, 4, 4])
      expect(await remaining()).toEqual(KEYS.map((_, partition) => (partition === down ? false : 3)))
    },
  )

  it("combines the concurrent checks of one user, and keeps other users' apart", async () => {
    const { environment, visited, check, remaining } = await createCluster()
    await remaining()
    visited.length = 0
    const sent: ReturnType<typeof check>[] = []
    environment.inOneIteration(() => {
      for (const user of ['ann', 'ann', 'bob', 'ann'])
        sent.push(check([{ name: 'api', key: KEYS[OTHER]! }], user))
    })
    const results = await Promise.all(sent)
    expect(results.flat()).toMatchObject([3, 2, 0, 1].map((left) => ({ remaining: left })))
    expect(visited).toEqual([OTHER, OTHER])
  })
})

describe('copying definitions', () => {
  it('reports a partition that missed a change, and completes the change after a failover', async () => {
    const { partitions, home, port, set, remaining, wait, startCopier } = await createCluster()
    await remaining()
    partitions[OTHER]!.isAvailable = false
    await home.request({ kind: 'delete', domain, name: 'api' })
    await set({ ...API, limit: 9 })
    await expect(copyChange(port, domain, 'api')).rejects.toThrow('does not apply to all keys yet')
    home.compactLog()
    home.replaceLeader()
    startCopier()
    await wait(1_000)
    partitions[OTHER]!.isAvailable = true
    await wait(1_000)
    // The usage of the deleted limit is gone.
    expect(await remaining()).toEqual([8, 8, 8, 8])
  })

  it('keeps the usage in the copies when a limit changes after a checkpoint', async () => {
    const { home, port, set, remaining } = await createCluster()
    await remaining()
    home.compactLog()
    home.replaceLeader()
    await set({ ...API, limit: 9 })
    await copyDefinitions(port, domain)
    expect((await remaining())[OTHER]).toBe(7)
  })

  it('ignores a delayed snapshot, also after a failover', async () => {
    const { partitions, home, port } = await createCluster()
    const old = await home.request({ kind: 'snapshot', domain, names: ['api'] })
    await home.request({ kind: 'delete', domain, name: 'api' })
    await copyDefinitions(port, domain)
    const other = partitions[OTHER]!
    other.compactLog()
    other.replaceLeader()
    await other.request({
      kind: 'adopt',
      domain,
      snapshot: (old as Extract<LimiterReply, { snapshot: unknown }>).snapshot,
    })
    expect(await other.request({ kind: 'list', domain, name: null })).toEqual({ limits: [] })
  })

  it('repairs the copies if either side has lost events', async () => {
    const { partitions, home, port, set, remaining, wait, startCopier } = await createCluster()
    for (let count = 0; count < 50; count++) await set({ ...API, name: `more-${count}` })
    await set({ ...API, limit: 9 })
    await copyDefinitions(port, domain)
    home.replaceLeader(1)
    startCopier()
    await wait(1_000)
    partitions[OTHER]!.replaceLeader(Number.POSITIVE_INFINITY)
    await wait(60_000)
    await wait(1_000)
    expect(await remaining()).toEqual([4, 4, 4, 4])
    expect(await partitions[OTHER]!.request({ kind: 'list', domain, name: null })).toHaveProperty(
      'limits.length',
      51,
    )
  })

  it('writes nothing if the copies are current', async () => {
    const { partitions, port } = await createCluster()
    const apply = vi.spyOn(partitions[OTHER]!.machine, 'apply')
    await copyDefinitions(port, domain)
    expect(apply).not.toHaveBeenCalled()
  })

  it('does not end the partitioning by key before the copies are deleted', async () => {
    const { home, port } = await createCluster()
    const copiedRevision = (await copyDefinitions(port, domain)) as number
    await home.request({ kind: 'delete', domain, name: 'api' })
    expect(await home.request({ kind: 'partition', domain, isByKey: false, copiedRevision })).toHaveProperty(
      'notEmpty',
    )
  })
})
