import { expect, it, onTestFinished } from 'vitest'
import { SERVICES } from '../../../../src/extensions/services.ts'
import { ADMIN_IDENTITY, EndpointFixture } from './endpoint-fixture.ts'
import { EXPECTATIONS } from './expected-permissions.ts'
import { Prober, routeOf } from './prober.ts'
import { NAMES } from './resource-fixtures.ts'

const [NAME] = NAMES

/** The routes without an Idempotency-Key, and the body fields that make them repeatable. Null: a repetition is harmless. */
const UNKEYED: Readonly<Record<string, object | null>> = {
  'POST /v1/queues/:queue/take': { request_id: 'first-take-request' },
  'POST /v1/queues/:queue/reports': { take: { request_id: 'second-take-request' } },
  'POST /v1/limit-domains/:domain/sync': {},
  'POST /v1/counter-namespaces/:namespace/changes': null,
  'POST /v1/webhooks/:id/test': null,
  'POST /v1/tenants/:tenant/portal-links': null,
}

it('returns the same response to each repeated write to a service, and changes nothing', async () => {
  const fixture = await EndpointFixture.start()
  onTestFinished(() => fixture.stop())
  const prober = await Prober.start(fixture)
  const endpoints = await Promise.all(SERVICES.map(async ({ load }) => (await load()).load()))
  const writes = endpoints
    .flatMap(({ routes }) => routes)
    .flatMap(({ method, path }) => (method === 'GET' ? [] : `${method} ${path}`))
  const untested = new Set(writes)
  for (const [index, expectation] of EXPECTATIONS.entries()) {
    const { request, fixture: kind, body, headers } = expectation
    const route = routeOf(writes, request)
    if (route === undefined) continue
    untested.delete(route)
    if (UNKEYED[route] === null) continue
    const repeatable =
      route in UNKEYED
        ? { ...expectation, body: { ...(body as object), ...UNKEYED[route] } }
        : { ...expectation, headers: { ...headers, 'idempotency-key': `key-${index}` } }
    const send = async () => [
      (await prober.send(ADMIN_IDENTITY, repeatable, NAME)).text,
      ...(await prober.stateOf(kind, NAME)),
    ]
    await prober.restore(kind)
    const first = await send()
    expect.soft(first[0], request).toMatch(new RegExp(`^(2|${expectation.error})`))
    expect.soft(await send(), request).toEqual(first)
    prober.invalidate(kind, NAME)
  }
  expect([...untested]).toEqual([])
})
