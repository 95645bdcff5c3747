import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { WebhookRig } from '../../../test/support/webhook-rig.ts'
import type { AttemptPage, Problem } from '../../http-client/generated/paths.ts'

let rig: WebhookRig
beforeAll(async () => {
  rig = await WebhookRig.start('orders', 'bills')
})
afterAll(() => rig.stop())

const ask: WebhookRig['ask'] = (...asked) => rig.ask(...asked)

/** Makes a webhook whose requests come at a path of its name. */
async function put(id: string, more: object = {}): Promise<void> {
  const retry = { schedule_ms: [10], jitter: 0 }
  const { status } = await ask('PUT', `/${id}`, {
    url: `${rig.receiver.url}/${id}`,
    topics: ['orders'],
    retry,
    body: 'as_is',
    ...more,
  })
  expect(status).toBeLessThan(300)
}

const bodies = async (id: string, count: number) =>
  (await rig.receiver.at(`/${id}`, count)).map(({ body }) => body)

describe('attempts', () => {
  it('are shown newest first, page by page, by their outcome, message and time', async () => {
    await put('tried')
    rig.receiver.answer = ({ body }) => ({ status: body === 'bad' ? 500 : 200, body: 'heard' })
    const offset = await rig.produce('orders', 'a', 'b', 'c', 'bad')
    const all = await rig.attempts('tried', 5)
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
    expect(await rig.attempts('tried', 3, '&state=delivered')).toHaveLength(3)
    expect(await rig.attempts('tried', 2, `&message=${last!.message}`)).toMatchObject([
      { attempt: 2 },
      { attempt: 1 },
    ])
    expect(await rig.attempts('tried', 0, '&since=2999-01-01T00:00:00Z')).toEqual([])
    expect(await rig.attempts('tried', 5, `&since=${all.at(-1)!.at}`)).toEqual(all)
    const seen: unknown[] = []
    for (let cursor: string | null = ''; cursor !== null; ) {
      const { body }: { body: AttemptPage } = await ask('GET', `/tried/attempts?limit=2&cursor=${cursor}`)
      seen.push(...body.attempts)
      cursor = body.next
    }
    expect(seen).toEqual(all)
    expect(await ask('GET', '/tried/attempts?since=yesterday')).toMatchObject({ status: 400 })
    await ask('DELETE', '/tried')
  })

  it('of a deleted webhook are neither shown nor replayed for a new one with its name', async () => {
    rig.receiver.answer = ({ body }) => ({ status: body === 'old' ? 400 : 200 })
    await put('reborn')
    await rig.produce('orders', 'old')
    await rig.attempts('reborn', 2)
    await put('reborn', { description: 'an update keeps the attempts' })
    expect(await rig.attempts('reborn', 0)).toHaveLength(2)
    await ask('DELETE', '/reborn')
    await put('reborn')
    expect(await rig.attempts('reborn', 0)).toEqual([])
    expect((await ask('POST', '/reborn/replay', { status: 'failed' })).body).toEqual({ offsets: 0 })
    const offset = await rig.produce('orders', 'new')
    expect(await rig.attempts('reborn', 1)).toMatchObject([{ offset, state: 'delivered' }])
    await ask('DELETE', '/reborn')
  })

  it('are of one webhook alone, though all are told in one topic', async () => {
    await put('one')
    await put('other')
    await rig.produce('orders', 'both')
    expect(await rig.attempts('one', 1)).toMatchObject([{ webhook: 'one' }])
    expect(await rig.attempts('other', 1)).toMatchObject([{ webhook: 'other' }])
    await ask('DELETE', '/one')
    await ask('DELETE', '/other')
  })
})

describe('a test', () => {
  it('shows the answer of the receiver, also of a paused webhook, and counts nowhere', async () => {
    await put('checked')
    await ask('POST', '/checked/pause')
    rig.receiver.answer = ({ body }) => ({ status: body === 'no' ? 500 : 202, body: 'fine' })
    expect((await ask('POST', '/checked/test')).body).toEqual({
      message: expect.stringMatching(/^test_/),
      state: 'delivered',
      status: 202,
      response: 'fine',
      duration_ms: expect.any(Number),
    })
    const [example] = await rig.receiver.at('/checked', 1)
    expect(JSON.parse(example!.body)).toMatchObject({ type: 'test', data: { test: true } })
    const own = { event_type: 'order.paid', body: { total: 3 } }
    expect((await ask('POST', '/checked/test', own)).body).toMatchObject({ state: 'delivered' })
    expect((await ask('POST', '/checked/test', { body: 'no' })).body).toMatchObject({
      state: 'failed',
      status: 500,
    })
    expect(await bodies('checked', 3)).toMatchObject([example!.body, '{"total":3}', 'no'])
    expect((await ask('GET', '/checked')).body.state).toMatchObject({
      failed: 0,
      delivered: 0,
      status: 'paused',
    })
    expect((await ask<AttemptPage>('GET', '/checked/attempts')).body.attempts).toEqual([])
  })

  it('sends of a body what the webhook would get of it', async () => {
    await put('part', { projection: { total: '$.total' } })
    await ask('POST', '/part/test', { body: { total: 3, name: 'Ann' } })
    expect(await bodies('part', 1)).toEqual(['{"total":3}'])
  })

  it('does not support Idempotency-Key, since it is sent each time', async () => {
    await put('keyed')
    const { status, body } = await ask<Problem>('POST', '/keyed/test', {}, { 'idempotency-key': 'one' })
    expect(status).toBe(400)
    expect(body.detail).toContain('does not support Idempotency-Key')
  })

  it('tells why there was no answer', async () => {
    await put('absent', { url: 'http://127.0.0.1:1/' })
    const { body } = await ask('POST', '/absent/test')
    expect(body).toMatchObject({ state: 'failed', error: 'connection_refused' })
    expect(body).not.toHaveProperty('status')
  })
})

describe('a replay', () => {
  it('sends records of a time or of offsets again, under the same ids', async () => {
    rig.receiver.answer = () => ({})
    await rig.produce('bills', 'before')
    await put('again', { topics: ['bills'] })
    const offset = await rig.produce('bills', 'a', 'b', 'c')
    await rig.receiver.at('/again', 3)
    await rig.attempts('again', 3)
    const range = { topic: 'bills', partition: 0, from_offset: offset, until_offset: offset + 2 }
    expect((await ask('POST', '/again/replay', range)).body).toEqual({ offsets: 2 })
    expect((await bodies('again', 5)).slice(3).sort()).toEqual(['a', 'b'])
    expect((await ask('POST', '/again/replay', { since: '2020-01-01T00:00:00Z' })).body).toEqual({
      offsets: 4,
    })
    const all = await rig.receiver.at('/again', 9)
    expect(
      all
        .slice(5)
        .map(({ body }) => body)
        .sort(),
    ).toEqual(['a', 'b', 'before', 'c'])
    const idsOf = (text: string) =>
      all.filter(({ body }) => body === text).map(({ headers }) => headers['webhook-id'])
    for (const text of ['a', 'b']) expect(new Set(idsOf(text)).size).toBe(1)
    expect((await ask('POST', '/again/replay', { since: '2999-01-01T00:00:00Z' })).body).toEqual({
      offsets: 0,
    })
  })

  it('sends what has failed again, and nothing that was delivered since', async () => {
    await put('mended')
    rig.receiver.answer = ({ body }) => ({ status: body.startsWith('bad') ? 500 : 200 })
    await rig.produce('orders', 'good', 'bad 1', 'bad 2')
    await rig.attempts('mended', 5)
    rig.receiver.answer = () => ({})
    const [letter] = await rig.attempts('mended', 2, '&state=dead')
    expect((await ask('POST', '/mended/replay', { messages: [letter!.message!] })).body).toEqual({
      offsets: 1,
    })
    await rig.attempts('mended', 2, '&state=delivered')
    expect((await ask('POST', '/mended/replay', { status: 'failed' })).body).toEqual({ offsets: 1 })
    await rig.attempts('mended', 3, '&state=delivered')
    expect((await bodies('mended', 7)).slice(5).sort()).toEqual(['bad 1', 'bad 2'])
    expect((await ask('POST', '/mended/replay', { status: 'failed' })).body).toEqual({ offsets: 0 })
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
  ])('that can not be is refused with what to do: %j', async (body, detail) => {
    await put('wrong')
    expect(await ask('POST', '/wrong/replay', body)).toMatchObject({
      status: 400,
      body: { detail: expect.stringContaining(detail) },
    })
  })
})

it('a webhook whose receiver is gone says so among its attempts', async () => {
  await put('gone')
  rig.receiver.answer = () => ({ status: 410 })
  await rig.produce('orders', 'x')
  expect(await rig.attempts('gone', 1, '&state=disabled')).toMatchObject([
    { type: 'disabled', reason: 'gone' },
  ])
  const [attempt] = await rig.attempts('gone', 1, '&state=gone')
  expect(attempt).toMatchObject({ type: 'attempt', status: 410 })
  expect((await ask('GET', '/gone')).body.state).toMatchObject({ status: 'disabled', reason: 'gone' })
})
