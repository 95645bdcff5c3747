import { afterEach, beforeEach, expect, test } from 'vitest'
import { NetworkedCluster } from '../../support/brokers/networked-cluster.ts'
import { offsetAt } from '../../support/clients/kafka-request-helpers.ts'

let cluster: NetworkedCluster

beforeEach(() => {
  cluster = new NetworkedCluster()
})
afterEach(() => cluster.stop(...cluster.running.keys()))

/** Runs a single broker with one record in topic `t`, stops it, and deletes the files whose names match. */
async function loseFiles(pattern: RegExp): Promise<void> {
  await cluster.done(cluster.start(1, 1))
  await cluster.createAndWrite(1, 't', 1, 1)
  await cluster.stop(1)
  const disk = cluster.disks.get(1)!
  for (const name of await disk.list('/data')) if (pattern.test(name)) await disk.unlink(`/data/${name}`)
}

test('a broker whose metadata log was imported can restart after it has left the metadata quorum', async () => {
  await loseFiles(/^raft/)
  await cluster.form('----', [1, 2, 3])
  await cluster.stop(1)
  await cluster.eventually(async () => `${await cluster.voters(2)}` === '2,3,4')
  await cluster.pass(1000)
  await cluster.done(cluster.start(1, 1))
  expect(await cluster.write(1, 't')).toBe(1)
})

test('a single broker serves its partitions after losing both the journal and meta.properties', async () => {
  await loseFiles(/^raft|^meta\.properties$/)
  await cluster.done(cluster.start(1, 1))
  expect((await cluster.done(offsetAt(cluster.clientOf(1), 't', -1))).offset).toBe(1)
})
