import { describe, expect, it } from 'vitest'
import fc from '../../../test/support/data/seeded-fast-check.ts'
import { recordingLogger } from '../../../test/support/fakes/recording-logger.ts'
import { MemoryBlocks, SteppedEnvironment } from '../../../test/support/fakes/timer-store-and-clock.ts'
import type { TimerListener, TimerQueueHandle } from './timer-queue.ts'
import { TimerService } from './timer-service.ts'

const HOUR_MS = 3_600_000
const DAY_MS = 24 * HOUR_MS

/** Records each fired timer with the wall-clock time at which it fired. */
class RecordingListener implements TimerListener {
  readonly fired: { readonly id: number; readonly wallMs: number }[] = []
  accepts = true
  dueCallCount = 0
  lossCount = 0
  whenLost: () => void = () => {}
  readonly #environment: SteppedEnvironment

  constructor(environment: SteppedEnvironment) {
    this.#environment = environment
  }

  get ids(): number[] {
    return this.fired.map(({ id }) => id)
  }

  onDue(ids: readonly number[]): boolean {
    this.dueCallCount++
    expect(ids.length).toBeGreaterThan(0)
    expect(ids.length).toBeLessThanOrEqual(1000)
    if (this.accepts) for (const id of ids) this.fired.push({ id, wallMs: this.#environment.wallMs() })
    return this.accepts
  }

  onLost(): void {
    this.lossCount++
    this.whenLost()
  }
}

function createFixture(blocks: MemoryBlocks | null = null) {
  const environment = new SteppedEnvironment()
  const { logger, lines } = recordingLogger('warn')
  const service = new TimerService({ environment, logger, blocks })
  const open = (): { listener: RecordingListener; queue: TimerQueueHandle } => {
    const listener = new RecordingListener(environment)
    return { listener, queue: service.open(listener) }
  }
  return { environment, service, lines, open, startMs: environment.wallMs() }
}

it('logs a backward clock jump once and ignores a small correction', () => {
  const { environment, lines, open } = createFixture()
  const { queue } = open()
  queue.add(environment.wallMs() + DAY_MS, 1)
  queue.start()
  environment.advance(1_000)
  environment.stepMs = 3 * HOUR_MS
  environment.advance(60_000)
  environment.stepMs -= 30_000
  environment.advance(60_000)
  expect(lines).toEqual([])
  environment.stepMs -= 3 * HOUR_MS
  environment.advance(120_000)
  expect(lines).toEqual([expect.stringMatching(/jumped backward.*byMs=10830000/)])
})

/** Lets pending block reads and writes finish without advancing the clock. */
async function settle(): Promise<void> {
  for (let round = 0; round < 3; round++) await new Promise((resolve) => setImmediate(resolve))
}

/** Advances the clock in steps of `stepMs`, and lets block reads and writes finish after each step. */
async function advance(environment: SteppedEnvironment, ms: number, stepMs: number): Promise<void> {
  for (let remainingMs = ms; remainingMs > 0; remainingMs -= stepMs) {
    environment.advance(Math.min(remainingMs, stepMs))
    await settle()
  }
}

describe('a timer queue', () => {
  it('fires timers on time and in order', () => {
    const { environment, open, startMs } = createFixture()
    const { listener, queue } = open()
    queue.start()
    for (const [id, delayMs] of [499.5, 3, 3 * HOUR_MS, 3, 70_000, 0, -5].entries())
      queue.add(startMs + delayMs, id)
    environment.advance(4 * HOUR_MS)
    expect(listener.fired.map(({ id, wallMs }) => [id, wallMs - startMs])).toEqual([
      [6, 0],
      [5, 0],
      [1, 3],
      [3, 3],
      [0, 500],
      [4, 70_000],
      [2, 3 * HOUR_MS],
    ])
    expect(queue.pending).toBe(0)
  })

  it('fires nothing until it is started, then fires overdue timers in order', () => {
    const { environment, open, startMs } = createFixture()
    const { listener, queue } = open()
    for (const [id, delayMs] of [-1, 10, -DAY_MS, -3, 5].entries()) queue.add(startMs + delayMs, id)
    environment.advance(20)
    expect([listener.dueCallCount, environment.pendingTimers]).toEqual([0, 0])
    queue.start()
    environment.advance(0)
    expect(listener.ids).toEqual([2, 3, 0, 4, 1])
  })

  it('retries timers that the listener rejects without delaying other queues', () => {
    const { environment, open, startMs } = createFixture()
    const busy = open()
    const idle = open()
    for (const { queue } of [busy, idle]) {
      queue.start()
      for (let id = 0; id < 1500; id++) queue.add(startMs + 10, id)
    }
    busy.listener.accepts = false
    environment.advance(1000)
    expect(idle.listener.ids).toHaveLength(1500)
    expect(busy.queue.pending).toBe(1500)
    expect(busy.listener.dueCallCount).toBeGreaterThan(5)
    expect(busy.listener.dueCallCount).toBeLessThan(20)
    busy.listener.accepts = true
    environment.advance(200)
    expect(busy.listener.ids).toEqual(Array.from({ length: 1500 }, (_, id) => id))
  })

  it('discards its timers on close, even if closed from a timer callback', () => {
    const { environment, open, startMs } = createFixture()
    const first = open()
    const second = open()
    for (const { queue } of [first, second]) {
      queue.start()
      for (let id = 0; id < 3000; id++) queue.add(startMs + 10, id)
    }
    first.queue.close()
    first.queue.add(startMs + 20, 1)
    const onDue = second.listener.onDue.bind(second.listener)
    second.listener.onDue = (ids) => {
      second.queue.close()
      return onDue(ids)
    }
    environment.advance(DAY_MS)
    expect([first.listener.dueCallCount, second.listener.dueCallCount]).toEqual([0, 1])
    expect([first.queue.pending, second.queue.pending, environment.pendingTimers]).toEqual([0, 0, 0])
  })

  it('allows a timer callback to add timers', () => {
    const { environment, open, startMs } = createFixture()
    const { listener, queue } = open()
    const onDue = listener.onDue.bind(listener)
    listener.onDue = (ids) => {
      if (ids[0]! < 5) queue.add(startMs + ids[0]! * 10, ids[0]! + 1)
      return onDue(ids)
    }
    queue.start()
    queue.add(startMs, 0)
    environment.advance(100)
    expect(listener.fired.map(({ id, wallMs }) => [id, wallMs - startMs])).toEqual([
      [0, 0],
      [1, 0],
      [2, 10],
      [3, 20],
      [4, 30],
      [5, 40],
    ])
  })
})

describe('the wake-up timer shared by all queues', () => {
  it('is unset if nothing is pending, and fires once a minute if all timers are distant', () => {
    const { environment, open, startMs } = createFixture()
    const { listener, queue } = open()
    queue.start()
    expect(environment.pendingTimers).toBe(0)
    queue.add(startMs + 300 * DAY_MS, 1)
    open().queue.add(startMs + 400 * DAY_MS, 1)
    expect(environment.pendingTimers).toBe(1)
    let wakes = 0
    const setTimer = environment.setTimer.bind(environment)
    environment.setTimer = (delayMs, callback) => {
      wakes++
      return setTimer(delayMs, callback)
    }
    environment.advance(HOUR_MS)
    expect(wakes).toBe(60)
    queue.close()
    const last = open()
    last.queue.start()
    last.queue.add(startMs + 2 * HOUR_MS, 7)
    environment.advance(HOUR_MS)
    expect([last.listener.ids, listener.ids]).toEqual([[7], []])
    expect(environment.pendingTimers).toBe(0)
  })

  it('is cancelled when the service closes', async () => {
    const { environment, service, open, startMs } = createFixture(new MemoryBlocks())
    const { listener, queue } = open()
    queue.start()
    queue.add(startMs + 5, 1)
    await service.close()
    expect(environment.pendingTimers).toBe(0)
    environment.advance(10)
    expect(listener.ids).toEqual([])
  })
})

describe('wall clock jumps', () => {
  it('fires due timers within a second of a forward jump', () => {
    const { environment, open, startMs } = createFixture()
    const { listener, queue } = open()
    queue.start()
    queue.add(startMs + 5 * HOUR_MS, 1)
    queue.add(startMs + 7 * HOUR_MS, 2)
    environment.advance(100)
    environment.stepMs = 6 * HOUR_MS
    environment.advance(1000)
    expect(listener.ids).toEqual([1])
  })

  it('fires no timer early after a backward jump, whether it was added before or after', () => {
    const { environment, open, startMs } = createFixture()
    const { listener, queue } = open()
    queue.start()
    const at = (delayMs: number, id: number): void => queue.add(startMs + delayMs, id)
    at(HOUR_MS, 1)
    at(1000, 2)
    environment.advance(2000)
    environment.stepMs = -HOUR_MS
    at(500, 3)
    at(-HOUR_MS + 5000, 4)
    environment.advance(1000)
    environment.stepMs = -2 * HOUR_MS
    at(-HOUR_MS, 5)
    environment.advance(4 * HOUR_MS)
    expect(listener.fired.map(({ id, wallMs }) => [id, wallMs - startMs])).toEqual([
      [2, 1000],
      [5, -HOUR_MS],
      [4, -HOUR_MS + 5000],
      [3, 500],
      [1, HOUR_MS],
    ])
  })
})

describe('distant timers', () => {
  const COUNT = 5000

  function addDistantTimers(queue: TimerQueueHandle, startMs: number, spacingMs = 200): void {
    for (let id = 0; id < COUNT; id++) queue.add(startMs + 10 * DAY_MS + (id % 7) * spacingMs, id)
  }

  /** The timer IDs in their expected firing order. */
  const DISTANT_IDS = Array.from({ length: COUNT }, (_, id) => id).sort((a, b) => (a % 7) - (b % 7) || a - b)

  it('are spilled to disk and reloaded in time', async () => {
    const blocks = new MemoryBlocks()
    const { environment, open, startMs } = createFixture(blocks)
    const { listener, queue } = open()
    queue.start()
    addDistantTimers(queue, startMs)
    await settle()
    expect([blocks.stored.size, queue.pending]).toEqual([4, COUNT])
    await advance(environment, 10 * DAY_MS - 1000, HOUR_MS)
    await advance(environment, 999, 100)
    expect([blocks.stored.size, queue.pending, listener.dueCallCount]).toEqual([0, COUNT, 0])
    environment.advance(2000)
    expect(listener.ids).toEqual(DISTANT_IDS)
  })

  it('fire from memory if they become due while being spilled', async () => {
    const blocks = new MemoryBlocks()
    const { environment, open, startMs } = createFixture(blocks)
    const { listener, queue } = open()
    queue.start()
    let finishWrite = (): void => {}
    blocks.ready = new Promise((resolve) => {
      finishWrite = resolve
    })
    addDistantTimers(queue, startMs)
    environment.stepMs = 11 * DAY_MS
    environment.advance(60_000)
    expect(listener.ids).toEqual(DISTANT_IDS)
    finishWrite()
    await advance(environment, 100, 10)
    expect([blocks.writeCount, blocks.stored.size, queue.pending]).toEqual([1, 0, 0])
  })

  it('fire late but are not lost if the clock jumps past them', async () => {
    const blocks = new MemoryBlocks()
    const { environment, open, startMs } = createFixture(blocks)
    const { listener, queue } = open()
    queue.start()
    addDistantTimers(queue, startMs, HOUR_MS)
    queue.add(startMs + 5, COUNT)
    await settle()
    environment.stepMs = 11 * DAY_MS
    await advance(environment, 2000, 100)
    expect(listener.ids).toEqual([COUNT, ...DISTANT_IDS])
    expect(blocks.stored.size).toBe(0)
  })

  it('stay in memory while disk writes fail', async () => {
    const blocks = new MemoryBlocks()
    const { environment, open, startMs } = createFixture(blocks)
    const { listener, queue } = open()
    queue.start()
    blocks.acceptsWrites = false
    for (let round = 0; round < 5; round++) {
      addDistantTimers(queue, startMs)
      await settle()
    }
    expect(blocks.writeCount).toBe(1)
    blocks.acceptsWrites = true
    environment.advance(60_000)
    addDistantTimers(queue, startMs)
    await settle()
    expect(blocks.stored.size).toBeGreaterThan(20)
    await advance(environment, 10 * DAY_MS, HOUR_MS)
    await advance(environment, 2000, 100)
    expect(listener.ids).toHaveLength(6 * COUNT)
  })

  it('are rebuilt by the listener if their spilled blocks are lost', async () => {
    const blocks = new MemoryBlocks()
    const { environment, open, startMs, lines } = createFixture(blocks)
    const { listener, queue } = open()
    listener.whenLost = () => {
      expect(queue.pending).toBe(0)
      addDistantTimers(queue, startMs)
    }
    queue.start()
    addDistantTimers(queue, startMs)
    await settle()
    blocks.stored.clear()
    await advance(environment, 10 * DAY_MS, HOUR_MS)
    await advance(environment, 2000, 100)
    expect([listener.lossCount, lines.length]).toEqual([1, 1])
    expect(listener.ids).toEqual(DISTANT_IDS)
  })

  it('leave no blocks on disk if their queue closes during a read or write', async () => {
    for (let turns = 0; turns < 12; turns++) {
      const blocks = new MemoryBlocks()
      const { environment, open, startMs } = createFixture(blocks)
      const { queue } = open()
      queue.start()
      addDistantTimers(queue, startMs)
      if (turns >= 6) {
        await settle()
        environment.stepMs = 11 * DAY_MS
        environment.advance(60_000)
      }
      for (let turn = 0; turn < turns % 6; turn++) await Promise.resolve()
      queue.close()
      await settle()
      expect(blocks.stored.size).toBe(0)
    }
  })
})

it('fires each timer once, never early and with bounded delay, under random clock jumps', async () => {
  const duration = fc.oneof(fc.nat(50), fc.nat(5000), fc.nat(HOUR_MS), fc.nat(60 * DAY_MS))
  const step = fc.oneof(
    fc.record({ kind: fc.constant('add' as const), ms: duration, count: fc.constantFrom(1, 3, 1500) }),
    fc.record({ kind: fc.constant('overdue' as const), ms: duration }),
    fc.record({ kind: fc.constant('pass' as const), ms: duration }),
    fc.record({ kind: fc.constant('forwards' as const), ms: duration }),
    fc.record({ kind: fc.constant('back' as const), ms: duration }),
    fc.record({ kind: fc.constant('refuse' as const), accepts: fc.boolean() }),
  )
  await fc.assert(
    fc.asyncProperty(fc.array(step, { maxLength: 25 }), async (steps) => {
      const { environment, open } = createFixture(new MemoryBlocks())
      const { listener, queue } = open()
      const dueTimesMs: number[] = []
      const add = (dueMs: number): void => {
        queue.add(dueMs, dueTimesMs.length)
        dueTimesMs.push(dueMs)
      }
      queue.start()
      let latestMs = environment.wallMs()
      for (const action of steps) {
        if (action.kind === 'add')
          for (let n = 0; n < action.count; n++) add(environment.wallMs() + action.ms + (n % 5))
        else if (action.kind === 'overdue') add(environment.wallMs() - action.ms)
        else if (action.kind === 'forwards') environment.stepMs += action.ms
        else if (action.kind === 'back') environment.stepMs -= action.ms
        else if (action.kind === 'refuse') listener.accepts = action.accepts
        else await advance(environment, action.ms, Math.max(1000, action.ms / 20))
        await settle()
        latestMs = Math.max(latestMs, environment.wallMs())
      }
      listener.accepts = true
      await advance(environment, 61_000, 30_000)
      const fired = new Set(listener.ids)
      expect(fired.size).toBe(listener.fired.length)
      for (const { id, wallMs } of listener.fired) {
        // A rejected timer may be retried after the clock has jumped backward.
        expect(dueTimesMs[id]).toBeLessThanOrEqual(Math.max(wallMs, latestMs))
      }
      const unfired = dueTimesMs.filter((_, id) => !fired.has(id))
      for (const dueMs of unfired) expect(dueMs).toBeGreaterThan(environment.wallMs() - 61_000)
      expect(queue.pending).toBe(unfired.length)
    }),
    { numRuns: 40 },
  )
})
