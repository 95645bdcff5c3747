import { describe, expect, it } from 'vitest'
import type { WebhookDefinition } from '../../../src/extensions/webhooks/definition.ts'
import { DeliveryFixture, FAILED, OK } from './fixture.ts'

const HOUR_S = 3_600

/** A webhook whose receiver responds with `receiver.status`. Null is a timeout. */
function start(overrides: Partial<WebhookDefinition>) {
  const receiver: { status: number | null } = { status: FAILED.status }
  const fixture = new DeliveryFixture(() =>
    receiver.status === null ? null : { ...OK, status: receiver.status },
  )
  fixture.topics.create('status', 1)
  fixture.put('a', { status_topic: 'status', ...overrides })
  const replay = (offset: number) => {
    const { id: source } = fixture.topics.logsOf('orders')[0]!
    const replays = [{ source, startOffset: offset, endOffset: offset, offsets: [offset] }]
    fixture.leader.command({ kind: 'replay', id: 'a', replays })
  }
  const events = () =>
    fixture.effects
      .filter(({ target }) => target === fixture.topics.logsOf('status')[0]!.id)
      .flatMap(({ records }) => records.map(({ value }) => JSON.parse(String(value)) as { type: string }))
  const failOver = () => Promise.all([fixture.leader.failOver(), fixture.advance(2)])
  return { fixture, receiver, replay, events, failOver, times: () => fixture.requestTimes.get('a') }
}

describe('a successful replay', () => {
  const retry = { schedule_ms: [HOUR_S * 1_000], jitter: 0 }

  it('cancels the pending retry, also for the next leader', async () => {
    const { fixture, receiver, replay, failOver, times } = start({ retry })
    fixture.write()
    await fixture.advance(10)
    receiver.status = 200
    replay(0)
    await fixture.advance(10)
    await failOver()
    await fixture.advance(2 * HOUR_S)
    expect(times()).toEqual([0, 10])
  })

  it('releases the records that wait behind the retry', async () => {
    const { fixture, receiver, replay, times } = start({ retry, ordering: 'key' })
    fixture.write(2)
    await fixture.advance(10)
    receiver.status = 200
    replay(0)
    await fixture.advance(2 * HOUR_S)
    expect(times()).toEqual([0, 10, 10])
  })

  it('prevents a dead letter for a last retry that is in flight', async () => {
    const { fixture, receiver, replay, times } = start({ retry: { schedule_ms: [1_000], jitter: 0 } })
    receiver.status = null
    fixture.write()
    await fixture.advance(20)
    receiver.status = 200
    replay(0)
    await fixture.advance(HOUR_S)
    expect([times(), fixture.deadLetterCount]).toEqual([[0, 16, 20], 0])
  })

  it('does not race with retries that became due during an outage', async () => {
    const delivered: string[] = []
    let isDown = true
    const fixture: DeliveryFixture = new DeliveryFixture(({ headers }) => {
      if (isDown) return FAILED
      delivered.push(headers['webhook-id']!)
      return fixture.leader.process.sleep(50).then(() => OK)
    })
    fixture.put('a', { retry: {}, breaker: {} })
    fixture.write(10)
    await fixture.advance(45)
    isDown = false
    const { id: source } = fixture.topics.logsOf('orders')[0]!
    const replays = [{ source, startOffset: 0, endOffset: 0, offsets: [...Array(10).keys()] }]
    fixture.leader.command({ kind: 'replay', id: 'a', replays })
    await fixture.advance(HOUR_S)
    expect([delivered.length, new Set(delivered).size]).toEqual([10, 10])
  })

  it('does not wait for an open circuit breaker', async () => {
    const { fixture, receiver, replay, times } = start({
      retry,
      breaker: { min_requests: 1, open_ms: 600_000 },
    })
    fixture.write()
    await fixture.advance(10)
    receiver.status = 200
    replay(0)
    await fixture.advance(2 * HOUR_S)
    expect(times()).toEqual([0, 10])
  })
})

it('a failed replay keeps the pending retry', async () => {
  const { fixture, receiver, replay, times } = start({ retry: { schedule_ms: [100_000], jitter: 0 } })
  fixture.write()
  await fixture.advance(10)
  replay(0)
  await fixture.advance(10)
  receiver.status = 200
  await fixture.advance(HOUR_S)
  // The retry succeeds, and cancels that of the replay.
  expect(times()).toEqual([0, 10, 100])
})

describe('status events', () => {
  it('report failing and recovered once each, across failovers', async () => {
    const { fixture, receiver, events, failOver } = start({ retry: { jitter: 0 } })
    fixture.write(10)
    await fixture.advance(29)
    expect(events()).toEqual([])
    await fixture.advance(5)
    await failOver()
    await fixture.advance(20)
    expect(events()).toMatchObject([{ type: 'endpoint.failing', data: { webhook: 'a', status: 500 } }])
    await failOver()
    receiver.status = 200
    await fixture.advance(HOUR_S)
    expect(events().map(({ type }) => type)).toEqual(['endpoint.failing', 'endpoint.recovered'])
  })

  it('report no recovery for a request that succeeds after the webhook was disabled', async () => {
    const { fixture, receiver, events } = start({})
    receiver.status = 410
    fixture.write()
    await fixture.advance(5)
    const { instance } = fixture.leader.machine.store.get('a')!.webhook
    const statusEvents = [{ id: 'a', instance, type: 'endpoint.recovered', data: {} }] as const
    const none = { cursorUpdates: [], droppedCursors: [], sharedOffsets: [], removedSources: [], pauses: [] }
    fixture.leader.command({
      kind: 'progress',
      ...none,
      failing: [],
      historyRecords: [],
      deadLetters: [],
      statusEvents,
    })
    expect(events().map(({ type }) => type)).toEqual(['endpoint.disabled'])
  })

  it('report each dead letter', async () => {
    const { fixture, events } = start({})
    fixture.write(2)
    await fixture.advance(60)
    const letter = {
      type: 'message.dead_lettered',
      data: { attempts: 6, status: 500, message: expect.any(String) },
    }
    expect(events()).toMatchObject([{ type: 'endpoint.failing' }, letter, letter])
  })

  it('report a disabled webhook, and its recovery only after a delivery', async () => {
    const { fixture, receiver, events } = start({})
    receiver.status = 410
    fixture.write()
    await fixture.advance(5)
    receiver.status = 500
    fixture.leader.command({ kind: 'resume', id: 'a' })
    await fixture.advance(2)
    expect(events()).toMatchObject([{ type: 'endpoint.disabled', data: { reason: 'gone' } }])
    receiver.status = 200
    await fixture.advance(10)
    expect(events().map(({ type }) => type)).toEqual(['endpoint.disabled', 'endpoint.recovered'])
  })
})
