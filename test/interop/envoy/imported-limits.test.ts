import { expect, it } from 'vitest'
import { decodeProtobuf, encodeProtobuf } from '../../../src/base/protobuf.ts'
import { convertEnvoyConfig } from '../../../src/cli/limit/envoy-config.ts'
import { rlsGrpcMethod } from '../../../src/extensions/rate-limiter/envoy/rls-handler.ts'
import { rlsJsonRoute } from '../../../src/extensions/rate-limiter/envoy/rls-json-route.ts'
import { limitCheckRoute } from '../../../src/extensions/rate-limiter/http/check-route.ts'
import { LimitChecker } from '../../../src/extensions/rate-limiter/local/limit-checker.ts'
import { parseLimitRule } from '../../../src/extensions/rate-limiter/rules/limit-rule.ts'
import { ANONYMOUS } from '../../../src/model/security/access-control.ts'
import { callRoute } from '../../support/clients/rate-limit-endpoints.ts'
import { LimiterFixture } from '../../support/fixtures/limiter-fixture.ts'
import { promisesSettled } from '../../support/runtime/wait.ts'

const rate = (count: number, unit = 'day') => `rate_limit: { unit: ${unit}, requests_per_unit: ${count} }`

/** Creates the rate limiter of a non-leader broker, with limits imported from Envoy descriptors in YAML. */
function brokerOf(descriptors: string) {
  const fixture = new LimiterFixture()
  const limits = new LimitChecker(fixture.port())
  const load = (next: string) => {
    const text = `{ domain: default, descriptors: [${next}] }`
    const rules = convertEnvoyConfig([{ name: 'a.yaml', text }], { wildcards: 'anywhere' }).get('default')!
    fixture.set(Object.fromEntries(rules.map(({ rule }) => [rule.name, rule])))
  }
  /** Sends one descriptor for each entry, and returns the HTTP status. */
  const send = async (entries: Readonly<Record<string, string>>, overrides: object = {}) => {
    const all = Object.entries(entries).map(([key, value]) => ({ entries: [{ key, value }], ...overrides }))
    return (await callRoute(rlsJsonRoute(limits), { domain: 'default', descriptors: all })).status
  }
  load(descriptors)
  return { fixture, limits, load, send }
}

it('with --wildcards anywhere, every * matches any text', async () => {
  const { send } = brokerOf(`{ key: path, value: /a/*/b/*.json, share_threshold: true, ${rate(2)} }`)
  const paths = ['/a/1/b/2.json', '/a//b/.json', '/a/1/b/2.xml', '/a/b/.json', '/a/3/4/b/5.json']
  const statuses: number[] = []
  for (const path of paths) statuses.push(await send({ path }))
  expect(statuses).toEqual([200, 200, 200, 200, 429])
})

it('counters last until the end of their own window, also through a failover', async () => {
  const { fixture, send } = brokerOf(`{ key: a, ${rate(1, 'second')} }, { key: b, ${rate(1, 'week')} }`)
  expect([await send({ a: '', b: '' }), await send({ a: '' })]).toEqual([200, 429])
  fixture.environment.advance(1_000)
  fixture.compactLog()
  fixture.replaceLeader()
  expect([await send({ a: '' }), await send({ b: '' })]).toEqual([200, 429])
  const weekMs = 7 * 86_400_000
  fixture.environment.advance(weekMs - (fixture.environment.wallMs() % weekMs) - 1)
  expect(await send({ b: '' })).toBe(429)
  fixture.environment.advance(1)
  expect(await send({ b: '' })).toBe(200)
})

it('usage stays with a descriptor that a new import gives its own limit', async () => {
  const { send, load } = brokerOf(`{ key: user, ${rate(2)} }`)
  await send({ user: 'ann' }, { hitsAddend: 2 })
  load(`{ key: user, ${rate(2)} }, { key: user, value: ann, ${rate(3)} }`)
  expect([await send({ user: 'ann' }), await send({ user: 'ann' })]).toEqual([200, 429])
})

it('replaces applies across a request that takes several time slices', async () => {
  const padding = Array.from({ length: 900 }, (_, index) => `{ key: pad${index} }`).join(',')
  const { fixture, send } = brokerOf(`${padding}, { key: a, rate_limit: { unit: day, name: none } },
    { key: b, rate_limit: { unlimited: true, replaces: [{ name: none }] } }`)
  const others = Object.fromEntries(Array.from({ length: 98 }, (_, index) => [`pad${index}`, '']))
  const status = send({ a: '', ...others, b: '' })
  await promisesSettled()
  fixture.environment.advance(0)
  expect([await status, await send({ a: '' })]).toEqual([200, 429])
})

it('replaces does not apply to another request in the same forwarded batch', async () => {
  const { fixture, send } = brokerOf(`{ key: a, rate_limit: { unit: day, name: none } },
    { key: b, rate_limit: { unlimited: true, replaces: [{ name: none }] } }`)
  const statuses: Promise<number>[] = []
  fixture.environment.inOneIteration(() => {
    statuses.push(send({ a: '' }), send({ a: '', b: '' }), send({ b: '' }), send({ a: '' }))
  })
  expect(await Promise.all(statuses)).toEqual([429, 200, 200, 429])
})

it('a limit override is read from gRPC, and needs a unit', async () => {
  const { limits, send } = brokerOf('')
  const override = Buffer.concat([encodeProtobuf([[1, 1]]), encodeProtobuf([[2, 4]])])
  const descriptor = encodeProtobuf([[2, override]])
  const request = Buffer.concat([encodeProtobuf([[1, 'default']]), encodeProtobuf([[2, descriptor]])])
  const code = async () =>
    decodeProtobuf((await rlsGrpcMethod(limits).handle(request, ANONYMOUS)) as Buffer, 2)![0]!.value
  expect([await code(), await code()]).toEqual([1, 2])
  expect(await send({ a: '' }, { limit: { requests_per_unit: 1 } })).toBe(400)
})

it('imported limits apply together with others, and on_error is set on the counters', async () => {
  const { fixture, send } = brokerOf(`{ key: user, ${rate(3)} }`)
  const counters = { algorithm: 'fixed_window', limit: 1, window: '365d', envoy: { path: [] } }
  fixture.set({
    'envoy.counters': { ...counters, on_error: 'deny' },
    local: { limit: 100, window: '1d', mode: 'eventual', match: { user: '*' } },
    ann: { limit: 1, window: '1d', match: { user: 'ann' } },
  })
  const statuses: number[] = []
  for (const user of ['ann', 'ann', 'bob', 'bob', 'bob', 'bob']) statuses.push(await send({ user }))
  expect(statuses).toEqual([200, 429, 200, 200, 200, 429])
  fixture.isAvailable = false
  expect(await send({ user: 'carl' })).toBe(429)
})

it('an HTTP check reaches an imported limit by descriptor, and not by name', async () => {
  const { limits, send } = brokerOf(`{ key: user, ${rate(2)} }`)
  const check = (body: object) => callRoute(limitCheckRoute(limits), body)
  const descriptor = { user: 'ann' }
  await send(descriptor)
  expect(await check({ descriptor, cost: 2 })).toMatchObject({ status: 429, name: 'user', remaining: 1 })
  expect(await check({ descriptor, action: 'reset' })).toMatchObject({ status: 200, remaining: 2 })
  expect(await check({ name: 'user' })).toMatchObject({ status: 404 })
})

it.each([
  ['a', { mode: 'eventual' }],
  ['a', { algorithm: 'sliding_log' }],
  ['a', { window: 'month' }],
  ['a', { envoy: { path: [] } }],
  ['envoy.counters', {}],
])('an imported limit %s cannot have %j', (name, fields) => {
  const valid = { algorithm: 'fixed_window', limit: 0, window: '1s', envoy: { path: [{ key: 'a' }] } }
  expect(parseLimitRule('a', valid)).toMatchObject(valid)
  expect(parseLimitRule(name, { ...valid, ...fields })).toBeTypeOf('string')
})
