import { afterEach, beforeEach, expect, test } from 'vitest'
import { logRepair } from '../../../src/cli/log/log-commands.ts'
import { ERROR_CODES } from '../../../src/protocol/error-codes.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { batchOf, fetchOne, offsetAt, produce } from '../../support/clients/kafka-request-helpers.ts'
import { FakeIo } from '../../support/fakes/fake-cli-io.ts'

const DIRECTORY = '/data/t-0'
let broker: MemoryBroker

/** The error code and base offset of a write to a topic. */
async function write(topic: string): Promise<number[]> {
  const { errorCode, baseOffset } = await produce(await broker.connect(), topic, batchOf(['value']))
  return [errorCode, baseOffset]
}

beforeEach(async () => {
  broker = await MemoryBroker.start({ 'peer.listener': '127.0.0.1:0' })
  for (const topic of ['t', 'u']) await broker.createTopic(await broker.connect(), topic)
  for (const topic of ['t', 't', 'u']) await write(topic)
})
afterEach(() => broker.stop())

const moveAway = (): Promise<void> =>
  broker.restartInPlace(() => broker.fileSystem.rename(DIRECTORY, '/saved'))

test('a partition without its directory returns errors until it is restored, and the others are served', async () => {
  await moveAway()
  await broker.restart()
  const client = await broker.connect()
  const responses = [
    await produce(client, 't', batchOf(['value'])),
    await fetchOne(client, 't', { fetchOffset: 0 }),
    await fetchOne(client, 't', { fetchOffset: 2 }),
    await offsetAt(client, 't', -1),
  ]
  expect(responses.map(({ errorCode }) => errorCode)).toEqual(Array(4).fill(ERROR_CODES.KAFKA_STORAGE_ERROR))
  expect(await write('u')).toEqual([0, 1])
  await broker.restartInPlace(() => broker.fileSystem.rename('/saved', DIRECTORY))
  expect(await write('t')).toEqual([0, 2])
})

test('a broker does not start with the directories of two topics swapped', async () => {
  const swap = async (): Promise<void> => {
    await broker.fileSystem.rename(DIRECTORY, '/saved')
    await broker.fileSystem.rename('/data/u-0', DIRECTORY)
    await broker.fileSystem.rename('/saved', '/data/u-0')
  }
  await expect(broker.restartInPlace(swap)).rejects.toThrow('the directory belongs to topic')
  await broker.restartInPlace(swap)
  expect(await write('t')).toEqual([0, 2])
})

test.each(['/data', DIRECTORY])(
  'log repair %s --accept-loss continues a missing partition at its next offset',
  async (path) => {
    await moveAway()
    await broker.restartInPlace(async () => {
      const io = new FakeIo()
      expect(
        await logRepair({ io, json: false, fileSystem: broker.fileSystem }, path, { acceptLoss: true }),
      ).toBe(1)
      expect(io.outText).toContain('would discard: records 0 to 1 of t [0]')
      expect(
        await logRepair({ io, json: false, fileSystem: broker.fileSystem }, path, {
          acceptLoss: true,
          yes: true,
        }),
      ).toBe(0)
    })
    expect(await write('t')).toEqual([0, 2])
  },
)

test('a topic with a missing partition can be deleted and created again', async () => {
  await moveAway()
  const client = await broker.connect()
  await client.call('DeleteTopics', 4, { topicNames: ['t'], topics: [], timeoutMs: 5000 })
  await broker.createTopic(client, 't')
  expect(await write('t')).toEqual([0, 0])
})

test('a single broker rebuilds its journal after the raft.* files are removed', async () => {
  const disk = broker.fileSystem
  await broker.restartInPlace(async () => {
    for (const name of await disk.list('/data'))
      if (name.startsWith('raft.')) await disk.unlink(`/data/${name}`)
  })
  expect([await write('t'), await write('u')]).toEqual([
    [0, 2],
    [0, 1],
  ])
})

test('a single broker does not start without its metadata log', async () => {
  const started = broker.restartInPlace(() =>
    broker.fileSystem.removeDirectory('/data/__millrace_metadata-0'),
  )
  await expect(started).rejects.toThrow('the only copy of the metadata log is damaged')
})
