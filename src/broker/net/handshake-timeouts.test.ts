import { expect, test } from 'vitest'
import { ManualEnvironment } from '../../base/environment.ts'
import type { ItemHandle } from '../../base/high-churn-set.ts'
import { HandshakeTimeouts, type PendingHandshake } from './handshake-timeouts.ts'

interface FakeConnection {
  hasSentData: boolean
  entry?: ItemHandle<PendingHandshake<FakeConnection>> | null
}

function createTimeouts(silentMsMax: number) {
  const environment = new ManualEnvironment()
  const timedOut: FakeConnection[] = []
  const timeouts = new HandshakeTimeouts<FakeConnection>(
    environment,
    silentMsMax,
    (connection) => connection.hasSentData,
    (connection) => {
      timedOut.push(connection)
      timeouts.remove(connection.entry!)
    },
  )
  const add = (connection: FakeConnection): void => {
    connection.entry = timeouts.add(connection)
  }
  return { environment, add, timedOut }
}

test('times out a silent connection and stops tracking one that has sent data', () => {
  const { environment, add, timedOut } = createTimeouts(5000)
  const silent: FakeConnection = { hasSentData: false }
  const active: FakeConnection = { hasSentData: false }
  add(silent)
  add(active)
  environment.advance(4900)
  active.hasSentData = true
  environment.advance(100)
  expect(timedOut).toEqual([])
  environment.advance(2000)
  expect(timedOut).toEqual([silent])
  expect(environment.pendingTimers).toBe(0)
})

test('allows pending data to be read after a process pause before it times out a connection', () => {
  const { environment, add, timedOut } = createTimeouts(5000)
  const late = { hasSentData: false }
  add(late)
  // The first check finds the connection overdue. Its data is read before the second check.
  environment.advance(5000)
  late.hasSentData = true
  environment.advance(60_000)
  expect(timedOut).toEqual([])
})

test('disables the timeout if it is 0', () => {
  const { environment, add, timedOut } = createTimeouts(0)
  add({ hasSentData: false })
  environment.advance(3_600_000)
  expect(timedOut).toEqual([])
  expect(environment.pendingTimers).toBe(0)
})
