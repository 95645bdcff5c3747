import { expect, it } from 'vitest'
import { ReplicaGroup } from '../../../test/support/replica-group.ts'
import { promisesSettled } from '../../../test/support/turns.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import { PartitionReports } from './partition-reports.ts'

const GATHER_MS = 1000

it('a replica is reported for as long as its vote may be needed, though others are to replace it', async () => {
  const group = await ReplicaGroup.open(['1', '2', '3'])
  const [first] = group.replicas
  await group.elect(first!)
  const partition = first!.partition!
  const environment = new ManualEnvironment()
  let reported: readonly string[] = []
  const metadata = {
    image: { nodeId: 1, given: { generation: 0 } },
    brokerEpoch: 1,
    submit: async ({ partitions: [report] }: { partitions: { voters: readonly string[] }[] }) => {
      reported = report!.voters
      return { errorCode: 0 }
    },
  } as unknown as MetadataNode
  const reports = new PartitionReports(metadata, environment)
  const { consensus } = partition.replica
  consensus.changeVoters(['1', '2'])
  let stepCount = 0
  for (; consensus.voters.old !== null || group.messages.length > 0; stepCount++) {
    const isLetGo = consensus.committedMark.voters.length === 2 && consensus.committedMark.oldVoters === null
    reports.add(partition)
    environment.advance(GATHER_MS)
    await promisesSettled()
    expect(reported.includes('3')).toBe(!isLetGo)
    const message = group.messages.shift()
    if (message !== undefined) group.deliver(message)
    await group.pass()
  }
  expect(stepCount).toBeGreaterThan(3)
  reports.add(partition)
  environment.advance(GATHER_MS)
  await promisesSettled()
  expect(reported).toEqual(['1', '2'])
})

it('a partition that was led here is told to be without a leader only while the metadata name this broker', async () => {
  const group = await ReplicaGroup.open(['1', '2', '3'])
  const partition = group.replicas[1]!.partition!
  const environment = new ManualEnvironment()
  const known = { leader: 2, leaderEpoch: 3, minor: 1, voters: ['1', '2'] }
  const submitted: unknown[] = []
  const metadata = {
    image: {
      nodeId: 2,
      given: { generation: 0 },
      topicsById: new Map([[partition.topicId, { partitions: [known] }]]),
    },
    brokerEpoch: 1,
    submit: async ({ partitions }: { partitions: readonly unknown[] }) => {
      submitted.push(...partitions)
      return { errorCode: 0 }
    },
  } as unknown as MetadataNode
  const reports = new PartitionReports(metadata, environment)
  const report = async (isOrphan: boolean): Promise<number> => {
    reports.add(partition, isOrphan ? 3 : null)
    environment.advance(GATHER_MS)
    await promisesSettled()
    return submitted.length
  }
  expect(await report(false)).toBe(0)
  expect(await report(true)).toBe(1)
  expect(submitted[0]).toMatchObject({ leaderEpoch: 3, minor: 1, voters: ['1', '2'], isr: [] })
  known.leader = 3
  expect(await report(true)).toBe(1)
  Object.assign(known, { leader: 2, leaderEpoch: 4 })
  expect(await report(true)).toBe(1)
  Object.assign(known, { leaderEpoch: 3, minor: -1 })
  expect(await report(true)).toBe(1)
})
