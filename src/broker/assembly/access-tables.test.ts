import { expect, it } from 'vitest'
import { MemoryMachineLog } from '../../../test/support/memory-machine-log.ts'
import { directoryOf, replicaOn } from '../../../test/support/metadata-cluster.ts'
import { CLUSTER_ID } from '../../../test/support/metadata-rig.ts'
import { PeerRig, type TestPeer } from '../../../test/support/peer-rig.ts'
import { silentLogger } from '../../base/logger.ts'
import { RemoteMetadata } from '../cluster/remote-metadata.ts'
import { OWN_RANGES } from '../metadata/features.ts'
import { MetadataNode } from '../metadata/metadata-node.ts'
import { BrokerOptions } from '../options/broker-options.ts'
import { AccessTables } from './access-tables.ts'

/** The metadata of a broker that others can ask. */
function metadataOf(rig: PeerRig, { peers }: TestPeer, nodeId: number): MetadataNode {
  const { environment } = rig
  const replica = {
    leader: null,
    hasFailed: false,
    self: replicaOn(nodeId),
    voters: { current: [], old: null },
  }
  const elsewhere = new RemoteMetadata(peers, environment, replica)
  const options = BrokerOptions.from({ 'node.id': String(nodeId) })
  const around = { options, environment, logger: silentLogger, elsewhere }
  const metadata = new MetadataNode({
    clusterId: CLUSTER_ID,
    directoryId: directoryOf(`disk ${nodeId}`),
    ...around,
  })
  elsewhere.serve(metadata)
  return metadata
}

/** A broker that leads the metadata, its tables, and another one that shows what it is told to. */
async function leaderAndFollower() {
  const rig = new PeerRig()
  const [one, two] = await rig.pair()
  const [leader, follower] = [metadataOf(rig, one, 1), metadataOf(rig, two, 2)]
  await leader.lead(new MemoryMachineLog())
  await leader.register()
  const directoryId = directoryOf('disk 2')
  const addresses = { rack: null, endpoints: [], peerAddress: null }
  await leader.submit({
    kind: 'register-broker',
    brokerId: 2,
    directoryId,
    incarnation: directoryId,
    ...addresses,
    features: OWN_RANGES,
  })
  const tables = new AccessTables(leader)
  let refusals: readonly (string | null)[] | null = null
  const change = () =>
    void tables
      .change([{ table: 'role', name: 'reader', texts: [['exists', 'true']] }])
      .then((outcome) => (refusals = outcome))
  return { rig, leader, follower, change, refusals: () => refusals }
}

it('a change is acknowledged when the other brokers know of it', async () => {
  const { rig, leader, follower, change, refusals } = await leaderAndFollower()
  change()
  await rig.pass(100)
  expect(leader.image.access.size).toBe(1)
  expect(refusals()).toBeNull()
  follower.follow([], leader.shownEnd - 1)
  await rig.pass(100)
  expect(refusals()).toBeNull()
  follower.follow([], leader.shownEnd)
  await rig.pass(5)
  expect(refusals()).toEqual([null])
})

it('a change does not wait for a broker that hangs, nor for one that is away', async () => {
  const { rig, change, refusals } = await leaderAndFollower()
  change()
  await rig.pass(600)
  expect(refusals()).toEqual([null])
})
