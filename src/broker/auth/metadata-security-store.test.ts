import { expect, it } from 'vitest'
import { MemoryMachineLog } from '../../../test/support/fakes/memory-state-machine-log.ts'
import { CLUSTER_ID } from '../../../test/support/fixtures/metadata-fixture.ts'
import { directoryOf, replicaOn } from '../../../test/support/fixtures/metadata-state-machine-fixture.ts'
import { PeerFixture, type TestPeer } from '../../../test/support/fixtures/peer-fixture.ts'
import { silentLogger } from '../../base/logger.ts'
import { PeerControllerClient } from '../cluster/peer-controller-client.ts'
import { SUPPORTED_FEATURE_RANGES } from '../metadata/features.ts'
import { MetadataNode } from '../metadata/metadata-node.ts'
import { BrokerOptions } from '../options/broker-options.ts'
import { MetadataSecurityStore } from './metadata-security-store.ts'

/** Creates a metadata node that serves inter-broker requests. */
function metadataOf(fixture: PeerFixture, { peers }: TestPeer, nodeId: number): MetadataNode {
  const { environment } = fixture
  const replica = {
    leader: null,
    hasFailed: false,
    self: replicaOn(nodeId),
    voters: { current: [], old: null },
  }
  const remote = new PeerControllerClient(peers, environment, replica)
  const options = BrokerOptions.from({ 'node.id': String(nodeId) })
  const dependencies = { options, environment, logger: silentLogger, controllerClient: remote }
  const metadata = new MetadataNode({
    clusterId: CLUSTER_ID,
    directoryId: directoryOf(`disk ${nodeId}`),
    ...dependencies,
  })
  remote.serve(metadata)
  return metadata
}

/** Starts a controller with a security store, and a follower that the test advances manually. */
async function leaderAndFollower() {
  const fixture = new PeerFixture()
  const [broker1, broker2] = await fixture.pair()
  const leader = metadataOf(fixture, broker1, 1)
  const follower = metadataOf(fixture, broker2, 2)
  await leader.becomeController(new MemoryMachineLog())
  await leader.register()
  const directoryId = directoryOf('disk 2')
  const addresses = { rack: null, endpoints: [], peerAddress: null }
  await leader.submit({
    kind: 'register-broker',
    brokerId: 2,
    directoryId,
    incarnation: directoryId,
    ...addresses,
    features: SUPPORTED_FEATURE_RANGES,
  })
  const tables = new MetadataSecurityStore(leader)
  let rejections: readonly (string | null)[] | null = null
  const change = () =>
    void tables
      .change([{ table: 'role', name: 'reader', fields: [['exists', 'true']] }])
      .then((outcome) => (rejections = outcome))
  return { fixture, leader, follower, change, rejections: () => rejections }
}

it('acknowledges a change once the other brokers have applied it', async () => {
  const { fixture, leader, follower, change, rejections } = await leaderAndFollower()
  change()
  await fixture.pass(100)
  expect(leader.image.access.has('role:reader')).toBe(true)
  expect(rejections()).toBeNull()
  follower.applyCommitted([], leader.appliedEndOffset - 1)
  await fixture.pass(100)
  expect(rejections()).toBeNull()
  follower.applyCommitted([], leader.appliedEndOffset)
  await fixture.pass(5)
  expect(rejections()).toEqual([null])
})

it('stops waiting for an unresponsive broker', async () => {
  const { fixture, change, rejections } = await leaderAndFollower()
  change()
  await fixture.pass(600)
  expect(rejections()).toEqual([null])
})
