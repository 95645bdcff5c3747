import { afterAll, beforeAll, expect, it } from 'vitest'
import { counterService } from '../../../src/extensions/counters/service.ts'
import { lockService } from '../../../src/extensions/locks/service.ts'
import { rateLimiterService } from '../../../src/extensions/rate-limiter/service.ts'
import { scheduler } from '../../../src/extensions/scheduler/service.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { openApiFetch } from '../../support/clients/openapi-fetch.ts'
import { runCli } from '../../support/clients/run-cli.ts'

let broker: MemoryBroker
beforeAll(async () => {
  const services = [lockService, counterService, scheduler, rateLimiterService].map((service) =>
    service.clone(),
  )
  broker = await MemoryBroker.withServices(...services)
  await broker.createTopic(await broker.connect(), 'jobs')
})
afterAll(() => broker.stop())

const validatedFetch = openApiFetch()

async function request(method: string, path: string, body?: object, headers: Record<string, string> = {}) {
  const response = await validatedFetch(`${broker.httpUrl}/v1/${path}`, {
    method,
    headers: { ...headers, ...(body === undefined ? {} : { 'content-type': 'application/json' }) },
    ...(body === undefined ? {} : { body: JSON.stringify(body) }),
  })
  return { status: response.status, body: (await response.json()) as Record<string, unknown> }
}

async function acquire(lock: string): Promise<number> {
  return (await request('PUT', `locks/${lock}`, {})).body['token'] as number
}

function fenceHeaders(lock: string, token: number) {
  return { 'fence-lock': lock, 'fence-token': String(token) }
}

const STALE_TOKEN = { status: 409, body: { type: 'urn:millrace:problem:fence-stale' } }
const YEARLY = { pattern: '0 9 1 1 *', zone: 'UTC', target: { topic: 'jobs', value: 'hello' } }

it('counters, schedules and limits accept the current fencing token and reject a stale one', async () => {
  const changes = [
    ['POST', 'counters/till', [{ name: 'sum', by: 1 }]],
    ['PUT', 'schedules/report', YEARLY],
    ['POST', 'schedules/report/trigger', undefined],
    ['PUT', 'limits/mail', { limit: 9, window: '1h' }],
  ] as const
  const first = await acquire('till')
  for (const [method, path, body] of changes)
    expect((await request(method, path, body, fenceHeaders('till', first))).status, path).toBeLessThan(300)
  await request('DELETE', `locks/till?token=${first}`)
  const second = await acquire('till')
  for (const [method, path, body] of changes)
    expect(await request(method, path, body, fenceHeaders('till', first)), path).toMatchObject(STALE_TOKEN)
  expect((await request('GET', 'counters/till/sum')).body['value']).toBe('1')
  expect((await request('GET', 'schedules/report')).body['state']).toMatchObject({ runs: 1 })
  for (const [method, path, body] of changes)
    expect((await request(method, path, body, fenceHeaders('till', second))).status, path).toBeLessThan(300)
  await broker.restart()
  expect(await request(...changes[0], fenceHeaders('till', first))).toMatchObject(STALE_TOKEN)
  expect((await request('GET', 'counters/till/sum')).body['value']).toBe('2')
})

it('the CLI passes fencing tokens with counter and schedule changes', async () => {
  const cli = (command: string) => runCli(broker.port, `${command} --http ${broker.httpUrl}`)
  const first = await acquire('desk')
  await request('PUT', 'schedules/desk', YEARLY)
  const changes = ['counter add desk sum', 'schedule trigger desk', 'counter delete desk sum']
  for (const command of changes)
    expect((await cli(`${command} --lock desk --token ${first}`)).exitCode, command).toBe(0)
  await request('DELETE', `locks/desk?token=${first}`)
  const second = await acquire('desk')
  for (const command of changes)
    expect((await cli(`${command} --lock desk --token ${first}`)).notes.join(), command).toContain(
      `fencing token ${first} for lock desk is stale: the oldest valid token is ${second}`,
    )
  expect((await cli('counter add desk sum --lock desk')).notes.join()).toContain('Fence-Token')
})

it('rejects invalid fencing headers, and fencing on a route that does not support it', async () => {
  const add = [{ name: 'sum', by: 1 }]
  for (const headers of [
    { 'fence-lock': 'a' },
    { 'fence-token': '1' },
    fenceHeaders('a b', 1),
    fenceHeaders('a', 0),
  ])
    expect(await request('POST', 'counters/other', add, headers as Record<string, string>)).toMatchObject({
      status: 400,
      body: {
        detail:
          'invalid fencing headers: set Fence-Lock to a lock name and Fence-Token to its fencing token (a positive integer)',
      },
    })
  expect(await request('POST', 'topics/jobs/records', { value: 'x' }, fenceHeaders('a', 1))).toMatchObject({
    status: 400,
    body: { detail: expect.stringContaining('does not support fencing') },
  })
})

it('rejects a token that was never issued, without fencing the lock holder', async () => {
  const add = [{ name: 'sum', by: 1 }]
  const token = await acquire('door')
  expect(
    await request('POST', 'counters/door', add, fenceHeaders('door', 999_999_999_999_999)),
  ).toMatchObject({
    status: 409,
    body: { type: 'urn:millrace:problem:fence-never-issued' },
  })
  expect((await request('POST', 'counters/door', add, fenceHeaders('door', token))).status).toBe(200)
})

it('rejects a fenced change with 503 if the lock service is unavailable', async () => {
  const withoutLocks = await MemoryBroker.withServices(counterService.clone())
  try {
    const response = await fetch(`${withoutLocks.httpUrl}/v1/counters/till`, {
      method: 'POST',
      headers: { 'content-type': 'application/json', ...fenceHeaders('till', 1) },
      body: JSON.stringify([{ name: 'sum', by: 1 }]),
    })
    expect([response.status, response.headers.get('retry-after')]).toEqual([503, '1'])
    expect(await response.json()).toMatchObject({ type: 'urn:millrace:problem:fence-unknown' })
  } finally {
    await withoutLocks.stop()
  }
})
