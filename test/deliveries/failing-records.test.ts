import { describe, expect, it } from 'vitest'
import type { Definition } from '../../src/extensions/webhooks/definition.ts'
import { FAILED, OK, Rig } from './rig.ts'

const DEFAULTS: Partial<Definition> = { retry: { jitter: 0 }, breaker: {} }
const HOUR_S = 3_600

/** A healthy receiver that fails the records whose key starts with `bad`. A status of null is a timeout. */
function pickyRig(status: number | null, more: Partial<Definition> = {}) {
  const goodSeconds: number[] = []
  const rig: Rig = new Rig(({ headers }) => {
    if (headers['webhook-key']!.startsWith('bad')) return status === null ? null : { ...FAILED, status }
    goodSeconds.push(rig.clock.nowMs / 1_000)
    return OK
  })
  rig.put('a', { ...DEFAULTS, ...more })
  return { rig, goodSeconds }
}

function writeKeys(rig: Rig, prefix: string, count: number): void {
  for (let index = 0; index < count; index++) rig.write(1, `${prefix}${index}`)
}

const breakerOf = (rig: Rig) => rig.led.machine.book.statusOf('a')!.breaker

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
    const { rig, goodSeconds } = pickyRig(status, { ordering: 'key' })
    writeKeys(rig, 'bad', 30)
    await rig.pass(0.5)
    rig.write(1, 'good')
    await rig.pass(seconds)
    expect(goodSeconds).toHaveLength(1)
    // The rest of the 30 get their first attempt, which can open the breaker once more.
    await rig.pass(200)
    rig.write(1, 'good')
    await rig.pass(300)
    for (let count = 3; count < 20; count++) {
      rig.write(1, 'good')
      await rig.pass(1)
      expect([goodSeconds.length, breakerOf(rig)]).toEqual([count, 'closed'])
      await rig.pass(20)
    }
  })

  it('do not open the circuit breaker if every second record gets 500', async () => {
    const { rig, goodSeconds } = pickyRig(500)
    for (let count = 0; count < 200; count++) rig.write(1, count % 2 === 0 ? 'bad' : 'good')
    await rig.pass(5)
    expect([goodSeconds.length, breakerOf(rig)]).toEqual([100, 'closed'])
  })

  it.each([400, 500])(
    'with %d give up their long retries when parked records block other keys',
    async (status) => {
      const { rig, goodSeconds } = pickyRig(status, { ordering: 'key', parked_max: 20 })
      rig.write(1, 'bad')
      await rig.pass(0.5)
      rig.write(1, 'good')
      await rig.pass(100)
      expect(rig.deadLetterCount).toBe(0)
      rig.write(19, 'bad')
      await rig.pass(1)
      rig.write(1, 'good')
      await rig.pass(1)
      expect([goodSeconds.length, rig.deadLetterCount]).toEqual([2, 1])
    },
  )

  it('keep their long retries if when_parked_full is wait', async () => {
    const { rig } = pickyRig(400, { parked_max: 5, when_parked_full: 'wait' })
    rig.write(10, 'bad')
    await rig.pass(200)
    expect(rig.deadLetterCount).toBe(0)
  })

  it('with 429 are dead-lettered after a day if other records are accepted', async () => {
    const { rig } = pickyRig(429)
    rig.write(1, 'bad')
    await rig.pass(5)
    rig.write(1, 'good')
    await rig.pass(23 * HOUR_S)
    expect(rig.deadLetterCount).toBe(0)
    await rig.pass(HOUR_S)
    expect(rig.deadLetterCount).toBe(1)
  })
})

describe('a receiver that is down', () => {
  it.each([500, 503, 401])(
    'with %d opens the circuit breaker, and gets every record after an hour',
    async (status) => {
      let isDown = true
      const delivered = new Set<string>()
      const rig = new Rig(({ headers }) => {
        if (!isDown) delivered.add(headers['webhook-id']!)
        return isDown ? { ...FAILED, status } : OK
      })
      rig.put('a', { ...DEFAULTS, parked_max: 20 })
      rig.write(500)
      await rig.pass(HOUR_S)
      expect(breakerOf(rig)).toBe('open')
      expect(rig.times.get('a')!.length).toBeLessThan(50)
      isDown = false
      await rig.pass(400)
      expect([delivered.size, rig.deadLetterCount]).toEqual([500, 0])
    },
  )

  it('causes no dead letters when the parked records reach their limit', async () => {
    const rig = new Rig(() => FAILED)
    rig.put('a', { ...DEFAULTS, ordering: 'partition', parked_max: 5 })
    rig.write(10)
    await rig.pass(600)
    await Promise.all([rig.led.leadAnew(), rig.pass(600)])
    expect(rig.deadLetterCount).toBe(0)
  })
})

it('a webhook counts as failing in the metrics until a delivery succeeds', async () => {
  const rig = new Rig((_, count) => (count <= 2 ? FAILED : OK))
  const failing = () => rig.led.machine.samples('millrace_webhook_failing')[0]!.value
  rig.put('a')
  rig.write()
  await rig.pass(2)
  expect(failing()).toBe(1)
  await rig.pass(2)
  expect(failing()).toBe(0)
})

describe('a receiver that throttles every request', () => {
  it('gets exponential backoff for all records', async () => {
    const rig = new Rig(() => ({ ...FAILED, status: 429 }))
    rig.put('a', { ...DEFAULTS, concurrency: 1 })
    rig.write(100)
    await rig.pass(190)
    expect(rig.times.get('a')).toEqual([0, 1, 3, 7, 15, 31, 63, 123, 183])
  })

  it('gets nothing before its Retry-After', async () => {
    const rig = new Rig((_, count) =>
      count > 1 ? OK : { status: 429, headers: { 'retry-after': '90' }, body: '' },
    )
    rig.put('a', { ...DEFAULTS, concurrency: 1 })
    rig.write(2)
    await rig.pass(100)
    expect(rig.times.get('a')).toEqual([0, 90, 90])
  })
})
