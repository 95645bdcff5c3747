import { expect, it } from 'vitest'
import { keptLog } from '../../../test/support/kept-log.ts'
import { PeerRig } from '../../../test/support/peer-rig.ts'
import { uuidFromRandom } from '../../base/uuid.ts'
import { BrokerOptions } from '../options/broker-options.ts'
import { agreeOnFounder, serveStanding, tellStrangers } from './founding.ts'

const LIST = 'b1:9093,b2:9093,b3:9093'
/** Long enough for every question, also for one that nobody answers. */
const ROUND_MS = 3000

/** Brokers without a cluster, and others that are in one, in a network in memory. */
class Newcomers {
  readonly rig = new PeerRig()

  /** Starts a broker without a cluster, and tells how far it is. */
  start(
    host: string,
    list = LIST,
    more: Readonly<Record<string, string>> = {},
  ): { outcome: unknown; readonly lines: string[] } {
    const { environment, network } = this.rig
    const { logger, lines } = keptLog('info')
    const settings = {
      'log.dirs': '/data',
      'peer.listener': '0.0.0.0:9093',
      'peer.initial.brokers': list,
      ...more,
    }
    const setting = { options: BrokerOptions.from(settings), environment, logger, network: network.at(host) }
    const newcomer = { outcome: 'waits' as unknown, lines }
    agreeOnFounder(setting, uuidFromRandom(environment.randomBytes(16))).then(
      (addresses) => {
        newcomer.outcome = addresses ?? 'founds'
      },
      (error: Error) => {
        newcomer.outcome = error.message
      },
    )
    return newcomer
  }

  /** A broker that is in a cluster. */
  async member(nodeId: number, clusterId = 'meadow'): Promise<void> {
    const { peers } = await this.rig.start(nodeId, { clusterId })
    serveStanding(peers, clusterId, [])
  }

  round = (): Promise<void> => this.rig.pass(ROUND_MS)
}

it('of brokers that start together the first of the list founds the cluster, and the others join it', async () => {
  const brokers = new Newcomers()
  const [three, two, one] = [brokers.start('b3'), brokers.start('b2'), brokers.start('b1')]
  await brokers.round()
  expect([one.outcome, two.outcome, three.outcome]).toEqual(['founds', 'waits', 'waits'])
  await brokers.member(1)
  await brokers.round()
  expect([two.outcome, three.outcome]).toEqual([['b1:9093'], ['b1:9093']])
})

it('without the first the others wait, and say for whom', async () => {
  const brokers = new Newcomers()
  const two = brokers.start('b2')
  brokers.start('b3')
  await brokers.round()
  expect(two.outcome).toBe('waits')
  expect(two.lines.at(-1)).toMatch(/waiting for the broker at b1:9093 to bootstrap the cluster.*b1:9093/)
})

it('the first founds nothing while another one is silent, which may know of a cluster', async () => {
  const brokers = new Newcomers()
  const [one] = [brokers.start('b1'), brokers.start('b2')]
  await brokers.round()
  expect(one.outcome).toBe('waits')
  expect(one.lines.at(-1)).toMatch(
    /waiting for all initial brokers to start before bootstrapping the cluster.*b3:9093/,
  )
  await brokers.member(3)
  await brokers.round()
  expect(one.outcome).toEqual(['b3:9093'])
})

it('a first one whose disk was wiped joins the cluster that the others are in', async () => {
  const brokers = new Newcomers()
  await brokers.member(2)
  await brokers.member(3)
  const one = brokers.start('b1')
  await brokers.round()
  expect(one.outcome).toEqual(['b2:9093', 'b3:9093'])
})

it('a list without this broker, with it twice, or other than the others have, is refused', async () => {
  const brokers = new Newcomers()
  const all = ['b1', 'b2', 'b3'].map((host) => brokers.start(host, 'b2:9093,b3:9093,b1:9093'))
  const stranger = brokers.start('b4', 'b2:9093,b3:9093,b1:9093')
  const other = brokers.start('b5', 'b5:9093,b3:9093')
  const twice = brokers.start('b6', 'meadow:9093,b6:9093', { 'peer.advertised.listener': 'meadow:9093' })
  await brokers.rig.pass(50)
  expect(all.map(({ outcome }) => outcome)).toEqual(['waits', 'founds', 'waits'])
  expect(stranger.outcome).toMatch(/^this broker's own address is missing from the list/)
  expect(other.outcome).toMatch(/^all brokers must have the same --peers list/)
  expect(twice.outcome).toBe(
    'meadow:9093 and b6:9093 are addresses of the same broker: list each broker once in --peers',
  )
})

it('members of two clusters in one list are told apart', async () => {
  const brokers = new Newcomers()
  await brokers.member(2, 'meadow')
  await brokers.member(3, 'forest')
  const one = brokers.start('b1')
  await brokers.round()
  expect(one.outcome).toBe(
    'the brokers at b2:9093 and b3:9093 belong to different clusters: meadow and forest',
  )
})

it('a member says which broker of the list is in another cluster', async () => {
  const brokers = new Newcomers()
  await brokers.member(2, 'meadow')
  await brokers.member(3, 'forest')
  const { peers } = await brokers.rig.start(1)
  const { logger, lines } = keptLog('info')
  void tellStrangers(peers, LIST.split(','), logger)
  await brokers.round()
  expect(lines).toEqual([
    expect.stringMatching(
      /^ERROR a broker listed in peer.initial.brokers belongs to a different cluster address=b3:9093/,
    ),
  ])
})
