import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { describedFetch } from '../../../../test/support/described-fetch.ts'
import { MemoryBroker } from '../../../../test/support/memory-broker.ts'
import { Scrape } from '../../../../test/support/scrape.ts'
import { counters } from '../system.ts'

let broker: MemoryBroker
beforeAll(async () => {
  broker = await MemoryBroker.hosting(counters.another())
})
afterAll(() => broker.stop())

const asked = describedFetch()

async function ask(method: string, path: string, body?: unknown) {
  const sent = { headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) }
  const url = `${broker.httpUrl}/v1/counters/${path}`
  const response = await asked(url, { method, ...(body === undefined ? {} : sent) })
  return { status: response.status, body: (await response.json()) as Record<string, unknown> }
}

it('items that were added most, and the spread of values, are told over HTTP, also after a restart', async () => {
  for (const kind of ['top', 'quantiles'])
    expect(await ask('GET', `seen/a/${kind}`)).toMatchObject({ status: 404 })
  expect((await ask('POST', 'seen/a/top', ['soup', { item: 'bread', by: 3 }, 'soup'])).body).toEqual({
    name: 'a',
  })
  expect((await ask('POST', 'seen/a/quantiles', [0, 12.5, -3, 12.5])).body).toEqual({ name: 'a' })
  await broker.restart()
  expect((await ask('GET', 'seen/a/top?k=2')).body['top']).toEqual([
    { item: 'bread', count: 3, error: 0 },
    { item: 'soup', count: 2, error: 0 },
  ])
  expect((await ask('GET', 'seen/a/quantiles?q=0,.5,1')).body).toEqual({
    name: 'a',
    count: 4,
    quantiles: [
      { q: 0, value: expect.closeTo(-3, 1) },
      { q: 0.5, value: 0 },
      { q: 1, value: expect.closeTo(12.5, 0) },
    ],
  })
})

describe('different elements over HTTP', () => {
  const add = async (name: string, elements: readonly unknown[]) =>
    (await ask('POST', `seen/${name}/uniques`, elements)).body
  const uniques = async (path: string) => (await ask('GET', `seen/${path}`)).body['uniques']

  it('are counted once, for one counter or several, also after a restart', async () => {
    expect(await ask('GET', 'seen/mon/uniques')).toMatchObject({ status: 404 })
    expect(await add('mon', ['ann', 'bob', 'ann'])).toEqual({ name: 'mon', changed: true })
    expect(await add('mon', ['bob'])).toEqual({ name: 'mon', changed: false })
    await add(encodeURIComponent('a,b'), ['bob', 'cy', 'é'])
    await broker.restart()
    expect(await uniques('mon/uniques')).toBe(2)
    expect(await uniques('mon/uniques?names=nobody')).toBe(2)
    expect(await uniques(`mon/uniques?names=nobody,${encodeURIComponent(encodeURIComponent('a,b'))}`)).toBe(4)
    expect(await uniques('nobody/uniques?names=mon')).toBe(2)
    expect((await ask('GET', 'seen/mon')).body).toEqual({ name: 'mon', value: '0' })
    expect((await Scrape.of(broker.httpUrl)).value('millrace_counter_sketches', { kind: 'uniques' })).toBe(2)
  })

  it('are told of a window too, from when it is first asked for, for one counter or several', async () => {
    const told = (count: number) => ({ uniques: count, since_ms: expect.any(Number) })
    const window = async (path: string) => (await ask('GET', `seen/${path}`)).body['window']
    await add('old', ['ann'])
    await add('other', ['dan'])
    const { body } = await ask('GET', 'seen/old/uniques?window=5m&names=other')
    expect(body).toEqual({ name: 'old', uniques: 2, window: told(0) })
    await add('old', ['ann', 'bob'])
    await add('other', ['bob', 'cy'])
    await broker.restart()
    expect(await window('other/uniques?window=1d')).toEqual(told(2))
    expect(await window('old/uniques?window=5m&names=other,nobody')).toEqual(told(3))
    expect(await ask('GET', 'seen/nobody/uniques?window=5m')).toMatchObject({ status: 404 })
  })

  it.each([
    ['GET', 'a/uniques?window=5', undefined, 'window must be a duration such as 10s'],
    ['POST', 'a/top', ['a', { item: 'b', by: 0 }], 'an array of 1 to 1000 items, each'],
    ['POST', 'a/top', [{ item: 'b', times: 2 }], 'an array of 1 to 1000 items, each'],
    ['POST', 'a/top', [null], 'an array of 1 to 1000 items, each'],
    ['POST', 'a/quantiles', ['7'], 'an array of 1 to 1000 numbers'],
    ['POST', 'a/quantiles', [1e16], 'an array of 1 to 1000 numbers'],
    [
      'GET',
      'a/quantiles?q=0.5,2',
      undefined,
      'q must be a comma-separated list of 1 to 20 quantiles from 0 to 1',
    ],
    ['POST', 'a/uniques', { name: 'ann' }, 'an array of 1 to 1000 strings'],
    ['POST', 'a/uniques', [], 'an array of 1 to 1000 strings'],
    ['POST', 'a/uniques', [7], 'an array of 1 to 1000 strings'],
    ['POST', `${'a'.repeat(201)}/uniques`, ['ann'], 'a counter name must have'],
    ['GET', 'a/uniques?names=%25', undefined, 'names must be a comma-separated list of up to 100'],
    [
      'GET',
      `a/uniques?names=b${',b'.repeat(100)}`,
      undefined,
      'names must be a comma-separated list of up to 100',
    ],
    ['GET', 'a/uniques?names=a,', undefined, 'a counter name must have'],
  ])('that are none are refused with what to do: %s %s %j', async (method, path, body, detail) => {
    const answer = await ask(method, `seen/${path}`, body)
    expect(answer).toMatchObject({ status: 400, body: { detail: expect.stringContaining(detail) } })
  })
})
