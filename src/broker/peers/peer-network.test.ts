import { describe, expect, test } from 'vitest'
import { PEER_PORT, PeerRig } from '../../../test/support/peer-rig.ts'
import { until } from '../../../test/support/turns.ts'
import { nodeNetwork } from '../../base/node-network.ts'

const KIND = 20

describe('two brokers', () => {
  test('are connected by the one with the larger number, whoever comes first', async () => {
    const rig = new PeerRig()
    const two = await rig.start(2)
    two.peers.meet(1, 'b1', PEER_PORT)
    await rig.pass(3000)
    expect(two.peers.isConnected(1)).toBe(false)
    const one = await rig.start(1)
    one.peers.meet(2, 'b2', PEER_PORT)
    await rig.pass(1100)
    expect([one.events, two.events]).toEqual([['+2'], ['+1']])
    expect([one.peers.isConnected(2), two.peers.isConnected(1)]).toEqual([true, true])
    expect(rig.network.wireCount).toBe(4)
  })

  test('exchange frames with fields and raw bytes', async () => {
    const rig = new PeerRig()
    const [one, two] = await rig.pair()
    const fields = [1, 'text', null, [true, 2 ** 40, -1.5], Buffer.from('bin')]
    let releasedCount = 0
    const released = (): void => void releasedCount++
    expect(
      one.peers.send(2, 'data', KIND, fields, [Buffer.from('raw '), Buffer.from('bytes')], released),
    ).toBe(true)
    expect(two.peers.send(1, 'control', KIND + 1, [])).toBe(true)
    await rig.pass(5)
    expect(two.frames).toEqual([{ node: 1, kind: KIND, fields, bytes: Buffer.from('raw bytes') }])
    expect(one.frames).toEqual([{ node: 2, kind: KIND + 1, fields: [], bytes: Buffer.alloc(0) }])
    expect(releasedCount).toBe(1)
  })

  test('reconnect instead of crashing when a message exceeds the size limit', async () => {
    const rig = new PeerRig()
    const [one, two] = await rig.pair()
    expect(one.peers.send(2, 'control', KIND, ['x'.repeat(2 * 1024 * 1024)])).toBe(false)
    await rig.pass(1500)
    expect([one.events, two.frames]).toEqual([['+2', '-2', '+2'], []])
  })

  test('exchange frames of some megabytes over real sockets', async () => {
    const rig = new PeerRig()
    const options = { network: nodeNetwork, host: '127.0.0.1', secret: 'hay' }
    const one = await rig.start(1, options)
    const two = await rig.start(2, options)
    const clock = { environment: rig.environment, stepMs: 0.01 }
    two.peers.meet(1, one.host, one.peers.port)
    await until(() => one.events.length + two.events.length === 2, clock)
    const bytes = Buffer.alloc(5_000_000, 'a large frame, ')
    const sent = [Buffer.from('x'), bytes]
    const taken = [0, 1, 2].map((count) => one.peers.send(2, 'data', KIND, [count], sent))
    expect(taken).toEqual([true, true, false])
    two.peers.send(1, 'data', KIND, [], sent)
    await until(() => one.frames.length === 1 && two.frames.length === 2, clock)
    for (const frame of [...one.frames, ...two.frames])
      expect(frame.bytes.subarray(1).equals(bytes)).toBe(true)
    await one.peers.close()
    await until(() => two.events.length === 2, clock)
    expect(two.events).toEqual(['+1', '-1'])
  })

  test.each([1, 2, 3, 4, 5])(
    'get all frames in order and whole, however the network cuts them (%i)',
    async (seed) => {
      const rig = new PeerRig({ seed, pieceBytesMax: seed % 2 === 0 ? 7000 : 100_000 })
      const [one, two] = await rig.pair()
      const sent: Buffer[] = []
      for (let index = 0; index < 200; index++) {
        const byteLength = Math.floor(10 ** (rig.environment.random() * 5.3))
        const bytes = Buffer.alloc(byteLength, index)
        sent.push(bytes)
        const half = byteLength >> 1
        while (!one.peers.send(2, 'data', KIND, [index], [bytes.subarray(0, half), bytes.subarray(half)]))
          await rig.pass(5)
        if (index % 20 === 0) await rig.pass(3)
      }
      await rig.pass(500)
      expect(two.frames.map(({ fields }) => fields)).toEqual(sent.map((_, index) => [index]))
      expect(two.frames.every(({ bytes }, index) => bytes.equals(sent[index]!))).toBe(true)
    },
  )

  test('lose both connections when one is lost, and find each other again', async () => {
    const rig = new PeerRig()
    const [one, two] = await rig.pair()
    rig.network.reset('b1', 'b2')
    await rig.pass(200)
    expect([one.events, two.events]).toEqual([
      ['+2', '-2', '+2'],
      ['+1', '-1', '+1'],
    ])
    expect(rig.network.wireCount).toBe(4)
  })

  test('notice a silent cut of one direction within seconds, and find each other when it is healed', async () => {
    const rig = new PeerRig()
    const [one, two] = await rig.pair()
    rig.network.cut('b1', 'b2')
    await rig.pass(4000)
    expect(two.peers.isConnected(1)).toBe(true)
    await rig.pass(4000)
    expect([one.peers.isConnected(2), two.peers.isConnected(1)]).toEqual([false, false])
    rig.network.heal('b1', 'b2')
    await rig.pass(7000)
    expect([one.events, two.events]).toEqual([
      ['+2', '-2', '+2'],
      ['+1', '-1', '+1'],
    ])
  })

  test.each([0, 200, 400, 600, 800])(
    'find each other within a second when a network is whole again that has lost everything (after 30 s and %i ms)',
    async (moreMs) => {
      const rig = new PeerRig()
      const [one, two] = await rig.pair()
      rig.network.cut('b1', 'b2')
      rig.network.cut('b2', 'b1')
      await rig.pass(30_000 + moreMs)
      rig.network.heal('b1', 'b2')
      rig.network.heal('b2', 'b1')
      await rig.pass(950)
      expect([one.peers.isConnected(2), two.peers.isConnected(1)]).toEqual([true, true])
    },
  )

  test('stay connected though they have nothing to say', async () => {
    const rig = new PeerRig()
    const [one, two] = await rig.pair()
    await rig.pass(60_000)
    expect([one.events, two.events]).toEqual([['+2'], ['+1']])
  })

  test('are apart when one forgets the other, which is not let in again until it is met', async () => {
    const rig = new PeerRig()
    const [one, two] = await rig.pair()
    one.peers.forget(2)
    expect(one.events).toEqual(['+2', '-2'])
    await rig.pass(3000)
    expect(two.events).toEqual(['+1', '-1'])
    expect(two.lines.join('\n')).toContain('node 2 was removed from the cluster')
    one.peers.meet(2, 'b2', PEER_PORT)
    await rig.pass(1100)
    expect(one.peers.isConnected(2)).toBe(true)
    two.peers.forget(1)
    await rig.pass(5000)
    expect([one.peers.isConnected(2), two.peers.isConnected(1), rig.network.wireCount]).toEqual([
      false,
      false,
      0,
    ])
  })

  test('stay apart when one forgets the other while it is looking for it', async () => {
    const rig = new PeerRig()
    const two = await rig.start(2)
    two.peers.meet(1, 'b1', PEER_PORT)
    two.peers.forget(1)
    await rig.pass(5)
    const one = await rig.start(1)
    await rig.pass(3000)
    expect([one.lines, one.events, two.events]).toEqual([[], [], []])
  })

  test('find each other at a new address', async () => {
    const rig = new PeerRig()
    const one = await rig.start(1)
    const two = await rig.start(2)
    two.peers.meet(1, 'nowhere', PEER_PORT)
    await rig.pass(1000)
    two.peers.meet(1, one.host, PEER_PORT)
    await rig.pass(20)
    expect(one.events).toEqual(['+2'])
  })
})

describe('a broker that comes again', () => {
  test('takes the place of its old connections, which nobody has seen end', async () => {
    const rig = new PeerRig()
    const directoryId = '0123456789abcdef' as never
    const one = await rig.start(1)
    const two = await rig.start(2, { directoryId })
    two.peers.meet(1, 'b1', PEER_PORT)
    await rig.pass(20)
    rig.network.powerOff('b2')
    const again = await rig.start(2, { directoryId })
    again.peers.meet(1, 'b1', PEER_PORT)
    await rig.pass(20)
    expect(one.events).toEqual(['+2', '-2', '+2'])
    expect(again.events).toEqual(['+1'])
    one.peers.send(2, 'control', KIND, ['for the new one'])
    await rig.pass(5)
    expect([two.frames.length, again.frames.length]).toEqual([0, 1])
  })
})

test('a frame that its receiver cannot deal with ends the connection, and the log has the stack', async () => {
  const rig = new PeerRig()
  const [one, two] = await rig.pair()
  two.onFrame = () => {
    throw new TypeError('nobody foresaw this')
  }
  one.peers.send(2, 'data', KIND, [])
  await rig.pass(200)
  expect(two.events).toEqual(['+1', '-1', '+1'])
  const faults = two.lines.filter((line) => line.startsWith('ERROR'))
  expect(faults).toHaveLength(1)
  expect(faults[0]).toMatch(/node=1 address=b1:\d+ reason="nobody foresaw this" stack=/)
})

test('a broker that asks itself, as one of a list, warns of nobody', async () => {
  const rig = new PeerRig()
  const one = await rig.start(1)
  const asked = one.peers.requestAsGuest({
    host: one.host,
    port: PEER_PORT,
    name: 'x',
    body: null,
    timeoutMs: 100,
  })
  const refused = expect(asked).rejects.toMatchObject({ refusal: 'connected-to-itself' })
  await rig.pass(200)
  await refused
  expect(one.lines).toEqual([])
})

test('a broker that is not there is told of once', async () => {
  const rig = new PeerRig()
  const two = await rig.start(2)
  two.peers.meet(1, 'b1', PEER_PORT)
  await rig.pass(30_000)
  expect(two.lines).toEqual([
    'INFO failed to connect to another broker node=1 address=b1:9093 reason=ECONNREFUSED',
  ])
})

describe('a peer that does not read', () => {
  test('is sent nothing more beyond 8 MiB of data, and goes on when it does', async () => {
    const rig = new PeerRig()
    const [one, two] = await rig.pair()
    two.peers.pauseData(1, true)
    const bytes = Buffer.alloc(1024 * 1024, 1)
    let releasedCount = 0
    let sentCount = 0
    while (one.peers.send(2, 'data', KIND, [], [bytes], () => releasedCount++)) {
      sentCount++
      await rig.pass(5)
    }
    expect(sentCount).toBeGreaterThanOrEqual(8)
    expect(sentCount).toBeLessThanOrEqual(10)
    expect(one.peers.bufferedBytes(2)).toBeGreaterThan(7 * 1024 * 1024)
    expect(one.peers.send(2, 'control', KIND, ['urgent'])).toBe(true)
    await rig.pass(10_000)
    expect(two.frames.map(({ fields }) => fields)).toEqual([['urgent']])
    expect(one.events).toEqual(['+2'])
    two.peers.pauseData(1, false)
    await rig.pass(500)
    expect(one.events).toEqual(['+2', '2 data drained'])
    expect([two.frames.length, releasedCount]).toEqual([sentCount + 1, sentCount])
  })

  test('gives back what was lent for it when it is lost', async () => {
    const rig = new PeerRig()
    const [one, two] = await rig.pair()
    two.peers.pauseData(1, true)
    let releasedCount = 0
    for (let count = 0; count < 4; count++)
      one.peers.send(2, 'data', KIND, [], [Buffer.alloc(1024 * 1024)], () => releasedCount++)
    rig.network.reset('b1', 'b2')
    await rig.pass(5)
    expect(releasedCount).toBe(4)
    expect(one.peers.send(3, 'data', KIND, [], [], () => expect.fail('nothing was lent'))).toBe(false)
  })
})
