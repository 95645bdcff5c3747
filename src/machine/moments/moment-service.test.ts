import { describe, expect, it } from 'vitest'
import { keptLog } from '../../../test/support/kept-log.ts'
import { MemoryBlocks, SteppedEnvironment } from '../../../test/support/moment-blocks.ts'
import fc from '../../../test/support/property.ts'
import type { AgendaOwner, OpenAgenda } from './agenda.ts'
import { MomentService } from './moment-service.ts'

const HOUR_MS = 3_600_000
const DAY_MS = 24 * HOUR_MS

/** A machine that notes what it is told, with the time. */
class Listener implements AgendaOwner {
  readonly told: { readonly id: number; readonly wallMs: number }[] = []
  accepts = true
  offers = 0
  losses = 0
  whenLost: () => void = () => {}
  readonly #environment: SteppedEnvironment

  constructor(environment: SteppedEnvironment) {
    this.#environment = environment
  }

  get ids(): number[] {
    return this.told.map(({ id }) => id)
  }

  onDue(ids: readonly number[]): boolean {
    this.offers++
    expect(ids.length).toBeGreaterThan(0)
    expect(ids.length).toBeLessThanOrEqual(1000)
    if (this.accepts) for (const id of ids) this.told.push({ id, wallMs: this.#environment.wallMs() })
    return this.accepts
  }

  onLost(): void {
    this.losses++
    this.whenLost()
  }
}

function begin(blocks: MemoryBlocks | null = null) {
  const environment = new SteppedEnvironment()
  const { logger, lines } = keptLog('warn')
  const service = new MomentService({ environment, logger, blocks })
  const open = (): { listener: Listener; agenda: OpenAgenda } => {
    const listener = new Listener(environment)
    return { listener, agenda: service.open(listener) }
  }
  return { environment, service, lines, open, startMs: environment.wallMs() }
}

it('a clock that is set back is told of once, and one that is put right by little is not', () => {
  const { environment, lines, open } = begin()
  const { agenda } = open()
  agenda.add(environment.wallMs() + DAY_MS, 1)
  agenda.start()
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

/** Has what was begun with blocks done, the clock standing still. */
async function settle(): Promise<void> {
  for (let round = 0; round < 3; round++) await new Promise((resolve) => setImmediate(resolve))
}

/** Advances as `advance` does, in steps between which blocks are moved. */
async function pass(environment: SteppedEnvironment, ms: number, stepMs: number): Promise<void> {
  for (let left = ms; left > 0; left -= stepMs) {
    environment.advance(Math.min(left, stepMs))
    await settle()
  }
}

describe('the moments of a machine', () => {
  it('are told at their time, in their order', () => {
    const { environment, open, startMs } = begin()
    const { listener, agenda } = open()
    agenda.start()
    for (const [id, delayMs] of [499.5, 3, 3 * HOUR_MS, 3, 70_000, 0, -5].entries())
      agenda.add(startMs + delayMs, id)
    environment.advance(4 * HOUR_MS)
    expect(listener.told.map(({ id, wallMs }) => [id, wallMs - startMs])).toEqual([
      [6, 0],
      [5, 0],
      [1, 3],
      [3, 3],
      [0, 500],
      [4, 70_000],
      [2, 3 * HOUR_MS],
    ])
    expect(agenda.pending).toBe(0)
  })

  it('wait until it is loaded; what is overdue then comes in the order of its time', () => {
    const { environment, open, startMs } = begin()
    const { listener, agenda } = open()
    for (const [id, delayMs] of [-1, 10, -DAY_MS, -3, 5].entries()) agenda.add(startMs + delayMs, id)
    environment.advance(20)
    expect([listener.offers, environment.pendingTimers]).toEqual([0, 0])
    agenda.start()
    environment.advance(0)
    expect(listener.ids).toEqual([2, 3, 0, 4, 1])
  })

  it('are offered again where they were refused, and others of the same time are not held up', () => {
    const { environment, open, startMs } = begin()
    const [busy, idle] = [open(), open()]
    for (const { agenda } of [busy, idle]) {
      agenda.start()
      for (let id = 0; id < 1500; id++) agenda.add(startMs + 10, id)
    }
    busy.listener.accepts = false
    environment.advance(1000)
    expect(idle.listener.ids).toHaveLength(1500)
    expect(busy.agenda.pending).toBe(1500)
    expect(busy.listener.offers).toBeGreaterThan(5)
    expect(busy.listener.offers).toBeLessThan(20)
    busy.listener.accepts = true
    environment.advance(200)
    expect(busy.listener.ids).toEqual(Array.from({ length: 1500 }, (_, id) => id))
  })

  it('are forgotten when it is gone, also by its own doing while it is told', () => {
    const { environment, open, startMs } = begin()
    const [first, second] = [open(), open()]
    for (const { agenda } of [first, second]) {
      agenda.start()
      for (let id = 0; id < 3000; id++) agenda.add(startMs + 10, id)
    }
    first.agenda.close()
    first.agenda.add(startMs + 20, 1)
    const onDue = second.listener.onDue.bind(second.listener)
    second.listener.onDue = (ids) => {
      second.agenda.close()
      return onDue(ids)
    }
    environment.advance(DAY_MS)
    expect([first.listener.offers, second.listener.offers]).toEqual([0, 1])
    expect([first.agenda.pending, second.agenda.pending, environment.pendingTimers]).toEqual([0, 0, 0])
  })

  it('may be added while others are told', () => {
    const { environment, open, startMs } = begin()
    const { listener, agenda } = open()
    const onDue = listener.onDue.bind(listener)
    listener.onDue = (ids) => {
      if (ids[0]! < 5) agenda.add(startMs + ids[0]! * 10, ids[0]! + 1)
      return onDue(ids)
    }
    agenda.start()
    agenda.add(startMs, 0)
    environment.advance(100)
    expect(listener.told.map(({ id, wallMs }) => [id, wallMs - startMs])).toEqual([
      [0, 0],
      [1, 0],
      [2, 10],
      [3, 20],
      [4, 30],
      [5, 40],
    ])
  })
})

describe('the one timer of all machines', () => {
  it('is not there while nothing is pending, and looks once a minute while all is far away', () => {
    const { environment, open, startMs } = begin()
    const { listener, agenda } = open()
    agenda.start()
    expect(environment.pendingTimers).toBe(0)
    agenda.add(startMs + 300 * DAY_MS, 1)
    open().agenda.add(startMs + 400 * DAY_MS, 1)
    expect(environment.pendingTimers).toBe(1)
    let wakes = 0
    const setTimer = environment.setTimer.bind(environment)
    environment.setTimer = (delayMs, callback) => {
      wakes++
      return setTimer(delayMs, callback)
    }
    environment.advance(HOUR_MS)
    expect(wakes).toBe(60)
    agenda.close()
    const last = open()
    last.agenda.start()
    last.agenda.add(startMs + 2 * HOUR_MS, 7)
    environment.advance(HOUR_MS)
    expect([last.listener.ids, listener.ids]).toEqual([[7], []])
    expect(environment.pendingTimers).toBe(0)
  })

  it('is gone when the service is closed', async () => {
    const { environment, service, open, startMs } = begin(new MemoryBlocks())
    const { listener, agenda } = open()
    agenda.start()
    agenda.add(startMs + 5, 1)
    await service.close()
    expect(environment.pendingTimers).toBe(0)
    environment.advance(10)
    expect(listener.ids).toEqual([])
  })
})

describe('a wall clock that is set', () => {
  it('forwards has what is due told within a second', () => {
    const { environment, open, startMs } = begin()
    const { listener, agenda } = open()
    agenda.start()
    agenda.add(startMs + 5 * HOUR_MS, 1)
    agenda.add(startMs + 7 * HOUR_MS, 2)
    environment.advance(100)
    environment.stepMs = 6 * HOUR_MS
    environment.advance(1000)
    expect(listener.ids).toEqual([1])
  })

  it('back lets nothing come early, whether it was added before or after', () => {
    const { environment, open, startMs } = begin()
    const { listener, agenda } = open()
    agenda.start()
    const at = (delayMs: number, id: number): void => agenda.add(startMs + delayMs, id)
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
    expect(listener.told.map(({ id, wallMs }) => [id, wallMs - startMs])).toEqual([
      [2, 1000],
      [5, -HOUR_MS],
      [4, -HOUR_MS + 5000],
      [3, 500],
      [1, HOUR_MS],
    ])
  })
})

describe('far moments', () => {
  const COUNT = 5000

  function addFar(agenda: OpenAgenda, startMs: number, spaceMs = 200): void {
    for (let id = 0; id < COUNT; id++) agenda.add(startMs + 10 * DAY_MS + (id % 7) * spaceMs, id)
  }

  /** The ids in the order in which they are to be told. */
  const FAR_IDS = Array.from({ length: COUNT }, (_, id) => id).sort((a, b) => (a % 7) - (b % 7) || a - b)

  it('are kept out of memory, and are there in time', async () => {
    const blocks = new MemoryBlocks()
    const { environment, open, startMs } = begin(blocks)
    const { listener, agenda } = open()
    agenda.start()
    addFar(agenda, startMs)
    await settle()
    expect([blocks.held.size, agenda.pending]).toEqual([4, COUNT])
    await pass(environment, 10 * DAY_MS - 1000, HOUR_MS)
    await pass(environment, 999, 100)
    expect([blocks.held.size, agenda.pending, listener.offers]).toEqual([0, COUNT, 0])
    environment.advance(2000)
    expect(listener.ids).toEqual(FAR_IDS)
  })

  it('are told from memory where their time comes while they are written', async () => {
    const blocks = new MemoryBlocks()
    const { environment, open, startMs } = begin(blocks)
    const { listener, agenda } = open()
    agenda.start()
    let goOn = (): void => {}
    blocks.ready = new Promise((resolve) => {
      goOn = resolve
    })
    addFar(agenda, startMs)
    environment.stepMs = 11 * DAY_MS
    environment.advance(60_000)
    expect(listener.ids).toEqual(FAR_IDS)
    goOn()
    await pass(environment, 100, 10)
    expect([blocks.writeCount, blocks.held.size, agenda.pending]).toEqual([1, 0, 0])
  })

  it('are told late, not lost, where the clock steps to their time', async () => {
    const blocks = new MemoryBlocks()
    const { environment, open, startMs } = begin(blocks)
    const { listener, agenda } = open()
    agenda.start()
    addFar(agenda, startMs, HOUR_MS)
    agenda.add(startMs + 5, COUNT)
    await settle()
    environment.stepMs = 11 * DAY_MS
    await pass(environment, 2000, 100)
    expect(listener.ids).toEqual([COUNT, ...FAR_IDS])
    expect(blocks.held.size).toBe(0)
  })

  it('stay in memory while the disk does not take them', async () => {
    const blocks = new MemoryBlocks()
    const { environment, open, startMs } = begin(blocks)
    const { listener, agenda } = open()
    agenda.start()
    blocks.takesBlocks = false
    for (let round = 0; round < 5; round++) {
      addFar(agenda, startMs)
      await settle()
    }
    expect(blocks.writeCount).toBe(1)
    blocks.takesBlocks = true
    environment.advance(60_000)
    addFar(agenda, startMs)
    await settle()
    expect(blocks.held.size).toBeGreaterThan(20)
    await pass(environment, 10 * DAY_MS, HOUR_MS)
    await pass(environment, 2000, 100)
    expect(listener.ids).toHaveLength(6 * COUNT)
  })

  it('are asked for again where they have vanished', async () => {
    const blocks = new MemoryBlocks()
    const { environment, open, startMs, lines } = begin(blocks)
    const { listener, agenda } = open()
    listener.whenLost = () => {
      expect(agenda.pending).toBe(0)
      addFar(agenda, startMs)
    }
    agenda.start()
    addFar(agenda, startMs)
    await settle()
    blocks.held.clear()
    await pass(environment, 10 * DAY_MS, HOUR_MS)
    await pass(environment, 2000, 100)
    expect([listener.losses, lines.length]).toEqual([1, 1])
    expect(listener.ids).toEqual(FAR_IDS)
  })

  it('leave nothing on the disk when their machine goes, whatever is under way', async () => {
    for (let turns = 0; turns < 12; turns++) {
      const blocks = new MemoryBlocks()
      const { environment, open, startMs } = begin(blocks)
      const { agenda } = open()
      agenda.start()
      addFar(agenda, startMs)
      if (turns >= 6) {
        await settle()
        environment.stepMs = 11 * DAY_MS
        environment.advance(60_000)
      }
      for (let turn = 0; turn < turns % 6; turn++) await Promise.resolve()
      agenda.close()
      await settle()
      expect(blocks.held.size).toBe(0)
    }
  })
})

it('whatever the clock does, each moment is told once, never early, and soon', async () => {
  const span = fc.oneof(fc.nat(50), fc.nat(5000), fc.nat(HOUR_MS), fc.nat(60 * DAY_MS))
  const step = fc.oneof(
    fc.record({ kind: fc.constant('add' as const), ms: span, count: fc.constantFrom(1, 3, 1500) }),
    fc.record({ kind: fc.constant('overdue' as const), ms: span }),
    fc.record({ kind: fc.constant('pass' as const), ms: span }),
    fc.record({ kind: fc.constant('forwards' as const), ms: span }),
    fc.record({ kind: fc.constant('back' as const), ms: span }),
    fc.record({ kind: fc.constant('refuse' as const), accepts: fc.boolean() }),
  )
  await fc.assert(
    fc.asyncProperty(fc.array(step, { maxLength: 25 }), async (steps) => {
      const { environment, open } = begin(new MemoryBlocks())
      const { listener, agenda } = open()
      const duesMs: number[] = []
      const add = (dueMs: number): void => {
        agenda.add(dueMs, duesMs.length)
        duesMs.push(dueMs)
      }
      agenda.start()
      let latestMs = environment.wallMs()
      for (const one of steps) {
        if (one.kind === 'add')
          for (let n = 0; n < one.count; n++) add(environment.wallMs() + one.ms + (n % 5))
        else if (one.kind === 'overdue') add(environment.wallMs() - one.ms)
        else if (one.kind === 'forwards') environment.stepMs += one.ms
        else if (one.kind === 'back') environment.stepMs -= one.ms
        else if (one.kind === 'refuse') listener.accepts = one.accepts
        else await pass(environment, one.ms, Math.max(1000, one.ms / 20))
        await settle()
        latestMs = Math.max(latestMs, environment.wallMs())
      }
      listener.accepts = true
      await pass(environment, 61_000, 30_000)
      const told = new Set(listener.ids)
      expect(told.size).toBe(listener.told.length)
      for (const { id, wallMs } of listener.told) {
        // One that was refused may be told after the clock has been set back.
        expect(duesMs[id]).toBeLessThanOrEqual(Math.max(wallMs, latestMs))
      }
      const untold = duesMs.filter((_, id) => !told.has(id))
      for (const dueMs of untold) expect(dueMs).toBeGreaterThan(environment.wallMs() - 61_000)
      expect(agenda.pending).toBe(untold.length)
    }),
    { numRuns: 40 },
  )
})
