import { expect, test, vi } from 'vitest'
import { MemoryMachineLog } from '../../test/support/fakes/memory-state-machine-log.ts'
import {
  type Command,
  type Event,
  type Reply,
  Tally,
  tallyCodec,
} from '../../test/support/fakes/sum-state-machine.ts'
import { nextTurn } from '../../test/support/runtime/wait.ts'
import { ManualEnvironment } from '../base/environment.ts'
import { silentLogger } from '../base/logger.ts'
import { MachineHost } from './machine-host.ts'
import { TransientLogError } from './machine-log.ts'

const ADD = { kind: 'add', by: 1 } as const

/** Creates a host of `Tally` state machines and tracks the lifecycle of every instance. */
function createHost(partitionCount: number | null = 3) {
  const environment = new ManualEnvironment()
  const instances: { machine: Tally; isClosed: boolean; hasServed: boolean }[] = []
  const host = new MachineHost<Command, Event, Reply, never, Tally>({
    name: 'tally',
    topic: { ensure: () => new Promise(() => {}), partitionCount: () => partitionCount },
    codec: tallyCodec,
    environment,
    logger: silentLogger,
    batchBytesMax: 1_000_000,
    cancellationOf: () => ({ kind: 'add', by: 10 }),
    createMachine: () => {
      const instance = { machine: new Tally(), isClosed: false, hasServed: false }
      instances.push(instance)
      return {
        machine: instance.machine,
        onLoaded: () => {
          instance.hasServed = true
        },
        close: () => {
          expect(instance.isClosed).toBe(false)
          instance.isClosed = true
        },
      }
    },
  })
  return { environment, host, instances }
}

test('routes a key to one state machine and rejects commands for partitions that it does not lead', async () => {
  const { host } = createHost()
  const ledPartition = host.partitionOf('a')!
  await host.lead(ledPartition, new MemoryMachineLog())
  expect(await host.submit('a', ADD)).toEqual({ sum: 1 })
  expect(await host.submit(ledPartition, ADD)).toEqual({ sum: 2 })
  expect(await host.submit((ledPartition + 1) % 3, ADD)).toEqual({ rejected: 'not-leader' })
  host.resign(ledPartition)
  expect(await host.submit('a', ADD)).toEqual({ rejected: 'not-leader' })
})

test('submitToAll reaches every state machine and is rejected if one is unavailable', async () => {
  const { host } = createHost()
  const logs = [new MemoryMachineLog(), new MemoryMachineLog()]
  for (const [partition, log] of logs.entries()) await host.lead(partition, log)
  await host.submit(1, ADD)
  expect(await host.submitToAll({ kind: 'read' })).toEqual([{ sum: 0 }, { sum: 1 }])
  logs[0]!.setRejection('unavailable')
  expect(await host.submitToAll({ kind: 'read' })).toEqual({ rejected: 'unavailable' })
  expect([...host.rejections()]).toEqual(['unavailable', null])
})

test('withdraws a forwarded command if the sending broker disconnects before the response', async () => {
  const { host } = createHost()
  await host.lead(0, new MemoryMachineLog())
  const closeCallbacks = new Set<() => void>()
  const onClose = (callback: () => void) => {
    closeCallbacks.add(callback)
    return () => closeCallbacks.delete(callback)
  }
  const response = host.handleForwarded(0, { command: ADD }, { onClose })
  expect(closeCallbacks.size).toBe(1)
  expect(await response).toEqual({ sum: 1 })
  expect(closeCallbacks.size).toBe(0)
  const parked = host.handleForwarded(0, { command: { kind: 'wait', sum: 0 } }, { onClose })
  for (const callback of closeCallbacks) callback()
  expect(await parked).toEqual({ sum: 11 })
})

test('reloads a state machine that throws without affecting the others', async () => {
  const { host, instances, environment } = createHost()
  for (const partition of [0, 1]) await host.lead(partition, new MemoryMachineLog())
  await host.submit(0, ADD)
  expect(await host.submit(0, { kind: 'broken' })).toEqual({ rejected: 'unavailable' })
  expect(instances.map(({ isClosed }) => isClosed)).toEqual([true, false])
  expect(await host.submit(1, ADD)).toEqual({ sum: 1 })
  environment.advance(1_000)
  await nextTurn()
  expect(await host.submit(0, ADD)).toEqual({ sum: 2 })
  expect([...host.machines()]).toEqual([instances[2]!.machine, instances[1]!.machine])
})

test('lists no state machine that is still loading or has been unloaded', async () => {
  const { host, instances } = createHost()
  const log = new MemoryMachineLog()
  log.replay = nextTurn
  const listed = () => [[...host.machines()], [...host.entries()]]
  const loaded = host.lead(0, log)
  expect(listed()).toEqual([[], []])
  await loaded
  const { machine } = instances[0]!
  // The state is still complete while the log rejects writes.
  log.setRejection('unavailable')
  expect(listed()).toEqual([[machine], [[0, machine]]])
  log.setRejection(null)
  await host.submit(0, { kind: 'broken' })
  expect(listed()).toEqual([[], []])
})

test('retries loading after a transient log error until closed, but not after a permanent error', async () => {
  const { host, instances, environment } = createHost()
  const exhausted = new MemoryMachineLog()
  exhausted.replay = () => Promise.reject(new TransientLogError('too many open files'))
  const broken = new MemoryMachineLog()
  broken.replay = () => Promise.reject(new Error('bad sector'))
  await host.lead(0, exhausted)
  await host.lead(1, broken)
  for (let second = 0; second < 2; second++) {
    environment.advance(1_000)
    await nextTurn()
  }
  expect(instances.length).toBe(4)
  host.close()
  environment.advance(1_000)
  await nextTurn()
  expect(instances.map(({ isClosed }) => isClosed)).toEqual([true, true, true, true])
})

test('never activates a state machine whose leadership ended while it was loading', async () => {
  const { host, instances } = createHost()
  const logs = [new MemoryMachineLog(), new MemoryMachineLog()]
  const loaded = logs.map((log, partition) => {
    log.replay = nextTurn
    return host.lead(partition, log)
  })
  host.resign(0)
  logs[1]!.setRejection('not-leader')
  await Promise.all(loaded)
  expect(instances.map(({ hasServed, isClosed }) => [hasServed, isClosed])).toEqual([
    [false, true],
    [false, true],
  ])
})

test('reloads a state machine that throws during startup', async () => {
  const { host, instances, environment } = createHost()
  vi.spyOn(Tally.prototype, 'resume').mockImplementationOnce(() => {
    throw new TypeError('resume failed')
  })
  await host.lead(0, new MemoryMachineLog())
  environment.advance(1_000)
  await nextTurn()
  expect(instances.map(({ hasServed }) => hasServed)).toEqual([false, true])
  expect(await host.submit(0, ADD)).toEqual({ sum: 1 })
})

test('ensureTopic waits at most one second', async () => {
  const { host, environment } = createHost(null)
  const ensured = host.ensureTopic()
  environment.advance(1_000)
  expect([await ensured, host.partitionOf('a')]).toEqual([false, null])
})
