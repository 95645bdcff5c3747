import { expect, it, onTestFinished, vi } from 'vitest'
import { TopicDeletions } from '../../../src/broker/metadata/topic-deletions.ts'
import { MemoryFileSystem } from '../../../src/storage/files/memory-file-system.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { batchOf, fetchOne, produce } from '../../support/clients/kafka-request-helpers.ts'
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
