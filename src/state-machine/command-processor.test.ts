import { describe, expect, test, vi } from 'vitest'
import { MemoryMachineLog } from '../../test/support/fakes/memory-state-machine-log.ts'
import {
  type Command,
  type Event,
  type Reply,
  Tally,
  tallyCodec,
} from '../../test/support/fakes/sum-state-machine.ts'
import { AssertionError } from '../base/assert.ts'
import { ManualEnvironment } from '../base/environment.ts'
import { silentLogger } from '../base/logger.ts'
import { batchBytes, batchIsTransactional, batchRecordCount } from '../protocol/record-batch.ts'
import { encodeBatch } from '../protocol/records.ts'
import { CommandProcessor } from './command-processor.ts'

function createProcessor(
  options: { log?: MemoryMachineLog; batchBytesMax?: number; pendingMax?: number } = {},
) {
  const log = options.log ?? new MemoryMachineLog()
  const environment = new ManualEnvironment()
  const machine = new Tally()
  const dropped: string[] = []
  const processor = new CommandProcessor<Command, Event, Reply>({
    machine,
    codec: tallyCodec,
    log,
    environment,
    logger: silentLogger,
    batchBytesMax: options.batchBytesMax ?? 1_000_000,
    ...(options.pendingMax === undefined ? {} : { pendingMax: options.pendingMax }),
    onUnloaded: (rejection) => dropped.push(rejection),
  })
  return { log, environment, machine, processor, dropped }
}

async function startProcessor(options?: Parameters<typeof createProcessor>[0]) {
  const fixture = createProcessor(options)
  await fixture.processor.start()
  return fixture
}

/** Creates a caller that the test can disconnect. */
function fakeCaller() {
  const callbacks = new Set<() => void>()
  return {
    callbacks,
    disconnect: () => {
      for (const callback of [...callbacks]) callback()
    },
    caller: {
      client: {},
      onClose(callback: () => void) {
        callbacks.add(callback)
        return () => void callbacks.delete(callback)
      },
      disconnectCommand: (requestId: number): Command => ({ kind: 'gone', ticket: requestId }),
    },
  }
}

/** Returns the value of `promise`, or 'pending' if it does not settle in this event loop iteration. */
async function peek<T>(promise: Promise<T>): Promise<T | 'pending'> {
  return Promise.race([promise, new Promise<'pending'>((resolve) => setImmediate(() => resolve('pending')))])
}

describe('CommandProcessor', () => {
  test('sends a volatile reply without waiting for pending commits', async () => {
    const { processor } = await startProcessor({ log: new MemoryMachineLog({ isAutoCommitting: false }) })
    const added = processor.submit({ kind: 'add', by: 1 })
    expect(await peek(processor.submit({ kind: 'read' }))).toBe('pending')
    expect(await peek(processor.submit({ kind: 'peek' }))).toEqual({ sum: 1 })
    expect(await peek(added)).toBe('pending')
  })

  test('rejects commands as loading until the log is replayed', async () => {
    const { processor } = createProcessor()
    const early = processor.submit({ kind: 'read' })
    const starting = processor.start()
    const alsoEarly = processor.submit({ kind: 'add', by: 1 })
    await starting
    expect(await early).toEqual({ rejected: 'loading' })
    expect(await alsoEarly).toEqual({ rejected: 'loading' })
    expect(await processor.submit({ kind: 'read' })).toEqual({ sum: 0 })
  })

  test('applies a command synchronously, so the next command sees its result', async () => {
    const { processor, machine } = await startProcessor()
    void processor.submit({ kind: 'add', by: 2 })
    expect(machine.sum).toBe(2)
    expect(await processor.submit({ kind: 'read' })).toEqual({ sum: 2 })
  })

  test('holds the reply of a write until the high watermark covers it', async () => {
    const { processor, log } = await startProcessor({
      log: new MemoryMachineLog({ isAutoCommitting: false }),
    })
    const reply = processor.submit({ kind: 'add', by: 2, times: 3 })
    expect(await peek(reply)).toBe('pending')
    log.commitTo(2)
    expect(await peek(reply)).toBe('pending')
    log.commitTo(3)
    expect(await reply).toEqual({ sum: 6 })
  })

  test('holds the reply to a read only if it saw uncommitted state', async () => {
    const { processor, log } = await startProcessor({
      log: new MemoryMachineLog({ isAutoCommitting: false }),
    })
    expect(await peek(processor.submit({ kind: 'read' }))).toEqual({ sum: 0 })
    void processor.submit({ kind: 'add', by: 5 })
    const read = processor.submit({ kind: 'read' })
    expect(await peek(read)).toBe('pending')
    log.commitTo()
    expect(await read).toEqual({ sum: 5 })
  })

  test('holds replies after a replay until the replayed log is committed', async () => {
    const first = await startProcessor()
    await first.processor.submit({ kind: 'add', by: 7 })
    const log = new MemoryMachineLog({ batches: first.log.batches, isAutoCommitting: false })
    const { processor } = await startProcessor({ log })
    const read = processor.submit({ kind: 'read' })
    expect(await peek(read)).toBe('pending')
    log.commitTo()
    expect(await read).toEqual({ sum: 7 })
  })

  test('fires timers as commands, which can complete a parked command', async () => {
    const { processor, environment } = await startProcessor()
    const waiting = processor.submit({ kind: 'wait', sum: 10 })
    await processor.submit({ kind: 'later', by: 10, delayMs: 50 })
    environment.advance(49)
    expect(await peek(waiting)).toBe('pending')
    environment.advance(1)
    expect(await waiting).toEqual({ sum: 10 })
  })

  test('notifies the state machine when the caller of a parked command disconnects', async () => {
    const { processor, machine } = await startProcessor()
    const { caller, disconnect, callbacks } = fakeCaller()
    const parked = processor.submit({ kind: 'wait', sum: 5 }, caller)
    expect(await peek(parked)).toBe('pending')
    disconnect()
    expect(machine.waiting).toEqual([])
    expect(await parked).toEqual({ sum: -1 })
    expect(callbacks.size).toBe(0)
  })

  test('defers the disconnect notification while the log rejects writes', async () => {
    const { processor, log, machine, environment } = await startProcessor()
    const { caller, disconnect } = fakeCaller()
    const parked = processor.submit({ kind: 'wait', sum: 5 }, caller)
    log.setRejection('unavailable')
    disconnect()
    environment.advance(1_000)
    expect(machine.waiting).toHaveLength(1)
    log.setRejection(null)
    environment.advance(100)
    expect(machine.waiting).toEqual([])
    expect(await parked).toEqual({ sum: -1 })
    expect(environment.pendingTimers).toBe(0)
  })

  test('removes the disconnect listener when a command completes or the processor closes', async () => {
    const { processor } = await startProcessor()
    const completed = fakeCaller()
    await processor.submit({ kind: 'read' }, completed.caller)
    expect(completed.callbacks.size).toBe(0)
    const later = fakeCaller()
    const parked = processor.submit({ kind: 'wait', sum: 5 }, later.caller)
    await processor.submit({ kind: 'add', by: 5 })
    expect(await parked).toEqual({ sum: 5 })
    expect(later.callbacks.size).toBe(0)
    const abandoned = fakeCaller()
    void processor.submit({ kind: 'wait', sum: 50 }, abandoned.caller)
    processor.close()
    expect(abandoned.callbacks.size).toBe(0)
  })

  test('replaces a timer that is set again, and cancels it if the delay is null', async () => {
    const { processor, environment, machine } = await startProcessor()
    await processor.submit({ kind: 'later', by: 1, delayMs: 10 })
    await processor.submit({ kind: 'later', by: 100, delayMs: 20 })
    environment.advance(30)
    expect(machine.sum).toBe(100)
    await processor.submit({ kind: 'later', by: 1, delayMs: 10 })
    await processor.submit({ kind: 'later', by: 1, delayMs: null })
    environment.advance(30)
    expect(machine.sum).toBe(100)
    expect(environment.pendingTimers).toBe(0)
  })

  test('rejects commands and retries timers while the log rejects writes', async () => {
    const { processor, log, environment, machine } = await startProcessor()
    await processor.submit({ kind: 'later', by: 1, delayMs: 10 })
    log.setRejection('unavailable')
    expect(await processor.submit({ kind: 'add', by: 5 })).toEqual({ rejected: 'unavailable' })
    environment.advance(15)
    expect(machine.sum).toBe(0)
    log.setRejection(null)
    environment.advance(100)
    expect(machine.sum).toBe(1)
  })

  test('times out each uncommitted reply at its own deadline', async () => {
    const log = new MemoryMachineLog({ isAutoCommitting: false })
    const { processor, environment } = await startProcessor({ log })
    const first = processor.submit({ kind: 'add', by: 1 })
    environment.advance(3000)
    const second = processor.submit({ kind: 'read' })
    environment.advance(2000)
    expect(await first).toEqual({ rejected: 'unavailable' })
    expect(await peek(second)).toBe('pending')
    log.commitTo()
    expect(await second).toEqual({ sum: 1 })
    expect(processor.pendingCount).toBe(0)
  })

  test('drops the instance and rejects all pending commands when leadership is lost', async () => {
    const log = new MemoryMachineLog({ isAutoCommitting: false })
    const { processor, environment, dropped } = await startProcessor({ log })
    const uncommitted = processor.submit({ kind: 'add', by: 1 })
    const parked = processor.submit({ kind: 'wait', sum: 100 })
    void processor.submit({ kind: 'later', by: 1, delayMs: 10 })
    log.setRejection('not-leader')
    expect(await uncommitted).toEqual({ rejected: 'not-leader' })
    expect(await parked).toEqual({ rejected: 'not-leader' })
    expect(await processor.submit({ kind: 'read' })).toEqual({ rejected: 'not-leader' })
    expect(dropped).toEqual(['not-leader'])
    expect(environment.pendingTimers).toBe(0)
  })

  test('drops the instance as unavailable if an append fails', async () => {
    const { processor, log, dropped } = await startProcessor()
    log.appendError = new Error('no space')
    expect(await processor.submit({ kind: 'add', by: 1 })).toEqual({ rejected: 'unavailable' })
    expect(await processor.submit({ kind: 'read' })).toEqual({ rejected: 'unavailable' })
    expect(dropped).toEqual(['unavailable'])
  })

  test('catches an exception from the state machine, drops the instance and rejects pending commands', async () => {
    const { processor, dropped, environment } = await startProcessor()
    const parked = processor.submit({ kind: 'wait', sum: 5 })
    expect(await processor.submit({ kind: 'broken' })).toEqual({ rejected: 'unavailable' })
    expect(await parked).toEqual({ rejected: 'unavailable' })
    expect(await processor.submit({ kind: 'read' })).toEqual({ rejected: 'unavailable' })
    expect(dropped).toEqual(['unavailable'])
    expect(environment.pendingTimers).toBe(0)
  })

  test('drops the instance if a timer command throws', async () => {
    const { processor, dropped, environment, machine } = await startProcessor()
    await processor.submit({ kind: 'later', by: 1, delayMs: 10 })
    machine.decide = () => {
      throw new TypeError('no such thing')
    }
    environment.advance(10)
    expect(dropped).toEqual(['unavailable'])
    expect(processor.rejection).toBe('unavailable')
  })

  test('propagates an AssertionError from the state machine', async () => {
    const { processor, machine } = await startProcessor()
    machine.decide = () => {
      throw new AssertionError('broken')
    }
    await expect(processor.submit({ kind: 'read' })).rejects.toThrow('broken')
  })

  test('fails to start if the log cannot be read', async () => {
    const log = new MemoryMachineLog()
    log.replay = () => Promise.reject(new Error('bad sector'))
    await expect(startProcessor({ log })).rejects.toThrow('bad sector')
  })

  test('does not resume the state machine if it is closed during the replay', async () => {
    const { machine, processor } = createProcessor()
    const starting = processor.start()
    processor.close()
    await starting
    expect(machine.resumed).toBe(0)
    expect(processor.rejection).toBe('not-leader')
  })

  test('rejects commands as overloaded beyond the limit on pending commands', async () => {
    const { processor } = await startProcessor({ pendingMax: 2 })
    void processor.submit({ kind: 'wait', sum: 1 })
    void processor.submit({ kind: 'wait', sum: 1 })
    expect(await processor.submit({ kind: 'read' })).toEqual({ rejected: 'overloaded' })
    expect(processor.pendingCount).toBe(2)
  })

  test('splits the events of a decision over batches within the limit, in order', async () => {
    const { processor, log } = await startProcessor({ batchBytesMax: 400 })
    expect(await processor.submit({ kind: 'add', by: 1, times: 30 })).toEqual({ sum: 30 })
    expect(log.batches.length).toBeGreaterThan(1)
    for (const batch of log.batches) expect(batchBytes(batch, 0)).toBeLessThanOrEqual(400)
    expect(log.batches.reduce((count, batch) => count + batchRecordCount(batch, 0), 0)).toBe(30)
  })

  test('writes the decisions of one event loop iteration as one batch and replies after its commit', async () => {
    const log = new MemoryMachineLog({ isAutoCommitting: false })
    const { processor, environment } = await startProcessor({ log })
    const replies: Promise<unknown>[] = []
    environment.inOneIteration(() => {
      for (const by of [1, 2, 3]) replies.push(processor.submit({ kind: 'add', by }))
      replies.push(processor.submit({ kind: 'read' }))
      expect(log.batches).toEqual([])
    })
    expect(log.batches.map((batch) => batchRecordCount(batch, 0))).toEqual([3])
    expect(await peek(Promise.race(replies))).toBe('pending')
    log.commitTo()
    expect(await Promise.all(replies)).toEqual([{ sum: 1 }, { sum: 3 }, { sum: 6 }, { sum: 6 }])
  })

  test('appends before the end of the iteration only while commands do not overlap', async () => {
    const log = new MemoryMachineLog({ isAutoCommitting: false })
    const { processor, environment } = await startProcessor({ log })
    const deferred: (() => void)[] = []
    environment.defer = (callback) => void deferred.push(callback)
    /** Submits commands from separate I/O callbacks of one iteration. Returns how many were appended early. */
    const iterate = async (count: number): Promise<number> => {
      const { endOffset } = log
      for (let index = 0; index < count; index++) await peek(processor.submit({ kind: 'add', by: 1 }))
      const earlyCount = log.endOffset - endOffset
      for (const callback of deferred.splice(0)) callback()
      log.commitTo()
      return earlyCount
    }
    for (let index = 0; index < 16; index++) expect(await iterate(1)).toBe(0)
    expect([await iterate(1), await iterate(3), await iterate(3), await iterate(1)]).toEqual([1, 1, 0, 0])
    expect(log.batches.slice(16).map((batch) => batchRecordCount(batch, 0))).toEqual([1, 1, 2, 3, 1])
  })

  test('does not split a decision that fits in one batch', async () => {
    const { processor, environment, log } = await startProcessor({ batchBytesMax: 400 })
    environment.inOneIteration(() => {
      for (const times of [5, 5, 1]) void processor.submit({ kind: 'add', by: 1, times })
    })
    expect(log.batches.map((batch) => batchRecordCount(batch, 0))).toEqual([5, 6])
  })

  test('flushes earlier decisions before a transactional write, a transaction marker and a close', async () => {
    const { processor, environment, log } = await startProcessor()
    environment.inOneIteration(() => {
      void processor.submit({ kind: 'add', by: 1 })
      void processor.submit({ kind: 'transaction', by: 10, producer: 5 })
      void processor.submit({ kind: 'add', by: 2 })
      void processor.endTransaction({ id: 5, epoch: 0 }, 3, true)
      void processor.submit({ kind: 'add', by: 3 })
      processor.close()
    })
    expect(log.batches.length).toBe(5)
    expect((await startProcessor({ log: new MemoryMachineLog({ batches: log.batches }) })).machine.sum).toBe(
      16,
    )
  })

  test('rejects all commands of a batch whose append fails', async () => {
    const { processor, environment, log } = await startProcessor()
    log.appendError = new Error('no space')
    const replies: Promise<unknown>[] = []
    environment.inOneIteration(() => {
      for (const by of [1, 2]) replies.push(processor.submit({ kind: 'add', by }))
    })
    expect(await Promise.all(replies)).toEqual([{ rejected: 'unavailable' }, { rejected: 'unavailable' }])
  })

  test('drops the instance without crashing if another writer appends to its log', async () => {
    const { processor, environment, log, dropped } = await startProcessor()
    const replies: Promise<unknown>[] = []
    environment.inOneIteration(() => {
      replies.push(processor.submit({ kind: 'add', by: 1 }))
      log.append(encodeBatch({ records: [{ timestamp: 1, key: null, value: Buffer.from('5') }] }))
    })
    expect(await Promise.all(replies)).toEqual([{ rejected: 'unavailable' }])
    expect(dropped).toEqual(['unavailable'])
  })

  test('applies transactional events at their commit marker, both live and in a replay', async () => {
    const { processor, log, machine } = await startProcessor()
    await processor.submit({ kind: 'add', by: 1 })
    await processor.submit({ kind: 'transaction', by: 10, producer: 5 })
    await processor.submit({ kind: 'transaction', by: 100, producer: 6 })
    expect(machine.sum).toBe(1)
    expect(batchIsTransactional(log.batches[1]!, 0)).toBe(true)
    expect(await processor.endTransaction({ id: 5, epoch: 0 }, 3, true)).toBeNull()
    expect(await processor.endTransaction({ id: 6, epoch: 0 }, 3, false)).toBeNull()
    expect(machine.sum).toBe(11)
    const replayed = await startProcessor({ log: new MemoryMachineLog({ batches: log.batches }) })
    expect(replayed.machine.sum).toBe(11)
    expect(replayed.machine.undecided.size).toBe(0)
  })

  test('restores the live state from a replay', async () => {
    const { processor, log, machine } = await startProcessor({ batchBytesMax: 300 })
    for (let by = -20; by < 20; by++) await processor.submit({ kind: 'add', by, times: 1 + (by & 3) })
    const replayed = await startProcessor({ log: new MemoryMachineLog({ batches: log.batches }) })
    expect(replayed.machine.sum).toBe(machine.sum)
    expect(replayed.machine.resumed).toBe(1)
  })
})

test('gives each decision the feature level of that moment', async () => {
  const { log, machine, processor } = await startProcessor()
  const decide = vi.spyOn(machine, 'decide')
  for (const level of [1, 2]) {
    log.featureLevel = level
    void processor.submit({ kind: 'add', by: 1 })
  }
  expect(decide.mock.calls.map(([, , context]) => context.featureLevel)).toEqual([1, 2])
})
