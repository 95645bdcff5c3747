import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { describedFetch } from '../../../../test/support/described-fetch.ts'
import { httpRequest } from '../../../../test/support/http-request.ts'
import { MemoryBroker } from '../../../../test/support/memory-broker.ts'
import { systemNow } from '../../../../test/support/system-now.ts'
import { advanceUntilSettled } from '../../../../test/support/turns.ts'
import { ManualEnvironment } from '../../../base/environment.ts'
import type { RoutePort } from '../../../machine/system/system.ts'
import type { CounterCommand, CounterQuery, CounterReply } from '../counter-command.ts'
import { MACHINE_KEYS } from '../counter-name.ts'
import { CounterMachine } from '../machine.ts'
import { counters } from '../system.ts'
import { settingsRoutes } from './routes.ts'

let broker: MemoryBroker
beforeAll(async () => {
  broker = await MemoryBroker.hosting(counters.another())
})
afterAll(() => broker.stop())

const asked = describedFetch()

async function ask(method: string, path: string, body?: unknown, headers: Record<string, string> = {}) {
  const response = await asked(`${broker.httpUrl}/v1/${path}`, {
    method,
    headers: { ...headers, ...(body === undefined ? {} : { 'content-type': 'application/json' }) },
    ...(body === undefined ? {} : { body: JSON.stringify(body) }),
  })
  const text = await response.text()
  return {
    status: response.status,
    etag: response.headers.get('etag'),
    body: text === '' ? null : (JSON.parse(text) as Record<string, unknown>),
  }
}

describe('settings of a namespace of counters over HTTP', () => {
  it('are made, shown, changed by who knows them, and taken back', async () => {
    const path = 'counter-namespaces/shown'
    expect(await ask('GET', path)).toMatchObject({ status: 404 })
    const made = await ask('PUT', path, { ttl: '30d' }, { 'if-none-match': '*' })
    expect(made).toMatchObject({ status: 201, body: { ttl: '30d' } })
    expect(await ask('GET', path)).toEqual({ ...made, status: 200 })
    expect(await ask('GET', path, undefined, { 'if-none-match': made.etag! })).toMatchObject({ status: 304 })
    const changed = await ask('PUT', path, { windows: true }, { 'if-match': made.etag! })
    expect(changed).toMatchObject({ status: 200, body: { windows: true } })
    expect(await ask('PUT', path, { ttl: '1d' }, { 'if-match': made.etag! })).toMatchObject({ status: 412 })
    // An answer may have been lost.
    expect(await ask('PUT', path, { windows: true }, { 'if-match': made.etag! })).toMatchObject({
      status: 200,
    })
    expect(await ask('DELETE', path)).toMatchObject({ status: 200, body: { windows: true } })
    expect(await ask('DELETE', path)).toMatchObject({ status: 404 })
  })

  it('reach the counters of all machines, and outlive a restart', async () => {
    await ask('PUT', 'counter-namespaces/all', { windows: true })
    const names = ['a', 'b', 'c', 'd', 'e', 'f', 'g']
    const sums = async () => {
      await ask(
        'POST',
        'counters/all',
        names.map((name) => ({ name })),
      )
      const shown = await Promise.all(names.map((name) => ask('GET', `counters/all/${name}?window=1h`)))
      return new Set(shown.map(({ body }) => (body!['window'] as { value: string }).value))
    }
    expect(await sums()).toEqual(new Set(['1']))
    await broker.restart()
    expect(await sums()).toEqual(new Set(['2']))
  })

  it.each([
    [{ ttl: 'soon' }, 'ttl must be a duration'],
    [{ ttl: '1500ms' }, 'ttl must be a duration'],
    [{ zone: 'Mars/Olympus', windows: true }, 'zone must be an IANA time zone name'],
    [{ zone: 'Europe/Berlin' }, 'the counter namespace setting "zone" requires "windows"'],
    [{ window: true }, 'unknown field "window"'],
    [[], 'expected a JSON object'],
  ])('are refused with what to do: %j', async (body, detail) => {
    const answer = await ask('PUT', 'counter-namespaces/web', body)
    expect(answer).toMatchObject({ status: 400, body: { detail: expect.stringContaining(detail) } })
  })
})

it('settings that have not reached all counters are sent again, and then they have', async () => {
  const machines = new Map(MACHINE_KEYS.map((key) => [key, new CounterMachine()]))
  let away: string | null = '2'
  const port = {
    authorize: () => undefined,
    isUnused: async () => false,
    async submit(key: string, command: CounterCommand) {
      if (key === away) return { refused: 'not-leader' }
      const machine = machines.get(key)!
      const { events, replies } = machine.decide(command, 0, systemNow())
      for (const event of events) machine.apply(event)
      return replies![0]!.reply
    },
  } as unknown as RoutePort<CounterCommand, CounterReply, CounterQuery>
  const put = async (ttl: string, headers: Record<string, string> = {}) => {
    const { handle } = settingsRoutes(port).find(({ method }) => method === 'PUT')!
    return handle(httpRequest({ parameters: { namespace: 'web' }, body: { ttl }, headers }))
  }
  const kept = () =>
    Promise.all(
      MACHINE_KEYS.map(async (key) => {
        const reply = await port.submit(key, { kind: 'settings', namespace: 'web' }, null)
        return (reply as { settings: { before: { given: object } | null } }).settings.before?.given
      }),
    )
  expect((await put('1h')).status).toBe(503)
  away = null
  expect(await kept()).toEqual([{ ttl: '1h' }, { ttl: '1h' }, undefined, { ttl: '1h' }])
  // It was told of no version yet: the first answer has not said that there is one.
  expect((await put('1h', { 'if-match': '"0"' })).status).toBe(200)
  expect(await kept()).toEqual(Array(4).fill({ ttl: '1h' }))
  expect((await put('2h', { 'if-match': '"0"' })).status).toBe(412)
})

it('a counter that has outlived its time is gone, also where the broker was started anew meanwhile', async () => {
  const environment = new ManualEnvironment()
  const inTime = <T>(promise: Promise<T>) => advanceUntilSettled(environment, promise)
  const around = { environment, systems: [counters.another()] }
  const other = await inTime(MemoryBroker.start({ 'http.listener': '127.0.0.1:0' }, around))
  const send = async (method: string, path: string, body?: object) => {
    const headers = { 'content-type': 'application/json' }
    const sent = body === undefined ? { method } : { method, headers, body: JSON.stringify(body) }
    return (await inTime(fetch(`${other.httpUrl}/v1/${path}`, sent))).status
  }
  await send('PUT', 'counter-namespaces/web', { ttl: '16s' })
  const addedMs = environment.wallMs()
  await send('POST', 'counters/web', { name: 'home' })
  await inTime(other.restart())
  while ((await send('GET', 'counters/web/home')) === 200) environment.advance(500)
  const livedMs = environment.wallMs() - addedMs
  expect(livedMs).toBeGreaterThanOrEqual(16_000)
  expect(livedMs).toBeLessThan(30_000)
  expect(await send('GET', 'counters/web/home')).toBe(404)
  await inTime(other.stop())
})
