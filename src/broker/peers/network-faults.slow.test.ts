import { expect, test } from 'vitest'
import { PEER_PORT, PeerFixture, type TestPeer } from '../../../test/support/fixtures/peer-fixture.ts'
import type { Uuid } from '../../base/uuid.ts'

const NODES = [1, 2, 3] as const
const KIND = 16
const SIMULATION_COUNT = 10

/** Checks that, in each connection session, a broker receives an in-order prefix of the frames sent to it. */
class DeliveryChecker {
  readonly peer: TestPeer
  /** Distinguishes the sessions of this process from those before a restart. */
  readonly #incarnation: number
  readonly #sent = new Map<string, number>()
  /** The last frame received, by node and channel. */
  readonly #lastReceived = new Map<string, readonly [session: number, count: number]>()
  receivedCount = 0
  #eventCount = 0
  #frameCount = 0

  constructor(peer: TestPeer, incarnation: number) {
    this.peer = peer
    this.#incarnation = incarnation
  }

  /** Sends the next frame on a channel. Sequence numbers restart with each session. */
  send(node: number, channel: 'control' | 'data', byteLength: number): void {
    const { peers, events } = this.peer
    const session = 1000 * this.#incarnation + events.filter((event) => event === `+${node}`).length
    const key = `${node} ${channel} ${session}`
    const count = this.#sent.get(key) ?? 0
    if (peers.send(node, channel, KIND, [channel, session, count], [Buffer.alloc(byteLength, count)]))
      this.#sent.set(key, count + 1)
  }

  check(): void {
    const { events, frames } = this.peer
    for (const node of NODES) {
      const signs = events.filter((event) => event.slice(1) === String(node)).map((event) => event[0])
      expect(signs.every((sign, index) => sign === (index % 2 === 0 ? '+' : '-'))).toBe(true)
    }
    expect(events.length).toBeGreaterThanOrEqual(this.#eventCount)
    this.#eventCount = events.length
    for (const { node, fields, bytes } of frames.slice(this.#frameCount)) {
      const [channel, session, count] = fields as [string, number, number]
      const last = this.#lastReceived.get(`${node} ${channel}`)
      expect(count).toBe(last?.[0] === session ? last[1] + 1 : 0)
      expect(bytes.equals(Buffer.alloc(bytes.length, count))).toBe(true)
      this.#lastReceived.set(`${node} ${channel}`, [session, count])
      this.receivedCount++
    }
    this.#frameCount = frames.length
  }
}

// biome-ignore lint/complexity/noExcessiveCognitiveComplexity: listed in complexity-exemptions.ts
async function simulate(seed: number): Promise<number> {
  const fixture = new PeerFixture({ seed, pieceBytesMax: 20_000 })
  const { environment, network } = fixture
  const randomInt = (count: number): number => Math.floor(environment.random() * count)
  const checkers: DeliveryChecker[] = []
  const directories = NODES.map((node) => `a directory of ${node}` as Uuid)
  let incarnationCount = 0
  const start = async (index: number): Promise<void> => {
    const peer = await fixture.start(NODES[index]!, { directoryId: directories[index]! })
    checkers[index] = new DeliveryChecker(peer, ++incarnationCount)
  }
  for (const index of NODES.keys()) await start(index)
  const addAllPeers = (): void => {
    for (const { peer } of checkers)
      for (const node of NODES) if (peer.host !== `b${node}`) peer.peers.addPeer(node, `b${node}`, PEER_PORT)
  }
  const restoreAllLinks = (): void => {
    for (const from of NODES) for (const other of NODES) network.unblock(`b${from}`, `b${other}`)
  }
  addAllPeers()
  for (let step = 0; step < 200; step++) {
    const index = randomInt(3)
    const checker = checkers[index]!
    const { host, peers } = checker.peer
    const node = NODES.filter((other) => `b${other}` !== host)[randomInt(2)]!
    const action = randomInt(60)
    if (action === 0) network.block(host, `b${node}`)
    else if (action === 1) network.reset(host, `b${node}`)
    else if (action === 2) network.setDelay(host, `b${node}`, randomInt(30))
    else if (action === 3) peers.removePeer(node)
    else if (action === 4) {
      network.powerOff(host)
      await peers.close()
      await start(index)
    } else if (action < 10) {
      addAllPeers()
      restoreAllLinks()
    } else if (action < 20) await fixture.pass(randomInt(10) === 0 ? 8000 : randomInt(200))
    else
      for (let count = randomInt(10); count > 0; count--)
        checker.send(node, count % 3 ? 'data' : 'control', randomInt(50_000))
    await fixture.pass(2)
    for (const each of checkers) each.check()
  }
  restoreAllLinks()
  addAllPeers()
  await fixture.pass(15_000)
  for (const checker of checkers) {
    checker.check()
    for (const node of NODES)
      if (checker.peer.host !== `b${node}`) expect(checker.peer.peers.isConnected(node)).toBe(true)
  }
  expect(network.wireCount).toBe(12)
  return checkers.reduce((sum, { receivedCount }) => sum + receivedCount, 0)
}

test('brokers deliver frames in order and reconnect despite partitions, resets, delays and restarts', async () => {
  const firstSeed = 1000 * Number(process.env['MILLRACE_SEED'] ?? 1)
  let receivedCount = 0
  for (let seed = firstSeed; seed < firstSeed + SIMULATION_COUNT; seed++) {
    try {
      receivedCount += await simulate(seed)
    } catch (error) {
      throw new Error(`seed ${seed}`, { cause: error })
    }
  }
  expect(receivedCount).toBeGreaterThan(100 * SIMULATION_COUNT)
})
