import { describe, expect, it } from 'vitest'
import { FakeReplica } from '../../../test/support/fakes/fake-replica.ts'
import { promisesSettled } from '../../../test/support/runtime/wait.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import type { Consensus } from '../partition/consensus.ts'
import type { PeerNetwork } from '../peers/peer-network.ts'
import { ReplicationTransport } from './replication-transport.ts'

/** Simulates a process pause: `stalledMs` advances the monotonic clock without firing timers. */
class StallingEnvironment extends ManualEnvironment {
  stalledMs = 0

  override monotonicMs(): number {
    return super.monotonicMs() + this.stalledMs
  }
}

/** Creates a local leader whose followers, brokers 2 and 3, never respond to heartbeats. */
function createLeader() {
  const environment = new StallingEnvironment()
  const replication = new ReplicationTransport(environment)
  const peers = { send: () => true, isConnected: () => true }
  replication.start(peers as unknown as PeerNetwork)
  for (const node of [2, 3]) replication.onPeerConnected(node)
  const replica = new FakeReplica('1')
  const consensus = replica as unknown as Consensus
  replication.register(consensus, false)
  replica.onChange = () => replication.onReplicaChanged(consensus)
  replica.lead()
  return { environment, replication, replica }
}

describe('after a process pause', () => {
  it('delays requests until the leader has confirmed its leadership or stepped down', async () => {
    const { environment, replication, replica } = createLeader()
    environment.advance(100)
    expect(replication.whenLeadershipFresh()).toBeNull()
    environment.stalledMs = 5000
    let isConfirmed = false
    const confirmation = replication.whenLeadershipFresh()
    expect(confirmation).not.toBeNull()
    void confirmation!.then(() => {
      isConfirmed = true
    })
    await promisesSettled()
    expect([isConfirmed, replica.calls]).toEqual([false, []])
    for (let step = 0; step < 80; step++) {
      environment.advance(5)
      await promisesSettled()
    }
    expect([isConfirmed, replica.calls]).toEqual([true, ['stepDown']])
    expect(replication.whenLeadershipFresh()).toBeNull()
    replication.close()
  })
})

it("sends a follower's acknowledgement once its congested connection drains", () => {
  const replication = new ReplicationTransport(new ManualEnvironment())
  let isFull = true
  const sent: number[] = []
  const send = (node: number): boolean => {
    if (!isFull) sent.push(node)
    return !isFull
  }
  replication.start({ send, isConnected: () => true } as unknown as PeerNetwork)
  const { topicId, partition } = new FakeReplica('1')
  const group = new FakeReplica('1').group
  const follower = { topicId, partition, self: '1', group, hasFailed: false } as unknown as Consensus
  replication.register(follower, false)
  const position = { term: 1, minor: 0, offset: 5 }
  replication.send(follower, { type: 'append-ack', from: '1', to: '2', term: 1, position })
  isFull = false
  replication.onPeerDrained(2)
  replication.onPeerDrained(2)
  expect(sent).toEqual([2])
  replication.close()
})

it('a leader that is no longer a voter confirms its leadership with the only remaining voter', () => {
  const { replication, replica } = createLeader()
  const consensus = Object.assign(replica, {
    voters: { current: ['2'], old: null },
    isRaftLeader: true,
    self: '1',
  })
  expect(replication.confirmLeadership(consensus as unknown as Consensus)).not.toBeNull()
  consensus.voters = { current: ['1'], old: null }
  expect(replication.confirmLeadership(consensus as unknown as Consensus)).toBeNull()
  replication.close()
})
