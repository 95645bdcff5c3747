import { describe, expect, it } from 'vitest'
import { fakeServiceContext } from '../../test/support/fakes/service-context.ts'
import { limitedMemory } from '../../test/support/fakes/service-memory-budget.ts'
import { STORES, type Store } from '../../test/support/fixtures/service-item-stores.ts'
import { MemoryBudget, type PartitionMemory } from '../state-machine/service/memory-budget.ts'
import { CounterMachine } from './counters/state/counter-machine.ts'
import {
  type LimiterCommand,
  type LimiterEvent,
  LimiterMachine,
} from './rate-limiter/state/limiter-machine.ts'

const BYTES = 200_000
const TIMER_QUEUE = { add: () => {} }

/** Adds items until one is rejected. */
function fill(store: Store, user: string): { count: number; reply: string } {
  for (let count = 0; count < 10_000; count++) {
    const reply = store.add(user, count)
    if (reply.includes('service.memory')) return { count, reply }
  }
  throw new Error('nothing was rejected')
}

describe.each(Object.entries(STORES))('memory budget for %s', (kind, open) => {
  it('limits each user to a share, and frees memory on deletion', () => {
    // One item must be small beside the tolerance below, and a job queue takes 14 KB.
    const bytes = 1.5 * BYTES
    const memory = limitedMemory(bytes, 50)
    const store = open(memory, TIMER_QUEUE)
    const mallory = fill(store, 'mallory')
    expect(mallory.reply).toMatch(/user mallory .*service.memory.per.user.percent=50/)
    expect(memory.state.usedBytes).toBeGreaterThan(0.45 * bytes)
    expect(memory.state.usedBytes).toBeLessThan(0.52 * bytes)
    const ann = fill(store, 'ann')
    expect(ann.count).toBeGreaterThan(mallory.count / 3)
    for (let index = 0; index <= mallory.count; index++) store.remove('mallory', index)
    expect([...memory.state.users.keys()]).toEqual(['ann'])
    for (let index = 0; index <= ann.count; index++) store.remove('ann', index)
    expect(memory.state.usedBytes).toBe(0)
  })

  it('loads a checkpoint that exceeds the budget and charges the original user', () => {
    const before = limitedMemory(BYTES)
    const after = limitedMemory(BYTES / 10)
    const first = open(before, TIMER_QUEUE)
    const { count } = fill(first, 'ann')
    const next = open(after, TIMER_QUEUE)
    next.load(first.checkpoint())
    expect([...after.state.users.keys()]).toEqual(['ann'])
    // Waiters are not stored.
    expect(after.state.usedBytes / before.state.usedBytes).toBeCloseTo(
      kind === 'locks and waiters' ? 0.5 : 1,
      1,
    )
    expect(next.add('bob', 0)).toContain(`service.memory.bytes=${BYTES / 10}`)
    for (let index = 0; index <= count; index++) next.remove('ann', index)
    expect(after.state.usedBytes).toBe(0)
  })
})

it('the pools of all partitions add up to the budget, and rejections are counted by limit', () => {
  const config = {
    totalBytes: () => 8_000_000,
    fraction: () => 0.25,
    userPercent: () => 50,
    resourcePercent: () => 80,
  }
  const budget = new MemoryBudget('counters', () => ({ perBroker: 4, perHost: 4 }), config, { settings: 8 })
  const { disk: _, ...memory } = budget.open()
  const capacities = Object.values(memory).map(({ limits }) => limits.capacityBytes())
  expect(4 * capacities.reduce((sum, bytes) => sum + bytes)).toBeCloseTo(2_000_000, -2)
  const namespace = memory.state.of('ann').resource('counter namespace web')
  const texts = [100_000, 120_000, 200_000, 300_000].map((bytes) => namespace.rejection(bytes))
  expect(texts.map((text) => text?.match(/\((.*?)=/)?.[1])).toEqual([
    undefined,
    'service.memory.per.resource.percent',
    'service.memory.per.user.percent',
    'service.memory.bytes',
  ])
  expect(budget.rejections).toEqual({ resource: 1, user: 1, budget: 1 })
})

it("one user's namespace settings cannot exhaust another user's memory", () => {
  const machine = new CounterMachine(TIMER_QUEUE, limitedMemory(10_000, 50))
  const configure = (name: string, namespace: string) => {
    const command = {
      kind: 'configure',
      namespace,
      config: { windows: true },
      owner: { name, clientHost: '' },
    } as const
    const { events, replies } = machine.decide(command, 0, fakeServiceContext())
    for (const event of events) machine.apply(event)
    return JSON.stringify(replies)
  }
  for (let index = 0; index < 20; index++) configure('mallory', `m${index}`)
  expect(configure('mallory', 'more')).toContain('service.memory.per.user.percent')
  expect(configure('ann', 'web')).not.toContain('limitExceeded')
})

describe('memory budget for rate limit keys', () => {
  /** A limiter in which each user has a domain of the same name, with a limit of one check per key. */
  function limiter(memory: PartitionMemory, events: Iterable<LimiterEvent | null> = []) {
    const machine = new LimiterMachine(memory.state)
    for (const event of events) if (event !== null) machine.apply(event)
    const run = (command: LimiterCommand) => {
      const decision = machine.decide(command, 0, fakeServiceContext(1_766_000_000_000))
      for (const event of decision.events) machine.apply(event)
      return decision.replies![0]!.reply
    }
    const define = (domain: string, name = domain, keys = 100_000) =>
      run({
        kind: 'set',
        domain,
        rule: { name: 'api', limit: 1, window: '1h', keys },
        owner: { name, clientHost: '' },
      })
    const allowedCount = (domain: string, count: number, length = 8) => {
      let allowed = 0
      for (let index = 0; index < count; index++) {
        const target = {
          kind: 'levels',
          levels: [{ name: 'api', key: String(index).padEnd(length, '.') }],
        } as const
        const reply = run({
          kind: 'check',
          domain,
          checks: [{ target, cost: 1, priority: null, action: { kind: 'check' } }],
        })
        if ('results' in reply && reply.results[0]!.allowed === true) allowed++
      }
      return allowed
    }
    return { machine, define, allowedCount }
  }

  it.each(['another user', 'the same administrator'])(
    'a flooded limit leaves memory for a limit owned by %s',
    (otherOwner) => {
      const { define, allowedCount } = limiter(limitedMemory(2_000_000, 50, 80))
      for (const domain of ['mallory', 'ann'])
        define(domain, otherOwner === 'another user' ? domain : 'admin')
      expect(allowedCount('mallory', 20_000)).toBe(20_000)
      expect([allowedCount('ann', 1_000), allowedCount('ann', 1_000)]).toEqual([1_000, 0])
    },
  )

  it("stays within the user's share if long keys replace short ones or the table has many shards", () => {
    const memory = limitedMemory(BYTES, 50)
    const { define, allowedCount } = limiter(memory)
    define('mallory', 'mallory', 10_000_000)
    allowedCount('mallory', 5_000, 1)
    allowedCount('mallory', 5_000, 1_000)
    expect(memory.state.usedBytes).toBeLessThan(0.51 * BYTES)
  })

  it("does not evict a user's keys when another user's keys load first after a failover", () => {
    const first = limiter(limitedMemory(BYTES * 2, 50))
    for (const user of ['mallory', 'ann']) first.define(user)
    first.allowedCount('ann', 2_400)
    first.allowedCount('mallory', 10_000)
    expect(first.allowedCount('ann', 2_400)).toBe(0)
    const next = limiter(limitedMemory(BYTES * 2, 50), first.machine.checkpoint())
    expect(next.allowedCount('ann', 2_400)).toBe(0)
  })
})
