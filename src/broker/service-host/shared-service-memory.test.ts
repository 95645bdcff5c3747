import { describe, expect, it } from 'vitest'
import { sumBy } from '../../base/collections.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import type { MemoryAccount } from '../../base/memory-pool.ts'
import { MemoryBudget } from '../../state-machine/service/memory-budget.ts'
import { RELEASE_FEATURE } from '../metadata/features.ts'
import { serviceTopic } from '../metadata/internal-topics.ts'
import { BrokerOptions } from '../options/broker-options.ts'
import { NO_DYNAMIC_CONFIGS } from '../options/resolved-option.ts'
import { SERVICE_MEMORY_FIXED_BYTES } from '../options/service-options.ts'
import { PeerRequestError } from '../peers/peer-requests.ts'
import { SharedServiceMemory } from './shared-service-memory.ts'

const MB = 1_000_000
const TOTAL = 100 * MB
const SERVICES = ['a', 'b', 'c', 'unused']
const FRACTIONS = new Map(SERVICES.map((name) => [name, 1 / SERVICES.length]))

/** Brokers that each have a replica of the only partition of the services a, b and c. */
function createCluster(brokerCount = 1, settings: Record<string, string> = {}) {
  const ids = Array.from({ length: brokerCount }, (_, id) => id)
  const brokers = new Map(ids.map((id) => [id, { id, epoch: 0, isFenced: false }]))
  const partitions = [{ index: 0, replicas: ids, voters: [] }]
  const topics = new Map(SERVICES.slice(0, -1).map((name) => [serviceTopic(name), { partitions }]))
  const handlers = new Map<number, (body: unknown, from: number) => unknown>()
  const environment = new ManualEnvironment()
  const levels = new Map([[RELEASE_FEATURE, 2]])
  const configs = new Map<string, ReadonlyMap<string, string>>()
  const brokerConfigs = (id: string) => configs.get(id) ?? new Map<string, string>()
  const network = { isDown: false, requestCount: 0 }

  function start(nodeId: number, serviceMemoryBytes = TOTAL, userPercent = 100) {
    brokers.get(nodeId)!.epoch++
    const isLoaded = new Map<string, boolean>()
    const hostOf = (name: string) => ({
      partitions: { isLeaderFor: () => isLoaded.has(name), isLoaded: () => isLoaded.get(name) === true },
    })
    const peers = {
      serve: (_name: string, _schema: unknown, handler: () => unknown) => handlers.set(nodeId, handler),
      async request(id: number, _name: string, body: unknown) {
        network.requestCount++
        if (network.isDown || !handlers.has(id)) throw new PeerRequestError('unreachable', '')
        return handlers.get(id)!(body, nodeId)
      },
    }
    const memory = new SharedServiceMemory({
      options: BrokerOptions.from(settings),
      metadata: {
        image: { nodeId, brokers, topics, levels, brokerConfigs, dynamicConfigs: NO_DYNAMIC_CONFIGS },
        subscribe() {},
      },
      localTopics: { ageMsOf: () => Number.POSITIVE_INFINITY },
      hosts: new Map(SERVICES.map((name) => [name, hostOf(name)])),
      fractions: () => FRACTIONS,
      member: { peers },
      environment,
      serviceMemoryBytes,
    } as never)
    memory.reports.task.start()
    /** Loads a service's partition with `storedBytes` of state. */
    const lead = (service: string, storedBytes = 0, finishesLoading = true) => {
      isLoaded.set(service, false)
      const pools = new MemoryBudget(service, undefined, {
        totalBytes: () => memory.budget.totalBytes,
        fraction: () => FRACTIONS.get(service)!,
        userPercent: () => userPercent,
        resourcePercent: () => 80,
        lenderFor: (partition) => memory.open(service, partition),
      }).open()
      const account = pools.state.of('ann')
      account.add(storedBytes)
      isLoaded.set(service, finishesLoading)
      return Object.assign(account, { pools })
    }
    const stop = () => {
      memory.reports.task.close()
      handlers.delete(nodeId)
    }
    return { memory, lead, stop }
  }

  async function tick() {
    for (let round = 0; round < 2; round++) {
      environment.advance(1_000)
      await new Promise(setImmediate)
    }
  }
  return { brokers, levels, configs, network, start, tick }
}

/** Adds to the accounts in turn until none has memory left, and returns what they hold in total. */
function fill(...accounts: MemoryAccount[]): number {
  const step = MB / 10
  while (accounts.some((account) => account.fits(step)))
    for (const account of accounts) if (account.fits(step)) account.add(step)
  return sumBy(accounts, ({ usedBytes }) => usedBytes)
}

function startAlone(settings: Record<string, string> = {}, userPercent = 100) {
  const cluster = createCluster(1, settings)
  const broker = cluster.start(0, TOTAL, userPercent)
  return { ...cluster, ...broker, a: broker.lead('a'), b: broker.lead('b'), c: broker.lead('c') }
}

describe('on one broker', () => {
  it('lends most of the budget to one partition, and takes it back after a deletion', () => {
    const { a, b } = startAlone()
    expect(fill(a)).toBeGreaterThan(0.8 * TOTAL)
    a.clear()
    expect(fill(b)).toBeGreaterThan(0.8 * TOTAL)
  })

  it('keeps headroom for every other service, however much that one holds', () => {
    const { a, b, c } = startAlone()
    b.add(20 * MB)
    fill(a)
    expect(b.freeBytes).toBeGreaterThan(MB)
    expect(c.freeBytes).toBeGreaterThan(MB)
    expect(fill(a, b, c)).toBeLessThan(0.9 * TOTAL)
  })

  it('takes no headroom from other services for a charge that is rolled back', () => {
    const { a, b } = startAlone()
    b.add(20 * MB)
    const filledBytes = fill(a)
    const { freeBytes } = b
    a.add(16 * MB)
    a.add(-16 * MB)
    expect([fill(a), b.freeBytes]).toEqual([filledBytes, expect.closeTo(freeBytes, -5)])
  })

  it('keeps memory for stored responses while the state is above a small budget', () => {
    const { pools } = createCluster()
      .start(0, 2 * MB)
      .lead('a', 10 * MB)
    expect(pools.responses.freeBytes).toBe((0.15 * 2 * MB) / SERVICES.length)
  })

  it('lets existing state grow after other services have borrowed its share', () => {
    const { a, b } = startAlone({}, 50)
    const queue = b.resource('queue')
    queue.add(20 * MB)
    a.pools.state.add(a.pools.state.freeBytes)
    fill(queue)
    expect(queue.fits(MB / 10)).toBe(false)
    expect(queue.canGrow(MB / 2)).toBe(true)
    while (queue.canGrow(MB / 10)) queue.add(MB / 10)
    expect(b.pools.state.of('bob').fits(10_000)).toBe(true)
  })

  it.each([100, 50])(
    'opens the headroom to a large resource, but not all of it (user share: %i)',
    (percent) => {
      const { a, b } = startAlone({}, percent)
      const limit = b.resource('domain').resource('limit')
      limit.add(20 * MB)
      a.pools.state.add(a.pools.state.freeBytes)
      expect(fill(limit)).toBeGreaterThan(20.5 * MB)
      expect(
        b.pools.state
          .of('bob')
          .resource('other')
          .fits(MB / 4),
      ).toBe(true)
    },
  )

  it("does not stop a user's writes while another user fills a different service", () => {
    const { a, b } = startAlone({}, 50)
    b.add(30 * MB)
    fill(a.pools.state.of('bob'))
    expect(b.fits(5 * MB)).toBe(true)
  })

  it('lends nothing to fencing tokens, which are never deleted', () => {
    const { a } = startAlone()
    expect(fill(a.pools.fences.of('ann'))).toBeLessThan(MB)
  })

  it('does not resize buffers when memory is borrowed', () => {
    const { a, b } = startAlone()
    const before = b.pools.output.capacityBytes
    fill(a)
    expect([before, b.pools.output.capacityBytes]).toEqual([3.75 * MB, 3.75 * MB])
  })

  it('lets state that exceeds a smaller budget grow, but accepts no more of it, also after reloads', () => {
    const { lead, c } = startAlone()
    lead('b', 30 * MB)
    for (let load = 0; load < 3; load++) {
      const a = lead('a', 200 * MB)
      expect([a.fits(1_000), a.resource('new').fits(1_000), a.canGrow(10 * MB)]).toEqual([false, false, true])
    }
    expect(c.fits(MB)).toBe(true)
  })

  it('gives each service exactly its slice if the operator has set weights', () => {
    const { a, b, memory } = startAlone({
      'service.memory.weights': 'a:10',
      'service.memory.bytes': `${TOTAL}`,
    })
    fill(a)
    expect([a, b].map(({ pools }) => pools.state.capacityBytes)).toEqual([17 * MB, 17 * MB])
    expect([...memory.usage()]).toEqual([])
  })

  it('does not shrink the slices of a config that sets only weights', () => {
    const { memory } = startAlone({ 'service.memory.weights': 'a:10' })
    expect(memory.budget.totalBytes).toBe(SERVICE_MEMORY_FIXED_BYTES)
  })
})

describe('in a cluster', () => {
  async function startThree(...budgets: number[]) {
    const cluster = createCluster(3)
    const nodes = [0, 1, 2].map((id) => cluster.start(id, budgets[id]))
    const [a, b, c] = nodes.map(({ lead }, id) => lead(SERVICES[id]!))
    await cluster.tick()
    return { ...cluster, nodes, a: a!, b: b!, c: c! }
  }

  it('accepts no more on three leaders than one broker can load', async () => {
    const { a, b, c } = await startThree()
    expect(fill(a, b, c)).toBeGreaterThan(0.8 * TOTAL)
    expect(fill(a, b, c)).toBeLessThan(0.92 * TOTAL)
  })

  it('accepts a burst on one leader without waiting for the others', async () => {
    const { a } = await startThree()
    expect(fill(a)).toBeGreaterThan(0.8 * TOTAL)
  })

  it('stays within the budget while reports are lost, and borrows again afterwards', async () => {
    const { a, b, c, network, tick } = await startThree()
    network.isDown = true
    for (const account of [a, b, c]) account.add(3 * MB)
    await tick()
    expect(fill(a, b, c)).toBeLessThan(TOTAL)
    for (const account of [b, c]) account.clear()
    network.isDown = false
    await tick()
    expect(fill(a)).toBeGreaterThan(0.8 * TOTAL)
  })

  it('keeps the memory of a partition free while it has no leader or is loading', async () => {
    const { a, b, nodes, tick, brokers } = await startThree()
    a.add(70 * MB)
    await tick()
    nodes[0]!.stop()
    brokers.get(0)!.isFenced = true
    await tick()
    expect(b.freeBytes).toBeLessThan(15 * MB)
    nodes[1]!.lead('a', MB, false)
    await tick()
    expect(fill(b)).toBeLessThan(15 * MB)
  })

  it('applies the smallest budget, even after a restart while that broker is down', async () => {
    const { nodes, start, tick, brokers } = await startThree(TOTAL, TOTAL, 10 * MB)
    for (const id of [0, 2]) nodes[id]!.stop()
    const { memory } = start(0)
    await tick()
    expect(memory.budget.totalBytes).toBe(10 * MB)
    brokers.delete(2)
    await tick()
    expect(memory.budget.totalBytes).toBe(TOTAL)
  })

  it('keeps the budget and the slices of release 0.1 until the upgrade is finalized', async () => {
    const { nodes, levels, tick } = await startThree()
    levels.set(RELEASE_FEATURE, 1)
    await tick()
    expect(nodes[0]!.memory.budget).toEqual({ totalBytes: SERVICE_MEMORY_FIXED_BYTES, isShared: false })
  })

  it('applies a new config of a broker that is down', async () => {
    const { nodes, configs, tick } = await startThree()
    nodes[2]!.stop()
    const budgetAfter = async (id: string, bytes: number) => {
      configs.set(id, new Map([['service.memory.bytes', `${bytes}`]]))
      await tick()
      return nodes[0]!.memory.budget.totalBytes
    }
    expect([await budgetAfter('', 3 * TOTAL), await budgetAfter('2', 2 * TOTAL)]).toEqual([
      3 * TOTAL,
      2 * TOTAL,
    ])
  })

  it('sends nothing while nothing changes', async () => {
    const { network, tick } = await startThree()
    await tick()
    network.requestCount = 0
    await tick()
    expect(network.requestCount).toBe(0)
  })
})
