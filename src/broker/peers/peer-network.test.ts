import { describe, expect, test } from 'vitest'
import { PEER_PORT, PeerFixture } from '../../../test/support/fixtures/peer-fixture.ts'
import { until } from '../../../test/support/runtime/wait.ts'
import { nodeNetwork } from '../../base/node-network.ts'

const KIND = 20

describe('two brokers', () => {
  test('connect from the higher node id, even if that broker starts first', async () => {
    const fixture = new PeerFixture()
    const broker2 = await fixture.start(2)
    broker2.peers.addPeer(1, 'b1', PEER_PORT)
    await fixture.pass(3000)
    expect(broker2.peers.isConnected(1)).toBe(false)
    const broker1 = await fixture.start(1)
    broker1.peers.addPeer(2, 'b2', PEER_PORT)
    await fixture.pass(1100)
    expect([broker1.events, broker2.events]).toEqual([['+2'], ['+1']])
    expect([broker1.peers.isConnected(2), broker2.peers.isConnected(1)]).toEqual([true, true])
    expect(fixture.network.wireCount).toBe(4)
  })

  test('exchange frames with fields and raw bytes', async () => {
    const fixture = new PeerFixture()
    const [broker1, broker2] = await fixture.pair()
    const fields = [1, 'text', null, [true, 2 ** 40, -1.5], Buffer.from('bin')]
    let releasedCount = 0
    const released = (): void => void releasedCount++
    expect(
      broker1.peers.send(2, 'data', KIND, fields, [Buffer.from('raw '), Buffer.from('bytes')], released),
    ).toBe(true)
    expect(broker2.peers.send(1, 'control', KIND + 1, [])).toBe(true)
    await fixture.pass(5)
    expect(broker2.frames).toEqual([{ node: 1, kind: KIND, fields, bytes: Buffer.from('raw bytes') }])
    expect(broker1.frames).toEqual([{ node: 2, kind: KIND + 1, fields: [], bytes: Buffer.alloc(0) }])
    expect(releasedCount).toBe(1)
  })

  test('reconnect instead of crashing when a message exceeds the size limit', async () => {
    const fixture = new PeerFixture()
    const [broker1, broker2] = await fixture.pair()
    expect(broker1.peers.send(2, 'control', KIND, ['x'.repeat(2 * 1024 * 1024)])).toBe(false)
    await fixture.pass(1500)
    expect([broker1.events, broker2.frames]).toEqual([['+2', '-2', '+2'], []])
  })

  test('exchange multi-megabyte frames over real sockets', async () => {
    const fixture = new PeerFixture()
    const options = { network: nodeNetwork, host: '127.0.0.1', secret: 'hay' }
    const broker1 = await fixture.start(1, options)
    const broker2 = await fixture.start(2, options)
    const clock = { environment: fixture.environment, stepMs: 0.01 }
    broker2.peers.addPeer(1, broker1.host, broker1.peers.port)
    await until(() => broker1.events.length + broker2.events.length === 2, clock)
    const bytes = Buffer.alloc(5_000_000, 'a large frame, ')
    const sent = [Buffer.from('x'), bytes]
    const accepted = [0, 1, 2].map((count) => broker1.peers.send(2, 'data', KIND, [count], sent))
    expect(accepted).toEqual([true, true, false])
    broker2.peers.send(1, 'data', KIND, [], sent)
    await until(() => broker1.frames.length === 1 && broker2.frames.length === 2, clock)
    for (const frame of [...broker1.frames, ...broker2.frames])
      expect(frame.bytes.subarray(1).equals(bytes)).toBe(true)
    await broker1.peers.close()
    await until(() => broker2.events.length === 2, clock)
    expect(broker2.events).toEqual(['+1', '-1'])
  })

  test.each([1, 2, 3, 4, 5])('receive fragmented frames intact and in order (seed %i)', async (seed) => {
    const fixture = new PeerFixture({ seed, pieceBytesMax: seed % 2 === 0 ? 7000 : 100_000 })
    const [broker1, broker2] = await fixture.pair()
    const sent: Buffer[] = []
    for (let index = 0; index < 200; index++) {
      const byteLength = Math.floor(10 ** (fixture.environment.random() * 5.3))
      const bytes = Buffer.alloc(byteLength, index)
      sent.push(bytes)
      const half = byteLength >> 1
      while (!broker1.peers.send(2, 'data', KIND, [index], [bytes.subarray(0, half), bytes.subarray(half)]))
        await fixture.pass(5)
      if (index % 20 === 0) await fixture.pass(3)
    }
    await fixture.pass(500)
    expect(broker2.frames.map(({ fields }) => fields)).toEqual(sent.map((_, index) => [index]))
    expect(broker2.frames.every(({ bytes }, index) => bytes.equals(sent[index]!))).toBe(true)
  })

  test('reconnect both channels after a connection reset', async () => {
    const fixture = new PeerFixture()
    const [broker1, broker2] = await fixture.pair()
    fixture.network.reset('b1', 'b2')
    await fixture.pass(200)
    expect([broker1.events, broker2.events]).toEqual([
      ['+2', '-2', '+2'],
      ['+1', '-1', '+1'],
    ])
    expect(fixture.network.wireCount).toBe(4)
  })

  test('detect a one-way network partition within seconds and reconnect after it', async () => {
    const fixture = new PeerFixture()
    const [broker1, broker2] = await fixture.pair()
    fixture.network.block('b1', 'b2')
    await fixture.pass(4000)
    expect(broker2.peers.isConnected(1)).toBe(true)
    await fixture.pass(4000)
    expect([broker1.peers.isConnected(2), broker2.peers.isConnected(1)]).toEqual([false, false])
    fixture.network.unblock('b1', 'b2')
    await fixture.pass(7000)
    expect([broker1.events, broker2.events]).toEqual([
      ['+2', '-2', '+2'],
      ['+1', '-1', '+1'],
    ])
  })

  test.each([0, 200, 400, 600, 800])(
    'reconnect within a second after a network partition of 30 s + %i ms',
    async (extraMs) => {
      const fixture = new PeerFixture()
      const [broker1, broker2] = await fixture.pair()
      fixture.network.block('b1', 'b2')
      fixture.network.block('b2', 'b1')
      await fixture.pass(30_000 + extraMs)
      fixture.network.unblock('b1', 'b2')
      fixture.network.unblock('b2', 'b1')
      await fixture.pass(950)
      expect([broker1.peers.isConnected(2), broker2.peers.isConnected(1)]).toEqual([true, true])
    },
  )

  test('stay connected while idle', async () => {
    const fixture = new PeerFixture()
    const [broker1, broker2] = await fixture.pair()
    await fixture.pass(60_000)
    expect([broker1.events, broker2.events]).toEqual([['+2'], ['+1']])
  })

  test('stay disconnected after one removes the other, until it is added again', async () => {
    const fixture = new PeerFixture()
    const [broker1, broker2] = await fixture.pair()
    broker1.peers.removePeer(2)
    expect(broker1.events).toEqual(['+2', '-2'])
    await fixture.pass(3000)
    expect(broker2.events).toEqual(['+1', '-1'])
    expect(broker2.lines.join('\n')).toContain('node 2 was removed from the cluster')
    broker1.peers.addPeer(2, 'b2', PEER_PORT)
    await fixture.pass(1100)
    expect(broker1.peers.isConnected(2)).toBe(true)
    broker2.peers.removePeer(1)
    await fixture.pass(5000)
    expect([broker1.peers.isConnected(2), broker2.peers.isConnected(1), fixture.network.wireCount]).toEqual([
      false,
      false,
      0,
    ])
  })

  test('stay disconnected if one removes the other while connecting', async () => {
    const fixture = new PeerFixture()
    const broker2 = await fixture.start(2)
    broker2.peers.addPeer(1, 'b1', PEER_PORT)
    broker2.peers.removePeer(1)
    await fixture.pass(5)
    const broker1 = await fixture.start(1)
    await fixture.pass(3000)
    expect([broker1.lines, broker1.events, broker2.events]).toEqual([[], [], []])
  })

  test('connect after an address change', async () => {
    const fixture = new PeerFixture()
    const broker1 = await fixture.start(1)
    const broker2 = await fixture.start(2)
    broker2.peers.addPeer(1, 'nowhere', PEER_PORT)
    await fixture.pass(1000)
    broker2.peers.addPeer(1, broker1.host, PEER_PORT)
    await fixture.pass(20)
    expect(broker1.events).toEqual(['+2'])
  })
})

describe('a restarted broker', () => {
  test('replaces its half-open connections', async () => {
    const fixture = new PeerFixture()
    const directoryId = '0123456789abcdef' as never
    const broker1 = await fixture.start(1)
    const broker2 = await fixture.start(2, { directoryId })
    broker2.peers.addPeer(1, 'b1', PEER_PORT)
    await fixture.pass(20)
    fixture.network.powerOff('b2')
    const restarted = await fixture.start(2, { directoryId })
    restarted.peers.addPeer(1, 'b1', PEER_PORT)
    await fixture.pass(20)
    expect(broker1.events).toEqual(['+2', '-2', '+2'])
    expect(restarted.events).toEqual(['+1'])
    broker1.peers.send(2, 'control', KIND, ['for the new one'])
    await fixture.pass(5)
    expect([broker2.frames.length, restarted.frames.length]).toEqual([0, 1])
  })
})

test('an error in a frame handler closes the connection and logs the stack trace', async () => {
  const fixture = new PeerFixture()
  const [broker1, broker2] = await fixture.pair()
  broker2.onFrame = () => {
    throw new TypeError('nobody foresaw this')
  }
  broker1.peers.send(2, 'data', KIND, [])
  await fixture.pass(200)
  expect(broker2.events).toEqual(['+1', '-1', '+1'])
  const errors = broker2.lines.filter((line) => line.startsWith('ERROR'))
  expect(errors).toHaveLength(1)
  expect(errors[0]).toMatch(/node=1 address=b1:\d+ reason="nobody foresaw this" stack=/)
})

test('a non-member request that a broker sends to itself fails without a warning', async () => {
  const fixture = new PeerFixture()
  const broker1 = await fixture.start(1)
  const pending = broker1.peers.requestAsNonMember({
    host: broker1.host,
    port: PEER_PORT,
    name: 'x',
    body: null,
    timeoutMs: 100,
  })
  const rejected = expect(pending).rejects.toMatchObject({ rejection: 'connected-to-itself' })
  await fixture.pass(200)
  await rejected
  expect(broker1.lines).toEqual([])
})

test('an unreachable broker is logged once', async () => {
  const fixture = new PeerFixture()
  const broker2 = await fixture.start(2)
  broker2.peers.addPeer(1, 'b1', PEER_PORT)
  await fixture.pass(30_000)
  expect(broker2.lines).toEqual([
    'INFO failed to connect to another broker node=1 address=b1:9093 reason=ECONNREFUSED',
  ])
})

describe('a peer that does not read', () => {
  test('blocks the data channel at 8 MiB until it resumes reading', async () => {
    const fixture = new PeerFixture()
    const [broker1, broker2] = await fixture.pair()
    const resume = fixture.network.stallNewest('b2', 'b1')
    const bytes = Buffer.alloc(1024 * 1024, 1)
    let releasedCount = 0
    let sentCount = 0
    while (broker1.peers.send(2, 'data', KIND, [], [bytes], () => releasedCount++)) {
      sentCount++
      await fixture.pass(5)
    }
    expect(sentCount).toBeGreaterThanOrEqual(8)
    expect(sentCount).toBeLessThanOrEqual(10)
    expect(sentCount - releasedCount).toBeGreaterThan(7)
    expect(broker1.peers.send(2, 'control', KIND, ['urgent'])).toBe(true)
    await fixture.pass(3000)
    expect(broker2.frames.map(({ fields }) => fields)).toEqual([['urgent']])
    expect(broker1.events).toEqual(['+2'])
    resume()
    await fixture.pass(500)
    expect(broker1.events).toEqual(['+2', '2 data drained'])
    expect([broker2.frames.length, releasedCount]).toEqual([sentCount + 1, sentCount])
  })

  test('has its queued buffers released on disconnect', async () => {
    const fixture = new PeerFixture()
    const [broker1] = await fixture.pair()
    fixture.network.stallNewest('b2', 'b1')
    let releasedCount = 0
    for (let count = 0; count < 4; count++)
      broker1.peers.send(2, 'data', KIND, [], [Buffer.alloc(1024 * 1024)], () => releasedCount++)
    fixture.network.reset('b1', 'b2')
    await fixture.pass(5)
    expect(releasedCount).toBe(4)
    expect(
      broker1.peers.send(3, 'data', KIND, [], [], () => expect.fail('unexpected release of an unsent frame')),
    ).toBe(false)
  })
})
