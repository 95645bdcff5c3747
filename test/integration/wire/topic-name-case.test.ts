import { expect, it, onTestFinished } from 'vitest'
import { ERROR_CODES } from '../../../src/protocol/error-codes.ts'
import { MemoryFileSystem } from '../../../src/storage/files/memory-file-system.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { createTopics } from '../../support/clients/kafka-request-helpers.ts'
import { openAsLeader, openDirectory } from '../../support/fixtures/storage.ts'

function createDisk(ignoresCase: boolean): MemoryFileSystem {
  return Object.assign(new MemoryFileSystem(), { ignoresCase: async () => ignoresCase })
}

it.each([
  ['rejects', 'case-insensitive', true, ERROR_CODES.INVALID_TOPIC_EXCEPTION],
  ['accepts', 'case-sensitive', false, ERROR_CODES.NONE],
])('%s topic names that differ only in case on a %s disk', async (_result, _disk, ignoresCase, errorCode) => {
  const broker = await MemoryBroker.start({}, { fileSystem: createDisk(ignoresCase) })
  onTestFinished(() => broker.stop())
  const client = await broker.connect()
  await broker.createTopic(client, 'Orders')
  for (const names of [['orders'], ['a', 'A'], ['__Consumer_offsets'], ['__MILLRACE_metadata']])
    expect(await createTopics(client, names), names.join()).toBe(errorCode)
})

it('creates no partition in the directory of another until that one is deleted', async () => {
  const disk = createDisk(true)
  const first = await openDirectory(disk)
  const { topicId } = await openAsLeader(first)
  const upper = { topic: 'T', topicId, partition: 0, replicaId: '1', voters: ['1'] }
  await expect(first.createPartition(upper)).rejects.toThrow('differs only in case')
  await first.close()

  const reopened = await openDirectory(disk)
  const deletion = reopened.deletePartition(reopened.get('t', 0)!)
  await expect(reopened.createPartition(upper)).rejects.toThrow('differs only in case')
  await deletion
  await reopened.createPartition(upper)
  await reopened.close()
})
