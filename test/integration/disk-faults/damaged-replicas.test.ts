import { afterEach, describe, expect, test } from 'vitest'
import type { MemoryFileSystem } from '../../../src/storage/files/memory-file-system.ts'
import { MemoryCluster } from '../../support/brokers/memory-cluster.ts'
import { batchOf, createTopics, produce } from '../../support/clients/kafka-request-helpers.ts'

let cluster: MemoryCluster
afterEach(() => cluster.stop())

const DIRECTORY = '/data/t-0'
const COUNT = 24
const SMALL_SEGMENTS = { 'segment.bytes': '1048576' }

async function logFiles(disk: MemoryFileSystem): Promise<string[]> {
  return (await disk.list(DIRECTORY))
    .filter((name) => name.endsWith('.log'))
    .map((name) => `${DIRECTORY}/${name}`)
}

async function contentOf(disk: MemoryFileSystem): Promise<string> {
  return (await logFiles(disk)).map((path) => `${path} ${disk.peek(path).toString('latin1')}`).join()
}

const damages: readonly [string, (disk: MemoryFileSystem) => Promise<void>][] = [
  [
    'the end of the last segment is zeroed',
    async (disk) => {
      const path = (await logFiles(disk)).at(-1)!
      const { length } = disk.peek(path)
      disk.poke(path, length >> 1, Buffer.alloc(length - (length >> 1)))
    },
  ],
  ['the last segment is missing', async (disk) => disk.unlink((await logFiles(disk)).at(-1)!)],
  ['the first segment is missing', async (disk) => disk.unlink((await logFiles(disk))[0]!)],
  [
    'all segments are missing',
    async (disk) => {
      for (const path of await logFiles(disk)) await disk.unlink(path)
    },
  ],
  ['the directory is missing', async (disk) => disk.removeDirectory(DIRECTORY)],
  [
    'batch headers needed to rebuild the producer state are corrupt',
    async (disk) => {
      for (const name of await disk.list(DIRECTORY))
        if (name.endsWith('.snapshot')) await disk.unlink(`${DIRECTORY}/${name}`)
      disk.poke((await logFiles(disk))[1]!, 8, Buffer.alloc(20, 0xff))
    },
  ],
]

describe('a replica whose log is damaged at startup', () => {
  test.each(damages)(
    'R-4: is rebuilt from the leader: %s',
    async (_name, damage) => {
      cluster = await MemoryCluster.start()
      await cluster.createTopic('t', SMALL_SEGMENTS)
      const leader = await cluster.leaderOf('t')
      for (let index = 0; index < COUNT; index++) {
        const { errorCode } = await cluster.done(produce(leader.client, 't', batchOf(['x'.repeat(100_000)])))
        expect(errorCode).toBe(0)
      }
      const damaged = cluster.members.find((member) => member !== leader)!
      const disk = damaged.broker.fileSystem
      const before = await contentOf(leader.broker.fileSystem)
      await cluster.done(damaged.broker.restartInPlace(() => damage(disk)))
      let content = ''
      while (content !== before) {
        await cluster.pass(100)
        content = await contentOf(disk)
      }
      expect(damaged.lines.join('\n')).toContain('corrupt')
    },
    30_000,
  )

  test('R-4: is rebuilt even if it is still a learner', async () => {
    cluster = await MemoryCluster.start()
    await cluster.done(createTopics(cluster.members[0]!.client, ['t'], {}, { replicationFactor: 1 }))
    const leader = await cluster.leaderOf('t')
    await cluster.done(produce(leader.client, 't', batchOf(['x'.repeat(100_000)])))
    const [damaged, offline] = cluster.members.filter((member) => member !== leader)
    const replicas = [leader, damaged!, offline!].map(({ broker }) => broker.broker.nodeId)
    // New replicas stay learners until all of them have caught up.
    await cluster.done(offline!.broker.stop())
    const request = {
      timeoutMs: 1000,
      allowReplicationFactorChange: true,
      topics: [{ name: 't', partitions: [{ partitionIndex: 0, replicas }] }],
    }
    await cluster.done(leader.client.call('AlterPartitionReassignments', 0, request))
    const before = await contentOf(leader.broker.fileSystem)
    const disk = damaged!.broker.fileSystem
    const waitUntilReplicated = async (): Promise<void> => {
      while ((await contentOf(disk).catch(() => '')) !== before) await cluster.pass(100)
    }
    await waitUntilReplicated()
    await cluster.pass(1000)
    await cluster.done(damaged!.broker.restartInPlace(async () => disk.unlink((await logFiles(disk))[0]!)))
    expect(damaged!.lines.some((line) => line.includes('corrupt'))).toBe(true)
    await waitUntilReplicated()
  })
})
