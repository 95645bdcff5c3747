import { expect, test } from 'vitest'
import { ManualEnvironment } from '../../base/environment.ts'
import { AdmissionControl } from './admission-control.ts'
import { FairQueue, REQUEST_UNITS } from './fair-queue.ts'

/** An event loop whose iterations and clock the test controls. */
class ManualEventLoop extends ManualEnvironment {
  readonly scheduler: AdmissionControl = new AdmissionControl(this)
  #callbacks: (() => void)[] = []

  override defer(callback: () => void): void {
    this.#callbacks.push(callback)
  }

  /** Runs `count` iterations and returns the duration of each. */
  iterate(count: number, before = () => {}): number[] {
    return Array.from({ length: count }, () => {
      const startMs = this.monotonicMs()
      before()
      for (const callback of this.#callbacks.splice(0)) callback()
      return this.monotonicMs() - startMs
    })
  }

  /** Creates a user with a backlog of requests that each take `costMs`. */
  flood(costMs: number, chargeTime = (_ms: number) => 0) {
    const user = { queue: new FairQueue(this.scheduler, chargeTime), usedMs: 0 }
    for (let count = 0; count < 10_000; count++)
      user.queue.submit(REQUEST_UNITS, () => {
        this.advance(costMs)
        user.usedMs += costMs
      })
    return user
  }
}

test("a request runs in the next event loop iteration, however long another user's backlog is", () => {
  const loop = new ManualEventLoop()
  loop.flood(0.25)
  expect(Math.max(...loop.iterate(20))).toBeLessThan(1.5)
  let hasRun = false
  new FairQueue(loop.scheduler, () => 0).submit(REQUEST_UNITS, () => {
    hasRun = true
  })
  loop.iterate(1)
  expect(hasRun).toBe(true)
})

test('users with cheap and with expensive requests get the same time', () => {
  const loop = new ManualEventLoop()
  const cheap = loop.flood(0.125)
  const expensive = loop.flood(5)
  loop.iterate(500)
  expect(cheap.usedMs / expensive.usedMs).toBeCloseTo(1, 0.7)
})

test('a quota suspends the queue for the time that it returns', () => {
  const loop = new ManualEventLoop()
  const user = loop.flood(0.25, (ms) => (ms > 0 ? 100 : 0))
  loop.iterate(10)
  expect(user.usedMs).toBe(1)
  expect(user.queue.tryAcquire()).toBe(false)
  loop.advance(100)
  loop.iterate(10)
  expect(user.usedMs).toBeGreaterThan(1)
  expect(user.usedMs).toBeLessThan(4)
})

test('event loop iterations are short while connections are being accepted', () => {
  const loop = new ManualEventLoop()
  loop.flood(0.125)
  expect(loop.iterate(20).at(-1)).toBeGreaterThan(0.75)
  const accept = () => {
    loop.scheduler.acceptedCount++
    loop.advance(0.125)
  }
  expect(loop.iterate(3, accept).at(-1)).toBe(0.25)
})

test('one slow request does not delay the next request of a user who was idle', () => {
  const loop = new ManualEventLoop()
  loop.flood(0.25)
  const queue = new FairQueue(loop.scheduler, () => 0)
  let count = 0
  for (const costMs of [0, 10, 0]) {
    queue.submit(REQUEST_UNITS, () => {
      loop.advance(costMs)
      count++
    })
    loop.iterate(1)
  }
  expect(count).toBe(3)
})

test('small, expensive requests after large, cheap ones do not stall the event loop', () => {
  const loop = new ManualEventLoop()
  const queue = new FairQueue(loop.scheduler, () => 0)
  for (let count = 0; count < 20; count++) queue.submit(400, () => loop.advance(0.5))
  for (let count = 0; count < 50; count++) queue.submit(REQUEST_UNITS, () => loop.advance(2))
  expect(Math.max(...loop.iterate(200))).toBeLessThan(10)
})

test('a light user can spend saved time beyond its share of an iteration', () => {
  const loop = new ManualEventLoop()
  for (let count = 0; count < 3; count++) loop.flood(0.25)
  const queue = new FairQueue(loop.scheduler, () => 0)
  let count = 0
  const submit = () =>
    queue.submit(REQUEST_UNITS, () => {
      loop.advance(0.25)
      count++
    })
  for (let warmUp = 0; warmUp < 3; warmUp++) {
    submit()
    loop.iterate(20)
  }
  for (let burst = 0; burst < 4; burst++) submit()
  loop.iterate(1)
  expect(count).toBe(7)
})

test('a flood gets shorter time slices while a sparse queue is in use, and full ones afterwards', () => {
  const loop = new ManualEventLoop()
  loop.flood(0.125)
  const meanIterationMs = (before?: () => void) =>
    loop.iterate(100, before).reduce((sum, ms) => sum + ms) / 100
  const sparse = new FairQueue(loop.scheduler, () => 0)
  const request = () => sparse.submit(REQUEST_UNITS, () => {})
  loop.iterate(400, request)
  expect(meanIterationMs(request)).toBeLessThan(0.2)
  expect(meanIterationMs(request)).toBeGreaterThan(0.05)
  loop.advance(100)
  expect(meanIterationMs()).toBeGreaterThan(0.9)
})

test("a backlog yields to its own user's new connections, and not to another user's", () => {
  const loop = new ManualEventLoop()
  const fleet = loop.flood(0.125)
  const other = loop.flood(0.125)
  loop.iterate(200)
  fleet.usedMs = 0
  other.usedMs = 0
  loop.iterate(2_000, () => {
    loop.scheduler.acceptedCount++
    fleet.queue.onConnection()
    loop.advance(0.125)
  })
  expect(other.usedMs).toBeGreaterThan(240)
  expect(fleet.usedMs).toBeGreaterThan(25)
  expect(fleet.usedMs).toBeLessThan(75)
})

test('a short backlog does not become a bulk queue while other work makes iterations long', () => {
  const loop = new ManualEventLoop()
  for (let count = 0; count < 4; count++) loop.flood(0.125)
  const queue = new FairQueue(loop.scheduler, () => 0)
  let queuedCount = 0
  let backlogIterations = 0
  let longestBacklog = 0
  const run = () => {
    queuedCount--
    loop.advance(2)
  }
  loop.iterate(300, () => {
    // Commits and scripts run outside the time slices.
    loop.advance(10)
    backlogIterations = queuedCount > 0 ? backlogIterations + 1 : 0
    longestBacklog = Math.max(longestBacklog, backlogIterations)
    if (queuedCount === 0) for (; queuedCount < 5; queuedCount++) queue.submit(REQUEST_UNITS, run)
  })
  expect(longestBacklog).toBeLessThan(10)
})

test('a heavy user who keeps its queue sparse gets less than twice the time of a bulk queue', () => {
  const loop = new ManualEventLoop()
  const bulk = loop.flood(0.125)
  const queue = new FairQueue(loop.scheduler, () => 0)
  let queuedCount = 0
  const run = () => {
    queuedCount--
    loop.advance(0.125)
  }
  const iterationsMs = loop.iterate(2_000, () => {
    if (queuedCount > 0) return
    for (; queuedCount < 40; queuedCount++) queue.submit(REQUEST_UNITS, run)
  })
  expect(bulk.usedMs).toBeGreaterThan(iterationsMs.reduce((sum, ms) => sum + ms) / 3)
})

test.each(['another user', 'another listener', 'a new connection'] as const)(
  "the broker's only user gets long time slices, until %s appears",
  (competitor) => {
    const loop = new ManualEventLoop()
    let receivedBytes = 0
    loop.scheduler.otherTraffic.push(() => receivedBytes)
    loop.flood(0.125)
    expect(loop.iterate(200).at(-1)).toBe(5)
    if (competitor === 'another user') new FairQueue(loop.scheduler, () => 0).submit(REQUEST_UNITS, () => {})
    else if (competitor === 'another listener') receivedBytes++
    else loop.scheduler.acceptedCount++
    expect(Math.max(...loop.iterate(50).slice(2))).toBeLessThanOrEqual(1)
    loop.advance(100)
    expect(loop.iterate(20).at(-1)).toBe(5)
  },
)
