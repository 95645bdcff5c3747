import { runInNewContext } from 'node:vm'
import { describe, expect, it } from 'vitest'
import fc from '../../../test/support/data/seeded-fast-check.ts'
import { parseJson, stringifyJson } from './json.ts'
import { createClient, createTestJob, FakeMillrace, InvalidRequestError } from './node-client.ts'

const LARGE = 2n ** 63n - 1n

it('reads back every value that it has written', () => {
  const unsafe = fc.bigInt().filter((integer) => !Number.isSafeInteger(Number(integer)))
  const double = fc.double({ noNaN: true, noDefaultInfinity: true }).map((number) => number + 0)
  const text = fc.string({
    unit: fc.constantFrom('"', '\\', '\ud800', '__proto__', String(LARGE)),
    maxLength: 3,
  })
  const { value } = fc.letrec((tie) => ({
    value: fc.oneof(
      { maxDepth: 3 },
      fc.oneof(unsafe, double, text, fc.constantFrom(null, true, 2 ** 53, 2 ** 53 - 1, 1e20)),
      fc.array(tie('value'), { maxLength: 4 }),
      fc.dictionary(text, tie('value'), { maxKeys: 4 }),
    ),
  }))
  fc.assert(
    fc.property(value, (sent) => void expect(parseJson(stringifyJson(sent, 'value'))).toEqual(sent)),
    { numRuns: 300 },
  )
})

it('reads an integer with a fraction of zeros exactly, and other numbers as doubles', () => {
  expect(parseJson('[9007199254740993.00, 0.12345678901234567890, 1e20]')).toEqual([
    2n ** 53n + 1n,
    Number('0.12345678901234567890'),
    1e20,
  ])
})

class Order {
  id = 7
  note: string | undefined
  total = () => 1
}

class Money {
  readonly #cents = 5
  get cents() {
    return this.#cents
  }
}

it('writes ordinary values as JSON.stringify does', () => {
  const shared = { at: new Date(0), absent: undefined }
  const values = [
    [shared, shared, new Order(), new (class Empty {})(), new URL('http://a/'), Buffer.of(1), Object('text')],
    [
      Object.create(null),
      runInNewContext('({ empty: {}, at: new Date(0) })'),
      { toJSON: (key: string) => key },
    ],
    { toJSON: () => 'a Temporal time', valueOf: () => expect.unreachable() },
  ]
  expect(stringifyJson(values, 'value')).toBe(JSON.stringify(values))
})

describe('a call that takes a value', () => {
  const fake = new FakeMillrace()
  const CALLS: ((value: unknown) => unknown)[] = [
    ...[fake, fake.outbox()].flatMap(({ jobs, records, webhooks }) => [
      (payload: unknown) => jobs.enqueue('mail', payload),
      (value: unknown) => records.publish('orders', value),
      (payload: unknown) => webhooks.send({ tenant: 'acme', type: 'paid', payload }),
    ]),
    (payload) => fake.jobs.enqueueMany('mail', [{ payload }]),
    (payload) => fake.schedules.set('daily', { pattern: '@daily', target: { queue: 'mail', payload } }),
    async (payload) => createTestJob(payload),
  ]
  const cycle: unknown[] = []
  cycle.push(cycle)

  it.each(
    Object.entries({
      Map: new Map([[1, 2]]),
      Set: runInNewContext('new Set([1])'),
      FormData: new FormData(),
      URLSearchParams: new URLSearchParams('a=1'),
      Promise: Promise.resolve(),
      Error: Object.assign(new Error('declined'), { code: 1 }),
      RegExp: /a/,
      Blob: new Blob(['a']),
      ArrayBuffer: new ArrayBuffer(1),
      Uint8Array: Uint8Array.of(1),
      Money: new Money(),
      NaN: Number.NaN,
      Infinity: Number.POSITIVE_INFINITY,
      'invalid date': new Date(Number.NaN),
      function: () => {},
      symbol: Symbol(),
      undefined: undefined,
      circular: cycle,
    }),
  )('rejects %s with its path', async (name, value) => {
    for (const call of CALLS) {
      const error = await Promise.resolve(call({ user: { ids: [1, 2, value] } })).catch((error) => error)
      expect(error).toBeInstanceOf(InvalidRequestError)
      expect(String(error)).toMatch(
        new RegExp(String.raw`(payload|value)\.user\.ids\[2\]\S* is [\w ]*${name}`),
      )
    }
  })

  it('rejects headers, descriptors and options that are not plain objects', async () => {
    for (const value of [new Map([['a', 'b']]), new FormData(), Promise.resolve({})] as never[]) {
      await expect(fake.records.publish('orders', 1, { headers: value })).rejects.toThrow('headers must be')
      await expect(fake.limits.checkDescriptor(value)).rejects.toThrow('descriptor is an instance of')
      await expect(fake.jobs.enqueue('mail', 1, value)).rejects.toThrow('expected a plain object')
    }
    await expect(CALLS.at(-2)!(new Date(Number.NaN))).rejects.toThrow('payload is an invalid date')
    await expect(fake.records.publish('orders', '\ud800')).rejects.toThrow('unpaired surrogate')
  })
})

it.each(['direct', 'outbox'])('keeps bytes and large integers in %s calls of the fake', async (kind) => {
  const fake = new FakeMillrace()
  const { jobs, records, webhooks } = kind === 'direct' ? fake : fake.outbox()
  const bytes = Uint8Array.of(0, 255)
  for (const value of [bytes.buffer, new DataView(bytes.buffer), new Blob([bytes]), [LARGE]])
    await records.publish('files', value)
  expect(fake.recorded.records.map(({ value }) => value)).toEqual([
    ...Array(3).fill(Buffer.from(bytes)),
    [LARGE],
  ])
  await webhooks.send({ tenant: 'acme', type: 'paid', payload: LARGE })
  expect(fake.recorded.events).toMatchObject([{ payload: LARGE }])
  await jobs.enqueue('mail', { id: LARGE })
  const worker = fake.jobs.worker('mail', ({ payload }) => payload)
  expect(await fake.runJobs()).toMatchObject([{ result: { id: LARGE } }])
  await worker.stop()
})

it('tells neighbouring integers apart when the fake checks an idempotency key', async () => {
  const { jobs } = new FakeMillrace()
  await jobs.enqueue('mail', LARGE, { idempotencyKey: 1 })
  await expect(jobs.enqueue('mail', LARGE - 1n, { idempotencyKey: 1 })).rejects.toThrow('different request')
})

it('sends and reads large integers with the typed fetch client', async () => {
  const { POST } = createClient('http://broker', {
    fetch: async (request) => new Response(await request.text()),
  })
  const echo = (payload: unknown) =>
    POST('/v1/queues/{queue}/jobs', { params: { path: { queue: 'a' } }, body: { payload } })
  expect((await echo(LARGE)).data).toEqual({ payload: LARGE })
  await expect(echo(new Set())).rejects.toThrow('body.payload is an instance of Set')
})
