import { describe, expect, it } from 'vitest'
import { fixedLimits, MemoryPool } from '../../../src/base/memory-pool.ts'
import type { WebhookDefinition } from '../../../src/extensions/webhooks/definition.ts'
import { unlimitedMemory } from '../../../src/state-machine/service/memory-budget.ts'
import { DeliveryFixture, FAILED, OK } from './fixture.ts'

const DEFAULTS: Partial<WebhookDefinition> = { retry: { jitter: 0 }, breaker: {} }
const HOUR_S = 3_600

/** A healthy receiver that fails the records whose key starts with `bad`. A status of null is a timeout. */
function selectiveFixture(status: number | null, overrides: Partial<WebhookDefinition> = {}) {
  const goodSeconds: number[] = []
  const fixture: DeliveryFixture = new DeliveryFixture(({ headers }) => {
    if (headers['webhook-key']!.startsWith('bad')) return status === null ? null : { ...FAILED, status }
    goodSeconds.push(fixture.clock.nowMs / 1_000)
    return OK
  })
  fixture.put('a', { ...DEFAULTS, ...overrides })
  return { rig: fixture, goodSeconds }
}

function writeKeys(fixture: DeliveryFixture, prefix: string, count: number): void {
  for (let index = 0; index < count; index++) fixture.write(1, `${prefix}${index}`)
}

const breakerOf = (fixture: DeliveryFixture) => fixture.leader.machine.store.statusOf('a')!.breaker

describe('records that a healthy receiver fails', () => {
  it.each([
    [400, 1],
    [422, 1],
    [429, 2],
    [404, 31],
    [500, 31],
    [503, 31],
    [null, 46],
  ])('with %s delay the next record by at most %d s, and later ones not at all', async (status, seconds) => {
    const { rig: fixture, goodSeconds } = selectiveFixture(status, { ordering: 'key' })
    writeKeys(fixture, 'bad', 30)
    await fixture.advance(0.5)
    fixture.write(1, 'good')
    await fixture.advance(seconds)
    expect(goodSeconds).toHaveLength(1)
    // The rest of the 30 get their first attempt, which can open the breaker once more.
    await fixture.advance(200)
    fixture.write(1, 'good')
    await fixture.advance(300)
    for (let count = 3; count < 20; count++) {
      fixture.write(1, 'good')
      await fixture.advance(1)
      expect([goodSeconds.length, breakerOf(fixture)]).toEqual([count, 'closed'])
      await fixture.advance(20)
    }
  })

  it('do not open the circuit breaker if every second record gets 500', async () => {
    const { rig: fixture, goodSeconds } = selectiveFixture(500)
    for (let count = 0; count < 200; count++) fixture.write(1, count % 2 === 0 ? 'bad' : 'good')
    await fixture.advance(5)
    expect([goodSeconds.length, breakerOf(fixture)]).toEqual([100, 'closed'])
  })

  it.each([400, 500])(
    'with %d give up their long retries when parked records block other keys',
    async (status) => {
      const { rig: fixture, goodSeconds } = selectiveFixture(status, { ordering: 'key', max_parked: 20 })
      fixture.write(1, 'bad')
      await fixture.advance(0.5)
      fixture.write(1, 'good')
      await fixture.advance(100)
      expect(fixture.deadLetterCount).toBe(0)
      fixture.write(19, 'bad')
      await fixture.advance(1)
      fixture.write(1, 'good')
      await fixture.advance(1)
      expect([goodSeconds.length, fixture.deadLetterCount]).toEqual([2, 1])
    },
  )

  it('keep their long retries if when_parked_full is wait', async () => {
    const { rig: fixture } = selectiveFixture(400, { max_parked: 5, when_parked_full: 'wait' })
    fixture.write(10, 'bad')
    await fixture.advance(200)
    expect(fixture.deadLetterCount).toBe(0)
  })

  it('with 429 are dead-lettered after a day if other records are accepted', async () => {
    const { rig: fixture } = selectiveFixture(429)
    fixture.write(1, 'bad')
    await fixture.advance(5)
    fixture.write(1, 'good')
    await fixture.advance(23 * HOUR_S)
    expect(fixture.deadLetterCount).toBe(0)
    await fixture.advance(HOUR_S)
    expect(fixture.deadLetterCount).toBe(1)
  })
})

describe('a long run of failing records', () => {
  it.each([
    [500, 'none', 3],
    [503, 'key', 3],
    [null, 'none', 90],
  ] as const)(
    'with %s and ordering %s delays the records behind it by at most %d s',
    async (status, ordering, seconds) => {
      const { rig: fixture, goodSeconds } = selectiveFixture(status, { ordering })
      writeKeys(fixture, 'bad', 1_000)
      writeKeys(fixture, 'good', 100)
      await fixture.advance(seconds)
      expect(goodSeconds).toHaveLength(100)
      fixture.write(1, 'good')
      await fixture.advance(status === null ? 31 : 2)
      expect(goodSeconds).toHaveLength(101)
    },
  )

  it('delays a record that arrives an hour later by at most open_ms', async () => {
    const { rig: fixture, goodSeconds } = selectiveFixture(500)
    writeKeys(fixture, 'bad', 1_000)
    await fixture.advance(HOUR_S)
    expect(breakerOf(fixture)).toBe('open')
    fixture.write(1, 'good')
    await fixture.advance(30)
    expect(goodSeconds).toHaveLength(1)
  })

  it('does not hide good records in its middle', async () => {
    const { rig: fixture, goodSeconds } = selectiveFixture(500)
    writeKeys(fixture, 'bad', 200)
    writeKeys(fixture, 'good', 100)
    writeKeys(fixture, 'bad', 200)
    await fixture.advance(60)
    expect(goodSeconds).toHaveLength(100)
  })

  it.each([204, 429])('is not assumed if a receiver that is down returns one %d', async (status) => {
    const fixture = new DeliveryFixture((_, count) => ({ ...FAILED, status: count === 12 ? status : 503 }))
    fixture.put('a', { breaker: {} })
    fixture.write(2_000)
    await fixture.advance(600)
    expect([fixture.deadLetterCount, breakerOf(fixture)]).toEqual([0, 'open'])
  })

  it('is probed while new records arrive faster than they can be loaded', async () => {
    const { rig: fixture, goodSeconds } = selectiveFixture(500)
    fixture.topics.faults = { ...fixture.topics.faults, delayMsMax: 20 }
    writeKeys(fixture, 'bad', 300)
    for (let count = 0; count < 1_000; count++) {
      fixture.write(1, 'good')
      await fixture.advance(0.004)
    }
    expect(goodSeconds.length).toBeGreaterThan(100)
  })

  it('is not assumed after an outage: the backlog is delivered oldest first', async () => {
    let isDown = true
    const keys: number[] = []
    const fixture = new DeliveryFixture(({ headers }) => {
      if (!isDown) keys.push(Number(headers['webhook-key']))
      return isDown ? FAILED : OK
    })
    fixture.put('a', { ...DEFAULTS, concurrency: 1 })
    writeKeys(fixture, '', 500)
    await fixture.advance(20)
    isDown = false
    await fixture.advance(60)
    // The exceptions are the probes, and the records that opened the breaker.
    const backlog = keys.slice(50)
    expect(backlog).toEqual(backlog.toSorted((a, b) => a - b))
    expect(keys).toHaveLength(500)
  })
})

describe('with little memory', () => {
  const STATE_BYTES = 2_000_000
  const write = (fixture: DeliveryFixture, count: number, key: string) =>
    fixture.write(count, key, undefined, [{ key: 'tenant', value: Buffer.from('ann') }])

  async function limitMemory(fixture: DeliveryFixture): Promise<void> {
    fixture.leader.openMemory = () => ({
      ...unlimitedMemory(),
      state: new MemoryPool(fixedLimits(STATE_BYTES)),
    })
    await Promise.all([fixture.leader.failOver(), fixture.advance(2)])
  }

  it("a tenant's rejected records give up their long retries before max_parked is reached", async () => {
    const { rig: fixture, goodSeconds } = selectiveFixture(400, { tenant: 'ann' })
    await limitMemory(fixture)
    write(fixture, 2_400, 'bad')
    await fixture.advance(10)
    write(fixture, 200, 'bad')
    await fixture.advance(10)
    write(fixture, 500, 'bad')
    write(fixture, 1, 'good')
    await fixture.advance(100)
    expect(goodSeconds).toHaveLength(1)
    expect(fixture.deadLetterCount).toBeGreaterThan(0)
  })

  it('webhooks that read ahead at the same time stay within the budget', async () => {
    const fixture = new DeliveryFixture(() => FAILED)
    await limitMemory(fixture)
    for (let index = 0; index < 8; index++) fixture.put(`a${index}`, DEFAULTS)
    write(fixture, 5_000, 'key')
    await fixture.advance(30)
    expect(fixture.leader.machine.store.memory.state.usedBytes).toBeLessThan(STATE_BYTES * 0.8)
  })
})

describe('a receiver that is down', () => {
  it.each([500, 503, 401])(
    'with %d opens the circuit breaker, and gets every record after an hour',
    async (status) => {
      let isDown = true
      const delivered = new Set<string>()
      const fixture = new DeliveryFixture(({ headers }) => {
        if (!isDown) delivered.add(headers['webhook-id']!)
        return isDown ? { ...FAILED, status } : OK
      })
      fixture.put('a', { ...DEFAULTS, max_parked: 20 })
      fixture.write(500)
      await fixture.advance(HOUR_S)
      expect(breakerOf(fixture)).toBe('open')
      expect(fixture.requestTimes.get('a')!.length).toBeLessThan(50)
      isDown = false
      await fixture.advance(400)
      expect([delivered.size, fixture.deadLetterCount]).toEqual([500, 0])
    },
  )

  it('causes no dead letters when the parked records reach their limit', async () => {
    const fixture = new DeliveryFixture(() => FAILED)
    fixture.put('a', { ...DEFAULTS, ordering: 'partition', max_parked: 5 })
    fixture.write(10)
    await fixture.advance(600)
    await Promise.all([fixture.leader.failOver(), fixture.advance(600)])
    expect(fixture.deadLetterCount).toBe(0)
  })
})

it('a webhook counts as failing in the metrics until a delivery succeeds', async () => {
  const fixture = new DeliveryFixture((_, count) => (count <= 2 ? FAILED : OK))
  const failing = () => fixture.leader.machine.samples('millrace_webhook_failing')[0]!.value
  fixture.put('a')
  fixture.write()
  await fixture.advance(2)
  expect(failing()).toBe(1)
  await fixture.advance(2)
  expect(failing()).toBe(0)
})

describe('a receiver that throttles every request', () => {
  it('gets exponential backoff for all records', async () => {
    const fixture = new DeliveryFixture(() => ({ ...FAILED, status: 429 }))
    fixture.put('a', { ...DEFAULTS, concurrency: 1 })
    fixture.write(100)
    await fixture.advance(190)
    expect(fixture.requestTimes.get('a')).toEqual([0, 1, 3, 7, 15, 31, 63, 123, 183])
  })

  it('gets nothing before its Retry-After', async () => {
    const fixture = new DeliveryFixture((_, count) =>
      count > 1 ? OK : { status: 429, headers: { 'retry-after': '90' }, body: '' },
    )
    fixture.put('a', { ...DEFAULTS, concurrency: 1 })
    fixture.write(2)
    await fixture.advance(100)
    expect(fixture.requestTimes.get('a')).toEqual([0, 90, 90])
  })
})
