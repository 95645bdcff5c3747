import { expect, it } from 'vitest'
import type { NetFixture } from '../../../test/support/fixtures/net-fixture.ts'
import {
  frameOf,
  HEARTBEAT_RESPONSE,
  heartbeatFrame,
  startNetFixture,
} from '../../../test/support/fixtures/net-fixture.ts'
import { until } from '../../../test/support/runtime/wait.ts'
import type { ItemHandle } from '../../base/high-churn-set.ts'
import { type EvictableConnection, UnreadResponseLimiter } from './unread-response-limiter.ts'

let fixture: NetFixture

class FakeConnection {
  unreadBytes = 0
  isEvicted = false
  readonly #limiter: UnreadResponseLimiter
  readonly entry: ItemHandle<EvictableConnection>

  constructor(limiter: UnreadResponseLimiter) {
    this.#limiter = limiter
    this.entry = limiter.register(this)
  }

  addUnread(bytes: number): void {
    this.unreadBytes += bytes
    this.#limiter.add(bytes)
  }

  evict(): void {
    this.isEvicted = true
    this.addUnread(-this.unreadBytes)
  }
}

it('evicts the connections with the most unread bytes until usage is within the limit', () => {
  const limiter = new UnreadResponseLimiter(100)
  const small = new FakeConnection(limiter)
  const large = new FakeConnection(limiter)
  const larger = new FakeConnection(limiter)
  small.addUnread(10)
  large.addUnread(40)
  larger.addUnread(50)
  expect(limiter.usedBytes).toBe(100)
  small.addUnread(55)
  expect([small, large, larger].map(({ isEvicted }) => isEvicted)).toEqual([true, false, false])
  large.addUnread(20)
  expect([large, larger].map(({ isEvicted }) => isEvicted)).toEqual([true, false])
  expect(limiter.usedBytes).toBe(50)
})

it('evicts only the recipient of a response that exceeds the entire limit', () => {
  const limiter = new UnreadResponseLimiter(100)
  const other = new FakeConnection(limiter)
  const requester = new FakeConnection(limiter)
  other.addUnread(10)
  requester.addUnread(101)
  expect([other.isEvicted, requester.isEvicted, limiter.usedBytes]).toEqual([false, true, 10])
})

it('does not evict a connection that was removed', () => {
  const limiter = new UnreadResponseLimiter(100)
  const removed = new FakeConnection(limiter)
  const other = new FakeConnection(limiter)
  removed.addUnread(90)
  limiter.unregister(removed.entry)
  other.addUnread(20)
  expect([removed.isEvicted, other.isEvicted]).toEqual([false, true])
})

const LARGE_BYTES = 8_000_000
const large = { errorCode: 0, mechanisms: Array.from({ length: 250 }, () => 'x'.repeat(LARGE_BYTES / 250)) }

it('disconnects clients that do not read at the limit, and keeps serving the others', async () => {
  const limiter = new UnreadResponseLimiter(3 * LARGE_BYTES)
  fixture = await startNetFixture(
    { SaslHandshake: () => large, Heartbeat: () => HEARTBEAT_RESPONSE },
    { unread: limiter },
  )
  const { listener, lines, connect } = fixture
  const otherClient = await connect()
  const idle = []
  for (let count = 0; count < 4; count++) {
    const client = await connect()
    client.socket.pause()
    client.write(frameOf('SaslHandshake', 1, { mechanism: 'PLAIN' }))
    idle.push(client)
  }
  await until(() => listener.connectionCount < 5)
  expect(lines.at(-1)).toContain('memory limit for responses that clients have not read was reached')
  otherClient.write(heartbeatFrame(7))
  expect(await otherClient.nextId()).toBe(7)
  for (const client of idle) client.socket.destroy()
  await until(() => listener.connectionCount === 1)
  expect(limiter.usedBytes).toBe(0)
})

it('stops counting a response once the client has read it', async () => {
  const limiter = new UnreadResponseLimiter(3 * LARGE_BYTES)
  fixture = await startNetFixture({ SaslHandshake: () => large }, { unread: limiter })
  const client = await fixture.connect()
  for (let id = 1; id <= 6; id++) {
    client.write(frameOf('SaslHandshake', id, { mechanism: 'PLAIN' }, 1))
    expect(await client.nextId()).toBe(id)
  }
  await until(() => limiter.usedBytes === 0)
})
