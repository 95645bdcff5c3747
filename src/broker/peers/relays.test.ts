import { expect, test } from 'vitest'
import { PEER_PORT, PeerRig, type TestPeer } from '../../../test/support/peer-rig.ts'
import { FIRST_FREE_KIND } from './frame.ts'
import { RELAY_FEATURE } from './relays.ts'

/** Starts brokers 1 to `count`, which know each other's addresses. */
async function startAll(rig: PeerRig, count: number, features = [RELAY_FEATURE]): Promise<TestPeer[]> {
  const all: TestPeer[] = []
  for (let node = 1; node <= count; node++) all.push(await rig.start(node, { features, secret: 'shared' }))
  for (const { peers, host } of all)
    for (const [index, other] of all.entries())
      if (other.host !== host) peers.meet(index + 1, other.host, PEER_PORT)
  await rig.pass(2000)
  return all
}

test.each([
  ['b1', 'b3'],
  ['b3', 'b1'],
])(
  'brokers use a relay while packets from %s to %s are dropped, and then the direct link',
  async (from, to) => {
    const rig = new PeerRig()
    const [one, , three] = await startAll(rig, 3)
    rig.network.cut(from, to)
    await rig.pass(7000)
    expect([one!.peers.isRelayed(3), three!.peers.isRelayed(1)]).toEqual([true, true])
    expect(one!.peers.relayedCount).toBe(1)
    const eventCount = one!.events.length
    await rig.pass(20_000)
    expect(one!.events).toHaveLength(eventCount)
    rig.network.heal(from, to)
    await rig.pass(2000)
    expect([one!.peers.isConnected(3), one!.peers.isRelayed(3)]).toEqual([true, false])
  },
)

test('a relayed connection delivers frames larger than its window in order, and applies back-pressure', async () => {
  const rig = new PeerRig({ pieceBytesMax: 100_000 })
  rig.network.cut('b1', 'b3')
  const [one, two, three] = await startAll(rig, 3)
  one!.peers.pauseData(3, true)
  const sent: Buffer[] = []
  let releasedCount = 0
  for (;;) {
    const bytes = Buffer.alloc(3 * 1024 * 1024, `frame ${sent.length}`)
    if (!three!.peers.send(1, 'data', FIRST_FREE_KIND, [], [bytes], () => releasedCount++)) break
    sent.push(bytes)
    await rig.pass(100)
  }
  expect([one!.frames.length, two!.peers.bufferedBytes(1)]).toEqual([0, 0])
  one!.peers.pauseData(3, false)
  await rig.pass(1000)
  expect(one!.frames.map(({ bytes }, index) => bytes.equals(sent[index]!))).toEqual(sent.map(() => true))
  expect(releasedCount).toBe(sent.length)
  expect(three!.events).toContain('1 data drained')
})

test('frames that the relay drops end the connection instead of leaving a gap', async () => {
  const rig = new PeerRig()
  rig.network.cut('b1', 'b3')
  const [one, , three] = await startAll(rig, 3)
  rig.network.cut('b2', 'b1')
  three!.peers.send(1, 'control', FIRST_FREE_KIND, ['dropped'])
  await rig.pass(10)
  rig.network.reset('b1', 'b2')
  rig.network.heal('b2', 'b1')
  await rig.pass(4000)
  expect(three!.events.filter((event) => event.endsWith('1'))).toEqual(['+1', '-1', '+1'])
  expect(one!.frames).toEqual([])
})

test('another relay takes over when the relay stops', async () => {
  const rig = new PeerRig()
  rig.network.cut('b1', 'b5')
  rig.network.cut('b1', 'b4')
  rig.network.cut('b3', 'b5')
  const [, two, , , five] = await startAll(rig, 5)
  expect(five!.peers.isRelayed(1)).toBe(true)
  rig.network.heal('b3', 'b5')
  await two!.peers.close()
  await rig.pass(4000)
  expect(five!.peers.isRelayed(1)).toBe(true)
})

test('a direct link that keeps failing is tried less and less often', async () => {
  const rig = new PeerRig()
  const [, , three] = await startAll(rig, 3)
  const relayedMs: number[] = []
  for (let round = 0; round < 3; round++) {
    rig.network.cut('b1', 'b3')
    while (!three!.peers.isRelayed(1)) await rig.pass(100)
    rig.network.heal('b1', 'b3')
    const startMs = rig.environment.monotonicMs()
    while (three!.peers.isRelayed(1)) await rig.pass(100)
    relayedMs.push(rig.environment.monotonicMs() - startMs)
    await rig.pass(100)
  }
  expect(relayedMs.map((ms) => Math.round(ms / 1000))).toEqual([1, 2, 4])
})

test('a broker without the relay feature is not used as a relay', async () => {
  const rig = new PeerRig()
  rig.network.cut('b1', 'b3')
  const [, two, three] = await startAll(rig, 3, [])
  expect(three!.peers.isConnected(1)).toBe(false)
  expect([...two!.events].sort()).toEqual(['+1', '+3'])
})
