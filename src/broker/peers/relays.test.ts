import { expect, test } from 'vitest'
import { PEER_PORT, PeerFixture, type TestPeer } from '../../../test/support/fixtures/peer-fixture.ts'
import { APPLICATION_FRAME_KIND_MIN } from './frame.ts'
import { RELAY_FEATURE } from './relays.ts'

/** Starts brokers 1 to `count`, which know each other's addresses. */
async function startAll(
  fixture: PeerFixture,
  count: number,
  features = [RELAY_FEATURE],
): Promise<TestPeer[]> {
  const brokers: TestPeer[] = []
  for (let node = 1; node <= count; node++)
    brokers.push(await fixture.start(node, { features, secret: 'shared' }))
  for (const { peers, host } of brokers)
    for (const [index, other] of brokers.entries())
      if (other.host !== host) peers.addPeer(index + 1, other.host, PEER_PORT)
  await fixture.pass(2000)
  return brokers
}

test.each([
  ['b1', 'b3'],
  ['b3', 'b1'],
])(
  'brokers use a relay while packets from %s to %s are dropped, and then the direct link',
  async (from, to) => {
    const fixture = new PeerFixture()
    const [broker1, , broker3] = await startAll(fixture, 3)
    fixture.network.block(from, to)
    await fixture.pass(7000)
    expect([broker1!.peers.isRelayed(3), broker3!.peers.isRelayed(1)]).toEqual([true, true])
    expect(broker1!.peers.relayedCount).toBe(1)
    const eventCount = broker1!.events.length
    await fixture.pass(20_000)
    expect(broker1!.events).toHaveLength(eventCount)
    fixture.network.unblock(from, to)
    await fixture.pass(2000)
    expect([broker1!.peers.isConnected(3), broker1!.peers.isRelayed(3)]).toEqual([true, false])
  },
)

test('a relayed connection delivers frames larger than its window in order, and applies back-pressure', async () => {
  const fixture = new PeerFixture({ pieceBytesMax: 100_000 })
  fixture.network.block('b1', 'b3')
  const [broker1, , broker3] = await startAll(fixture, 3)
  const resume = fixture.network.stallNewest('b1', 'b2')
  const sent: Buffer[] = []
  let releasedCount = 0
  for (;;) {
    const bytes = Buffer.alloc(3 * 1024 * 1024, `frame ${sent.length}`)
    if (!broker3!.peers.send(1, 'data', APPLICATION_FRAME_KIND_MIN, [], [bytes], () => releasedCount++)) break
    sent.push(bytes)
    await fixture.pass(100)
  }
  expect([broker1!.frames.length, releasedCount]).toEqual([0, 0])
  resume()
  await fixture.pass(1000)
  expect(broker1!.frames.map(({ bytes }, index) => bytes.equals(sent[index]!))).toEqual(sent.map(() => true))
  expect(releasedCount).toBe(sent.length)
  expect(broker3!.events).toContain('1 data drained')
})

test('frames that the relay drops end the connection instead of leaving a gap', async () => {
  const fixture = new PeerFixture()
  fixture.network.block('b1', 'b3')
  const [broker1, , broker3] = await startAll(fixture, 3)
  fixture.network.block('b2', 'b1')
  broker3!.peers.send(1, 'control', APPLICATION_FRAME_KIND_MIN, ['dropped'])
  await fixture.pass(10)
  fixture.network.reset('b1', 'b2')
  fixture.network.unblock('b2', 'b1')
  await fixture.pass(4000)
  expect(broker3!.events.filter((event) => event.endsWith('1'))).toEqual(['+1', '-1', '+1'])
  expect(broker1!.frames).toEqual([])
})

test('another relay takes over when the relay stops', async () => {
  const fixture = new PeerFixture()
  fixture.network.block('b1', 'b5')
  fixture.network.block('b1', 'b4')
  fixture.network.block('b3', 'b5')
  const [, broker2, , , broker5] = await startAll(fixture, 5)
  expect(broker5!.peers.isRelayed(1)).toBe(true)
  fixture.network.unblock('b3', 'b5')
  await broker2!.peers.close()
  await fixture.pass(4000)
  expect(broker5!.peers.isRelayed(1)).toBe(true)
})

test('a flapping direct link is retried with exponential backoff', async () => {
  const fixture = new PeerFixture()
  const [, , broker3] = await startAll(fixture, 3)
  const relayedMs: number[] = []
  for (let round = 0; round < 3; round++) {
    fixture.network.block('b1', 'b3')
    while (!broker3!.peers.isRelayed(1)) await fixture.pass(100)
    fixture.network.unblock('b1', 'b3')
    const startMs = fixture.environment.monotonicMs()
    while (broker3!.peers.isRelayed(1)) await fixture.pass(100)
    relayedMs.push(fixture.environment.monotonicMs() - startMs)
    await fixture.pass(100)
  }
  expect(relayedMs.map((ms) => Math.round(ms / 1000))).toEqual([1, 2, 4])
})

test('a broker without the relay feature is not used as a relay', async () => {
  const fixture = new PeerFixture()
  fixture.network.block('b1', 'b3')
  const [, broker2, broker3] = await startAll(fixture, 3, [])
  expect(broker3!.peers.isConnected(1)).toBe(false)
  expect([...broker2!.events].sort()).toEqual(['+1', '+3'])
})
