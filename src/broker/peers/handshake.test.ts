import { describe, expect, test } from 'vitest'
import { PEER_PORT, PeerRig, type TestPeer } from '../../../test/support/peer-rig.ts'
import type { Wire } from '../../base/network.ts'
import { packr } from './frame.ts'

/** Says that `sentence` is what both sides have logged, and that they are not connected. */
function expectRefused(one: TestPeer, two: TestPeer, sentence: string): void {
  for (const { lines, events } of [one, two]) {
    expect(lines.join('\n')).toContain(sentence)
    expect(lines.join('\n')).toContain('address=')
    expect(events).toEqual([])
  }
}

async function meeting(rig: PeerRig, one: TestPeer, two: TestPeer): Promise<void> {
  two.peers.meet(1, one.host, PEER_PORT)
  await rig.pass(20)
}

describe('two processes do not become a pair, and both say why,', () => {
  test('when they are of two clusters', async () => {
    const rig = new PeerRig()
    const one = await rig.start(1)
    const two = await rig.start(2, { clusterId: 'prairie' })
    await meeting(rig, one, two)
    expectRefused(one, two, 'node 2 belongs to cluster prairie, but node 1 belongs to cluster meadow')
  })

  test.each<[string | null, string | null]>([
    ['hay', 'straw'],
    ['hay', null],
    [null, 'hay'],
  ])('when one has the secret %s, and the other %s', async (first, second) => {
    const rig = new PeerRig()
    const one = await rig.start(1, { secret: first })
    const two = await rig.start(2, { secret: second })
    await meeting(rig, one, two)
    expectRefused(one, two, 'peer.secret differs')
  })

  test('when another data directory is connected under the same number', async () => {
    const rig = new PeerRig()
    const [one, two] = await rig.pair()
    const other = await rig.start(2, { host: 'elsewhere' })
    await meeting(rig, one, other)
    const sentence = 'two brokers use node id 2'
    expect(one.lines.join('\n')).toContain(sentence)
    expect(other.lines.join('\n')).toContain(sentence)
    expect([one.events, two.events, other.events]).toEqual([['+2'], ['+1'], []])
  })

  test('when the other one has the own number', async () => {
    const rig = new PeerRig()
    const one = await rig.start(2, { host: 'b1' })
    const two = await rig.start(2)
    await meeting(rig, one, two)
    expectRefused(one, two, 'two brokers use node id 2')
  })

  test('when an address leads a broker to itself', async () => {
    const rig = new PeerRig()
    const two = await rig.start(2)
    two.peers.meet(1, two.host, PEER_PORT)
    await rig.pass(20)
    expectRefused(two, two, 'node 2 connected to itself')
  })

  test('when another node is at the address', async () => {
    const rig = new PeerRig()
    const one = await rig.start(1)
    const three = await rig.start(3)
    three.peers.meet(2, one.host, PEER_PORT)
    await rig.pass(20)
    expectRefused(one, three, 'expected node 2 at b1:9093, but found node 1')
  })

  test('when one of them is no member yet', async () => {
    const rig = new PeerRig()
    const one = await rig.start(null, { host: 'b1', clusterId: null })
    const two = await rig.start(2)
    await meeting(rig, one, two)
    expectRefused(one, two, 'has not joined a cluster yet')
  })
})

test('two brokers with the same secret are connected', async () => {
  const rig = new PeerRig()
  const [one, two] = await rig.pair({ secret: 'hay' })
  expect([one.events, two.events]).toEqual([['+2'], ['+1']])
})

/** Somebody who connects to a broker and says `bytes`. */
class Stranger {
  readonly said: Buffer[] = []
  isClosed = false
  readonly #target = Buffer.alloc(10_000)
  readonly #wire: Wire

  constructor(wire: Wire) {
    this.#wire = wire
    wire.start(this)
  }

  say(bytes: Buffer): void {
    this.#wire.write([bytes], () => {})
  }

  target(): Buffer {
    return this.#target
  }

  filled(count: number): void {
    this.said.push(Buffer.from(this.#target.subarray(0, count)))
  }

  closed(): void {
    this.isClosed = true
  }
}

/** A frame as it is in the stream. */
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

async function visit(rig: PeerRig): Promise<Stranger> {
  const connecting = rig.network.at('somewhere').connect('b1', PEER_PORT, 1000)
  await rig.pass(5)
  return new Stranger(await connecting)
}

test('two connections are a pair when they were made for one: another one begins a new pair', async () => {
  const rig = new PeerRig()
  const one = await rig.start(1)
  const visitors: Stranger[] = []
  const connect = async (channel: string, link: number): Promise<void> => {
    const visitor = await visit(rig)
    visitors.push(visitor)
    visitor.say(frame(1, ['millrace-peer', packr.pack([1, 1, ...ids, [], channel, link, nonce])]))
    await rig.pass(5)
    visitor.say(frame(2, [Buffer.alloc(0)]))
    await rig.pass(5)
  }
  await connect('control', 2)
  await connect('data', 3)
  expect(visitors.map(({ isClosed }) => isClosed)).toEqual([true, false])
  await connect('control', 2)
  expect(visitors.map(({ isClosed }) => isClosed)).toEqual([true, false, true])
  expect(one.lines.join()).toContain('node 2 has already opened a newer connection')
  await connect('control', 3)
  visitors[3]!.say(frame(4, []))
  await rig.pass(5)
  expect(one.events).toEqual(['+2'])
})

describe('a stranger', () => {
  async function stranger(options: { secret?: string } = {}): Promise<[PeerRig, TestPeer, Stranger]> {
    const rig = new PeerRig()
    const one = await rig.start(1, options)
    return [rig, one, await visit(rig)]
  }

  test.each<[string, Buffer, string]>([
    [
      'speaks HTTP',
      Buffer.from('GET / HTTP/1.1\r\n\r\n'),
      'invalid inter-broker frame length: 1195725856 bytes',
    ],
    [
      'begins a large frame',
      Buffer.from([0, 0, 32, 0, 1, 0, 0, 0, 9]),
      'invalid inter-broker frame length: 8192 bytes',
    ],
    ['sends an empty frame', Buffer.alloc(10), 'invalid inter-broker frame length: 0 bytes'],
    [
      'has a control part longer than its frame',
      Buffer.from([0, 0, 0, 6, 1, 0, 0, 0, 9, 1]),
      'invalid inter-broker frame header length',
    ],
    [
      'sends no MessagePack',
      Buffer.from([0, 0, 0, 6, 1, 0, 0, 0, 1, 0xc1]),
      'the inter-broker frame header is not a MessagePack array',
    ],
    ['says a HELLO that is none', frame(1, ['millrace-peer', Buffer.from('?')]), 'is not a Millrace broker'],
    ['asks before it has said HELLO', frame(6, [1, 'join', null]), 'is not a Millrace broker'],
    [
      'is of a release that is too far away',
      frame(1, ['millrace-peer', packr.pack([7, 9, 'whatever comes then'])]),
      'no common inter-broker protocol version (the other broker supports 7 to 9, this broker 1 to 1)',
    ],
  ])('is shown out when it %s', async (_what, bytes, reason) => {
    const [rig, one, visitor] = await stranger()
    visitor.say(bytes)
    await rig.pass(10)
    expect(visitor.isClosed).toBe(true)
    const lines = one.lines.filter((line) => line.includes(reason))
    expect(lines.length).toBe(1)
    expect(lines[0]).toContain('address=somewhere:')
    expect(Buffer.concat(visitor.said).length).toBeLessThan(400)
  })

  test('that says nothing is shown out after 5 s', async () => {
    const [rig, one, visitor] = await stranger()
    await rig.pass(4900)
    expect(visitor.isClosed).toBe(false)
    await rig.pass(200)
    expect(visitor.isClosed).toBe(true)
    expect(one.lines.join()).toContain('handshake did not complete within 5 s')
  })

  test('gets no proof of the secret before it has given one, and none by sending back what it got', async () => {
    const [rig, one, visitor] = await stranger({ secret: 'hay' })
    const hello = packr.pack([1, 1, ...ids, [], 'control', 1, nonce])
    visitor.say(frame(1, ['millrace-peer', hello]))
    await rig.pass(10)
    const answers = Buffer.concat(visitor.said)
    expect(answers[4]).toBe(1)
    expect(answers.length).toBe(4 + answers.readUInt32BE(0))
    visitor.say(frame(2, [Buffer.alloc(32)]))
    await rig.pass(10)
    expect(visitor.isClosed).toBe(true)
    expect(one.lines.join()).toContain('peer.secret differs')
    expect(one.events).toEqual([])
  })

  test('that opens a pair with one connection is shown out', async () => {
    const [rig, one, visitor] = await stranger()
    visitor.say(frame(1, ['millrace-peer', packr.pack([1, 1, ...ids, [], 'control', 1, nonce])]))
    await rig.pass(10)
    visitor.say(frame(2, [Buffer.alloc(0)]))
    visitor.say(frame(4, []))
    await rig.pass(10)
    expect([visitor.isClosed, one.events]).toEqual([true, []])
  })

  test('is one of 64 at most: the oldest makes room', async () => {
    const rig = new PeerRig()
    const one = await rig.start(1)
    const connecting = Array.from({ length: 66 }, () =>
      rig.network.at('somewhere').connect('b1', PEER_PORT, 1000),
    )
    await rig.pass(5)
    const strangers = (await Promise.all(connecting)).map((wire) => new Stranger(wire))
    await rig.pass(5)
    expect(strangers.map(({ isClosed }) => isClosed).indexOf(false)).toBe(2)
    const two = await rig.start(2)
    await meeting(rig, one, two)
    expect(one.events).toEqual(['+2'])
  })
})
