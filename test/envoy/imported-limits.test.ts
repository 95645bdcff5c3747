import { expect, it } from 'vitest'
import { envoyLimits } from '../../bin/envoy-limits.ts'
import { protobufFields, protobufMessage } from '../../src/base/protobuf.ts'
import { checkRoute } from '../../src/extensions/rate-limiter/check-route.ts'
import { rlsMethod } from '../../src/extensions/rate-limiter/envoy/rls-method.ts'
import { rlsRoute } from '../../src/extensions/rate-limiter/envoy/rls-route.ts'
import { LocalLimits } from '../../src/extensions/rate-limiter/local/local-limits.ts'
import { readRule } from '../../src/extensions/rate-limiter/rule.ts'
import { posted } from '../support/limit-endpoints.ts'
import { LimiterRig } from '../support/limiter-rig.ts'
import { promisesSettled } from '../support/turns.ts'

const rate = (count: number, unit = 'day') => `rate_limit: { unit: ${unit}, requests_per_unit: ${count} }`

/** A broker that is not the leader, with an imported configuration. */
function brokerOf(descriptors: string) {
  const rig = new LimiterRig()
  const limits = new LocalLimits(rig.port())
  const load = (next: string) => {
    const text = `{ domain: default, descriptors: [${next}] }`
    const rules = envoyLimits([{ name: 'a.yaml', text }], { wildcards: 'anywhere' }).get('default')!
    rig.set(Object.fromEntries(rules.map(({ rule }) => [rule.name, rule])))
  }
  /** Sends one descriptor for each entry, and returns the HTTP status. */
  const ask = async (entries: Readonly<Record<string, string>>, more: object = {}) => {
    const all = Object.entries(entries).map(([key, value]) => ({ entries: [{ key, value }], ...more }))
    return (await posted(rlsRoute(limits), { domain: 'default', descriptors: all })).status
  }
  load(descriptors)
  return { rig, limits, load, ask }
}

it('with --wildcards anywhere, every * matches any text', async () => {
  const { ask } = brokerOf(`{ key: path, value: /a/*/b/*.json, share_threshold: true, ${rate(2)} }`)
  const paths = ['/a/1/b/2.json', '/a//b/.json', '/a/1/b/2.xml', '/a/b/.json', '/a/3/4/b/5.json']
  const statuses: number[] = []
  for (const path of paths) statuses.push(await ask({ path }))
  expect(statuses).toEqual([200, 200, 200, 200, 429])
})

it('counters last until the end of their own window, also through a failover', async () => {
  const { rig, ask } = brokerOf(`{ key: a, ${rate(1, 'second')} }, { key: b, ${rate(1, 'week')} }`)
  expect([await ask({ a: '', b: '' }), await ask({ a: '' })]).toEqual([200, 429])
  rig.environment.advance(1_000)
  rig.compactLog()
  rig.replaceLeader()
  expect([await ask({ a: '' }), await ask({ b: '' })]).toEqual([200, 429])
  const weekMs = 7 * 86_400_000
  rig.environment.advance(weekMs - (rig.environment.wallMs() % weekMs) - 1)
  expect(await ask({ b: '' })).toBe(429)
  rig.environment.advance(1)
  expect(await ask({ b: '' })).toBe(200)
})

it('usage stays with a descriptor that a new import gives its own limit', async () => {
  const { ask, load } = brokerOf(`{ key: user, ${rate(2)} }`)
  await ask({ user: 'ann' }, { hitsAddend: 2 })
  load(`{ key: user, ${rate(2)} }, { key: user, value: ann, ${rate(3)} }`)
  expect([await ask({ user: 'ann' }), await ask({ user: 'ann' })]).toEqual([200, 429])
})

it('replaces works across a request that takes several turns', async () => {
  const padding = Array.from({ length: 900 }, (_, index) => `{ key: pad${index} }`).join(',')
  const { rig, ask } = brokerOf(`${padding}, { key: a, rate_limit: { unit: day, name: none } },
    { key: b, rate_limit: { unlimited: true, replaces: [{ name: none }] } }`)
  const others = Object.fromEntries(Array.from({ length: 98 }, (_, index) => [`pad${index}`, '']))
  const status = ask({ a: '', ...others, b: '' })
  await promisesSettled()
  rig.environment.advance(0)
  expect([await status, await ask({ a: '' })]).toEqual([200, 429])
})

it('a limit override is read from gRPC, and needs a unit', async () => {
  const { limits, ask } = brokerOf('')
  const override = Buffer.concat([protobufMessage([[1, 1]]), protobufMessage([[2, 4]])])
  const descriptor = protobufMessage([[2, override]])
  const request = Buffer.concat([protobufMessage([[1, 'default']]), protobufMessage([[2, descriptor]])])
  const code = async () => protobufFields((await rlsMethod(limits).handle(request)) as Buffer, 2)![0]!.value
  expect([await code(), await code()]).toEqual([1, 2])
  expect(await ask({ a: '' }, { limit: { requests_per_unit: 1 } })).toBe(400)
})

it('imported limits apply together with others, and on_error is set on the counters', async () => {
  const { rig, ask } = brokerOf(`{ key: user, ${rate(3)} }`)
  const counters = { algorithm: 'fixed_window', limit: 1, window: '365d', envoy: { path: [] } }
  rig.set({
    'envoy.counters': { ...counters, on_error: 'deny' },
    local: { limit: 100, window: '1d', mode: 'eventual', match: { user: '*' } },
    ann: { limit: 1, window: '1d', match: { user: 'ann' } },
  })
  const statuses: number[] = []
  for (const user of ['ann', 'ann', 'bob', 'bob', 'bob', 'bob']) statuses.push(await ask({ user }))
  expect(statuses).toEqual([200, 429, 200, 200, 200, 429])
  rig.isThere = false
  expect(await ask({ user: 'carl' })).toBe(429)
})

it('an HTTP check reaches an imported limit by descriptor, and not by name', async () => {
  const { limits, ask } = brokerOf(`{ key: user, ${rate(2)} }`)
  const check = (body: object) => posted(checkRoute(limits), body)
  const descriptor = { user: 'ann' }
  await ask(descriptor)
  expect(await check({ descriptor, cost: 2 })).toMatchObject({ status: 429, name: 'user', remaining: 1 })
  expect(await check({ descriptor, action: 'reset' })).toMatchObject({ status: 200, remaining: 2 })
  expect(await check({ name: 'user' })).toMatchObject({ status: 404 })
})

it.each([
  ['a', { mode: 'eventual' }],
  ['a', { algorithm: 'sliding_log' }],
  ['a', { window: 'month' }],
  ['a', { envoy: { path: [] } }],
  ['a', { envoy: { path: [{ value: 'a' }] } }],
  ['a', { envoy: null }],
  ['envoy.counters', {}],
])('an imported limit %s cannot have %j', (name, fields) => {
  const valid = { algorithm: 'fixed_window', limit: 0, window: '1s', envoy: { path: [{ key: 'a' }] } }
  expect(readRule('a', valid)).toMatchObject(valid)
  expect(readRule(name, { ...valid, ...fields })).toBeTypeOf('string')
})
