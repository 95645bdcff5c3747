import { expect, it, onTestFinished, vi } from 'vitest'
import { PartitionRegistry } from '../../../src/broker/partition/partition-registry.ts'
import { ERROR_CODES } from '../../../src/protocol/error-codes.ts'
import { AdminApi } from '../../support/fixtures/admin-api.ts'

it('names no coordinator before it leads, also while another client is creating the offsets topic', async () => {
  const api = await AdminApi.start()
  onTestFinished(() => api.stop())
  const [first, second, third] = await Promise.all([api.kafka(), api.kafka(), api.kafka()])
  const connection = await second.anyConnection()
  const find = { keyType: 0, coordinatorKeys: ['g'] }
  const findAndFetch = async () => {
    await connection.request('FindCoordinator', find)
    return connection.request('OffsetFetch', { groupId: 'g', topics: null }, { versionMax: 7 })
  }
  let fetching: ReturnType<typeof findAndFetch> | undefined
  const { open } = PartitionRegistry.prototype
  const spy = vi.spyOn(PartitionRegistry.prototype, 'open').mockImplementationOnce(async function (
    this: PartitionRegistry,
    ...args
  ) {
    fetching = findAndFetch()
    // The second client needs fewer round trips than these, unless the broker lets it wait.
    for (let count = 0; count < 6; count++) await third.sendToAny('Metadata', { topics: [] })
    return open.apply(this, args)
  })
  onTestFinished(() => spy.mockRestore())
  await first.sendToAny('FindCoordinator', find)
  expect((await fetching!).errorCode).not.toBe(ERROR_CODES.NOT_COORDINATOR)
})
