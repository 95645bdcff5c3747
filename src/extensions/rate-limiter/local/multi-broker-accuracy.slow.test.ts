import { describe, expect, it } from 'vitest'
import { worstExcess } from '../../../../test/support/checkers/rate-limit-overshoot.ts'
import { LimiterFixture } from '../../../../test/support/fixtures/limiter-fixture.ts'
import { promisesSettled } from '../../../../test/support/runtime/wait.ts'
import { isRejected } from '../../../state-machine/pending-requests.ts'
import { type LimitCheck, parseLimitCheck } from '../checks/limit-check.ts'
import { type LimitRule, parseLimitRule, refillTimeMs, usageSyncIntervalMs } from '../rules/limit-rule.ts'
import { LimitChecker } from './limit-checker.ts'

const BROKERS = 5
const LATENCY_MS = 1
/** Offered load as a multiple of the limit. */
const OVERLOAD = 10

/**
 * Simulates five brokers that check one key at ten times the limit for three windows. Two brokers crash after
 * the first window. Returns the times of allowed checks and the fraction of checks forwarded to the leader.
 */
async function simulate(rule: LimitRule) {
  const fixture = new LimiterFixture()
  const { environment } = fixture
  fixture.set({ [rule.name]: rule })
  const dead = new Set<number>()
  const brokers = Array.from(
    { length: BROKERS },
    (_, index) => new LimitChecker(fixture.port(LATENCY_MS, () => dead.has(index))),
  )
  const check = parseLimitCheck({ name: rule.name, key: 'ann' }) as LimitCheck
  const allowedTimes: number[] = []
  let checkCount = 0
  let forwardedCount = 0
  const sendCheck = async (broker: LimitChecker) => {
    checkCount++
    const startMs = environment.wallMs()
    const reply = await broker.check('default', [check], null)
    if (isRejected(reply)) return
    // Only forwarded checks take time. Their replies carry the time of the leader's decision.
    const isForwarded = environment.wallMs() !== startMs
    if (isForwarded) forwardedCount++
    const [result] = reply.results
    if ('rule' in result! && result.allowed) allowedTimes.push(isForwarded ? reply.nowMs : startMs)
  }
  const windowMs = refillTimeMs(rule)
  let due = 0
  for (let ms = 0; ms < 3 * windowMs; ms++) {
    if (ms === windowMs) for (const broker of [1, 3]) dead.add(broker)
    for (due += (OVERLOAD * rule.limit) / windowMs; due >= 1; due--) {
      const broker = Math.floor(environment.random() * BROKERS)
      if (!dead.has(broker)) void sendCheck(brokers[broker]!)
    }
    // Let local decisions finish before the clock advances.
    await promisesSettled()
    environment.advance(1)
  }
  return { allowedTimes, forwardedShare: forwardedCount / checkCount }
}

function ruleOf(body: object): LimitRule {
  const rule = parseLimitRule('all', body)
  if (typeof rule === 'string') throw new Error(rule)
  return rule
}

const DEFINITIONS = [
  { algorithm: 'sliding_log', limit: 200, window: '2s' },
  { algorithm: 'sliding_counter', limit: 1_000, window: '2s', rounding: 'conservative' },
  { algorithm: 'fixed_window', limit: 1_000, window: '2s' },
  { algorithm: 'token_bucket', limit: 1_000, window: '2s' },
] as const

describe('five brokers under tenfold overload, two of which crash', () => {
  it.each(DEFINITIONS)(
    'use nearly all of the limit and never exceed it in leased mode: %j',
    async (definition) => {
      const rule = ruleOf({ ...definition, mode: 'leased' })
      const { allowedTimes, forwardedShare } = await simulate(rule)
      expect(worstExcess(rule, allowedTimes)).toBeLessThanOrEqual(0)
      expect(allowedTimes.length).toBeGreaterThanOrEqual(0.95 * 3 * rule.limit)
      expect(forwardedShare).toBeLessThan(0.25)
    },
  )

  it.each(DEFINITIONS)('stay within the overshoot bound in eventual mode: %j', async (definition) => {
    const rule = ruleOf({ ...definition, mode: 'eventual' })
    const { allowedTimes, forwardedShare } = await simulate(rule)
    const checksPerBrokerPerSync =
      (OVERLOAD * rule.limit * usageSyncIntervalMs(rule)) / refillTimeMs(rule) / BROKERS
    expect(worstExcess(rule, allowedTimes)).toBeLessThanOrEqual((BROKERS - 1) * checksPerBrokerPerSync)
    expect(allowedTimes.length).toBeGreaterThanOrEqual(0.95 * 3 * rule.limit)
    expect(forwardedShare).toBeLessThan(0.01)
  })
})
