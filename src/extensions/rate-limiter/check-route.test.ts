import { expect, it } from 'vitest'
import { httpRequest } from '../../../test/support/http-request.ts'
import { LimiterRig } from '../../../test/support/limiter-rig.ts'
import { checkRoute } from './check-route.ts'
import { LocalLimits } from './local/local-limits.ts'

/** The route of a limiter that has these limits, or can't be asked. */
function routeOf(rules: Readonly<Record<string, object>>) {
  const state = new LimiterRig()
  state.set(rules)
  const route = checkRoute(new LocalLimits(state.port()))
  const ask = async (body: unknown) => {
    const answer = await route.handle(httpRequest({ query: { headers: 'ratelimit' }, body }))
    const { status, headers = {} } = answer
    return { status, headers, body: JSON.parse(String(answer.body)) as object }
  }
  return { state, ask }
}

it('where the limiter cannot be asked each limit says what is answered', async () => {
  const rules = {
    strict: { limit: 5, window: '1m', on_error: 'deny', match: { user: '*' } },
    lenient: { limit: 5, window: '1m' },
  }
  const { state, ask } = routeOf(rules)
  const checks = [{ name: 'strict' }, { name: 'lenient' }, { descriptor: { user: 'ann' } }]
  for (const check of checks)
    expect(await ask(check)).toMatchObject({ status: 200, body: { remaining: expect.any(Number) } })
  state.isThere = false
  const error = 'the partition that stores rate limits has no leader right now'
  expect(await ask({ name: 'strict' })).toMatchObject({
    status: 503,
    headers: { 'retry-after': '1' },
    body: { detail: `${error}; try again` },
  })
  expect(await ask({ name: 'lenient' })).toMatchObject({ status: 200, body: { allowed: true, error } })
  // What is to be done has not been.
  expect(await ask({ name: 'lenient', action: 'block', for: '1h' })).toMatchObject({ status: 503 })
  expect(await ask(checks)).toMatchObject({
    body: { results: [{ allowed: false }, { allowed: true }, { allowed: false }] },
  })
  expect(await ask({ requests: [{ name: 'strict', unique_key: 'a' }] })).toMatchObject({
    body: { responses: [{ status: 'OVER_LIMIT', error }] },
  })
})
