import { expect, it, onTestFinished } from 'vitest'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { batchOf, createTopics, produce } from '../../support/clients/kafka-request-helpers.ts'
import { deferred } from '../../support/runtime/wait.ts'

it('applies a config change that arrives while the partition is being opened', async () => {
  const broker = await MemoryBroker.start()
  onTestFinished(() => broker.stop())
  const creator = await broker.connect()
  const admin = await broker.connect()
  const opening = deferred<void>()
  const disk = deferred<void>()
  broker.fileSystem.delay = async ({ path }) => {
    if (!path.startsWith('/data/orders-0')) return
    opening.resolve()
    await disk.promise
  }
  const created = createTopics(creator, ['orders'])
  await opening.promise
  const configs = [{ name: 'max.message.bytes', value: '100', configOperation: 0 }]
  const resources = [{ resourceType: 2, resourceName: 'orders', configs }]
  await admin.call('IncrementalAlterConfigs', 1, { resources, validateOnly: false })
  disk.resolve()
  expect(await created).toBe(0)
  expect((await produce(creator, 'orders', batchOf(['x'.repeat(200)]))).errorCode).toBe(10)
})
