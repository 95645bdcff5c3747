import { expect, it } from 'vitest'
import { ManualEnvironment } from '../../base/environment.ts'
import { silentLogger } from '../../base/logger.ts'
import { LogTrimmer } from '../partition/log-trimmer.ts'
import type { PartitionRegistry } from '../partition/partition-registry.ts'
import { ClusterSnapshotParticipant } from './cluster-snapshot-participant.ts'

/** A locally led partition with 7 committed records. */
const fakePartition = (index: number, isLeadershipConfirmed: boolean) => ({
  topicId: 'id',
  index,
  log: { startOffset: 2 },
  config: { isCompacted: true },
  replica: {
    isReadyLeader: true,
    leaderEpoch: 3,
    consensus: { commit: { offset: 7 }, committedMark: {} },
    confirmLeadership: async () => isLeadershipConfirmed,
  },
})

function createFixture(partitions: readonly ReturnType<typeof fakePartition>[] = []) {
  const environment = new ManualEnvironment()
  const calls: string[] = []
  const trimmer = new LogTrimmer(environment, silentLogger)
  const registry = { partitions: () => partitions, trimmer } as unknown as PartitionRegistry
  const commits = { pauseCommits: () => calls.push('hold'), resumeCommits: () => calls.push('release') }
  return {
    environment,
    calls,
    participant: new ClusterSnapshotParticipant({ registry, environment, commits }),
  }
}

it('omits a partition whose leadership cannot be confirmed', async () => {
  const { participant } = createFixture([fakePartition(0, true), fakePartition(1, false)])
  expect(await participant.committedRanges()).toEqual([['id', 0, 3, 2, 7, true, null]])
})

it('pauses commits for one snapshot at a time and reports the duration of the pause', () => {
  const { participant, environment, calls } = createFixture()
  expect([participant.pause('one'), participant.pause('other')]).toEqual([true, false])
  environment.advance(30)
  expect([participant.resume('other'), participant.resume('one'), participant.resume('one')]).toEqual([
    null,
    30,
    null,
  ])
  expect(calls).toEqual(['hold', 'release'])
})

it('resumes commits after one second and invalidates the snapshot', () => {
  const { participant, environment, calls } = createFixture()
  participant.pause('one')
  environment.advance(1001)
  expect(calls).toEqual(['hold', 'release'])
  expect(participant.resume('one')).toBeNull()
})
