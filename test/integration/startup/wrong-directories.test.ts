import { afterEach, beforeEach, expect, test } from 'vitest'
import { MemoryFileSystem } from '../../../src/storage/files/memory-file-system.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { NetworkedCluster, SESSION_MS, type Settings } from '../../support/brokers/networked-cluster.ts'
import { runCliOnClock } from '../../support/clients/run-cli.ts'
import { recordingLogger } from '../../support/fakes/recording-logger.ts'

const JOIN = { 'peer.join': 'h1:9192' }

let cluster: NetworkedCluster
beforeEach(async () => {
  cluster = new NetworkedCluster()
  await cluster.form('---', [1, 2, 3])
})
afterEach(() => cluster.stop(...cluster.running.keys()))

const cli = (line: string) => runCliOnClock(cluster, cluster.running.get(1)!.broker.port, line)

/** Starts a process that the cluster fixture does not track. */
function startStray(
  id: number,
  host: number,
  fileSystem: MemoryFileSystem,
  settings: Settings = JOIN,
  { logger } = recordingLogger('warn'),
) {
  const { environment, network } = cluster
  return MemoryBroker.start(
    { 'node.id': `${id}`, 'peer.listener': `h${host}:9192`, ...settings },
    { environment, logger, fileSystem, network: network.at(`h${host}`) },
  )
}

async function copyOf(disk: MemoryFileSystem, path = '/data', copy = new MemoryFileSystem()) {
  await copy.makeDirectory(path)
  for (const child of (await disk.list(path)).map((name) => `${path}/${name}`))
    if ((await disk.stat(child))!.isDirectory) await copyOf(disk, child, copy)
    else copy.poke(child, 0, disk.peek(child))
  return copy
}

test('a failed mount changes nothing, and the real disk returns with its only replica', async () => {
  await cluster.createAndWrite(1, 't', 3, 1)
  await cluster.stop(3)
  const rejected = expect(startStray(3, 3, new MemoryFileSystem())).rejects.toThrow('is in use')
  await cluster.pass(2 * SESSION_MS)
  expect((await cli('broker replace 3')).notes.join()).toMatch('has the only replica of t')
  expect((await cli('broker replace 9')).notes.join()).toMatch('broker 9 does not exist')
  await cluster.done(cluster.start(3, 3, JOIN))
  await cluster.done(rejected)
  for (const index of [0, 1, 2]) await cluster.write(1, 't', index)
})

test.each([2, 3])('the old disk of broker %i does not keep its replacement out', async (id) => {
  await cluster.createAndWrite(1, 't', 1, 3)
  await cluster.stop(id)
  const oldDisk = cluster.disks.get(id)!
  cluster.disks.delete(id)
  const replacing = cluster.start(id, id, JOIN)
  await cluster.listsRunning(1)
  expect(await cli(`broker replace ${id}`)).toMatchObject({ exitCode: 0 })
  await cluster.done(replacing)
  await cluster.pass(3000)
  await cluster.stop(id)
  let error = ''
  const log = recordingLogger('warn')
  const stopped = startStray(id, 4, oldDisk, JOIN, log).catch(({ message }: Error) => {
    error = message
  })
  await cluster.pass(1000)
  await cluster.done(cluster.start(id, id, JOIN))
  expect(error).toBe('')
  await cluster.done(stopped)
  expect(error).toMatch('with a different data directory')
  expect(log.lines.join()).not.toMatch('no controller')
  await cluster.stop(1)
  await cluster.write(id, 't')
})

test('a copy starts neither next to its original, nor after the original has restarted', async () => {
  const copy = await copyOf(cluster.disks.get(3)!)
  await expect(cluster.done(startStray(3, 4, copy))).rejects.toThrow('which is running at h3:9192')
  await cluster.stop(3)
  await cluster.done(cluster.start(3, 3))
  await cluster.stop(3)
  await expect(cluster.done(startStray(3, 3, copy))).rejects.toThrow('is an old copy')
  await cluster.done(cluster.start(3, 3))
  await cluster.createAndWrite(3, 't', 1, 3)
})

test('a broker that is rolled back to a snapshot of its last run catches up', async () => {
  await cluster.createAndWrite(1, 't', 3, 3)
  const snapshot = await copyOf(cluster.disks.get(3)!)
  for (const index of [0, 1, 2]) await cluster.write(1, 't', index)
  await cluster.createAndWrite(1, 'later', 1, 3)
  await cluster.stop(3)
  cluster.disks.set(3, snapshot)
  await cluster.done(cluster.start(3, 3))
  await cluster.eventually(async () => (await cli('cluster health')).exitCode === 0)
})

test('no empty directory creates a second cluster while all brokers are down', async () => {
  await cluster.stop(1, 2, 3)
  for (const [id, disk] of cluster.disks) {
    await disk.removeDirectory('/data')
    await expect(cluster.done(startStray(id, id, disk, {}))).rejects.toThrow('delete /data.member')
  }
  await expect(cluster.done(startStray(2, 2, new MemoryFileSystem(), {}))).rejects.toThrow('node.id=2')
  await cluster.disks.get(2)!.unlink('/data.member')
  await cluster.done(cluster.start(2, 2, { 'peer.initial.brokers': 'h2:9192' }))
})

test("a broker does not start on another broker's or another cluster's directory", async () => {
  await cluster.stop(3)
  await expect(cluster.done(startStray(2, 3, cluster.disks.get(3)!))).rejects.toThrow('belongs to node 3')
  const foreign = await MemoryBroker.start({ 'node.id': '3' })
  await foreign.stop()
  const peers = { 'peer.initial.brokers': 'h1:9192,h2:9192,h3:9192' }
  await expect(cluster.done(startStray(3, 3, foreign.fileSystem, peers))).rejects.toThrow(
    'belongs to cluster',
  )
})

test('cluster health lists exactly the leaderless partitions without a quorum', async () => {
  await cluster.createAndWrite(1, 'replicated', 3, 3)
  await cluster.createAndWrite(1, 'single', 3, 1)
  await cluster.stop(2, 3)
  await cluster.pass(2 * SESSION_MS)
  const { has_controller, leaderless, findings } = JSON.parse((await cli('cluster health --json')).out)
  expect(has_controller).toBe(false)
  expect(findings[0]).toMatchObject({ kind: 'no-controller', severity: 'error', broker_id: null })
  const topics = leaderless.map(({ topic }: { topic: string }) => topic).sort()
  expect(topics).toEqual(['replicated', 'replicated', 'replicated', 'single', 'single'])
})
