import { expect, onTestFinished, test } from 'vitest'
import { EmbeddedBroker } from '../../../src/embedded/embedded-broker.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { runCli } from '../../support/clients/run-cli.ts'
import { TransactionalClient } from '../../support/clients/transactional-client.ts'
import { WireClient } from '../../support/clients/wire-client.ts'
import { testDirectory } from '../../support/runtime/test-directory.ts'

test('a restore aborts an open transaction with its pending offsets, and fences the producer', async () => {
  const settings = { 'offsets.topic.num.partitions': '1', 'transaction.state.log.num.partitions': '1' }
  const source = await MemoryBroker.start({ ...settings, 'http.listener': '127.0.0.1:0' })
  onTestFinished(() => source.stop())
  const wire = await source.connect()
  await source.createTopic(wire, 't')
  const producer = new TransactionalClient(wire, 'copier')
  await producer.findCoordinators('group')
  await producer.init(undefined, { timeoutMs: 900_000 })
  for (const sequence of [0, 1]) {
    await producer.addPartitions({ t: [0] })
    await producer.write('t', sequence)
    await producer.addOffsets('group')
    await producer.commitOffset('group', 't', 10 + sequence)
    if (sequence === 0) await producer.end(true)
    await producer.settled()
  }
  expect(await producer.committedOffset('group', 't')).toBe('UNSTABLE_OFFSET_COMMIT')

  const directory = testDirectory()
  await runCli(source.port, `backup create ${directory}/backups --http ${new URL(source.httpUrl).host}`)
  await runCli(source.port, `backup restore ${directory}/backups --data ${directory}/data`)
  const restored = await EmbeddedBroker.start({ dataDirectory: `${directory}/data` })
  onTestFinished(() => restored.close())
  const client = new TransactionalClient(await WireClient.open(restored.port), 'copier')
  onTestFinished(() => client.wire.close())
  await client.settled()
  expect(await client.state()).toBe('CompleteAbort')
  expect(await client.committedOffset('group', 't')).toBe(10)
  expect(await client.fetchCommitted('t')).toMatchObject({
    lastStableOffset: 4,
    abortedTransactions: [{ producerId: producer.producerId, firstOffset: 2 }],
  })
  expect((await client.end(true, producer.producer)).error).toBe('PRODUCER_FENCED')
})
