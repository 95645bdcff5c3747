import { expect, it, onTestFinished } from 'vitest'
import { batchOf, createTopics, fetchOne, produce } from '../../../test/support/data-requests.ts'
import { DirectorySource } from '../../../test/support/directory-source.ts'
import { MemoryBackups } from '../../../test/support/memory-backups.ts'
import { MemoryBroker } from '../../../test/support/memory-broker.ts'
import { MemoryCluster } from '../../../test/support/memory-cluster.ts'
import { sayTo } from '../../../test/support/say.ts'
import type { WireClient } from '../../../test/support/wire-client.ts'
import { locks } from '../../extensions/locks/system.ts'
import { defaultInitProducerIdRequest } from '../../protocol/generated/index.ts'

async function restoredFrom(broker: MemoryBroker, hasLocks = false): Promise<MemoryBroker> {
  await broker.stop()
  const backups = new MemoryBackups()
  const source = await DirectorySource.open(broker.fileSystem)
  await backups.take(source)
  await source.close()
  const copy = await MemoryBroker.start(hasLocks ? { 'http.listener': '127.0.0.1:0' } : {}, {
    fileSystem: await backups.restore(),
    systems: hasLocks ? [locks.another()] : [],
  })
  onTestFinished(() => copy.stop())
  return copy
}

it('a restored cluster has the levels that were finalised', async () => {
  const broker = await MemoryBroker.start()
  const before = await sayTo(broker.port, 'cluster features --json')
  const copy = await restoredFrom(broker)
  expect((await sayTo(copy.port, 'cluster features --json')).lines).toEqual(before.lines)
})

it('a restored cluster gives no producer id that the old one gave after the backup', async () => {
  const newProducer = async (client: WireClient) => {
    const request = { ...defaultInitProducerIdRequest(), transactionalId: null }
    const { producerId, producerEpoch } = await client.call('InitProducerId', 4, request)
    return { producerId: Number(producerId), producerEpoch, baseSequence: 0 }
  }
  const broker = await MemoryBroker.start()
  await broker.createTopic(await broker.connect(), 'orders')
  const copy = await restoredFrom(broker)
  await broker.restart()
  const survivor = await newProducer(await broker.connect())
  await broker.stop()
  const client = await copy.connect()
  const fresh = await newProducer(client)
  expect(await produce(client, 'orders', batchOf(['of the survivor'], survivor))).toMatchObject({
    errorCode: 0,
  })
  expect(await produce(client, 'orders', batchOf(['of the new one'], fresh))).toMatchObject({ errorCode: 0 })
  const { records } = await fetchOne(client, 'orders', { fetchOffset: 0 })
  expect(records!.includes('of the new one')).toBe(true)
})

it('a restored broker has no duty of the old one of its number', async () => {
  const cluster = await MemoryCluster.start()
  const { broker } = cluster.members[0]!
  await cluster.createTopic('t')
  const said = await cluster.done(sayTo(broker.port, 'broker maintenance 1'))
  expect(said).toMatchObject({ exitCode: 0 })
  await cluster.stop()
  const copy = await restoredFrom(broker)
  expect(await createTopics(await copy.connect(), ['more'])).toBe(0)
  expect((await sayTo(copy.port, 'broker list --json')).lines.join()).not.toContain('maintenance')
})

it('a lock of a restored cluster has a token that is larger than any that it had', async () => {
  const tokenAt = async ({ httpUrl }: MemoryBroker) => {
    const url = `${httpUrl}/v1/locks/report`
    const headers = { 'content-type': 'application/json' }
    const answer = await fetch(url, { method: 'PUT', headers, body: '{"owner":"ann"}' })
    const { token } = (await answer.json()) as { token: number }
    await fetch(`${url}?token=${token}`, { method: 'DELETE' })
    return token
  }
  const broker = await MemoryBroker.hosting(locks.another())
  await tokenAt(broker)
  const copy = await restoredFrom(broker, true)
  const old = await MemoryBroker.start(
    { 'http.listener': '127.0.0.1:0' },
    { fileSystem: broker.fileSystem, systems: [locks.another()] },
  )
  await tokenAt(old)
  const last = await tokenAt(old)
  await old.stop()
  expect(await tokenAt(copy)).toBeGreaterThan(last)
})
