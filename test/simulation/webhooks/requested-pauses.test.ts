import { describe, expect, it } from 'vitest'
import type { OutboundResponse } from '../../../src/base/http-sender.ts'
import type { WebhookDefinition } from '../../../src/extensions/webhooks/definition.ts'
import { DeliveryFixture, OK } from './fixture.ts'

const HOUR_S = 3_600

const pause = (value: string | number, status = 429): OutboundResponse => ({
  status,
  headers: { 'retry-after': String(value) },
  body: '',
})

/** A webhook with one record, whose receiver responds with `receiver.response`. */
function start(response: OutboundResponse, overrides: Partial<WebhookDefinition> = {}) {
  const receiver = { response }
  const fixture = new DeliveryFixture(() => receiver.response)
  fixture.topics.create('status', 1)
  fixture.put('a', { status_topic: 'status', ...overrides })
  fixture.write()
  const events = () =>
    fixture.effects
      .filter(({ target }) => target === fixture.topics.logsOf('status')[0]!.id)
      .flatMap(({ records }) => records.map(({ value }) => JSON.parse(String(value)).type as string))
  return { fixture, receiver, events, times: () => [...fixture.requestTimes.values()].flat() }
}

const isFailing = ({ leader }: DeliveryFixture) =>
  leader.machine.samples('millrace_webhook_failing')[0]!.value === 1
const untilMsOf = ({ leader }: DeliveryFixture) => leader.machine.store.statusOf('a')!.throttledUntilMs
const resume = ({ leader }: DeliveryFixture) => leader.command({ kind: 'resume', id: 'a' })

function replay(fixture: DeliveryFixture, offsets = [0]): void {
  const { id: source } = fixture.topics.logsOf('orders')[0]!
  const replays = [{ source, startOffset: 0, endOffset: 0, offsets }]
  fixture.leader.command({ kind: 'replay', id: 'a', replays })
}

describe('a pause that a receiver requests', () => {
  it('is visible, and is no failure if it lasts up to a minute', async () => {
    const { fixture, receiver, events, times } = start(pause(59.5, 503))
    await fixture.advance(10)
    expect((untilMsOf(fixture)! - fixture.leader.process.wallMs()) / 1_000).toBeCloseTo(50, 1)
    expect(isFailing(fixture)).toBe(false)
    receiver.response = OK
    await fixture.advance(60)
    expect([times(), untilMsOf(fixture), events()]).toEqual([[0, 60], null, []])
  })

  it('is a failure if it is longer, and lasts at most two hours', async () => {
    const { fixture, receiver, events, times } = start(pause(86_400))
    await fixture.advance(1)
    expect([isFailing(fixture), events()]).toEqual([true, ['endpoint.failing']])
    receiver.response = OK
    await fixture.advance(2 * HOUR_S)
    expect([times(), isFailing(fixture)]).toEqual([[0, 2 * HOUR_S], false])
    expect(events()).toEqual(['endpoint.failing', 'endpoint.recovered'])
  })

  it('stays a failure if a request that was in flight succeeds', async () => {
    const fixture: DeliveryFixture = new DeliveryFixture((_, count) =>
      count === 1 ? fixture.leader.process.sleep(500).then(() => OK) : pause(HOUR_S),
    )
    fixture.put('a')
    fixture.write(2)
    await fixture.advance(5)
    expect([fixture.leader.machine.store.counts.delivered, isFailing(fixture)]).toEqual([1, true])
  })

  it.each([pause(0), pause(2, 503), pause('Sun, 06 Nov 1994 08:49:37 GMT'), pause('soon')])(
    'is a failure if it is repeated for 30 s, and finally disables the webhook: %j',
    async (response) => {
      const { fixture, events, times } = start(response, { disable_after_ms: 100_000 })
      await fixture.advance(25)
      expect(isFailing(fixture)).toBe(false)
      await fixture.advance(10)
      expect(isFailing(fixture)).toBe(true)
      await fixture.advance(300)
      expect([events(), times().length]).toEqual([['endpoint.failing', 'endpoint.disabled'], 9])
    },
  )

  it('is no failure if records are delivered between the pauses', async () => {
    const fixture = new DeliveryFixture((_, count) => (count % 2 === 0 ? OK : pause(20)))
    fixture.put('a', { concurrency: 1, disable_after_ms: 0 })
    fixture.write(10)
    await fixture.advance(400)
    expect(fixture.leader.machine.store.counts.delivered).toBe(10)
  })

  describe.each([429, 503, 500])('with status %d', (status) => {
    it.each<[string, (fixture: DeliveryFixture) => unknown]>([
      ['a resume', resume],
      ['a replay', replay],
      ['a replay that adds no record', (fixture) => replay(fixture, [])],
      ['a new URL', (fixture) => fixture.put('a', { url: 'next' })],
    ])('ends with %s', async (_, end) => {
      const { fixture, receiver, times } = start(pause(HOUR_S, status))
      await fixture.advance(10)
      receiver.response = OK
      end(fixture)
      await fixture.advance(2 * HOUR_S)
      expect([times(), isFailing(fixture)]).toEqual([[0, 10], false])
    })
  })

  it("ends together with the record's own backoff", async () => {
    const { fixture, times } = start(pause(1))
    await fixture.advance(300)
    resume(fixture)
    await fixture.advance(1)
    expect(times().slice(-2)).toEqual([255, 300])
  })

  it('does not end with another change', async () => {
    const { fixture, times } = start(pause(HOUR_S))
    await fixture.advance(10)
    fixture.put('a', { description: 'changed' })
    await fixture.advance(100)
    expect(times()).toEqual([0])
  })

  it('is a failure again if it is repeated after a resume', async () => {
    const { fixture } = start(pause(HOUR_S))
    await fixture.advance(10)
    expect(resume(fixture)).toMatchObject({ state: { status: { throttledUntilMs: null } } })
    await fixture.advance(1)
    expect(isFailing(fixture)).toBe(true)
  })
})

it('429 responses to one record are no failure of a receiver that accepts others', async () => {
  const fixture = new DeliveryFixture((_, count) => (count === 3 ? OK : { ...OK, status: 429 }))
  fixture.put('a')
  fixture.write()
  await fixture.advance(2)
  fixture.write()
  await fixture.advance(HOUR_S)
  expect([fixture.leader.machine.store.counts.delivered, isFailing(fixture)]).toEqual([1, false])
})

it('a resume keeps the delays of the retry schedule', async () => {
  const { fixture, times } = start(pause(HOUR_S, 500), { retry: { schedule_ms: [100_000], jitter: 0 } })
  await fixture.advance(10)
  resume(fixture)
  await fixture.advance(HOUR_S)
  expect(times()).toEqual([0, 100])
})
