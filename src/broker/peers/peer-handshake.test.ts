import { describe, expect, test } from 'vitest'
import { PEER_PORT, PeerFixture, type TestPeer } from '../../../test/support/fixtures/peer-fixture.ts'
import type { NetworkConnection } from '../../base/network.ts'
import { packr } from './frame.ts'

/** Asserts that both brokers logged `message` and never connected. */
function expectRejected(broker1: TestPeer, broker2: TestPeer, message: string): void {
  for (const { lines, events } of [broker1, broker2]) {
    expect(lines.join('\n')).toContain(message)
    expect(lines.join('\n')).toContain('address=')
    expect(events).toEqual([])
  }
}

async function attemptHandshake(fixture: PeerFixture, broker1: TestPeer, broker2: TestPeer): Promise<void> {
  broker2.peers.addPeer(1, broker1.host, PEER_PORT)
  await fixture.pass(20)
}

describe('the handshake fails and both brokers log the reason', () => {
  test('if the cluster ids differ', async () => {
    const fixture = new PeerFixture()
    const broker1 = await fixture.start(1)
    const broker2 = await fixture.start(2, { clusterId: 'prairie' })
    await attemptHandshake(fixture, broker1, broker2)
    expectRejected(
      broker1,
      broker2,
      'node 2 belongs to cluster prairie, but node 1 belongs to cluster meadow',
    )
  })

  test.each<[string | null, string | null]>([
    ['hay', 'straw'],
    ['hay', null],
    [null, 'hay'],
  ])('if the secrets differ (%s and %s)', async (first, second) => {
    const fixture = new PeerFixture()
    const broker1 = await fixture.start(1, { secret: first })
    const broker2 = await fixture.start(2, { secret: second })
    await attemptHandshake(fixture, broker1, broker2)
    expectRejected(broker1, broker2, 'peer.secret differs')
  })

  test('if the node id is already connected with another data directory', async () => {
    const fixture = new PeerFixture()
    const [broker1, broker2] = await fixture.pair()
    const duplicate = await fixture.start(2, { host: 'elsewhere' })
    await attemptHandshake(fixture, broker1, duplicate)
    const message = 'two brokers use node id 2'
    expect(broker1.lines.join('\n')).toContain(message)
    expect(duplicate.lines.join('\n')).toContain(message)
    expect([broker1.events, broker2.events, duplicate.events]).toEqual([['+2'], ['+1'], []])
  })

  test('if both brokers have the same node id', async () => {
    const fixture = new PeerFixture()
    const broker1 = await fixture.start(2, { host: 'b1' })
    const broker2 = await fixture.start(2)
    await attemptHandshake(fixture, broker1, broker2)
    expectRejected(broker1, broker2, 'two brokers use node id 2')
  })

  test('if a broker connects to itself', async () => {
    const fixture = new PeerFixture()
    const broker2 = await fixture.start(2)
    broker2.peers.addPeer(1, broker2.host, PEER_PORT)
    await fixture.pass(20)
    expectRejected(broker2, broker2, 'node 2 connected to itself')
  })

  test('if the address belongs to a different node', async () => {
    const fixture = new PeerFixture()
    const broker1 = await fixture.start(1)
    const broker3 = await fixture.start(3)
    broker3.peers.addPeer(2, broker1.host, PEER_PORT)
    await fixture.pass(20)
    expectRejected(broker1, broker3, 'expected node 2 at b1:9093, but found node 1')
  })

  test('if one broker has not joined a cluster', async () => {
    const fixture = new PeerFixture()
    const broker1 = await fixture.start(null, { host: 'b1', clusterId: null })
    const broker2 = await fixture.start(2)
    await attemptHandshake(fixture, broker1, broker2)
    expectRejected(broker1, broker2, 'has not joined a cluster yet')
  })
})

test('brokers with the same secret connect', async () => {
  const fixture = new PeerFixture()
  const [broker1, broker2] = await fixture.pair({ secret: 'hay' })
  expect([broker1.events, broker2.events]).toEqual([['+2'], ['+1']])
})

/** A connection that sends arbitrary bytes to the inter-broker port and records the responses. */
class RawPeer {
  readonly received: Buffer[] = []
  isClosed = false
  readonly #target = Buffer.alloc(10_000)
  readonly #wire: NetworkConnection

  constructor(wire: NetworkConnection) {
    this.#wire = wire
    wire.start(this)
  }

  send(bytes: Buffer): void {
    this.#wire.write([bytes], () => {})
  }

  nextBuffer(): Buffer {
    return this.#target
  }

  onRead(count: number): void {
    this.received.push(Buffer.from(this.#target.subarray(0, count)))
  }

  onClose(): void {
    this.isClosed = true
  }
}

/** Encodes a frame in wire format. */
function frame(kind: number, fields: readonly unknown[]): Buffer {
  const control = packr.pack(fields)
  const head = Buffer.alloc(9)
  head.writeUInt32BE(5 + control.length, 0)
  head[4] = kind
  head.writeUInt32BE(control.length, 5)
  return Buffer.concat([head, control])
}

const ids = ['meadow', 2, 'directory of two', 'some incarnation']
const nonce = Buffer.alloc(32, 1)

async function connectRawPeer(fixture: PeerFixture): Promise<RawPeer> {
  const connecting = fixture.network.at('somewhere').connect('b1', PEER_PORT, 1000)
  await fixture.pass(5)
  return new RawPeer(await connecting)
}

test('pairs control and data connections by link number, and a newer link replaces an older one', async () => {
  const fixture = new PeerFixture()
  const broker1 = await fixture.start(1)
  const rawPeers: RawPeer[] = []
  const connect = async (channel: string, link: number): Promise<void> => {
    const rawPeer = await connectRawPeer(fixture)
    rawPeers.push(rawPeer)
    rawPeer.send(frame(1, ['millrace-peer', packr.pack([5, 5, ...ids, [], channel, link, nonce])]))
    await fixture.pass(5)
    rawPeer.send(frame(2, [Buffer.alloc(0)]))
    await fixture.pass(5)
  }
  await connect('control', 2)
  await connect('data', 3)
  expect(rawPeers.map(({ isClosed }) => isClosed)).toEqual([true, false])
  await connect('control', 2)
  expect(rawPeers.map(({ isClosed }) => isClosed)).toEqual([true, false, true])
  expect(broker1.lines.join()).toContain('node 2 has already opened a newer connection')
  await connect('control', 3)
  rawPeers[3]!.send(frame(4, []))
  await fixture.pass(5)
  expect(broker1.events).toEqual(['+2'])
})

describe('an unauthenticated peer', () => {
  async function startWithRawPeer(
    options: { secret?: string } = {},
  ): Promise<[PeerFixture, TestPeer, RawPeer]> {
    const fixture = new PeerFixture()
    const broker1 = await fixture.start(1, options)
    return [fixture, broker1, await connectRawPeer(fixture)]
  }

  test.each<[string, Buffer, string]>([
    [
      'sends HTTP',
      Buffer.from('GET / HTTP/1.1\r\n\r\n'),
      'invalid inter-broker frame length: 1195725856 bytes',
    ],
    [
      'announces an oversized frame',
      Buffer.from([0, 0, 32, 0, 1, 0, 0, 0, 9]),
      'invalid inter-broker frame length: 8192 bytes',
    ],
    ['sends an empty frame', Buffer.alloc(10), 'invalid inter-broker frame length: 0 bytes'],
    [
      'sends a header longer than its frame',
      Buffer.from([0, 0, 0, 6, 1, 0, 0, 0, 9, 1]),
      'invalid inter-broker frame header length',
    ],
    [
      'sends invalid MessagePack',
      Buffer.from([0, 0, 0, 6, 1, 0, 0, 0, 1, 0xc1]),
      'the inter-broker frame header is not a MessagePack array',
    ],
    ['sends a malformed HELLO', frame(1, ['millrace-peer', Buffer.from('?')]), 'is not a Millrace broker'],
    ['sends a request before HELLO', frame(6, [1, 'join', null]), 'is not a Millrace broker'],
    [
      'has no protocol version in common',
      frame(1, ['millrace-peer', packr.pack([7, 9, 'whatever comes then'])]),
      'no common inter-broker protocol version (the rejected broker supports 7 to 9, its peer 5 to 6)',
    ],
    [
      'uses the previous protocol version',
      frame(1, ['millrace-peer', packr.pack([4, 4, ...ids, [], 'control', 1, nonce])]),
      'supports 4 to 4, its peer 5 to 6): upgrade the older broker',
    ],
  ])('is disconnected if it %s', async (_label, bytes, reason) => {
    const [fixture, broker1, rawPeer] = await startWithRawPeer()
    rawPeer.send(bytes)
    await fixture.pass(10)
    expect(rawPeer.isClosed).toBe(true)
    const lines = broker1.lines.filter((line) => line.includes(reason))
    expect(lines.length).toBe(1)
    expect(lines[0]).toContain('address=somewhere:')
    expect(Buffer.concat(rawPeer.received).length).toBeLessThan(400)
  })

  test('is disconnected after 5 s of silence', async () => {
    const [fixture, broker1, rawPeer] = await startWithRawPeer()
    await fixture.pass(4900)
    expect(rawPeer.isClosed).toBe(false)
    await fixture.pass(200)
    expect(rawPeer.isClosed).toBe(true)
    expect(broker1.lines.join()).toContain('handshake did not complete within 5 s')
  })

  test('receives no proof of the secret until it sends a valid proof', async () => {
    const [fixture, broker1, rawPeer] = await startWithRawPeer({ secret: 'hay' })
    const hello = packr.pack([5, 5, ...ids, [], 'control', 1, nonce])
    rawPeer.send(frame(1, ['millrace-peer', hello]))
    await fixture.pass(10)
    const responses = Buffer.concat(rawPeer.received)
    expect(responses[4]).toBe(1)
    expect(responses.length).toBe(4 + responses.readUInt32BE(0))
    rawPeer.send(frame(2, [Buffer.alloc(32)]))
    await fixture.pass(10)
    expect(rawPeer.isClosed).toBe(true)
    expect(broker1.lines.join()).toContain('peer.secret differs')
    expect(broker1.events).toEqual([])
  })

  test('is disconnected if it activates a pair with only one connection', async () => {
    const [fixture, broker1, rawPeer] = await startWithRawPeer()
    rawPeer.send(frame(1, ['millrace-peer', packr.pack([5, 5, ...ids, [], 'control', 1, nonce])]))
    await fixture.pass(10)
    rawPeer.send(frame(2, [Buffer.alloc(0)]))
    rawPeer.send(frame(4, []))
    await fixture.pass(10)
    expect([rawPeer.isClosed, broker1.events]).toEqual([true, []])
  })

  test('is evicted, oldest first, beyond 64 pending handshakes', async () => {
    const fixture = new PeerFixture()
    const broker1 = await fixture.start(1)
    const connecting = Array.from({ length: 66 }, () =>
      fixture.network.at('somewhere').connect('b1', PEER_PORT, 1000),
    )
    await fixture.pass(5)
    const rawPeers = (await Promise.all(connecting)).map((wire) => new RawPeer(wire))
    await fixture.pass(5)
    expect(rawPeers.map(({ isClosed }) => isClosed).indexOf(false)).toBe(2)
    const broker2 = await fixture.start(2)
    await attemptHandshake(fixture, broker1, broker2)
    expect(broker1.events).toEqual(['+2'])
  })
})
