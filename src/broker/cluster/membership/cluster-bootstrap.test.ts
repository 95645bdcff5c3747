import { expect, it } from 'vitest'
import { recordingLogger } from '../../../../test/support/fakes/recording-logger.ts'
import { PeerFixture } from '../../../../test/support/fixtures/peer-fixture.ts'
import { uuidFromRandom } from '../../../base/uuid.ts'
import { BrokerOptions } from '../../options/broker-options.ts'
import { logForeignInitialBrokers, negotiateBootstrap, serveBootstrapStatus } from './cluster-bootstrap.ts'

const INITIAL_BROKERS = 'b1:9093,b2:9093,b3:9093'
/**
 * Simulated time for one round of cluster bootstrap: long enough for every probe of another broker to
 * complete or time out.
 */
const ROUND_MS = 3000

/** New brokers and existing cluster members on an in-memory network. */
class BootstrapFixture {
  readonly peerFixture = new PeerFixture()

  /**
   * Starts a broker that has no cluster yet. The returned object tracks its bootstrap outcome and log lines.
   */
  start(
    host: string,
    list = INITIAL_BROKERS,
    overrides: Readonly<Record<string, string>> = {},
  ): { outcome: unknown; readonly lines: string[] } {
    const { environment, network } = this.peerFixture
    const { logger, lines } = recordingLogger('info')
    const settings = {
      'log.dirs': '/data',
      'peer.listener': '0.0.0.0:9093',
      'peer.initial.brokers': list,
      ...overrides,
    }
    const context = { options: BrokerOptions.from(settings), environment, logger, network: network.at(host) }
    const broker = { outcome: 'waits' as unknown, lines }
    negotiateBootstrap(context, uuidFromRandom(environment.randomBytes(16))).then(
      (addresses) => {
        broker.outcome = addresses ?? 'founds'
      },
      (error: Error) => {
        broker.outcome = error.message
      },
    )
    return broker
  }

  /** Starts a broker that already belongs to a cluster. */
  async startMember(nodeId: number, clusterId = 'meadow'): Promise<void> {
    const { peers } = await this.peerFixture.start(nodeId, { clusterId })
    serveBootstrapStatus(peers, { clusterId, initialBrokers: [] })
  }

  round = (): Promise<void> => this.peerFixture.pass(ROUND_MS)
}

it('the first listed broker bootstraps the cluster and the others join it', async () => {
  const brokers = new BootstrapFixture()
  const three = brokers.start('b3')
  const two = brokers.start('b2')
  const one = brokers.start('b1')
  await brokers.round()
  expect([one.outcome, two.outcome, three.outcome]).toEqual(['founds', 'waits', 'waits'])
  await brokers.startMember(1)
  await brokers.round()
  expect([two.outcome, three.outcome]).toEqual([['b1:9093'], ['b1:9093']])
})

it('brokers wait for the first listed broker and log its address', async () => {
  const brokers = new BootstrapFixture()
  const two = brokers.start('b2')
  brokers.start('b3')
  await brokers.round()
  expect(two.outcome).toBe('waits')
  expect(two.lines.at(-1)).toMatch(/waiting for the broker at b1:9093 to bootstrap the cluster.*b1:9093/)
})

it('the first listed broker does not bootstrap while another initial broker is unreachable', async () => {
  const brokers = new BootstrapFixture()
  const [one] = [brokers.start('b1'), brokers.start('b2')]
  await brokers.round()
  expect(one.outcome).toBe('waits')
  expect(one.lines.at(-1)).toMatch(
    /waiting for all initial brokers to start before bootstrapping the cluster.*b3:9093/,
  )
  await brokers.startMember(3)
  await brokers.round()
  expect(one.outcome).toEqual(['b3:9093'])
})

it('the first listed broker joins the existing cluster after its disk was wiped', async () => {
  const brokers = new BootstrapFixture()
  await brokers.startMember(2)
  await brokers.startMember(3)
  const one = brokers.start('b1')
  await brokers.round()
  expect(one.outcome).toEqual(['b2:9093', 'b3:9093'])
})

it('rejects a peer list that omits this broker, lists it twice or differs between brokers', async () => {
  const brokers = new BootstrapFixture()
  const all = ['b1', 'b2', 'b3'].map((host) => brokers.start(host, 'b2:9093,b3:9093,b1:9093'))
  const unlisted = brokers.start('b4', 'b2:9093,b3:9093,b1:9093')
  const mismatched = brokers.start('b5', 'b5:9093,b3:9093')
  const listedTwice = brokers.start('b6', 'meadow:9093,b6:9093', {
    'peer.advertised.listener': 'meadow:9093',
  })
  await brokers.peerFixture.pass(50)
  expect(all.map(({ outcome }) => outcome)).toEqual(['waits', 'founds', 'waits'])
  expect(unlisted.outcome).toMatch(/^this broker's own address is missing from the list/)
  expect(mismatched.outcome).toMatch(/^all brokers must have the same --peers list/)
  expect(listedTwice.outcome).toBe(
    'meadow:9093 and b6:9093 are addresses of the same broker: list each broker once in --peers',
  )
})

it('rejects a peer list that contains members of two clusters', async () => {
  const brokers = new BootstrapFixture()
  await brokers.startMember(2, 'meadow')
  await brokers.startMember(3, 'forest')
  const one = brokers.start('b1')
  await brokers.round()
  expect(one.outcome).toBe(
    'the brokers at b2:9093 and b3:9093 belong to different clusters: meadow and forest',
  )
})

it('a member logs which initial broker belongs to a different cluster', async () => {
  const brokers = new BootstrapFixture()
  await brokers.startMember(2, 'meadow')
  await brokers.startMember(3, 'forest')
  const { peers } = await brokers.peerFixture.start(1)
  const { logger, lines } = recordingLogger('info')
  void logForeignInitialBrokers(peers, INITIAL_BROKERS.split(','), logger)
  await brokers.round()
  expect(lines).toEqual([
    expect.stringMatching(
      /^ERROR a broker listed in peer.initial.brokers belongs to a different cluster address=b3:9093/,
    ),
  ])
})
