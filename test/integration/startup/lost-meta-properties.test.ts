import { expect, it } from 'vitest'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { batchOf, produce } from '../../support/clients/kafka-request-helpers.ts'

/** Returns a disk with one record and no meta.properties. */
async function withoutMeta(settings: Readonly<Record<string, string>>): Promise<MemoryBroker['fileSystem']> {
  const broker = await MemoryBroker.start(settings)
  const client = await broker.connect()
  await broker.createTopic(client, 't')
  expect((await produce(client, 't', batchOf(['kept']))).errorCode).toBe(0)
  await broker.stop()
  const fileSystem = broker.fileSystem.kill()
  await fileSystem.unlink('/data/meta.properties')
  return fileSystem
}

it.each(['none', '127.0.0.1:0'])(
  'a broker whose meta.properties is lost keeps its records (peers: %s)',
  async (peer) => {
    const settings = { 'peer.listener': peer }
    const restarted = await MemoryBroker.start(settings, { fileSystem: await withoutMeta(settings) })
    expect(restarted.fileSystem.peek('/data/t-0/00000000000000000000.log').toString('latin1')).toContain(
      'kept',
    )
    await restarted.stop()
  },
)

it('a broker without meta.properties rejects logs that belong to another node ID', async () => {
  const fileSystem = await withoutMeta({ 'node.id': '5' })
  await expect(MemoryBroker.start({ 'node.id': '6' }, { fileSystem })).rejects.toThrow('belong to node 5')
})
