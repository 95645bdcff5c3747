import { afterEach, expect, it, vi } from 'vitest'
import { DelayTopicFixture } from '../../../../test/support/fixtures/delay-topic-fixture.ts'
import { counterService } from '../service.ts'

let fixture: DelayTopicFixture
afterEach(() => {
  vi.restoreAllMocks()
  return fixture.stop()
})

it.each(['keeps running', 'restarts'])(
  'a settings change that returned 503 eventually reaches every partition if the broker %s',
  async (scenario) => {
    const service = counterService.clone()
    const { port } = service
    fixture = await DelayTopicFixture.start({}, service)
    const change = async (method: string, namespace: string, body?: object) => {
      const sent = body && { headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) }
      const url = `${fixture.broker.httpUrl}/v1/counter-namespaces/${namespace}`
      return (await fixture.done(fetch(url, { method, ...sent }))).status
    }
    const submit = port.submit.bind(port)
    const stored = (namespace: string) =>
      Promise.all(
        port.allPartitions.map(async (key) => {
          const reply = await fixture.done(submit(key, { kind: 'settings', namespace }))
          return (
            (reply as { settings: { before: { config: object } | null } }).settings.before?.config ?? null
          )
        }),
      )
    expect(await change('PUT', 'deleted', { ttl: '1h' })).toBe(201)
    await fixture.pass(1_000)
    const outage = vi
      .spyOn(port, 'submit')
      .mockImplementation((key, ...rest) =>
        key === 2 ? Promise.resolve({ rejected: 'not-leader' }) : submit(key, ...rest),
      )
    expect(await change('PUT', 'added', { ttl: '2h' })).toBe(503)
    expect(await change('DELETE', 'deleted')).toBe(503)
    await fixture.pass(2_000)
    expect((await stored('added'))[2]).toBeNull()
    if (scenario === 'restarts') await fixture.restart()
    outage.mockRestore()
    await fixture.pass(2_000)
    expect(await stored('added')).toEqual(Array(4).fill({ ttl: '2h' }))
    await fixture.done(
      submit('2', { kind: 'adopt', namespace: 'deleted', config: { ttl: '1h' }, revision: 1 }),
    )
    expect(await stored('deleted')).toEqual(Array(4).fill(null))
  },
)
