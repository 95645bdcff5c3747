import { describe, expect, test, vi } from 'vitest'
import { Random } from '../../../../test/fuzz/random.ts'
import { MemoryMachineLog } from '../../../../test/support/fakes/memory-state-machine-log.ts'
import { sumBy } from '../../../base/collections.ts'
import { ManualEnvironment } from '../../../base/environment.ts'
import { silentLogger } from '../../../base/logger.ts'
import type { MemoryPool } from '../../../base/memory-pool.ts'
import { batchNextOffset } from '../../../protocol/record-batch.ts'
import type { MachineLog } from '../../machine-log.ts'
import { StateMap } from '../../state-map.ts'
import type { TimerQueue } from '../../timers/timer-queue.ts'
import { TimerService } from '../../timers/timer-service.ts'
import { ServiceHost } from '../host/service-host.ts'
import { DEFAULT_SERVICE_SIZES } from '../host/service-size-limits.ts'
import { MemoryBudget, ONE_REPLICA } from '../memory-budget.ts'
import { messagePackCodec } from '../message-pack-codec.ts'
import type { EffectTargets } from '../output-buffer/output-sender.ts'
import { UNRESTRICTED_ACCESS } from '../service-access.ts'
import {
  NO_CHANGE,
  replyWith,
  type ServiceContext,
  type ServiceMachine,
  type StoredValue,
  type ValueWrite,
} from '../service-machine.ts'

interface Entry {
  readonly key: number
  readonly bytes: number
  offset?: number
}

/** A key-value store. A write returns the previous value, and an empty text deletes the key. */
class Documents implements ServiceMachine<ValueWrite, Entry, StoredValue, number> {
  readonly timers = this
  readonly values = this
  readonly timerName = String
  readonly timerQueue: TimerQueue
  readonly readByTimers: unknown[] = []
  readonly #disk: MemoryPool
  readonly #entries = new StateMap<number, Entry>()

  constructor(timerQueue: TimerQueue, disk: MemoryPool) {
    this.timerQueue = timerQueue
    this.#disk = disk
  }

  decide({ key, text }: ValueWrite, requestId: number, context: ServiceContext) {
    return {
      ...replyWith(requestId, context.readValue(key), [{ key, bytes: text.length }]),
      values: [{ key, text }],
    }
  }

  query(key: number, context: ServiceContext) {
    return context.readValue(key)
  }

  due(key: number, context: ServiceContext) {
    this.readByTimers.push(...(context.tryReadValues([key], key) ?? []))
    return NO_CHANGE
  }

  apply(entry: Entry): void {
    this.#disk.of(null).add(entry.bytes - (this.#entries.get(entry.key)?.bytes ?? 0))
    if (entry.bytes === 0) this.#entries.delete(entry.key)
    else this.#entries.set(entry.key, { ...entry })
  }

  *checkpoint() {
    for (const [, entry] of this.#entries.checkpointEntries()) yield entry
  }

  setValueOffset(key: number, offset: number): void {
    const entry = this.#entries.get(key)
    if (entry !== undefined) entry.offset = offset
  }

  valueOffset(key: number) {
    return this.#entries.get(key)?.offset
  }
}

const LARGE = 'x'.repeat(10_000)
const settled = () => new Promise((resolve) => setImmediate(resolve))

async function start(valueCacheBytes = 0) {
  const log = new MemoryMachineLog()
  const environment = new ManualEnvironment()
  const host = new ServiceHost<ValueWrite, Entry, StoredValue, number>({
    name: 'documents',
    topic: { ensure: async () => true, partitionCount: () => 1 },
    codec: messagePackCodec(),
    createMachine: (timers, _tokenFloor, { disk }) => new Documents(timers, disk),
    access: UNRESTRICTED_ACCESS,
    routeOf: () => 'no-topic',
    targets: {} as EffectTargets,
    isDeleted: async () => false,
    timerService: new TimerService({ environment, logger: silentLogger, blocks: null }),
    environment,
    logger: silentLogger,
    batchBytesMax: 32_000_000,
    sizes: {
      ...DEFAULT_SERVICE_SIZES,
      valueCacheBytes,
      checkpoint: { intervalBytesMin: 4_000, sliceBytesMin: 1 },
    },
  })
  const reload = () => host.partitions.lead(0, log)
  const put = (key: number, text: string) => host.port.submit('', { key, text })
  /** Writes the values in one event loop iteration, and so in one batch. */
  function putAll(...entries: [number, string][]) {
    let replies: ReturnType<typeof put>[] = []
    environment.inOneIteration(() => (replies = entries.map((entry) => put(...entry))))
    return Promise.all(replies)
  }
  async function idle() {
    for (let step = 0; step < 60; step++) {
      environment.advance(20)
      await settled()
    }
  }
  /** Writes and deletes enough to start a checkpoint, and gives it time to finish. */
  async function churn(text = LARGE) {
    await putAll([-1, text], [-1, ''])
    await idle()
  }
  await reload()
  const machine = () => [...host.partitions.machines()][0]!.machine as Documents
  return {
    log,
    environment,
    reload,
    put,
    putAll,
    idle,
    churn,
    machine,
    get: (key: number) => host.port.query('', key),
  }
}

describe('a stored value', () => {
  test('shares a batch with its event, and is served from the cache while it is fresh', async () => {
    const { log, put, get } = await start(100_000)
    const read = vi.spyOn(log, 'read')
    await put(1, 'grüße 🌍')
    expect(log.batches).toHaveLength(1)
    expect([await get(1), await get(2)]).toEqual([{ text: 'grüße 🌍' }, { text: null }])
    expect(read).not.toHaveBeenCalled()
  })

  test('is read together with its neighbours after a reload', async () => {
    const { log, putAll, get, reload } = await start(100_000)
    await putAll([1, 'a'], [2, 'b'])
    await reload()
    const read = vi.spyOn(log, 'read')
    expect(await Promise.all([get(1), get(2)])).toEqual([{ text: 'a' }, { text: 'b' }])
    expect(read).toHaveBeenCalledTimes(1)
  })

  test('is readable before it is appended, even if the cache is full', async () => {
    const { putAll } = await start()
    const replies = await putAll([1, 'a'], [2, 'b'], [3, 'c'], [1, 'd'])
    expect(replies.at(-1)).toEqual({ text: 'a' })
  })

  test('reaches each timer once, despite a full cache and a failed read', async () => {
    const { log, put, reload, machine, idle } = await start()
    await Promise.all([put(1, 'a'), put(2, 'b'), put(3, 'c')])
    await reload()
    vi.spyOn(log, 'read').mockResolvedValueOnce([])
    for (const key of [1, 2, 3]) machine().timerQueue.add(0, key)
    await idle()
    expect(machine().readByTimers).toEqual(['b', 'c', 'a'])
  })

  test('survives reloads at any point of a checkpoint', async () => {
    const { log, put, reload, environment } = await start()
    const random = new Random(1)
    const expected = new Map<number, string>()
    for (let step = 0; step < 3_000; step++) {
      const key = random.below(1 + random.below(40))
      const text = `${step} `.repeat(random.below(8))
      expect(await put(key, text)).toEqual({ text: expected.get(key) || null })
      expected.set(key, text)
      if (random.chance(0.02)) await reload()
      if (random.chance(0.05)) environment.advance(20)
    }
    expect(log.startOffset).toBeGreaterThan(log.endOffset * 0.8)
  })
})

describe('a checkpoint', () => {
  test('relocates old values and trims the log without further commands', async () => {
    const { log, put, get, churn, reload } = await start()
    await put(1, 'old')
    await churn()
    const { endOffset } = log
    await churn()
    expect(log.startOffset).toBeGreaterThan(endOffset)
    await reload()
    expect(await get(1)).toEqual({ text: 'old' })
  })

  test('does not copy a growing backlog', async () => {
    const { log, put, idle } = await start()
    for (let key = 0; key < 100; key++) await put(key, LARGE)
    await idle()
    expect(sumBy(log.batches, ({ length }) => length)).toBeLessThan(102 * LARGE.length)
  })

  test('waits for the read of a value that was deleted meanwhile', async () => {
    const { log, put, churn, reload, idle } = await start()
    await put(1, 'old')
    await reload()
    let resume = () => {}
    vi.spyOn(log, 'read').mockImplementationOnce(
      (offset) => new Promise((resolve) => (resume = () => resolve(log.read(offset)))),
    )
    const deletion = put(1, '')
    await churn()
    resume()
    expect(await deletion).toEqual({ text: 'old' })
    await idle()
    expect(log.startOffset).toBeGreaterThan(0)
  })

  test("finishes if the previous checkpoint's trim takes effect during its scan", async () => {
    const { log, put, get, churn } = await start()
    await put(1, 'old')
    let trimOffset = 0
    vi.spyOn(log, 'advanceStart').mockImplementationOnce((offset) => (trimOffset = offset))
    await churn()
    vi.spyOn(log, 'read').mockImplementationOnce((offset) => {
      log.advanceStart(trimOffset)
      return log.read(offset)
    })
    await churn()
    expect(log.startOffset).toBeGreaterThan(trimOffset)
    expect(await get(1)).toEqual({ text: 'old' })
  })

  test('keeps up with clients that write several batches during each of its reads', async () => {
    const { log, putAll } = await start(100_000_000)
    let finishRead = () => {}
    vi.spyOn(log as MachineLog, 'read').mockImplementation(async (offset, bytesMax) => {
      await new Promise<void>((resolve) => (finishRead = resolve))
      const following = log.batches.filter((batch) => batchNextOffset(batch, 0) > offset)
      return following.slice(0, Math.ceil(bytesMax / (20 * LARGE.length)))
    })
    for (let key = 1; key <= 120; key++) {
      await putAll([key, 'live'], [-1, LARGE.repeat(20)])
      if (key % 4 === 0) finishRead()
      await settled()
    }
    expect(log.liveBatches().length).toBeLessThan(30)
  })

  test('keeps an unreadable log until it is repaired', async () => {
    const { log, put, get, churn, reload, idle } = await start()
    await put(1, 'old')
    await reload()
    const read = vi.spyOn(log, 'read').mockResolvedValue([])
    await churn()
    expect([await get(1), log.startOffset]).toEqual([{ rejected: 'unavailable' }, 0])
    read.mockRestore()
    await idle()
    expect(log.startOffset).toBeGreaterThan(0)
    expect(await get(1)).toEqual({ text: 'old' })
  })

  test('waits for a large backlog to drain if disk space is low', async () => {
    const { log, put, churn, idle } = await start()
    await put(1, LARGE.repeat(1_700))
    log.isLowOnSpace = true
    await churn(LARGE.repeat(1_800))
    expect(log.startOffset).toBe(0)
    await put(1, '')
    await idle()
    expect(log.startOffset).toBeGreaterThan(0)
  })
})

test("new values are rejected above a user's share, and while disk space is low", () => {
  const config = {
    totalBytes: () => 1,
    fraction: () => 1,
    userPercent: () => 50,
    resourcePercent: () => 50,
    storageBytes: () => 1_000,
  }
  const log = new MemoryMachineLog()
  const { disk } = new MemoryBudget('documents', ONE_REPLICA, config).open(log)
  disk.of('alice').add(450)
  expect(disk.of('alice').rejection(1)).toMatch(/user alice .* disk space .*service.storage.bytes=1000/)
  expect(disk.of('bob').rejection(1)).toBeNull()
  log.isLowOnSpace = true
  expect(disk.of('bob').rejection(1)).toMatch(/low on disk space/)
})
