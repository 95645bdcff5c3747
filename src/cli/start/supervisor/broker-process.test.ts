import type { ChildProcess } from 'node:child_process'
import { EventEmitter } from 'node:events'
import { Socket } from 'node:net'
import { expect, it, vi } from 'vitest'
import { nextTurn } from '../../../../test/support/runtime/wait.ts'
import { ManualEnvironment } from '../../../base/environment.ts'
import { silentLogger } from '../../../base/logger.ts'
import type { Io } from '../../common/io/io.ts'
import { BrokerProcess, type ProcessOwner, watchForHang } from './broker-process.ts'

it('reports a process that does not respond for a minute, but not a slow one', async () => {
  const environment = new ManualEnvironment()
  const onHang = vi.fn()
  let respond = () => {}
  const ping = () =>
    new Promise<void>((resolve) => {
      respond = resolve
    })
  watchForHang(environment, ping, onHang)
  for (let round = 0; round < 3; round++) {
    environment.advance(50_000)
    respond()
    await Promise.resolve()
  }
  expect(onHang).not.toHaveBeenCalled()
  environment.advance(70_000)
  expect(onHang).toHaveBeenCalledOnce()
})

it('kills a process only when it stops working through a backlog of connections', async () => {
  const environment = new ManualEnvironment()
  const calls: number[] = []
  const send = ({ id }: { id?: number }) => id !== undefined && calls.push(id)
  const child = Object.assign(new EventEmitter(), { connected: true, send, kill: vi.fn() })
  const owner = { onReady() {} } as ProcessOwner
  const spawn = () => child as unknown as ChildProcess
  const broker = new BrokerProcess(0, { environment } as unknown as Io, silentLogger, owner, spawn)
  broker.start()
  child.emit('message', { method: 'onReady', args: [{}] })
  for (let count = 0; count < 20; count++) void broker.handOff(new Socket(), 1)
  for (let count = 0; count < 10; count++) {
    environment.advance(10_000)
    child.emit('message', { id: calls.shift() })
    await nextTurn()
  }
  expect(child.kill).not.toHaveBeenCalled()
  environment.advance(70_000)
  expect(child.kill).toHaveBeenCalledWith('SIGKILL')
})

it('tries again if the host has no memory to restart a process', () => {
  const environment = new ManualEnvironment()
  const child = new EventEmitter() as ChildProcess
  const spawn = vi.fn(() => child)
  const owner = { hasStarted: () => true } as ProcessOwner
  new BrokerProcess(0, { environment } as unknown as Io, silentLogger, owner, spawn).start()
  spawn.mockImplementationOnce(() => {
    throw new Error('spawn ENOMEM')
  })
  child.emit('close', null, 'SIGKILL')
  environment.advance(60_000)
  expect(spawn).toHaveBeenCalledTimes(3)
})

it('keeps trying while the host has no file descriptors to restart a process', () => {
  const environment = new ManualEnvironment()
  const spawn = vi.fn(() => new EventEmitter() as ChildProcess)
  const owner = { hasStarted: () => true, onFatal() {} } as unknown as ProcessOwner
  new BrokerProcess(0, { environment } as unknown as Io, silentLogger, owner, spawn).start()
  for (let count = 0; count < 10; count++) {
    const child: ChildProcess = spawn.mock.results.at(-1)!.value
    child.emit('error', new Error('spawn EMFILE'))
    child.emit('close', -24, null)
    environment.advance(60_000)
  }
  expect(spawn).toHaveBeenCalledTimes(11)
})
