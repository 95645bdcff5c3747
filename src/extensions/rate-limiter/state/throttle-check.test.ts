import { expect, it } from 'vitest'
import fc from '../../../../test/support/data/seeded-fast-check.ts'
import { fakeServiceContext } from '../../../../test/support/fakes/service-context.ts'
import { createEmptyRow, type LimitResult } from '../../../base/rate/meter.ts'
import { TokenBucketMeter } from '../../../base/rate/token-bucket-meter.ts'
import { type LimiterCommand, type LimiterEvent, LimiterMachine } from './limiter-machine.ts'

const START_MS = 1_766_000_000_000
const DOMAIN = 'resp'
const DEFAULTS = { key: 'ann', limit: 1, windowMs: 1_000, burst: 1, cost: 1 }

/** Creates a state machine from `log`, and helpers that run commands `afterMs` after `START_MS`. */
function createFixture(log: readonly LimiterEvent[] = []) {
  const machine = new LimiterMachine()
  const events: LimiterEvent[] = []
  for (const event of log) machine.apply(event)
  const decide = (command: LimiterCommand, afterMs: number) => {
    const context = { ...fakeServiceContext(START_MS + afterMs), monotonicMs: afterMs }
    const decision = machine.decide(command, 7, context)
    for (const event of decision.events) machine.apply(event)
    events.push(...decision.events)
    return decision
  }
  const throttle = (overrides: Partial<typeof DEFAULTS>, afterMs = 0): LimitResult => {
    const { key, limit, windowMs, burst, cost } = { ...DEFAULTS, ...overrides }
    const request = [key, limit, windowMs, burst, cost] as const
    let decision = decide({ kind: 'throttle', domain: DOMAIN, checks: [request] }, afterMs)
    const retry = decision.timers?.find(({ key }) => key === 'throttle 7')
    if (retry?.delayMs === 0) decision = decide(retry.command, afterMs)
    const { requestId, reply } = decision.replies![0]!
    expect(requestId).toBe(7)
    if (!('throttleResults' in reply)) throw new Error(JSON.stringify(reply))
    const [allowed, remaining, retryAfterMs, resetMs] = reply.throttleResults[0]!
    return { allowed, remaining, retryAfterMs, resetMs }
  }
  return { machine, events, decide, throttle }
}

it('a check with an inline limit behaves like a token bucket of that size, independently of other keys', () => {
  const step = fc.record({
    key: fc.constantFrom('a', 'b', 'c'),
    cost: fc.integer({ min: 0, max: 3 }),
    elapsedMs: fc.integer({ min: 0, max: 3_000 }),
  })
  const sizes = {
    a: { limit: 1, windowMs: 1_000, burst: 1 },
    b: { limit: 10, windowMs: 3_000, burst: 20 },
    c: { limit: 1, windowMs: 86_400_000, burst: 3 },
  }
  fc.assert(
    fc.property(fc.array(step, { maxLength: 60 }), (steps) => {
      const { machine, throttle } = createFixture()
      const models = Object.fromEntries(
        Object.entries(sizes).map(([key, { limit, windowMs, burst }]) => {
          const meter = new TokenBucketMeter(limit, windowMs, burst)
          return [key, { meter, row: createEmptyRow(meter) }]
        }),
      )
      let afterMs = 0
      for (const { key, cost, elapsedMs } of steps) {
        afterMs += elapsedMs
        const { meter, row } = models[key]!
        const nowMs = START_MS + afterMs
        const waitMs = meter.waitMs(row, cost, nowMs)
        if (waitMs === 0) meter.charge(row, cost, nowMs)
        const { allowed, remaining } = throttle({ key, cost, ...sizes[key as 'a'] }, afterMs)
        expect([allowed, remaining]).toEqual([waitMs === 0, meter.available(row, nowMs)])
        // A checkpoint scans all keys using the backing limit's settings, which must not affect their usage.
        for (const _ of machine.checkpoint());
      }
    }),
  )
})

it('persists usage to the log after one second, and to checkpoints', () => {
  const { decide, events, machine, throttle } = createFixture()
  const day = { limit: 1, windowMs: 86_400_000, burst: 2 }
  expect(throttle({ ...day, cost: 2 })).toMatchObject({ allowed: true, remaining: 0, resetMs: 172_800_000 })
  decide({ kind: 'flush', domain: '' }, 1_000)
  for (const log of [events, [...machine.checkpoint()].filter((event) => event !== null)])
    expect(createFixture(log).throttle(day, 2_000)).toMatchObject({
      allowed: false,
      retryAfterMs: 86_398_000,
    })
})

it.each([{ algorithm: 'sliding_log', limit: 1, window: '1m' } as const, { limit: 1, window: '1s' }])(
  'restores the backing limit after it is overwritten with %j',
  (settings) => {
    const { decide, events, throttle } = createFixture()
    throttle({})
    const [created] = events
    decide({ kind: 'set', domain: DOMAIN, rule: { name: 'cl.throttle', ...settings } }, 0)
    expect(throttle({ key: 'bob' })).toMatchObject({ allowed: true })
    expect(throttle({ key: 'bob' })).toMatchObject({ allowed: false })
    expect(events.at(-1)).toMatchObject({ kind: 'rule', rule: (created as { rule: object }).rule })
  },
)
