import { afterEach, beforeEach, expect, test } from 'vitest'
import { METADATA_TOPIC } from '../../../src/broker/metadata/internal-topics.ts'
import { batchBytes } from '../../../src/protocol/record-batch.ts'
import { NetworkedCluster } from '../../support/brokers/networked-cluster.ts'
import { committedValues } from '../../support/clients/committed-values.ts'
import { batchOf, createTopics, fetchOne, produce } from '../../support/clients/kafka-request-helpers.ts'

const BROKERS = [1, 2, 3]
const FIRST_SEGMENT = '00000000000000000000.log'
const PATH = `/data/t-0/${FIRST_SEGMENT}`
const MAGIC_POSITION = 16

let cluster: NetworkedCluster
let leader: number

beforeEach(async () => {
  cluster = new NetworkedCluster()
  await cluster.form('---', BROKERS)
  await cluster.done(createTopics(cluster.clientOf(1), ['t'], {}, { replicationFactor: 3 }))
  for (let count = 0; count < 8; count++) leader = await cluster.write(1, 't')
  await cluster.pass(200)
})
afterEach(() => cluster.stop(...cluster.running.keys()))

/** Corrupts the header of a batch, given by its index in the file. */
function corrupt(id: number, index: number, path = PATH): void {
  const disk = cluster.disks.get(id)!
  let position = 0
  for (let count = 0; count < index; count++) position += batchBytes(disk.peek(path), position)
  disk.poke(path, position + MAGIC_POSITION, Buffer.of(0xff))
}

const start = (...ids: number[]) => cluster.done(Promise.all(ids.map((id) => cluster.start(id, id))))
const files = (path: string): string[] =>
  BROKERS.map((id) => cluster.disks.get(id)!.peek(path).toString('hex'))

async function countAt(id: number): Promise<number> {
  const { errorCode, records } = await fetchOne(cluster.clientOf(id), 't', {}, { rackId: 'any' })
  return errorCode === 0 ? committedValues(records as Buffer, null).length : -1
}

test('replicas that are all corrupt at different batches repair each other', async () => {
  await cluster.stop(...BROKERS)
  const before = files(PATH)
  // No replica can be repaired in one step.
  for (const id of BROKERS) for (const index of [id, id + 3]) corrupt(id, index)
  await start(...BROKERS)
  for (const id of BROKERS) await cluster.eventually(async () => (await countAt(id)) === 8)
  await cluster.write(1, 't')
  for (const [index, file] of files(PATH).entries()) expect(file).toContain(before[index])
})

test('if the same batch is corrupt on every replica, the other records stay on disk', async () => {
  await cluster.stop(...BROKERS)
  for (const id of BROKERS) corrupt(id, 3)
  const before = files(PATH)
  await start(...BROKERS)
  await cluster.pass(4000)
  expect(files(PATH)).toEqual(before)
})

test('a corrupt metadata log stays on disk until the metadata quorum has a leader', async () => {
  const path = `/data/${METADATA_TOPIC}-0/${FIRST_SEGMENT}`
  await cluster.stop(...BROKERS)
  corrupt(2, 1, path)
  const before = files(path)
  const started = cluster.start(2, 2)
  await cluster.pass(2000)
  expect(files(path)).toEqual(before)
  await start(1, 3)
  await cluster.done(started)
  await cluster.listsRunning(2)
})

test.each([
  ['header', MAGIC_POSITION],
  ['records', 70],
])(
  'metadata voters with corrupt %s are repaired from an intact voter that is behind',
  async (_part, position) => {
    await cluster.stop(3)
    await cluster.listsRunning(1)
    await cluster.createAndWrite(1, 'later', 1, 2)
    await cluster.stop(1, 2)
    for (const id of [1, 2])
      cluster.disks.get(id)!.poke(`/data/${METADATA_TOPIC}-0/${FIRST_SEGMENT}`, position, Buffer.of(0xff))
    await start(...BROKERS)
    await cluster.write(3, 'later')
    expect(cluster.failures).toEqual([])
  },
  30_000,
)

test('a follower that finds a corrupt batch during a truncation keeps running and is repaired', async () => {
  const others = BROKERS.filter((id) => id !== leader)
  const client = cluster.clientOf(leader)
  // Only the leader writes the next batch.
  const links = others.flatMap((id) => [[`h${leader}`, `h${id}`] as const, [`h${id}`, `h${leader}`] as const])
  for (const link of links) cluster.network.block(...link)
  expect((await cluster.done(produce(client, 't', batchOf(['uncommitted']), { acks: 1 }))).errorCode).toBe(0)
  await cluster.write(others[0]!, 't')
  corrupt(leader, 3)
  for (const link of links) cluster.network.unblock(...link)
  await cluster.eventually(async () => cluster.failures.length > 0 || (await countAt(leader)) === 9)
  expect(cluster.failures).toEqual([])
})
