import { describe, expect, it } from 'vitest'
import { expectCheckpointLaw } from '../../../test/support/checkpoint-law.ts'
import fc from '../../../test/support/property.ts'
import { systemNow } from '../../../test/support/system-now.ts'
import { type LimitCheck, leaseText, readCheck } from './limit-check.ts'
import { type LimiterCommand, type LimiterEvent, LimiterMachine } from './machine.ts'
import { readRule } from './rule.ts'

const START_MS = 1_766_000_000_000

/** A command without its domain. */
type Undirected<Command = LimiterCommand> = Command extends unknown ? Omit<Command, 'domain'> : never

/** A machine with these limits, and the way to ask it at a time. */
function machineWith(rules: Readonly<Record<string, object>>) {
  const machine = new LimiterMachine()
  const events: LimiterEvent[] = []
  const decide = (command: Undirected, afterMs = 0) => {
    const now = { ...systemNow(START_MS + afterMs), monotonicMs: afterMs }
    const decision = machine.decide({ ...command, domain: 'default' } as LimiterCommand, 1, now)
    for (const event of decision.events) machine.apply(event)
    events.push(...decision.events)
    return decision
  }
  const check = (body: object, afterMs = 0) => {
    const reply = decide({ kind: 'check', checks: [readCheck(body) as LimitCheck] }, afterMs).replies![0]!
      .reply
    return 'results' in reply ? reply.results[0]! : reply
  }
  const set = (name: string, body: object) => {
    const rule = readRule(name, body)
    if (typeof rule === 'string') throw new Error(rule)
    decide({ kind: 'set', rule })
  }
  for (const [name, body] of Object.entries(rules)) set(name, body)
  return { machine, events, decide, check, set }
}

it('a check whose answer is kept writes nothing down for another limit that took the name meanwhile', () => {
  const { decide, check, machine, set } = machineWith({ all: { limit: 5_000, window: '1d' } })
  const checks = Array.from(
    { length: 1_500 },
    (_, index) => readCheck({ name: 'all', key: index < 900 ? 'ann' : 'bob' }) as LimitCheck,
  )
  const now = { ...systemNow(START_MS), isKept: () => true }
  const { timers } = machine.decide({ kind: 'check', domain: 'default', checks }, 7, now)
  decide({ kind: 'delete', name: 'all' })
  set('all', { limit: 10, window: '2d' })
  const next = timers!.find(({ key }) => key === 'check 7') as { readonly command: LimiterCommand }
  expect(decide(next.command).replies).toHaveLength(1)
  expect(check({ name: 'all', key: 'ann', cost: 0 })).toMatchObject({ remaining: 10 })
  expect(check({ name: 'all', key: 'bob', cost: 0 })).toMatchObject({ remaining: 0 })
})

it('a check whose answer is kept has its use written down with that, also where it takes several turns', () => {
  const many = Array.from({ length: 3_000 }, (_, index) => readCheck({ name: 'all', key: `k${index % 7}` }))
  const { machine, events } = machineWith({ all: { limit: 1_000, window: '1d' } })
  const now = { ...systemNow(START_MS), isKept: (ticket: number) => ticket === 7 }
  const command: LimiterCommand = { kind: 'check', domain: 'default', checks: many as LimitCheck[] }
  let decision = machine.decide(command, 7, now)
  let turns = 1
  for (; (decision.replies ?? []).length === 0; turns++) {
    expect(decision.events).toEqual([])
    const next = decision.timers!.find(({ key }) => key.startsWith('check '))!
    decision = machine.decide((next as { command: LimiterCommand }).command, -1, now)
  }
  expect(turns).toBeGreaterThan(1)
  const other = new LimiterMachine()
  for (const event of [...events, ...decision.events]) other.apply(event)
  const checks = [readCheck({ name: 'all', key: 'k0', cost: 0 }) as LimitCheck]
  const look = other.decide({ kind: 'check', domain: 'default', checks }, 1, systemNow(START_MS))
  expect(look.replies![0]!.reply).toMatchObject({ results: [{ remaining: 571 }] })
})

describe('checks against several limits', () => {
  const levels = [{ name: 'all' }, { name: 'user', key: 'ann' }]
  const rules = { all: { limit: 10, window: '1m' }, user: { limit: 3, window: '1m' } }

  it('charge all of them or none, and tell of the tightest', () => {
    const { check } = machineWith(rules)
    expect(check({ levels, cost: 2 })).toMatchObject({ allowed: true, remaining: 1, rule: { name: 'user' } })
    expect(check({ levels, cost: 2 })).toMatchObject({ allowed: false, refusedBy: ['user'] })
    expect(check({ name: 'all', cost: 0 })).toMatchObject({ remaining: 8 })
  })

  it('leave all as they are where one refuses, whatever the limits and costs', () => {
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
          const refusedBy = names.filter((one) => left.get(one)! < cost)
          const levels = names.map((one) => ({ name: one }))
          expect(check({ levels, cost })).toMatchObject({ allowed: refusedBy.length === 0, refusedBy })
          if (refusedBy.length === 0) for (const one of names) left.set(one, left.get(one)! - cost)
          for (const [one, remaining] of left)
            expect(check({ name: one, cost: 0 })).toMatchObject({ remaining })
        }
      }),
    )
  })

  it('charge a key that is named twice once', () => {
    const { check } = machineWith(rules)
    expect(check({ levels: [...levels, ...levels] })).toMatchObject({ allowed: true, remaining: 2 })
  })

  it('are charged nothing where one of the limits is not there', () => {
    const { check } = machineWith(rules)
    expect(check({ levels: [...levels, { name: 'other' }] })).toEqual({
      error: 'rate limit other does not exist',
    })
    expect(check({ name: 'all', cost: 0 })).toMatchObject({ remaining: 10 })
  })
})

it('descriptors find the limits that count them, and each text that a wildcard stands for is counted apart', () => {
  const { check } = machineWith({
    login: { limit: 1, window: '1m', match: { user: '*', path: '/login' } },
    api: { limit: 5, window: '1m', match: { path: '/*' } },
    named: { limit: 1, window: '1m' },
  })
  const login = (user: string) => check({ descriptor: { user, path: '/login' } })
  expect([login('ann'), login('ann'), login('bob')]).toMatchObject([
    { allowed: true, rule: { name: 'login' } },
    { allowed: false, refusedBy: ['login'] },
    { allowed: true },
  ])
  expect(check({ descriptor: { path: '/other' } })).toMatchObject({ remaining: 4, rule: { name: 'api' } })
  expect(check({ descriptor: { constructor: 'x' } })).toMatchObject({ allowed: true, rule: null })
})

it('a limit that stands in for another counts alone where it counts', () => {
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
  // Whoever names it means it.
  expect(check({ name: 'all', key: 'vip' })).toMatchObject({ remaining: 0, rule: { name: 'all' } })
})

it('limits that stand in for each other count all', () => {
  const both = { limit: 1, window: '1m', match: { user: '*' } }
  const { check } = machineWith({ a: { ...both, replaces: ['b'] }, b: { ...both, replaces: ['a'] } })
  check({ descriptor: { user: 'ann' } })
  expect(check({ descriptor: { user: 'ann' } })).toMatchObject({ allowed: false, refusedBy: ['a', 'b'] })
})

it('many checks against many limits take several turns, and have one answer', () => {
  const names = Array.from({ length: 200 }, (_, index) => `limit-${index}`)
  const match = { user: '*' }
  const { decide } = machineWith(
    Object.fromEntries(names.map((name) => [name, { limit: 5, window: '1h', match }])),
  )
  const checks = Array.from({ length: 1000 }, () => readCheck({ descriptor: { user: 'ann' } }) as LimitCheck)
  let decision = decide({ kind: 'check', checks })
  let turnCount = 1
  for (; decision.replies === undefined; turnCount++) {
    const more = decision.timers!.find(({ key }) => key === 'check 1')!
    decision = decide((more as { command: LimiterCommand }).command)
  }
  expect(turnCount).toBeGreaterThan(2)
  const { reply } = decision.replies[0]!
  const allowed = 'results' in reply ? reply.results.map((result) => 'rule' in result && result.allowed) : []
  expect(allowed).toEqual(checks.map((_, index) => index < 5))
})

it('checks of a limit with many places take more turns than those of others', () => {
  const jobs = { algorithm: 'concurrency', limit: 1_000, lease: '1h' }
  const { decide } = machineWith({ jobs, login: { limit: 5, window: '1h' } })
  const inOneTurn = (name: string) => {
    const checks = Array.from({ length: 900 }, () => readCheck({ name }) as LimitCheck)
    return decide({ kind: 'check', checks }).replies !== undefined
  }
  expect([inOneTurn('login'), inOneTurn('jobs')]).toEqual([true, false])
})

it('each place has a lease of its own, by which it is given back', () => {
  const { check } = machineWith({ jobs: { algorithm: 'concurrency', limit: 3, lease: '1h' } })
  const leases = [1, 2, 3].map(() => {
    const result = check({ name: 'jobs' })
    return 'leases' in result ? leaseText(result.leases) : ''
  })
  expect(new Set(leases).size).toBe(3)
  for (const [index, lease] of leases.entries())
    expect(check({ name: 'jobs', action: 'release', lease })).toMatchObject({ remaining: index + 1 })
})

it('low priorities are refused first', () => {
  const { check } = machineWith({ api: { limit: 10, window: '1m', shares: { low: 0.5 } } })
  expect(check({ name: 'api', cost: 5, priority: 'low' })).toMatchObject({ allowed: true, remaining: 0 })
  expect(check({ name: 'api', priority: 'low' })).toMatchObject({ allowed: false, retryAfterMs: 6000 })
  expect(check({ name: 'api', priority: 'high' })).toMatchObject({ allowed: true, remaining: 4 })
})

it('a priority without a share is refused always, and told when the others have all again', () => {
  const { check } = machineWith({ api: { limit: 10, window: '1m', shares: { none: 0 } } })
  check({ name: 'api', cost: 5 })
  expect(check({ name: 'api', priority: 'none' })).toMatchObject({ allowed: false, resetMs: 30_000 })
})

it('a limit in the shadow refuses nobody, and counts whom it would have', () => {
  const { check, decide } = machineWith({
    next: { limit: 1, window: '1m', shadow: true, match: { user: '*' } },
  })
  for (let times = 0; times < 3; times++)
    expect(check({ descriptor: { user: 'ann' } })).toMatchObject({ allowed: true })
  const reply = decide({ kind: 'list', name: 'next' }).replies![0]!.reply
  expect(reply).toMatchObject({ limits: [{ counts: { allowed: 1, rejected: 0, shadow: 2, keys: 1 } }] })
})

it('a changed limit counts at once, and what was used goes on', () => {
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
  // One keeps moments, the other counts, and as many of them.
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

it('news of a broker count once, also where they come again behind later ones', () => {
  const { check, decide } = machineWith({ api: { limit: 100, window: '1h', mode: 'eventual' } })
  const tally = { allowed: 1, near: 0, rejected: 0, shadow: 0, usedCost: 5, rejectedCost: 0 }
  const news = { limit: 'api', key: 'ann', mode: 'eventual', used: 5, windowEndMs: Infinity, tally } as const
  for (const sequence of [1, 2, 1])
    decide({ kind: 'exchange', broker: 'b', sequence, version: null, keys: [news] })
  expect(check({ name: 'api', key: 'ann', cost: 0 })).toMatchObject({ remaining: 90 })
})

describe('what was used', () => {
  it('is written down once in a second, and not by each check', () => {
    const { check, decide, events } = machineWith({ api: { limit: 10, window: '1h' } })
    const before = events.length
    const first = decide({ kind: 'check', checks: [readCheck({ name: 'api', key: 'ann' }) as LimitCheck] })
    expect(first.timers).toMatchObject([{ key: 'sync', delayMs: 1000 }])
    check({ name: 'api', key: 'ann' })
    expect(events.length).toBe(before)
    decide({ kind: 'sync' })
    expect(events.length).toBe(before + 1)
    decide({ kind: 'sync' })
    expect(events.length).toBe(before + 1)

    const next = new LimiterMachine()
    for (const event of events) next.apply(event)
    const checks = [readCheck({ name: 'api', key: 'ann', cost: 0 }) as LimitCheck]
    const { replies } = next.decide({ kind: 'check', domain: 'default', checks }, 1, systemNow(START_MS))
    expect(replies![0]!.reply).toMatchObject({ results: [{ remaining: 8 }] })
  })

  it('is written down in portions where it is much, and of all limits in turn', () => {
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
    expect(decide({ kind: 'sync' }).timers).toMatchObject([{ key: 'sync', delayMs: 5 }])
    use(10_000)
    decide({ kind: 'sync' })
    expect(events.slice(before).map(({ name }) => name)).toEqual(names)
    let count = 0
    while (decide({ kind: 'sync' }).timers!.length > 0) count++
    expect(count).toBeGreaterThan(2)
  })

  it('is in the log that begins anew before anybody has asked a new leader', () => {
    const { check, decide, events } = machineWith({ api: { limit: 10, window: '1h' } })
    check({ name: 'api', cost: 8 })
    decide({ kind: 'sync' })
    const leaderOf = (log: Iterable<LimiterEvent | null>) => {
      const machine = new LimiterMachine()
      for (const event of log) if (event !== null) machine.apply(event)
      machine.resume(systemNow(START_MS))
      return machine
    }
    const checks = [readCheck({ name: 'api', cost: 0 }) as LimitCheck]
    const leftOf = (machine: LimiterMachine) =>
      machine.decide({ kind: 'check', domain: 'default', checks }, 1, systemNow(START_MS)).replies![0]!.reply
    const leader = leaderOf(events)
    const next = leaderOf(leader.checkpoint())
    for (const machine of [leader, next])
      expect(leftOf(machine)).toMatchObject({ results: [{ remaining: 2 }] })
  })

  it('holds nobody up while the log begins anew, where nothing is used of very many keys', () => {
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
  ])('counts while the log begins anew, however long that takes: %j', (body) => {
    const { limit = 5 } = body as { readonly limit?: number }
    const { check, machine } = machineWith({ api: { limit, ...body } })
    const keys = Array.from({ length: 2_000 }, (_, index) => `user-${index}`)
    for (const key of keys) check({ name: 'api', key })
    const checkpoint = machine.checkpoint()
    for (let said = 0; said < 2; said++) checkpoint.next()
    for (const key of keys) check({ name: 'api', key, cost: limit }, 60_000)
    while (checkpoint.next().done !== true);
    const remaining = keys.map((key) => check({ name: 'api', key, cost: 0 }, 60_001))
    expect(remaining).toEqual(keys.map(() => expect.objectContaining({ remaining: 0 })))
  })

  it('is the same wherever the log begins anew', () => {
    const { check, decide, events, set } = machineWith({
      api: { limit: 10, window: '1h' },
      jobs: { algorithm: 'concurrency', limit: 3, lease: '1h' },
    })
    for (const name of ['api', 'jobs', 'api']) {
      for (const key of ['ann', 'bob', 'carl']) check({ name, key })
      decide({ kind: 'sync' })
    }
    check({ name: 'api', key: 'ann', action: 'block', for: '1h' })
    check({ name: 'api', key: 'bob', action: 'reset' })
    decide({ kind: 'sync' })
    decide({ kind: 'delete', name: 'jobs' })
    set('jobs', { limit: 5, window: '1h' })
    check({ name: 'jobs', key: 'carl' })
    decide({ kind: 'sync' })

    const checks = ['api', 'jobs'].flatMap((name) =>
      ['ann', 'bob', 'carl'].map((key) => readCheck({ name, key, cost: 0 }) as LimitCheck),
    )
    const look = (machine: LimiterMachine) =>
      machine.decide({ kind: 'check', domain: 'default', checks }, 1, systemNow(START_MS)).replies
    const begin = () => {
      const machine = new LimiterMachine()
      machine.resume(systemNow(START_MS))
      return machine
    }
    expectCheckpointLaw<LimiterEvent, LimiterMachine>(begin, events, look)
  })
})
