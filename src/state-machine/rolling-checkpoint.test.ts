import { describe, expect, test } from 'vitest'
import { MemoryMachineLog } from '../../test/support/fakes/memory-state-machine-log.ts'
import { ManualEnvironment } from '../base/environment.ts'
import { silentLogger } from '../base/logger.ts'
import { CommandProcessor } from './command-processor.ts'
import type { HostedMachine } from './hosted-machine.ts'
import type { EventCodec } from './state-machine.ts'
import { StateMap } from './state-map.ts'

type Entry = readonly [key: string, value: string]

/** Keeps the last value of each key. */
class KeyValueMachine implements HostedMachine<Entry, Entry, string> {
  readonly values = new StateMap<string, string>()

  decide(entry: Entry, requestId: number) {
    return { events: [entry], replies: [{ requestId, reply: 'put' }], timers: [] }
  }

  apply([key, value]: Entry): void {
    this.values.set(key, value)
  }

  resume() {
    return { events: [], replies: [], timers: [] }
  }

  checkpoint(): Iterator<Entry | null, void> {
    return this.values.checkpointEntries()
  }
}

const codec: EventCodec<Entry> = {
  encode: ([key, value]) => ({ key: Buffer.from(key), value: Buffer.from(value) }),
  decode: (key, value) => [String(key), String(value)],
}

async function start(log: MemoryMachineLog, machine = new KeyValueMachine()) {
  const environment = new ManualEnvironment()
  const options = { machine, codec, log, environment, logger: silentLogger, batchBytesMax: 1_000_000 }
  const processor = new CommandProcessor<Entry, Entry, string>(options)
  await processor.start()
  return { machine, processor, environment }
}

const KEYS = 64
const VALUE = 'x'.repeat(10_000)

async function putAll(processor: CommandProcessor<Entry, Entry, string>, rounds: number): Promise<void> {
  for (let round = 0; round < rounds; round++)
    for (let key = 0; key < KEYS; key++) await processor.submit([`key ${key}`, `${round} ${VALUE}`])
}

function byteLengthOf(log: MemoryMachineLog): number {
  return log.liveBatches().reduce((sum, batch) => sum + batch.length, 0)
}

describe('a rolling checkpoint', () => {
  test('advances the log start offset, and a replay from there gives the same state', async () => {
    const log = new MemoryMachineLog()
    const { machine, processor } = await start(log)
    await processor.submit(['put once', 'and never again'])
    await putAll(processor, 30)
    expect(log.startOffset).toBeGreaterThan(0)
    const replayed = await start(log)
    expect([...replayed.machine.values.entries()].sort()).toEqual([...machine.values.entries()].sort())
  })

  test('is included in the end offset that a listener to committed events receives', async () => {
    const log = new MemoryMachineLog()
    const environment = new ManualEnvironment()
    const options = { codec, log, environment, logger: silentLogger, batchBytesMax: 1_000_000 }
    let reportedEnd = 0
    const processor = new CommandProcessor<Entry, Entry, string>({
      ...options,
      machine: new KeyValueMachine(),
      commitSubscription: { fromOffset: () => 0, listener: (_, endOffset) => (reportedEnd = endOffset) },
    })
    await processor.start()
    for (let count = 0; log.startOffset === 0; count++) {
      await processor.submit([`key ${count % KEYS}`, VALUE])
      expect(reportedEnd).toBe(log.endOffset)
    }
  })

  test('bounds the log size if the same keys keep changing', async () => {
    const log = new MemoryMachineLog()
    const { processor } = await start(log)
    await putAll(processor, 100)
    expect(log.batches.reduce((sum, batch) => sum + batch.length, 0)).toBeGreaterThan(60_000_000)
    expect(byteLengthOf(log)).toBeLessThan(10_000_000)
  })

  test('does not advance the log start offset until its last slice is committed', async () => {
    const log = new MemoryMachineLog()
    const { processor } = await start(log)
    await putAll(processor, 6)
    log.isAutoCommitting = false
    for (let round = 0; round < 4; round++)
      for (let key = 0; key < KEYS; key++) {
        void processor.submit([`key ${key}`, VALUE])
        await Promise.resolve()
      }
    const startOffset = log.startOffset
    log.commitTo(log.highWatermark)
    expect(log.startOffset).toBe(startOffset)
    log.commitTo()
    expect(log.startOffset).toBeGreaterThan(startOffset)
  })

  test('pauses if the iterator yields no events for many steps', async () => {
    let pauseCount = 0
    class SparseMachine extends KeyValueMachine {
      override *checkpoint() {
        for (; pauseCount < 1_000; pauseCount++) yield null
        yield* this.values.checkpointEntries()
      }
    }
    const log = new MemoryMachineLog()
    const { processor } = await start(log, new SparseMachine())
    while (pauseCount === 0) await putAll(processor, 1)
    expect(pauseCount).toBeLessThan(500)
    await putAll(processor, 10)
    expect(log.startOffset).toBeGreaterThan(0)
  })

  test('keeps the state machine running and the log intact if the iterator throws', async () => {
    class FailingMachine extends KeyValueMachine {
      override *checkpoint() {
        yield* [...this.values.entries()].slice(0, 1)
        throw new TypeError('checkpoint failed')
      }
    }
    const log = new MemoryMachineLog()
    const { processor, environment } = await start(log, new FailingMachine())
    await putAll(processor, 6)
    let response: Promise<unknown> | null = null
    for (let key = 0; key < KEYS; key++)
      environment.inOneIteration(() => {
        response = processor.submit([`key ${key}`, VALUE])
      })
    expect(await response).toBe('put')
    expect(log.startOffset).toBe(0)
  })
})
