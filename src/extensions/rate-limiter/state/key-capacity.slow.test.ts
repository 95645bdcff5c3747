import { describe, expect, it } from 'vitest'
import { fakeServiceContext } from '../../../../test/support/fakes/service-context.ts'
import { limitedMemory } from '../../../../test/support/fakes/service-memory-budget.ts'
import { fixedLimits, MemoryPool } from '../../../base/memory-pool.ts'
import type { LimitAction } from '../checks/limit-check.ts'
import type { LimitRule } from '../rules/limit-rule.ts'
import { type LimiterCommand, type LimiterEvent, LimiterMachine } from './limiter-machine.ts'

const HOUR = 3_600_000
const keysOf = (prefix: string, count: number) => Array.from({ length: count }, (_, index) => prefix + index)

function limiter(rule: Partial<LimitRule>, memory = new MemoryPool()) {
  let machine = new LimiterMachine(memory)
  const log: LimiterEvent[] = []
  let nowMs = 490_000 * HOUR
  function run(command: LimiterCommand) {
    const decision = machine.decide(command, 0, { ...fakeServiceContext(nowMs), monotonicMs: nowMs })
    for (const event of decision.events) machine.apply(event)
    log.push(...decision.events)
    return decision
  }
  run({ kind: 'set', domain: 'd', rule: { name: 'api', limit: 5, window: '1h', ...rule } })
  return {
    run,
    /** Returns how many of the keys are allowed. */
    check: (keys: readonly string[], cost = 1, action: LimitAction = { kind: 'check' }) =>
      keys.filter((key) => {
        const target = { kind: 'levels', levels: [{ name: 'api', key }] } as const
        const { reply } = run({
          kind: 'check',
          domain: 'd',
          checks: [{ target, cost, priority: null, action }],
        }).replies![0]!
        return 'results' in reply && reply.results[0]!.allowed === true
      }).length,
    pass(ms: number) {
      nowMs += ms
      while (run({ kind: 'flush', domain: '' }).timers?.[0]?.delayMs === 5);
    },
    checkpoint: () => [...machine.checkpoint()].filter((event) => event != null),
    restart(nextMemory: MemoryPool, events: readonly LimiterEvent[] = log) {
      machine = new LimiterMachine(nextMemory)
      for (const event of events) machine.apply(event)
    },
    warnings: () => [...machine.healthWarnings(nowMs)].flatMap((warning) => warning?.condition.kind ?? []),
  }
}

describe.each(['token_bucket', 'fixed_window', 'sliding_log', 'sliding_counter'] as const)(
  '%s',
  (algorithm) => {
    it('keeps blocked keys during a flood of new keys and after a restart, and warns for a while', () => {
      const { check, pass, restart, warnings } = limiter({ algorithm, keys: 200 })
      const blocked = keysOf('blocked', 159)
      check(blocked, 5)
      expect(warnings()).toEqual([])
      check(['one more'])
      expect(warnings()).toEqual(['limit-keys-high'])
      for (let round = 0; round < 10; round++) {
        check(keysOf(`flood ${round} `, 100))
        pass(1_000)
      }
      expect([check(blocked), warnings()]).toEqual([0, ['limit-keys-evicted']])
      restart(new MemoryPool())
      expect(check(blocked)).toBe(0)
      pass(3 * HOUR)
      expect(warnings()).toEqual([])
    })
  },
)

it('replaces idle keys without a warning, also when it replays its log under a smaller budget', () => {
  const memory = new MemoryPool()
  const { check, pass, restart, warnings } = limiter({ window: '1s', limit: 1 }, memory)
  for (let round = 0; round < 50; round++) {
    pass(2_000)
    check(keysOf(`round ${round} `, 100))
    pass(0)
  }
  expect(memory.usedBytes).toBeLessThan(100_000)
  expect(warnings()).toEqual([])
  restart(limitedMemory(1_000).state)
  expect(check(keysOf('round 49 ', 100))).toBe(0)
})

it('returns the memory of a burst once its keys are idle', () => {
  const memory = new MemoryPool()
  const { check, pass, run } = limiter({}, memory)
  check(keysOf('burst', 20_000))
  pass(0)
  expect(memory.usedBytes).toBeGreaterThan(800_000)
  pass(HOUR)
  expect(memory.usedBytes).toBeLessThan(50_000)
  expect(run({ kind: 'flush', domain: '' }).timers).toEqual([])
})

it('restores every key of a trimmed table without any free memory', () => {
  const { check, pass, restart, checkpoint } = limiter({ algorithm: 'token_bucket' })
  const blocked = keysOf('blocked', 8_000)
  check(keysOf('idle', 24_000))
  check(blocked, 5)
  pass(0)
  pass(HOUR / 4)
  restart(limitedMemory(1_000).state, checkpoint())
  expect(check(blocked, 2)).toBe(0)
})

it('stores the reset of a key before it reuses its slot', () => {
  const { check, pass, restart } = limiter({})
  const keys = keysOf('user', 8)
  check(keys, 5)
  pass(0)
  check(keys, 0, { kind: 'reset' })
  check(keysOf('new', 8))
  pass(0)
  restart(new MemoryPool())
  expect(check(keys)).toBe(8)
})

it('blocks keys although other keys have filled the memory', () => {
  const { check } = limiter({}, new MemoryPool(fixedLimits(200_000), 10))
  check(keysOf('flood', 5_000))
  const blocked = keysOf('blocked', 100)
  check(blocked, 0, { kind: 'block', durationMs: HOUR })
  expect(check(blocked)).toBe(0)
})

it('warns when a domain has 80% of its maximum of rate limits', () => {
  const { run, warnings } = limiter({})
  const add = (name: string) => run({ kind: 'set', domain: 'd', rule: { name, limit: 5, window: '1h' } })
  for (const name of keysOf('limit-', 798)) add(name)
  expect(warnings()).toEqual([])
  add('one-more')
  expect(warnings()).toEqual(['limit-domain-almost-full'])
})
