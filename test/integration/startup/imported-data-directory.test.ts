import { expect, it, onTestFinished, vi } from 'vitest'
import type { Uuid } from '../../../src/base/uuid.ts'
import { TopicDeletions } from '../../../src/broker/metadata/topic-deletions.ts'
import { encodeBatch } from '../../../src/protocol/records.ts'
import { encodeVersioned } from '../../../src/protocol/version-prefix.ts'
import type { Writer } from '../../../src/protocol/writer.ts'
import { MemoryFileSystem } from '../../../src/storage/files/memory-file-system.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { batchOf, fetchOne, produce } from '../../support/clients/kafka-request-helpers.ts'
import { ShareStateFixture } from '../../support/fixtures/share-state-fixture.ts'
import { settled } from '../../support/runtime/wait.ts'

/** Builds a data directory like one copied from Kafka: the logs of topic `a`, without cluster metadata. */
async function copiedDirectory(partitions: number): Promise<MemoryFileSystem> {
  const broker = await MemoryBroker.start()
  const client = await broker.connect()
  await broker.createTopic(client, 'a', {}, partitions)
  for (let partition = 0; partition < partitions; partition++)
    await produce(client, 'a', batchOf([`record ${partition}`]), { index: partition })
  await broker.stop()
  const copy = new MemoryFileSystem()
  for (let partition = 0; partition < partitions; partition++)
    for (const name of ['partition.metadata', '00000000000000000000.log']) {
      const path = `/data/a-${partition}/${name}`
      copy.poke(path, 0, broker.fileSystem.peek(path))
    }
  return copy
}

it('a copied data directory is imported even if the broker was killed during its first start', async () => {
  const copy = await copiedDirectory(2)
  // A copied log must not be mistaken for a topic whose deletion the metadata no longer lists.
  const isComplete = vi.spyOn(TopicDeletions.prototype, 'isComplete', 'get').mockReturnValue(false)
  onTestFinished(() => isComplete.mockRestore())
  copy.delay = ({ kind, path }) =>
    kind === 'write' && path.startsWith('/data/__millrace_metadata-0/')
      ? new Promise(() => {})
      : Promise.resolve()
  void MemoryBroker.start({}, { fileSystem: copy })
  for (let turn = 0; turn < 20; turn++) await settled()
  const broker = await MemoryBroker.start({}, { fileSystem: copy.kill() })
  const client = await broker.connect()
  for (const partition of [0, 1])
    expect((await fetchOne(client, 'a', { fetchOffset: 0 }, { index: partition })).highWatermark).toBe(1)
  await broker.stop()
})

type KafkaRange = readonly [first: number, last: number, state: number, deliveryCount: number]

/** Encodes a record of Kafka's `__share_group_state`. Without `startOffset`, it is a tombstone. */
function shareRecord(
  type: 'snapshot' | 'update',
  groupId: string,
  topicId: Uuid,
  startOffset?: number,
  ...ranges: KafkaRange[]
) {
  const isSnapshot = type === 'snapshot'
  const encode = (prefix: number, write: (writer: Writer) => void) =>
    Buffer.from(encodeVersioned(write, prefix, null))
  const key = encode(isSnapshot ? 0 : 1, (writer) => {
    writer.string(groupId, false)
    writer.uuid(topicId)
    writer.int32(0)
  })
  if (startOffset === undefined) return { timestamp: 0, key, value: null }
  const value = encode(0, (writer) => {
    writer.int32Array(isSnapshot ? [0, 1, 0] : [0, 0])
    writer.int64Array(isSnapshot ? [startOffset, 0, 0] : [startOffset])
    writer.arrayCount(ranges.length, true)
    for (const [first, last, state, count] of ranges) {
      writer.int64Array([first, last])
      writer.int8(state)
      writer.int16(count)
      writer.unsignedVarint(0)
    }
    writer.unsignedVarint(0)
  })
  return { timestamp: 0, key, value }
}

async function importShareState(
  queue: ShareStateFixture,
  records: Parameters<typeof encodeBatch>[0]['records'],
) {
  const disk = await queue.stop()
  const folder = '/data/__share_group_state-0'
  disk.poke(`${folder}/partition.metadata`, 0, Buffer.from('version: 0\ntopic_id: c2hhcmUtc3RhdGUtdG9waQ'))
  disk.poke(`${folder}/00000000000000000000.log`, 0, encodeBatch({ records, leaderEpoch: 0 }))
  return ShareStateFixture.start(disk)
}

it("imports the acknowledgements and delivery counts of Kafka's share groups, only once", async () => {
  let queue = await ShareStateFixture.start()
  await queue.produce([...'abcdefgh'])
  const { topicId } = queue
  const records = [
    shareRecord('update', 'g', topicId, 0, [7, 7, 2, 1]),
    shareRecord('snapshot', 'g', topicId, 1, [1, 3, 0, 2]),
    shareRecord('update', 'g', topicId, -1, [4, 5, 4, 1], [1, 2, 2, 3]),
    shareRecord('snapshot', 'g', 'a-topic-not-here' as Uuid, 1),
    shareRecord('snapshot', 'deleted', topicId, 1),
    shareRecord('snapshot', 'deleted', topicId),
    { timestamp: 0, key: Buffer.from([0, 9]), value: null },
  ]
  queue = await importShareState(queue, records)
  const log = queue.cluster.members[0]!.lines.join()
  expect(log).toMatch(/skipped unreadable records.*dropped the offsets/s)
  expect(log.match(/imported a share group/g)).toHaveLength(1)
  expect([await queue.offsets(), await queue.fetch()]).toEqual([[[3, 3]], ['3-3#3', '6-7#1']])
  await queue.reset(0)
  await queue.call('DeleteGroups', 2, { groupsNames: ['g'] })
  expect(await (await queue.crash()).offsets()).toEqual([])
})

it('discards share state beyond the end of an imported log, and reports dropped dead letters', async () => {
  let queue = await ShareStateFixture.start()
  await queue.produce(['a', 'b'])
  queue = await importShareState(queue, [
    shareRecord('snapshot', 'g', queue.topicId, 0, [0, 0, 3, 1], [1, 5, 2, 1]),
  ])
  await queue.produce(['c', 'd'])
  expect(await queue.fetch()).toEqual(['2-3#1'])
  expect(queue.cluster.members[0]!.lines.join()).toContain('drop its pending dead letters')
})
