import { describe, expect, it } from 'vitest'
import { expectCheckpointEquivalence } from '../../../../test/support/checkers/checkpoint-equivalence.ts'
import fc from '../../../../test/support/data/seeded-fast-check.ts'
import { fakeServiceContext } from '../../../../test/support/fakes/service-context.ts'
import { formatLeases, type LimitCheck, parseLimitCheck } from '../checks/limit-check.ts'
import { parseLimitRule } from '../rules/limit-rule.ts'
import { type LimiterCommand, type LimiterEvent, LimiterMachine } from './limiter-machine.ts'

const START_MS = 1_766_000_000_000

type WithoutDomain<Command = LimiterCommand> = Command extends unknown ? Omit<Command, 'domain'> : never

/** Creates a state machine with the given rules, and helpers that run commands `afterMs` after `START_MS`. */
function machineWith(rules: Readonly<Record<string, object>>) {
  const machine = new LimiterMachine()
  const events: LimiterEvent[] = []
  const decide = (command: WithoutDomain, afterMs = 0) => {
    const context = { ...fakeServiceContext(START_MS + afterMs), monotonicMs: afterMs }
    const decision = machine.decide({ ...command, domain: 'default' } as LimiterCommand, 1, context)
    for (const event of decision.events) machine.apply(event)
    events.push(...decision.events)
    return decision
  }
  const check = (body: object, afterMs = 0) => {
    const reply = decide({ kind: 'check', checks: [parseLimitCheck(body) as LimitCheck] }, afterMs)
      .replies![0]!.reply
    return 'results' in reply ? reply.results[0]! : reply
  }
  const set = (name: string, body: object) => {
    const rule = parseLimitRule(name, body)
    if (typeof rule === 'string') throw new Error(rule)
    decide({ kind: 'set', rule })
  }
  for (const [name, body] of Object.entries(rules)) set(name, body)
  return { machine, events, decide, check, set }
}

it('an idempotent check does not persist old usage into a limit that was recreated while it ran', () => {
  const { decide, check, machine, set } = machineWith({ all: { limit: 5_000, window: '1d' } })
  const checks = Array.from(
    { length: 1_500 },
    (_, index) => parseLimitCheck({ name: 'all', key: index < 900 ? 'ann' : 'bob' }) as LimitCheck,
  )
  const context = { ...fakeServiceContext(START_MS), storesReply: () => true }
  const { timers } = machine.decide({ kind: 'check', domain: 'default', checks }, 7, context)
  decide({ kind: 'delete', name: 'all' })
  set('all', { limit: 10, window: '2d' })
  const next = timers!.find(({ key }) => key === 'check 7') as { readonly command: LimiterCommand }
  expect(decide(next.command).replies).toHaveLength(1)
  expect(check({ name: 'all', key: 'ann', cost: 0 })).toMatchObject({ remaining: 10 })
  expect(check({ name: 'all', key: 'bob', cost: 0 })).toMatchObject({ remaining: 0 })
})

it('an idempotent check persists its usage atomically with its reply, even if it is time-sliced', () => {
  const many = Array.from({ length: 3_000 }, (_, index) =>
    parseLimitCheck({ name: 'all', key: `k${index % 7}` }),
  )
  const { machine, events } = machineWith({ all: { limit: 1_000, window: '1d' } })
  const context = { ...fakeServiceContext(START_MS), storesReply: (requestId: number) => requestId === 7 }
  const command: LimiterCommand = { kind: 'check', domain: 'default', checks: many as LimitCheck[] }
  let decision = machine.decide(command, 7, context)
  let sliceCount = 1
  for (; (decision.replies ?? []).length === 0; sliceCount++) {
    expect(decision.events).toEqual([])
    const next = decision.timers!.find(({ key }) => key.startsWith('check '))!
    decision = machine.decide((next as { command: LimiterCommand }).command, -1, context)
  }
  expect(sliceCount).toBeGreaterThan(1)
  const other = new LimiterMachine()
  for (const event of [...events, ...decision.events]) other.apply(event)
  const checks = [parseLimitCheck({ name: 'all', key: 'k0', cost: 0 }) as LimitCheck]
  const probe = other.decide({ kind: 'check', domain: 'default', checks }, 1, fakeServiceContext(START_MS))
  expect(probe.replies![0]!.reply).toMatchObject({ results: [{ remaining: 571 }] })
})

describe('checks against several limits', () => {
  const levels = [{ name: 'all' }, { name: 'user', key: 'ann' }]
  const rules = { all: { limit: 10, window: '1m' }, user: { limit: 3, window: '1m' } }

  it('charge all limits or none, and report the tightest', () => {
    const { check } = machineWith(rules)
    expect(check({ levels, cost: 2 })).toMatchObject({ allowed: true, remaining: 1, rule: { name: 'user' } })
    expect(check({ levels, cost: 2 })).toMatchObject({ allowed: false, rejectedBy: ['user'] })
    expect(check({ name: 'all', cost: 0 })).toMatchObject({ remaining: 8 })
  })

  it('charge nothing if any limit rejects, for random limits and costs', () => {
    const name = fc.constantFrom('a', 'b', 'c')
    const several = fc.record({
      names: fc.uniqueArray(name, { minLength: 1 }),
      cost: fc.integer({ min: 1, max: 6 }),
    })
    fc.assert(
      fc.property(fc.array(several, { maxLength: 40 }), (checks) => {
        const { check } = machineWith({
          a: { limit: 5, window: '1h', algorithm: 'sliding_log' },
          b: { limit: 12, window: '1h', algorithm: 'fixed_window' },
          c: { limit: 20, window: '1d' },
        })
        const left = new Map([
          ['a', 5],
          ['b', 12],
          ['c', 20],
        ])
        for (const { names, cost } of checks) {
          const rejectedBy = names.filter((limitName) => left.get(limitName)! < cost)
          const levels = names.map((limitName) => ({ name: limitName }))
          expect(check({ levels, cost })).toMatchObject({ allowed: rejectedBy.length === 0, rejectedBy })
          if (rejectedBy.length === 0)
            for (const limitName of names) left.set(limitName, left.get(limitName)! - cost)
          for (const [limitName, remaining] of left)
            expect(check({ name: limitName, cost: 0 })).toMatchObject({ remaining })
        }
      }),
    )
  })

  it('charge a duplicated key once', () => {
    const { check } = machineWith(rules)
    expect(check({ levels: [...levels, ...levels] })).toMatchObject({ allowed: true, remaining: 2 })
  })

  it('charge nothing if one limit does not exist', () => {
    const { check } = machineWith(rules)
    expect(check({ levels: [...levels, { name: 'other' }] })).toEqual({
      error: 'rate limit other does not exist',
    })
    expect(check({ name: 'all', cost: 0 })).toMatchObject({ remaining: 10 })
  })
})

it('matches descriptors to limits and counts each wildcard value separately', () => {
  const { check } = machineWith({
    login: { limit: 1, window: '1m', match: { user: '*', path: '/login' } },
    api: { limit: 5, window: '1m', match: { path: '/*' } },
    named: { limit: 1, window: '1m' },
  })
  const login = (user: string) => check({ descriptor: { user, path: '/login' } })
  expect([login('ann'), login('ann'), login('bob')]).toMatchObject([
    { allowed: true, rule: { name: 'login' } },
    { allowed: false, rejectedBy: ['login'] },
    { allowed: true },
  ])
  expect(check({ descriptor: { path: '/other' } })).toMatchObject({ remaining: 4, rule: { name: 'api' } })
  expect(check({ descriptor: { constructor: 'x' } })).toMatchObject({ allowed: true, rule: null })
})

it('a matching limit overrides the limits that it replaces', () => {
  const user = { window: '1m', match: { user: '*' } }
  const { check } = machineWith({
    all: { limit: 1, ...user },
    vip: { limit: 5, ...user, match: { user: 'vip' }, replaces: ['all'] },
    search: { limit: 2, ...user, match: { user: '*', path: '/search' } },
  })
  expect(check({ descriptor: { user: 'ann' } })).toMatchObject({ remaining: 0, rule: { name: 'all' } })
  expect(check({ descriptor: { user: 'vip' } })).toMatchObject({ remaining: 4, rule: { name: 'vip' } })
  const search = { descriptor: { user: 'vip', path: '/search' } }
  expect(check(search)).toMatchObject({ remaining: 1, rule: { name: 'search' } })
  // A check by name shares the quota of the same request by descriptor.
  expect(check({ name: 'all', key: 'vip' })).toMatchObject({ remaining: 2, rule: { name: 'vip' } })
})

it('applies both limits if they replace each other', () => {
  const both = { limit: 1, window: '1m', match: { user: '*' } }
  const { check } = machineWith({ a: { ...both, replaces: ['b'] }, b: { ...both, replaces: ['a'] } })
  check({ descriptor: { user: 'ann' } })
  expect(check({ descriptor: { user: 'ann' } })).toMatchObject({ allowed: false, rejectedBy: ['a', 'b'] })
})

it('time-slices a large batch of checks and sends one reply', () => {
  const names = Array.from({ length: 200 }, (_, index) => `limit-${index}`)
  const match = { user: '*' }
  const { decide } = machineWith(
    Object.fromEntries(names.map((name) => [name, { limit: 5, window: '1h', match }])),
  )
  const checks = Array.from(
    { length: 1000 },
    () => parseLimitCheck({ descriptor: { user: 'ann' } }) as LimitCheck,
  )
  let decision = decide({ kind: 'check', checks })
  let sliceCount = 1
  for (; decision.replies === undefined; sliceCount++) {
    const continuation = decision.timers!.find(({ key }) => key === 'check 1')!
    decision = decide((continuation as { command: LimiterCommand }).command)
  }
  expect(sliceCount).toBeGreaterThan(2)
  const { reply } = decision.replies[0]!
  const allowed = 'results' in reply ? reply.results.map((result) => 'rule' in result && result.allowed) : []
  expect(allowed).toEqual(checks.map((_, index) => index < 5))
})

it('runs fewer checks per time slice for a large concurrency limit', () => {
  const jobs = { algorithm: 'concurrency', limit: 1_000, lease: '1h' }
  const { decide } = machineWith({ jobs, login: { limit: 5, window: '1h' } })
  const finishesInOneSlice = (name: string) => {
    const checks = Array.from({ length: 900 }, () => parseLimitCheck({ name }) as LimitCheck)
    return decide({ kind: 'check', checks }).replies !== undefined
  }
  expect([finishesInOneSlice('login'), finishesInOneSlice('jobs')]).toEqual([true, false])
})

it('issues a separate lease for each concurrency slot and releases slots by lease', () => {
  const { check } = machineWith({ jobs: { algorithm: 'concurrency', limit: 3, lease: '1h' } })
  const leases = [1, 2, 3].map(() => {
    const result = check({ name: 'jobs' })
    return 'leases' in result ? formatLeases(result.leases) : ''
  })
  expect(new Set(leases).size).toBe(3)
  for (const [index, lease] of leases.entries())
    expect(check({ name: 'jobs', action: 'release', lease })).toMatchObject({ remaining: index + 1 })
})

it('rejects low priorities first', () => {
  const { check } = machineWith({ api: { limit: 10, window: '1m', shares: { low: 0.5 } } })
  expect(check({ name: 'api', cost: 5, priority: 'low' })).toMatchObject({ allowed: true, remaining: 0 })
  expect(check({ name: 'api', priority: 'low' })).toMatchObject({ allowed: false, retryAfterMs: 6000 })
  expect(check({ name: 'api', priority: 'high' })).toMatchObject({ allowed: true, remaining: 4 })
})

it('always rejects a priority with a zero share, and reports when the limit is fully refilled', () => {
  const { check } = machineWith({ api: { limit: 10, window: '1m', shares: { none: 0 } } })
  check({ name: 'api', cost: 5 })
  expect(check({ name: 'api', priority: 'none' })).toMatchObject({ allowed: false, resetMs: 30_000 })
})

it('a shadow limit allows every check and counts those it would have rejected', () => {
  const { check, decide } = machineWith({
    next: { limit: 1, window: '1m', shadow: true, match: { user: '*' } },
  })
  for (let times = 0; times < 3; times++)
    expect(check({ descriptor: { user: 'ann' } })).toMatchObject({ allowed: true })
  const reply = decide({ kind: 'list', name: 'next' }).replies![0]!.reply
  expect(reply).toMatchObject({ limits: [{ counts: { allowed: 1, rejected: 0, shadow: 2, keys: 1 } }] })
})

it('applies a changed limit immediately and keeps its usage', () => {
  const { check, set } = machineWith({ api: { limit: 10, window: '1m', algorithm: 'fixed_window' } })
  check({ name: 'api', cost: 8 })
  set('api', { limit: 9, window: '1m', algorithm: 'fixed_window' })
  expect(check({ name: 'api', cost: 0 })).toMatchObject({ remaining: 1 })
  set('api', { limit: 20, window: '1m' })
  expect(check({ name: 'api', cost: 0 })).toMatchObject({ remaining: 12 })
})

it.each([
  ['sliding_log', 3, 6],
  ['concurrency', 6, 4],
  // Both rows have the same size, but one stores timestamps and the other stores counts.
  ['sliding_counter', 62, 1000],
])('a %s keeps its usage when a new limit changes the row layout', (algorithm, before, after) => {
  const { check, set } = machineWith({})
  const rule = algorithm === 'concurrency' ? { algorithm, lease: '1h' } : { algorithm, window: '1h' }
  set('api', { ...rule, limit: before })
  for (const key of ['ann', 'bob', 'carl']) check({ name: 'api', key, cost: 2 })
  set('api', { ...rule, limit: after })
  for (const key of ['ann', 'bob', 'carl'])
    expect(check({ name: 'api', key, cost: 2 })).toMatchObject({ allowed: true, remaining: after - 4 })
})

it("deduplicates a broker's usage reports, even if they arrive out of order", () => {
  const { check, decide } = machineWith({ api: { limit: 100, window: '1h', mode: 'eventual' } })
  const tally = { allowed: 1, near: 0, rejected: 0, shadow: 0, usedCost: 5, rejectedCost: 0 }
  const report = {
    limit: 'api',
    key: 'ann',
    mode: 'eventual',
    used: 5,
    windowEndMs: Infinity,
    stats: tally,
  } as const
  for (const sequence of [1, 2, 1])
    decide({ kind: 'sync-usage', sessionId: 'b', sequence, version: null, keys: [report] })
  expect(check({ name: 'api', key: 'ann', cost: 0 })).toMatchObject({ remaining: 90 })
})

describe('rate limit usage', () => {
  it('is persisted once per second, not on every check', () => {
    const { check, decide, events } = machineWith({ api: { limit: 10, window: '1h' } })
    const before = events.length
    const first = decide({
      kind: 'check',
      checks: [parseLimitCheck({ name: 'api', key: 'ann' }) as LimitCheck],
    })
    expect(first.timers).toMatchObject([{ key: 'flush', delayMs: 1000 }])
    check({ name: 'api', key: 'ann' })
    expect(events.length).toBe(before)
    decide({ kind: 'flush' })
    expect(events.length).toBe(before + 1)
    decide({ kind: 'flush' })
    expect(events.length).toBe(before + 1)

    const next = new LimiterMachine()
    for (const event of events) next.apply(event)
    const checks = [parseLimitCheck({ name: 'api', key: 'ann', cost: 0 }) as LimitCheck]
    const { replies } = next.decide(
      { kind: 'check', domain: 'default', checks },
      1,
      fakeServiceContext(START_MS),
    )
    expect(replies![0]!.reply).toMatchObject({ results: [{ remaining: 8 }] })
  })

  it('is persisted in chunks, round-robin across limits', () => {
    const names = ['first', 'second']
    const { check, decide, events } = machineWith({
      first: { limit: 10, window: '1h' },
      second: { limit: 10, window: '1h' },
    })
    const use = (count: number) => {
      const keys = Array.from({ length: count }, (_, index) => String(index))
      for (const name of names) for (const key of keys) check({ name, key })
    }
    use(10_000)
    const before = events.length
    expect(decide({ kind: 'flush' }).timers).toMatchObject([{ key: 'flush', delayMs: 5 }])
    use(10_000)
    decide({ kind: 'flush' })
    expect(events.slice(before).map((event) => 'name' in event && event.name)).toEqual(names)
    let count = 0
    while (decide({ kind: 'flush' }).timers![0]?.delayMs === 5) count++
    expect(count).toBeGreaterThan(2)
  })

  it('is included in a checkpoint that a new leader takes before its first check', () => {
    const { check, decide, events } = machineWith({ api: { limit: 10, window: '1h' } })
    check({ name: 'api', cost: 8 })
    decide({ kind: 'flush' })
    const leaderOf = (log: Iterable<LimiterEvent | null>) => {
      const machine = new LimiterMachine()
      for (const event of log) if (event !== null) machine.apply(event)
      machine.resume(fakeServiceContext(START_MS))
      return machine
    }
    const checks = [parseLimitCheck({ name: 'api', cost: 0 }) as LimitCheck]
    const queryRemaining = (machine: LimiterMachine) =>
      machine.decide({ kind: 'check', domain: 'default', checks }, 1, fakeServiceContext(START_MS))
        .replies![0]!.reply
    const leader = leaderOf(events)
    const next = leaderOf(leader.checkpoint())
    for (const machine of [leader, next])
      expect(queryRemaining(machine)).toMatchObject({ results: [{ remaining: 2 }] })
  })

  it('is checkpointed incrementally even if most keys are idle', () => {
    const { check, machine } = machineWith({ api: { limit: 10, window: '1s' } })
    for (let user = 0; user < 20_000; user++) check({ name: 'api', key: `user-${user}` })
    check({ name: 'api' }, 5_000)
    expect([...machine.checkpoint()].length).toBeGreaterThan(10)
  })

  it.each([
    { algorithm: 'fixed_window', window: '10s' },
    { algorithm: 'sliding_log', window: '10s' },
    { algorithm: 'sliding_counter', limit: 300, window: '10s' },
    { algorithm: 'token_bucket', window: '10s' },
    { algorithm: 'concurrency', lease: '10s' },
  ])('is still tracked during a slow checkpoint: %j', (body) => {
    const { limit = 5 } = body as { readonly limit?: number }
    const { check, machine } = machineWith({ api: { limit, ...body } })
    const keys = Array.from({ length: 2_000 }, (_, index) => `user-${index}`)
    for (const key of keys) check({ name: 'api', key })
    const checkpoint = machine.checkpoint()
    for (let emitted = 0; emitted < 2; emitted++) checkpoint.next()
    for (const key of keys) check({ name: 'api', key, cost: limit }, 60_000)
    while (checkpoint.next().done !== true);
    const remaining = keys.map((key) => check({ name: 'api', key, cost: 0 }, 60_001))
    expect(remaining).toEqual(keys.map(() => expect.objectContaining({ remaining: 0 })))
  })

  it('is restored from a checkpoint taken at any point', () => {
    const { check, decide, events, set } = machineWith({
      api: { limit: 10, window: '1h' },
      jobs: { algorithm: 'concurrency', limit: 3, lease: '1h' },
    })
    for (const name of ['api', 'jobs', 'api']) {
      for (const key of ['ann', 'bob', 'carl']) check({ name, key })
      decide({ kind: 'flush' })
    }
    check({ name: 'api', key: 'ann', action: 'block', for: '1h' })
    check({ name: 'api', key: 'bob', action: 'reset' })
    decide({ kind: 'flush' })
    decide({ kind: 'delete', name: 'jobs' })
    set('jobs', { limit: 5, window: '1h' })
    check({ name: 'jobs', key: 'carl' })
    decide({ kind: 'flush' })

    const checks = ['api', 'jobs'].flatMap((name) =>
      ['ann', 'bob', 'carl'].map((key) => parseLimitCheck({ name, key, cost: 0 }) as LimitCheck),
    )
    const probe = (machine: LimiterMachine) =>
      machine.decide({ kind: 'check', domain: 'default', checks }, 1, fakeServiceContext(START_MS)).replies
    const createMachine = () => {
      const machine = new LimiterMachine()
      machine.resume(fakeServiceContext(START_MS))
      return machine
    }
    expectCheckpointEquivalence<LimiterEvent, LimiterMachine>(createMachine, events, probe)
  })
})
