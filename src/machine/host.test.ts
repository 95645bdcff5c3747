import { expect, test, vi } from 'vitest'
import { MemoryMachineLog } from '../../test/support/memory-machine-log.ts'
import { type Command, type Event, type Reply, Tally, tallyCodec } from '../../test/support/tally.ts'
import { nextTurn } from '../../test/support/turns.ts'
import { ManualEnvironment } from '../base/environment.ts'
import { silentLogger } from '../base/logger.ts'
import { MachineHost } from './host.ts'
import { LogLackError } from './machine-log.ts'

const ADD = { kind: 'add', by: 1 } as const

/** A host of tallies, and what became of each that was begun. */
function hosted(partitionCount: number | null = 3) {
  const environment = new ManualEnvironment()
  const begun: { machine: Tally; isClosed: boolean; hasServed: boolean }[] = []
  const host = new MachineHost<Command, Event, Reply, never, Tally>({
    name: 'tally',
    topic: { ensure: () => new Promise(() => {}), partitionCount: () => partitionCount },
    codec: tallyCodec,
    environment,
    logger: silentLogger,
    batchBytesMax: 1_000_000,
    withdrawalOf: () => ({ kind: 'add', by: 10 }),
    begin: () => {
      const one = { machine: new Tally(), isClosed: false, hasServed: false }
      begun.push(one)
      return {
        machine: one.machine,
        serves: () => {
          one.hasServed = true
        },
        close: () => {
          expect(one.isClosed).toBe(false)
          one.isClosed = true
        },
      }
    },
  })
  return { environment, host, begun }
}

test('a key has one machine, which nobody finds where its partition is not led', async () => {
  const { host } = hosted()
  const led = host.partitionOf('a')!
  await host.lead(led, new MemoryMachineLog())
  expect(await host.submit('a', ADD)).toEqual({ sum: 1 })
  expect(await host.submitTo(led, ADD)).toEqual({ sum: 2 })
  expect(await host.submitTo((led + 1) % 3, ADD)).toEqual({ refused: 'not-leader' })
  host.resign(led)
  expect(await host.submit('a', ADD)).toEqual({ refused: 'not-leader' })
})

test('all machines are asked at once, and one that can not say refuses for all', async () => {
  const { host } = hosted()
  const logs = [new MemoryMachineLog(), new MemoryMachineLog()]
  for (const [partition, log] of logs.entries()) await host.lead(partition, log)
  await host.submitTo(1, ADD)
  expect(await host.submitToAll({ kind: 'read' })).toEqual([{ sum: 0 }, { sum: 1 }])
  logs[0]!.refuse('unavailable')
  expect(await host.submitToAll({ kind: 'read' })).toEqual({ refused: 'unavailable' })
  expect([...host.refusals()]).toEqual(['unavailable', null])
})

test('what another broker has asked for is taken back where that is lost before it hears the answer', async () => {
  const { host } = hosted()
  await host.lead(0, new MemoryMachineLog())
  const losses = new Set<() => void>()
  const onClose = (callback: () => void) => {
    losses.add(callback)
    return () => losses.delete(callback)
  }
  const answered = host.answer(0, { command: ADD }, { onClose })
  expect(losses.size).toBe(1)
  expect(await answered).toEqual({ sum: 1 })
  expect(losses.size).toBe(0)
  const parked = host.answer(0, { command: { kind: 'wait', sum: 0 } }, { onClose })
  for (const lost of losses) lost()
  expect(await parked).toEqual({ sum: 11 })
})

test('a machine that throws is followed by another from the log, and the others notice nothing', async () => {
  const { host, begun, environment } = hosted()
  for (const partition of [0, 1]) await host.lead(partition, new MemoryMachineLog())
  await host.submitTo(0, ADD)
  expect(await host.submitTo(0, { kind: 'broken' })).toEqual({ refused: 'unavailable' })
  expect(begun.map(({ isClosed }) => isClosed)).toEqual([true, false])
  expect(await host.submitTo(1, ADD)).toEqual({ sum: 1 })
  environment.advance(1_000)
  await nextTurn()
  expect(await host.submitTo(0, ADD)).toEqual({ sum: 2 })
  expect([...host.machines()]).toEqual([begun[2]!.machine, begun[1]!.machine])
})

test('a log that lacks something is asked again until it is led elsewhere; one that is broken is not', async () => {
  const { host, begun, environment } = hosted()
  const lacking = new MemoryMachineLog()
  lacking.replay = () => Promise.reject(new LogLackError('too many open files'))
  const broken = new MemoryMachineLog()
  broken.replay = () => Promise.reject(new Error('bad sector'))
  await host.lead(0, lacking)
  await host.lead(1, broken)
  for (let second = 0; second < 2; second++) {
    environment.advance(1_000)
    await nextTurn()
  }
  expect(begun.length).toBe(4)
  host.close()
  environment.advance(1_000)
  await nextTurn()
  expect(begun.map(({ isClosed }) => isClosed)).toEqual([true, true, true, true])
})

test('a machine that is not needed any more by the time it is loaded never serves', async () => {
  const { host, begun } = hosted()
  const logs = [new MemoryMachineLog(), new MemoryMachineLog()]
  const loaded = logs.map((log, partition) => {
    log.replay = nextTurn
    return host.lead(partition, log)
  })
  host.resign(0)
  logs[1]!.refuse('not-leader')
  await Promise.all(loaded)
  expect(begun.map(({ hasServed, isClosed }) => [hasServed, isClosed])).toEqual([
    [false, true],
    [false, true],
  ])
})

test('a machine that breaks before it serves is followed by another', async () => {
  const { host, begun, environment } = hosted()
  vi.spyOn(Tally.prototype, 'resume').mockImplementationOnce(() => {
    throw new TypeError('a fault')
  })
  await host.lead(0, new MemoryMachineLog())
  environment.advance(1_000)
  await nextTurn()
  expect(begun.map(({ hasServed }) => hasServed)).toEqual([false, true])
  expect(await host.submitTo(0, ADD)).toEqual({ sum: 1 })
})

test('who waits for the topic waits a second at most', async () => {
  const { host, environment } = hosted(null)
  const ensured = host.ensureTopic()
  environment.advance(1_000)
  expect([await ensured, host.partitionOf('a')]).toEqual([false, null])
})
