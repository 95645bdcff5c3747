import { describe, expect, it } from 'vitest'
import { jsonRequester, startServiceBroker } from '../../../../test/support/brokers/service-broker.ts'
import { Scrape } from '../../../../test/support/clients/metrics-scrape.ts'
import { counterService } from '../service.ts'

const broker = await startServiceBroker(counterService.clone())

const request = jsonRequester(broker, '/v1/counters/')

it('returns top-k items and quantiles, including after a restart', async () => {
  for (const kind of ['top', 'quantiles'])
    expect(await request('GET', `seen/a/${kind}`)).toMatchObject({ status: 404 })
  expect((await request('POST', 'seen/a/top', ['soup', { item: 'bread', by: 3 }, 'soup'])).body).toEqual({
    name: 'a',
  })
  expect((await request('POST', 'seen/a/quantiles', [0, 12.5, -3, 12.5])).body).toEqual({ name: 'a' })
  await broker.restart()
  expect((await request('GET', 'seen/a/top?k=2')).body['top']).toEqual([
    { item: 'bread', count: 3, error: 0 },
    { item: 'soup', count: 2, error: 0 },
  ])
  expect((await request('GET', 'seen/a/quantiles?q=0,.5,1')).body).toEqual({
    name: 'a',
    count: 4,
    quantiles: [
      { q: 0, value: expect.closeTo(-3, 1) },
      { q: 0.5, value: 0 },
      { q: 1, value: expect.closeTo(12.5, 0) },
    ],
  })
})

describe('distinct count HTTP API', () => {
  const add = async (name: string, elements: readonly unknown[]) =>
    (await request('POST', `seen/${name}/uniques`, elements)).body
  const uniques = async (path: string) => (await request('GET', `seen/${path}`)).body['uniques']

  it('counts each element once across one or more counters, including after a restart', async () => {
    expect(await request('GET', 'seen/mon/uniques')).toMatchObject({ status: 404 })
    expect(await add('mon', ['ann', 'bob', 'ann'])).toEqual({ name: 'mon', changed: true })
    expect(await add('mon', ['bob'])).toEqual({ name: 'mon', changed: false })
    await add(encodeURIComponent('a,b'), ['bob', 'cy', 'é'])
    await broker.restart()
    expect(await uniques('mon/uniques')).toBe(2)
    expect(await uniques('mon/uniques?names=nobody')).toBe(2)
    expect(await uniques(`mon/uniques?names=nobody,${encodeURIComponent(encodeURIComponent('a,b'))}`)).toBe(4)
    expect(await uniques('nobody/uniques?names=mon')).toBe(2)
    expect((await request('GET', 'seen/mon')).body).toEqual({ name: 'mon', value: '0' })
    expect((await Scrape.of(broker.httpUrl)).value('millrace_counter_sketches', { kind: 'uniques' })).toBe(2)
  })

  it('tracks windows for one or more counters from the first window query onward', async () => {
    const expectedWindow = (count: number) => ({ uniques: count, since_ms: expect.any(Number) })
    const window = async (path: string) => (await request('GET', `seen/${path}`)).body['window']
    await add('old', ['ann'])
    await add('other', ['dan'])
    const { body } = await request('GET', 'seen/old/uniques?window=5m&names=other')
    expect(body).toEqual({ name: 'old', uniques: 2, window: expectedWindow(0) })
    await add('old', ['ann', 'bob'])
    await add('other', ['bob', 'cy'])
    await broker.restart()
    expect(await window('other/uniques?window=1d')).toEqual(expectedWindow(2))
    expect(await window('old/uniques?window=5m&names=other,nobody')).toEqual(expectedWindow(3))
    expect(await request('GET', 'seen/nobody/uniques?window=5m')).toMatchObject({ status: 404 })
  })

  it.each([
    ['GET', 'a/uniques?window=5', undefined, 'or 1h30m; 5 could mean 5s or 5ms'],
    ['POST', 'a/top', ['a', { item: 'b', by: 0 }], 'at 1/by must be >= 1'],
    ['POST', 'a/top', [{ item: 'b', times: 2 }], "unknown field 'times'"],
    ['POST', 'a/top', [null], 'at 0 must be a string of 1 to 200'],
    ['POST', 'a/quantiles', ['7'], 'at 0 must be a number between'],
    ['POST', 'a/quantiles', [1e16], 'at 0 must be a number between'],
    [
      'GET',
      'a/quantiles?q=0.5,2',
      undefined,
      'q must be a comma-separated list of 1 to 20 quantiles from 0 to 1',
    ],
    ['POST', 'a/uniques', { name: 'ann' }, 'must be of type array'],
    ['POST', 'a/uniques', [], 'fewer than 1 items'],
    ['POST', 'a/uniques', [7], 'at 0 must be of type string'],
    ['POST', `${'a'.repeat(201)}/uniques`, ['ann'], 'name must have 1 to 200'],
    ['GET', 'a/uniques?names=%25', undefined, 'names must be a comma-separated list of up to 100'],
    [
      'GET',
      `a/uniques?names=b${',b'.repeat(100)}`,
      undefined,
      'names must be a comma-separated list of up to 100',
    ],
    ['GET', 'a/uniques?names=a,', undefined, 'name must have 1 to 200'],
  ])('rejects an invalid request: %s %s %j', async (method, path, body, detail) => {
    const response = await request(method, `seen/${path}`, body)
    expect(response).toMatchObject({ status: 400, body: { detail: expect.stringContaining(detail) } })
  })
})
