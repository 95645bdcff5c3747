import { describe, expect, it } from 'vitest'
import { MemoryMachineLog } from '../../test/support/fakes/memory-state-machine-log.ts'
import { ManualEnvironment } from '../base/environment.ts'
import { silentLogger } from '../base/logger.ts'
import { CommandProcessor } from './command-processor.ts'
import type { HostedMachine } from './hosted-machine.ts'
import type { EventCodec } from './state-machine.ts'

/** Stores each task and emits it as an effect. Emits all stored tasks again on resume. */
class TaskMachine implements HostedMachine<string, string, string, string> {
  readonly open = new Set<string>()

  decide(task: string, requestId: number) {
    const replies = [{ requestId, reply: task }]
    return { events: [task], replies, timers: [], effects: [task] }
  }

  apply(task: string): void {
    this.open.add(task)
  }

  resume() {
    return { events: [], replies: [], timers: [], effects: [...this.open] }
  }
}

const codec: EventCodec<string> = {
  encode: (task) => ({ key: null, value: Buffer.from(task) }),
  decode: (_key, value) => String(value),
}

async function start(log: MemoryMachineLog, onEffect: (task: string) => void = () => {}) {
  const emitted: string[] = []
  const processor = new CommandProcessor({
    machine: new TaskMachine(),
    codec,
    log,
    environment: new ManualEnvironment(),
    logger: silentLogger,
    batchBytesMax: 1_000_000,
    onEffect: (task) => {
      emitted.push(task)
      onEffect(task)
    },
  })
  await processor.start()
  return { processor, emitted }
}

describe('effects', () => {
  it('are emitted in order, each after its decision is committed', async () => {
    const log = new MemoryMachineLog({ isAutoCommitting: false })
    const { processor, emitted } = await start(log)
    for (const task of ['a', 'b', 'c']) void processor.submit(task)
    expect(emitted).toEqual([])
    log.commitTo(2)
    expect(emitted).toEqual(['a', 'b'])
    log.commitTo(3)
    expect(emitted).toEqual(['a', 'b', 'c'])
  })

  it('are discarded when leadership is lost and emitted again by the next leader', async () => {
    const log = new MemoryMachineLog({ isAutoCommitting: false })
    const { processor, emitted } = await start(log)
    void processor.submit('a')
    processor.close()
    log.commitTo()
    expect(emitted).toEqual([])
    const next = await start(new MemoryMachineLog({ batches: log.batches }))
    expect(next.emitted).toEqual(['a'])
  })

  it('are emitted after a replay only once the replayed log is committed', async () => {
    const before = new MemoryMachineLog()
    await (await start(before)).processor.submit('a')
    const log = new MemoryMachineLog({ batches: before.batches, isAutoCommitting: false })
    const { emitted } = await start(log)
    expect(emitted).toEqual([])
    log.commitTo()
    expect(emitted).toEqual(['a'])
  })

  it('drop the instance if their handler throws, without throwing into the commit callback', async () => {
    const log = new MemoryMachineLog({ isAutoCommitting: false })
    const { processor } = await start(log, () => {
      throw new TypeError('effect failed')
    })
    const response = processor.submit('a')
    log.commitTo()
    expect(await response).toBe('a')
    expect(processor.rejection).toBe('unavailable')
  })
})
