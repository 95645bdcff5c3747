import { Packr } from 'msgpackr'
import { expect, it } from 'vitest'
import { type CheckResult, redirectTo } from './evaluate-check.ts'
import { type CheckBody, type LimitCheck, parseLimitCheck, simpleCheck } from './limit-check.ts'
import { packChecks, packResults, unpackChecks, unpackResults } from './packed-checks.ts'

const packr = new Packr({ useRecords: false })
const transmit = <Value>(value: Value) => packr.unpack(packr.pack(value)) as Value
const status = { remaining: 7, resetMs: 1.5, retryAfterMs: 0, rejectedBy: [], leases: [] }

it('transmits every kind of check', () => {
  const bodies: CheckBody[] = [
    { name: 'a', key: 'ann' },
    { name: 'b', priority: 'low' },
    { name: 'a', cost: 0 },
    { name: 'b', key: 'bob', cost: 9 },
    { levels: [{ name: 'a' }, { name: 'b', key: 'k' }], action: 'refund' },
    { descriptor: { user: 'ann', path: '' }, action: 'block', for: '1m' },
    { name: 'a', action: 'release', lease: 'a@1.5,b@2:25000' },
  ]
  const envoyChecks = [null, { limit: 3, window: '1m' }].map((override, position): LimitCheck => {
    const envoy = { entries: [{ key: 'a b', value: 'c' }], override, position }
    const target = { kind: 'descriptor', descriptor: {}, envoy } as const
    return { target, cost: 2, priority: null, action: { kind: 'consume' } }
  })
  const checks = [...bodies.map((body) => parseLimitCheck(body) as LimitCheck), ...envoyChecks]
  expect(unpackChecks(transmit(packChecks(checks)))).toEqual(checks)
})

it('transmits every kind of result', () => {
  const rule = { name: 'a', limit: 9, window: '1m' }
  const results: CheckResult[] = [
    { ...status, allowed: true, rule },
    { ...status, allowed: false, rule, rejectedBy: ['a'], retryAfterMs: Number.POSITIVE_INFINITY },
    { ...status, allowed: false, rule: { ...rule, envoy: true }, rejectedBy: ['a', 'b'] },
    { ...status, allowed: true, rule: null, remaining: Number.POSITIVE_INFINITY },
    {
      ...status,
      allowed: true,
      rule: { name: 'c', limit: 1, algorithm: 'concurrency' },
      leases: [{ name: 'c', lease: 1.5, timeline: 25_000 }],
    },
    { error: 'unknown' },
    { error: 'invalid', isInvalid: true },
    redirectTo(0),
    redirectTo(5),
  ]
  expect(unpackResults(transmit(packResults(results)))).toEqual(results)
})

it('needs at most 30 bytes for a common check and its result', () => {
  const rule = { name: 'per-user', limit: 100, window: '1m', match: { user: '*' } }
  const checks = Array.from({ length: 100 }, (_, index) => simpleCheck(rule.name, `user-${index}`, 1))
  const results = checks.map(() => ({ ...status, allowed: true, rule }))
  expect(packr.pack([packChecks(checks), packResults(results)]).length).toBeLessThan(3_000)
})
