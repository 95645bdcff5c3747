import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import type { AttemptPage, Problem } from '../../../../sdk/javascript/src/generated/paths.ts'
import { WebhookFixture } from '../../../../test/support/fixtures/webhook-fixture.ts'

let fixture: WebhookFixture
beforeAll(async () => {
  fixture = await WebhookFixture.start('orders', 'bills')
})
afterAll(() => fixture.stop())

const request: WebhookFixture['request'] = (...args) => fixture.request(...args)

/** Creates or updates a webhook that delivers to the receiver path `/<id>`. */
async function put(id: string, overrides: object = {}): Promise<void> {
  const retry = { schedule_ms: [10], jitter: 0 }
  const { status } = await request('PUT', `/${id}`, {
    url: `${fixture.receiver.url}/${id}`,
    topics: ['orders'],
    retry,
    body: 'as_is',
    ...overrides,
  })
  expect(status).toBeLessThan(300)
}

const bodies = async (id: string, count: number) =>
  (await fixture.receiver.waitForRequests(`/${id}`, count)).map(({ body }) => body)

describe('delivery attempts', () => {
  it('are paginated newest first and can be filtered by state, message and time', async () => {
    await put('tried')
    fixture.receiver.respond = ({ body }) => ({ status: body === 'bad' ? 500 : 200, body: 'heard' })
    const offset = await fixture.produce('orders', 'a', 'b', 'c', 'bad')
    const all = await fixture.attempts('tried', 5)
    expect(all).toHaveLength(5)
    const [last] = all
    expect(last).toMatchObject({
      type: 'attempt',
      webhook: 'tried',
      topic: 'orders',
      partition: 0,
      offset: offset + 3,
      attempt: 2,
      state: 'dead',
      status: 500,
      response: 'heard',
    })
    expect(await fixture.attempts('tried', 3, '&state=delivered')).toHaveLength(3)
    expect(await fixture.attempts('tried', 2, `&message=${last!.message}`)).toMatchObject([
      { attempt: 2 },
      { attempt: 1 },
    ])
    expect(await fixture.attempts('tried', 0, '&since=2999-01-01T00:00:00Z')).toEqual([])
    expect(await fixture.attempts('tried', 5, `&since=${all.at(-1)!.at}`)).toEqual(all)
    const seen: unknown[] = []
    for (let cursor: string | null = ''; cursor !== null; ) {
      const { body }: { body: AttemptPage } = await request('GET', `/tried/attempts?limit=2&cursor=${cursor}`)
      seen.push(...body.attempts)
      cursor = body.next
    }
    expect(seen).toEqual(all)
    expect(await request('GET', '/tried/attempts?since=yesterday')).toMatchObject({ status: 400 })
    await request('DELETE', '/tried')
  })

  it('are neither listed nor replayed after the webhook is deleted and recreated', async () => {
    fixture.receiver.respond = ({ body }) => ({ status: body === 'old' ? 400 : 200 })
    await put('reborn')
    await fixture.produce('orders', 'old')
    await fixture.attempts('reborn', 2)
    await put('reborn', { description: 'an update keeps the attempts' })
    expect(await fixture.attempts('reborn', 0)).toHaveLength(2)
    await request('DELETE', '/reborn')
    await put('reborn')
    expect(await fixture.attempts('reborn', 0)).toEqual([])
    expect((await request('POST', '/reborn/replay', { status: 'failed' })).body).toEqual({ offsets: 0 })
    const offset = await fixture.produce('orders', 'new')
    expect(await fixture.attempts('reborn', 1)).toMatchObject([{ offset, state: 'delivered' }])
    await request('DELETE', '/reborn')
  })

  it('are listed per webhook although they share one topic', async () => {
    await put('one')
    await put('other')
    await fixture.produce('orders', 'both')
    expect(await fixture.attempts('one', 1)).toMatchObject([{ webhook: 'one' }])
    expect(await fixture.attempts('other', 1)).toMatchObject([{ webhook: 'other' }])
    await request('DELETE', '/one')
    await request('DELETE', '/other')
  })
})

describe('a test delivery', () => {
  it("returns the receiver's response, even while paused, and is not recorded", async () => {
    await put('checked')
    await request('POST', '/checked/pause')
    fixture.receiver.respond = ({ body }) => ({ status: body === 'no' ? 500 : 202, body: 'fine' })
    expect((await request('POST', '/checked/test')).body).toEqual({
      message: expect.stringMatching(/^test_/),
      state: 'delivered',
      status: 202,
      response: 'fine',
      duration_ms: expect.any(Number),
    })
    const [example] = await fixture.receiver.waitForRequests('/checked', 1)
    expect(JSON.parse(example!.body)).toMatchObject({ type: 'test', data: { test: true } })
    const customEvent = { event_type: 'order.paid', body: { total: 3 } }
    expect((await request('POST', '/checked/test', customEvent)).body).toMatchObject({ state: 'delivered' })
    expect((await request('POST', '/checked/test', { body: 'no' })).body).toMatchObject({
      state: 'failed',
      status: 500,
    })
    expect(await bodies('checked', 3)).toMatchObject([example!.body, '{"total":3}', 'no'])
    expect((await request('GET', '/checked')).body.state).toMatchObject({
      failed: 0,
      delivered: 0,
      status: 'paused',
    })
    expect((await request<AttemptPage>('GET', '/checked/attempts')).body.attempts).toEqual([])
  })

  it("applies the webhook's projection", async () => {
    await put('part', { projection: { total: '$.total' } })
    await request('POST', '/part/test', { body: { total: 3, name: 'Ann' } })
    expect(await bodies('part', 1)).toEqual(['{"total":3}'])
  })

  it('rejects Idempotency-Key, because it is sent every time', async () => {
    await put('keyed')
    const { status, body } = await request<Problem>('POST', '/keyed/test', {}, { 'idempotency-key': 'one' })
    expect(status).toBe(400)
    expect(body.detail).toContain('does not support Idempotency-Key')
  })

  it('reports a connection error', async () => {
    await put('absent', { url: 'http://127.0.0.1:1/' })
    const { body } = await request('POST', '/absent/test')
    expect(body).toMatchObject({ state: 'failed', error: 'connection_refused' })
    expect(body).not.toHaveProperty('status')
  })
})

describe('a replay', () => {
  it('redelivers a time or offset range with the original message IDs', async () => {
    fixture.receiver.respond = () => ({})
    await fixture.produce('bills', 'before')
    await put('again', { topics: ['bills'] })
    const offset = await fixture.produce('bills', 'a', 'b', 'c')
    await fixture.receiver.waitForRequests('/again', 3)
    await fixture.attempts('again', 3)
    const range = { topic: 'bills', partition: 0, from_offset: offset, until_offset: offset + 2 }
    expect((await request('POST', '/again/replay', range)).body).toEqual({ offsets: 2 })
    expect((await bodies('again', 5)).slice(3).sort()).toEqual(['a', 'b'])
    expect((await request('POST', '/again/replay', { since: '2020-01-01T00:00:00Z' })).body).toEqual({
      offsets: 4,
    })
    const all = await fixture.receiver.waitForRequests('/again', 9)
    expect(
      all
        .slice(5)
        .map(({ body }) => body)
        .sort(),
    ).toEqual(['a', 'b', 'before', 'c'])
    const idsOf = (text: string) =>
      all.filter(({ body }) => body === text).map(({ headers }) => headers['webhook-id'])
    for (const text of ['a', 'b']) expect(new Set(idsOf(text)).size).toBe(1)
    expect((await request('POST', '/again/replay', { since: '2999-01-01T00:00:00Z' })).body).toEqual({
      offsets: 0,
    })
  })

  it('redelivers failed records, except those delivered since', async () => {
    await put('mended')
    fixture.receiver.respond = ({ body }) => ({ status: body.startsWith('bad') ? 500 : 200 })
    await fixture.produce('orders', 'good', 'bad 1', 'bad 2')
    await fixture.attempts('mended', 5)
    fixture.receiver.respond = () => ({})
    const [deadLetter] = await fixture.attempts('mended', 2, '&state=dead')
    expect((await request('POST', '/mended/replay', { messages: [deadLetter!.message!] })).body).toEqual({
      offsets: 1,
    })
    await fixture.attempts('mended', 2, '&state=delivered')
    expect((await request('POST', '/mended/replay', { status: 'failed' })).body).toEqual({ offsets: 1 })
    await fixture.attempts('mended', 3, '&state=delivered')
    expect((await bodies('mended', 7)).slice(5).sort()).toEqual(['bad 1', 'bad 2'])
    expect((await request('POST', '/mended/replay', { status: 'failed' })).body).toEqual({ offsets: 0 })
  })

  it.each([
    [{}, 'specify which records to replay'],
    [{ since: 'today' }, 'since must be a time'],
    [
      { since: '2020-01-02T00:00:00Z', until: '2020-01-01T00:00:00Z' },
      'since time must be before its until time',
    ],
    [
      { topic: 'bills', since: '2020-01-01T00:00:00Z' },
      'does not subscribe to topic bills; its topics are orders',
    ],
    [
      { topic: 'orders', partition: 3, from_offset: 0 },
      'orders has no partition 3; its partitions are 0 to 0',
    ],
    [{ partition: 0, from_offset: 0 }, 'set topic as well as partition'],
    [{ topic: 'orders', from_offset: 0 }, 'require topic and partition'],
    [{ topic: 'orders', partition: 0, from_offset: 5, until_offset: 5 }, 'from_offset must be less than'],
    [{ messages: ['nosuch'] }, 'no webhook delivery attempt was found for these message IDs: nosuch'],
  ])('is rejected if invalid: %j', async (body, detail) => {
    await put('wrong')
    expect(await request('POST', '/wrong/replay', body)).toMatchObject({
      status: 400,
      body: { detail: expect.stringContaining(detail) },
    })
  })
})

it('disables a webhook on 410 Gone and records that in the attempt log', async () => {
  await put('gone')
  fixture.receiver.respond = () => ({ status: 410 })
  await fixture.produce('orders', 'x')
  expect(await fixture.attempts('gone', 1, '&state=disabled')).toMatchObject([
    { type: 'disabled', reason: 'gone' },
  ])
  const [attempt] = await fixture.attempts('gone', 1, '&state=gone')
  expect(attempt).toMatchObject({ type: 'attempt', status: 410 })
  expect((await request('GET', '/gone')).body.state).toMatchObject({ status: 'disabled', reason: 'gone' })
})
