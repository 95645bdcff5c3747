import { describe, expect, it } from 'vitest'
import { MemoryBroker } from '../../../../test/support/brokers/memory-broker.ts'
import { startServiceBroker } from '../../../../test/support/brokers/service-broker.ts'
import { openApiFetch } from '../../../../test/support/clients/openapi-fetch.ts'
import { httpRequest } from '../../../../test/support/fakes/http-request.ts'
import { fakeServiceContext } from '../../../../test/support/fakes/service-context.ts'
import { advanceUntilSettled } from '../../../../test/support/runtime/wait.ts'
import { ManualEnvironment } from '../../../base/environment.ts'
import type { RoutePort } from '../../../state-machine/service/define-service.ts'
import { counterService } from '../service.ts'
import type { CounterCommand, CounterQuery, CounterReply } from '../state/counter-command.ts'
import { CounterMachine } from '../state/counter-machine.ts'
import { counterSettingsRoutes } from './settings-routes.ts'

const broker = await startServiceBroker(counterService.clone())

const checkedFetch = openApiFetch()

async function request(method: string, path: string, body?: unknown, headers: Record<string, string> = {}) {
  const response = await checkedFetch(`${broker.httpUrl}/v1/${path}`, {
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

describe('counter namespace settings HTTP API', () => {
  it('creates, reads, conditionally updates and deletes settings', async () => {
    const path = 'counter-namespaces/shown'
    expect(await request('GET', path)).toMatchObject({ status: 404 })
    const created = await request('PUT', path, { ttl: '30d' }, { 'if-none-match': '*' })
    expect(created).toMatchObject({ status: 201, body: { ttl: '30d' } })
    expect(await request('GET', path)).toEqual({ ...created, status: 200 })
    expect(await request('GET', path, undefined, { 'if-none-match': created.etag! })).toMatchObject({
      status: 304,
    })
    const changed = await request('PUT', path, { windows: true }, { 'if-match': created.etag! })
    expect(changed).toMatchObject({ status: 200, body: { windows: true } })
    expect(await request('PUT', path, { ttl: '1d' }, { 'if-match': created.etag! })).toMatchObject({
      status: 412,
    })
    // A retry with the old ETag succeeds, because the first response may have been lost.
    expect(await request('PUT', path, { windows: true }, { 'if-match': created.etag! })).toMatchObject({
      status: 200,
    })
    expect(await request('DELETE', path)).toMatchObject({ status: 200, body: { windows: true } })
    expect(await request('DELETE', path)).toMatchObject({ status: 404 })
  })

  it('applies settings to all partitions and keeps them across a restart', async () => {
    await request('PUT', 'counter-namespaces/all', { windows: true })
    const names = ['a', 'b', 'c', 'd', 'e', 'f', 'g']
    const sums = async () => {
      await request(
        'POST',
        'counters/all',
        names.map((name) => ({ name })),
      )
      const responses = await Promise.all(
        names.map((name) => request('GET', `counters/all/${name}?window=1h`)),
      )
      return new Set(responses.map(({ body }) => (body!['window'] as { value: string }).value))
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
    [{ window: true }, "unknown field 'window'"],
    [[], 'body must be of type object'],
  ])('rejects invalid settings: %j', async (body, detail) => {
    const response = await request('PUT', 'counter-namespaces/web', body)
    expect(response).toMatchObject({ status: 400, body: { detail: expect.stringContaining(detail) } })
  })
})

it('a retry completes a settings change that reached only some partitions', async () => {
  const allPartitions = [0, 1, 2, 3]
  const machines = new Map(allPartitions.map((key) => [key, new CounterMachine()]))
  let unavailableKey: number | null = 2
  const port = {
    authorize: () => undefined,
    isUnused: async () => false,
    allPartitions,
    async submit(key: number, command: CounterCommand) {
      if (key === unavailableKey) return { rejected: 'not-leader' }
      const machine = machines.get(key)!
      const { events, replies } = machine.decide(command, 0, fakeServiceContext())
      for (const event of events) machine.apply(event)
      return replies![0]!.reply
    },
  } as unknown as RoutePort<CounterCommand, CounterReply, CounterQuery>
  const put = async (ttl: string, headers: Record<string, string> = {}) => {
    const { handle } = counterSettingsRoutes(port).find(({ method }) => method === 'PUT')!
    return handle(httpRequest({ parameters: { namespace: 'web' }, body: { ttl }, headers }))
  }
  const storedSettings = () =>
    Promise.all(
      allPartitions.map(async (key) => {
        const reply = await port.submit(key, { kind: 'settings', namespace: 'web' }, null)
        return (reply as { settings: { before: { config: object } | null } }).settings.before?.config
      }),
    )
  expect((await put('1h')).status).toBe(503)
  unavailableKey = null
  expect(await storedSettings()).toEqual([{ ttl: '1h' }, { ttl: '1h' }, undefined, { ttl: '1h' }])
  // The first request failed, so the client does not have the new ETag.
  expect((await put('1h', { 'if-match': '"0"' })).status).toBe(200)
  expect(await storedSettings()).toEqual(Array(4).fill({ ttl: '1h' }))
  expect((await put('2h', { 'if-match': '"0"' })).status).toBe(412)
})

it('expires a counter by its namespace TTL across a broker restart', async () => {
  const environment = new ManualEnvironment()
  const withClock = <T>(promise: Promise<T>) => advanceUntilSettled(environment, promise)
  const dependencies = { environment, services: [counterService.clone()] }
  const timedBroker = await withClock(MemoryBroker.start({ 'http.listener': '127.0.0.1:0' }, dependencies))
  const send = async (method: string, path: string, body?: object) => {
    const headers = { 'content-type': 'application/json' }
    const sent = body === undefined ? { method } : { method, headers, body: JSON.stringify(body) }
    return (await withClock(fetch(`${timedBroker.httpUrl}/v1/${path}`, sent))).status
  }
  await send('PUT', 'counter-namespaces/web', { ttl: '16s' })
  const addedMs = environment.wallMs()
  await send('POST', 'counters/web', { name: 'home' })
  await withClock(timedBroker.restart())
  while ((await send('GET', 'counters/web/home')) === 200) environment.advance(500)
  const livedMs = environment.wallMs() - addedMs
  expect(livedMs).toBeGreaterThanOrEqual(16_000)
  expect(livedMs).toBeLessThan(30_000)
  expect(await send('GET', 'counters/web/home')).toBe(404)
  await withClock(timedBroker.stop())
})
