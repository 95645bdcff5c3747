import { expect, it } from 'vitest'
import { ReplicaGroup } from '../../../test/support/fixtures/replica-group.ts'
import { promisesSettled } from '../../../test/support/runtime/wait.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import { PartitionReporter } from './partition-reporter.ts'

const REPORT_DELAY_MS = 1000

it('reports a replica as a voter until its removal is committed', async () => {
  const [group, first] = await ReplicaGroup.withLeader(['1', '2', '3'])
  const partition = first.partition!
  const environment = new ManualEnvironment()
  let reported: readonly string[] = []
  const metadata = {
    image: { nodeId: 1, lastIssued: { generation: 0 } },
    brokerEpoch: 1,
    submit: async ({ partitions: [report] }: { partitions: { voters: readonly string[] }[] }) => {
      reported = report!.voters
      return { errorCode: 0 }
    },
  } as unknown as MetadataNode
  const reporter = new PartitionReporter(metadata, environment)
  const { consensus } = partition.replica
  consensus.changeVoters(['1', '2'])
  let stepCount = 0
  for (; consensus.voters.old !== null || group.messages.length > 0; stepCount++) {
    const isRemovalCommitted =
      consensus.committedMark.voters.length === 2 && consensus.committedMark.oldVoters === null
    reporter.add(partition)
    environment.advance(REPORT_DELAY_MS)
    await promisesSettled()
    expect(reported.includes('3')).toBe(!isRemovalCommitted)
    const message = group.messages.shift()
    if (message !== undefined) group.deliver(message)
    await group.pass()
  }
  expect(stepCount).toBeGreaterThan(3)
  reporter.add(partition)
  environment.advance(REPORT_DELAY_MS)
  await promisesSettled()
  expect(reported).toEqual(['1', '2'])
})

it('reports a partition as leaderless only while the metadata lists this broker as its leader', async () => {
  const group = await ReplicaGroup.open(['1', '2', '3'])
  const partition = group.replicas[1]!.partition!
  const environment = new ManualEnvironment()
  const partitionImage = { leader: 2, leaderEpoch: 3, minor: 1, voters: ['1', '2'] }
  const submitted: unknown[] = []
  const metadata = {
    image: {
      nodeId: 2,
      lastIssued: { generation: 0 },
      topicsById: new Map([[partition.topicId, { partitions: [partitionImage] }]]),
    },
    brokerEpoch: 1,
    submit: async ({ partitions }: { partitions: readonly unknown[] }) => {
      submitted.push(...partitions)
      return { errorCode: 0 }
    },
  } as unknown as MetadataNode
  const reporter = new PartitionReporter(metadata, environment)
  const report = async (isOrphan: boolean): Promise<number> => {
    reporter.add(partition, isOrphan ? 3 : null)
    environment.advance(REPORT_DELAY_MS)
    await promisesSettled()
    return submitted.length
  }
  expect(await report(false)).toBe(0)
  expect(await report(true)).toBe(1)
  expect(submitted[0]).toMatchObject({ leaderEpoch: 3, minor: 1, voters: ['1', '2'], isr: [] })
  partitionImage.leader = 3
  expect(await report(true)).toBe(1)
  Object.assign(partitionImage, { leader: 2, leaderEpoch: 4 })
  expect(await report(true)).toBe(1)
  Object.assign(partitionImage, { leaderEpoch: 3, minor: -1 })
  expect(await report(true)).toBe(1)
})
