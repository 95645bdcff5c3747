import { expect, it } from 'vitest'
import { jsonRequester, startServiceBroker } from '../../../../test/support/brokers/service-broker.ts'
import { counterService } from '../service.ts'

const broker = await startServiceBroker(counterService.clone())

const send = jsonRequester(broker, '/v1/counters/')
const request = (path: string, body?: object) => send(body === undefined ? 'GET' : 'POST', path, body)

const PART = { origin: 'berlin', epoch: 7, up: '12', down: '2' }

it('returns the local and imported parts of a counter, including after a restart', async () => {
  expect(await request('web/home/parts')).toMatchObject({ status: 404 })
  expect(await request('web/home/parts', PART)).toEqual({ status: 200, body: { name: 'home', value: '10' } })
  await request('web', { name: 'home', by: -3 })
  const { body } = await request('web/home/parts')
  expect(body).toEqual({
    name: 'home',
    own: { epoch: expect.any(Number), up: '0', down: '3' },
    imported: { berlin: { epoch: 7, up: '12', down: '2' } },
  })
  await broker.restart()
  expect((await request('web/home/parts')).body).toEqual(body)
  expect((await request('web/home/parts', { ...PART, up: '13' })).body['value']).toBe('8')
})

it.each([
  [{ ...PART, origin: 'a b' }, 'origin must have 1 to 249 letters'],
  [{ ...PART, epoch: -1 }, 'epoch must be >= 0'],
  [{ ...PART, up: 12 }, 'up must be a string that contains a non-negative integer'],
  [{ ...PART, down: '-2' }, 'down must be a string that contains a non-negative integer'],
  [{ origin: 'berlin', epoch: 1, up: '1' }, "missing the required field 'down'"],
  [{ ...PART, value: '3' }, "unknown field 'value'"],
  [[PART], 'body must be of type object'],
])('rejects an invalid counter part: %j', async (body, detail) => {
  expect(await request('web/other/parts', body)).toMatchObject({
    status: 400,
    body: { detail: expect.stringContaining(detail) },
  })
  expect(await request('web/other')).toMatchObject({ status: 404 })
})
