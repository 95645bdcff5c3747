import { afterEach, beforeEach, expect, test } from 'vitest'
import { METADATA_TOPIC } from '../../../src/broker/metadata/internal-topics.ts'
import { MemoryFileSystem } from '../../../src/storage/files/memory-file-system.ts'
import { NetworkedCluster } from '../../support/brokers/networked-cluster.ts'

const METADATA_PATH = `/data/${METADATA_TOPIC}-0`

let cluster: NetworkedCluster

beforeEach(async () => {
  cluster = new NetworkedCluster()
  await cluster.form('---', [1, 2, 3])
})
afterEach(() => cluster.stop(...cluster.running.keys()))

test('a member that lost the directory of its metadata log copies it again without --join', async () => {
  await cluster.createAndWrite(1, 'single', 3, 1)
  await cluster.stop(1)
  await cluster.disks.get(1)!.removeDirectory(METADATA_PATH)
  await cluster.done(cluster.start(1, 1))
  await cluster.listsRunning(1)
  for (const index of [0, 1, 2]) await cluster.write(1, 'single', index)
})

test('a member that also lost its journal does not create a second cluster with the same ID', async () => {
  await cluster.stop(1, 2, 3)
  const disk = cluster.disks.get(1)!
  await disk.removeDirectory(METADATA_PATH)
  for (const name of await disk.list('/data'))
    if (name.startsWith('raft.')) await disk.unlink(`/data/${name}`)
  await expect(cluster.done(cluster.start(1, 1))).rejects.toThrow('the journal file is missing')
})

test('a broker that was killed during its first join resumes the join without --join', async () => {
  const disk = new MemoryFileSystem()
  let hasMeta = false
  disk.onOperation = ({ path }) => {
    hasMeta ||= path.includes('meta.properties.tmp')
    return hasMeta && path.includes('raft.') ? 'io' : null
  }
  cluster.disks.set(4, disk)
  await expect(cluster.done(cluster.start(4, 4, { 'peer.join': 'h1:9192' }))).rejects.toThrow('injected')
  cluster.disks.set(4, disk.kill())
  await cluster.done(cluster.start(4, 4))
  expect(await cluster.done(cluster.voters(4))).toEqual([1, 2, 3])
})
