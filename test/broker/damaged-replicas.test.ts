import { afterEach, describe, expect, test } from 'vitest'
import type { MemoryFileSystem } from '../../src/storage/files/memory-file-system.ts'
import { batchOf, createTopics, produce } from '../support/data-requests.ts'
import { MemoryCluster } from '../support/memory-cluster.ts'

let cluster: MemoryCluster
afterEach(() => cluster.stop())

const DIRECTORY = '/data/t-0'
const COUNT = 24
const SMALL = { 'segment.bytes': '1048576' }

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
    'the end of the last file is zeros',
    async (disk) => {
      const path = (await logFiles(disk)).at(-1)!
      const { length } = disk.peek(path)
      disk.poke(path, length >> 1, Buffer.alloc(length - (length >> 1)))
    },
  ],
  ['the last file is gone', async (disk) => disk.unlink((await logFiles(disk)).at(-1)!)],
  ['the first file is gone', async (disk) => disk.unlink((await logFiles(disk))[0]!)],
  [
    'all files are gone',
    async (disk) => {
      for (const path of await logFiles(disk)) await disk.unlink(path)
    },
  ],
  ['the directory is gone', async (disk) => disk.removeDirectory(DIRECTORY)],
  [
    'the headers that a producer state is made of are broken',
    async (disk) => {
      for (const name of await disk.list(DIRECTORY))
        if (name.endsWith('.snapshot')) await disk.unlink(`${DIRECTORY}/${name}`)
      disk.poke((await logFiles(disk))[1]!, 8, Buffer.alloc(20, 0xff))
    },
  ],
]

describe('a replica whose log is found damaged at a start', () => {
  test.each(damages)(
    'R-4: is filled again by its leader: %s',
    async (_name, damage) => {
      cluster = await MemoryCluster.start()
      await cluster.createTopic('t', SMALL)
      const leader = await cluster.leaderOf('t')
      for (let index = 0; index < COUNT; index++) {
        const { errorCode } = await cluster.done(produce(leader.client, 't', batchOf(['x'.repeat(100_000)])))
        expect(errorCode).toBe(0)
      }
      const hurt = cluster.members.find((member) => member !== leader)!
      const disk = hurt.broker.fileSystem
      const before = await contentOf(leader.broker.fileSystem)
      await cluster.done(hurt.broker.restartInPlace(() => damage(disk)))
      let content = ''
      while (content !== before) {
        await cluster.pass(100)
        content = await contentOf(disk)
      }
      expect(hurt.lines.join('\n')).toContain('corrupt')
    },
    30_000,
  )

  test('R-4: is filled again also where it does not vote yet', async () => {
    cluster = await MemoryCluster.start()
    await cluster.done(createTopics(cluster.members[0]!.client, ['t'], {}, { replicationFactor: 1 }))
    const leader = await cluster.leaderOf('t')
    await cluster.done(produce(leader.client, 't', batchOf(['x'.repeat(100_000)])))
    const [hurt, away] = cluster.members.filter((member) => member !== leader)
    const replicas = [leader, hurt!, away!].map(({ broker }) => broker.broker.nodeId)
    // Until all of them have the log nobody else votes.
    await cluster.done(away!.broker.stop())
    const request = {
      timeoutMs: 1000,
      allowReplicationFactorChange: true,
      topics: [{ name: 't', partitions: [{ partitionIndex: 0, replicas }] }],
    }
    await cluster.done(leader.client.call('AlterPartitionReassignments', 0, request))
    const before = await contentOf(leader.broker.fileSystem)
    const disk = hurt!.broker.fileSystem
    const isFilled = async (): Promise<void> => {
      while ((await contentOf(disk).catch(() => '')) !== before) await cluster.pass(100)
    }
    await isFilled()
    await cluster.pass(1000)
    await cluster.done(hurt!.broker.restartInPlace(async () => disk.unlink((await logFiles(disk))[0]!)))
    expect(hurt!.lines.some((line) => line.includes('corrupt'))).toBe(true)
    await isFilled()
  }, 30_000)
})
