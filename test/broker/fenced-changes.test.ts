import { afterAll, beforeAll, expect, it } from 'vitest'
import { counters } from '../../src/extensions/counters/system.ts'
import { locks } from '../../src/extensions/locks/system.ts'
import { rateLimiter } from '../../src/extensions/rate-limiter/system.ts'
import { scheduler } from '../../src/extensions/scheduler/system.ts'
import { describedFetch } from '../support/described-fetch.ts'
import { MemoryBroker } from '../support/memory-broker.ts'
import { sayTo } from '../support/say.ts'

let broker: MemoryBroker
beforeAll(async () => {
  const systems = [locks, counters, scheduler, rateLimiter].map((system) => system.another())
  broker = await MemoryBroker.hosting(...systems)
  await broker.createTopic(await broker.connect(), 'jobs')
})
afterAll(() => broker.stop())

const asked = describedFetch()

async function ask(method: string, path: string, body?: object, headers: Record<string, string> = {}) {
  const response = await asked(`${broker.httpUrl}/v1/${path}`, {
    method,
    headers: { ...headers, ...(body === undefined ? {} : { 'content-type': 'application/json' }) },
    ...(body === undefined ? {} : { body: JSON.stringify(body) }),
  })
  return { status: response.status, body: (await response.json()) as Record<string, unknown> }
}

async function acquired(lock: string): Promise<number> {
  return (await ask('PUT', `locks/${lock}`, {})).body['token'] as number
}

function under(lock: string, token: number) {
  return { 'fence-lock': lock, 'fence-token': String(token) }
}

const OUT_OF_DATE = { status: 409, body: { type: 'urn:millrace:problem:fence-stale' } }
const YEARLY = { pattern: '0 9 1 1 *', zone: 'UTC', target: { topic: 'jobs', value: 'hello' } }

it('counters, schedules and limits are changed by who has the lock, and not by who had it', async () => {
  const changes = [
    ['POST', 'counters/till', [{ name: 'sum', by: 1 }]],
    ['PUT', 'schedules/report', YEARLY],
    ['POST', 'schedules/report/trigger', undefined],
    ['PUT', 'limits/mail', { limit: 9, window: '1h' }],
  ] as const
  const first = await acquired('till')
  for (const [method, path, body] of changes)
    expect((await ask(method, path, body, under('till', first))).status, path).toBeLessThan(300)
  await ask('DELETE', `locks/till?token=${first}`)
  const second = await acquired('till')
  for (const [method, path, body] of changes)
    expect(await ask(method, path, body, under('till', first)), path).toMatchObject(OUT_OF_DATE)
  expect((await ask('GET', 'counters/till/sum')).body['value']).toBe('1')
  expect((await ask('GET', 'schedules/report')).body['state']).toMatchObject({ runs: 1 })
  for (const [method, path, body] of changes)
    expect((await ask(method, path, body, under('till', second))).status, path).toBeLessThan(300)
  await broker.restart()
  expect(await ask(...changes[0], under('till', first))).toMatchObject(OUT_OF_DATE)
  expect((await ask('GET', 'counters/till/sum')).body['value']).toBe('2')
})

it('the command line changes counters and schedules under a lock', async () => {
  const say = (words: string) => sayTo(broker.port, `${words} --http ${broker.httpUrl}`)
  const first = await acquired('desk')
  await ask('PUT', 'schedules/desk', YEARLY)
  const changes = ['counter add desk sum', 'schedule trigger desk', 'counter delete desk sum']
  for (const words of changes)
    expect((await say(`${words} --lock desk --token ${first}`)).exitCode, words).toBe(0)
  await ask('DELETE', `locks/desk?token=${first}`)
  const second = await acquired('desk')
  for (const words of changes)
    expect((await say(`${words} --lock desk --token ${first}`)).notes.join(), words).toContain(
      `fencing token ${first} for lock desk is stale: the oldest valid token is ${second}`,
    )
  expect((await say('counter add desk sum --lock desk')).notes.join()).toContain('Fence-Token')
})

it('a request that names half a lock, or changes what heeds none, is refused', async () => {
  const add = [{ name: 'sum', by: 1 }]
  for (const headers of [{ 'fence-lock': 'a' }, { 'fence-token': '1' }, under('a b', 1), under('a', 0)])
    expect(await ask('POST', 'counters/other', add, headers as Record<string, string>)).toMatchObject({
      status: 400,
      body: {
        detail:
          'invalid fencing headers: set Fence-Lock to a lock name and Fence-Token to its fencing token (a positive integer)',
      },
    })
  expect(await ask('POST', 'topics/jobs/records', { value: 'x' }, under('a', 1))).toMatchObject({
    status: 400,
    body: { detail: expect.stringContaining('does not support fencing') },
  })
})

it('a token that nobody was given is refused, and keeps out nobody who has the lock', async () => {
  const add = [{ name: 'sum', by: 1 }]
  const token = await acquired('door')
  expect(await ask('POST', 'counters/door', add, under('door', 999_999_999_999_999))).toMatchObject({
    status: 409,
    body: { type: 'urn:millrace:problem:fence-never-issued' },
  })
  expect((await ask('POST', 'counters/door', add, under('door', token))).status).toBe(200)
})

it('where nobody can say who holds a lock, nothing is changed under it', async () => {
  const alone = await MemoryBroker.hosting(counters.another())
  try {
    const response = await fetch(`${alone.httpUrl}/v1/counters/till`, {
      method: 'POST',
      headers: { 'content-type': 'application/json', ...under('till', 1) },
      body: JSON.stringify([{ name: 'sum', by: 1 }]),
    })
    expect([response.status, response.headers.get('retry-after')]).toEqual([503, '1'])
    expect(await response.json()).toMatchObject({ type: 'urn:millrace:problem:fence-unknown' })
  } finally {
    await alone.stop()
  }
})
