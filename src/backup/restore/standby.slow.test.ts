import { expect, it, onTestFinished, vi } from 'vitest'
import { MemoryBroker } from '../../../test/support/brokers/memory-broker.ts'
import { batchOf, fetchOne, produce } from '../../../test/support/clients/kafka-request-helpers.ts'
import { TransactionalClient } from '../../../test/support/clients/transactional-client.ts'
import { seededRandom } from '../../../test/support/data/seeded-random.ts'
import { DirectorySource } from '../../../test/support/fakes/directory-backup-source.ts'
import { MemoryBackups } from '../../../test/support/fixtures/memory-backups.ts'
import { copyDirectory, MemoryStandby, restoredLogs } from '../../../test/support/fixtures/memory-standby.ts'
import { MemoryFileSystem } from '../../storage/files/memory-file-system.ts'
import { StoreError } from '../../storage/objects/object-store.ts'
import { manifestKey } from '../repository/manifest.ts'
import { PromotedError, readPromotion } from '../repository/promotion.ts'

const SEED = Number(process.env['MILLRACE_SEED'] ?? 1)
const SETTINGS = { 'offsets.topic.num.partitions': '1', 'transaction.state.log.num.partitions': '1' }

/** Starts a primary with one backup, and a standby that has applied it. */
async function startPrimary() {
  const broker = await MemoryBroker.start(SETTINGS)
  onTestFinished(() => broker.stop())
  const wire = await broker.connect()
  await broker.createTopic(wire, 'orders')
  const backups = new MemoryBackups()
  const writeAndBackUp = async (value: string) => {
    await produce(wire, 'orders', batchOf([value]))
    return backups.takeFrom(broker)
  }
  await writeAndBackUp('first')
  const standby = new MemoryStandby(backups.repository)
  await standby.catchUp()
  const prune = async () =>
    backups.repository.delete((await backups.repository.listHeaders()).slice(0, -1), () => true)
  const expectEqualToRestore = async () =>
    expect(await restoredLogs(standby.disk)).toEqual(await restoredLogs(await backups.restore()))
  return { broker, wire, backups, standby, writeAndBackUp, prune, expectEqualToRestore }
}

it('follows through pack merges and pruning, and a promotion reads only the new records', async () => {
  const { backups, standby, writeAndBackUp, prune, expectEqualToRestore } = await startPrimary()
  for (let index = 0; index < 20; index++) {
    await writeAndBackUp('x'.repeat(50_000))
    await prune()
    if (index % 3 === 1) await standby.catchUp()
  }
  const { packs } = await writeAndBackUp('last')
  expect(packs.some(({ level }) => level > 0)).toBe(true)
  const get = vi.spyOn(backups.store, 'get')
  const readPaths: string[] = []
  standby.disk.onOperation = ({ kind, path }) => {
    if (kind === 'read') readPaths.push(path)
    return null
  }
  await standby.promote()
  const plain = packs.filter(({ kind }) => kind === 'plain').map(({ name }) => `packs/${name}`)
  expect(plain.filter((key) => get.mock.calls.some(([read]) => read === key))).toEqual([plain.at(-1)])
  expect(readPaths.filter((path) => /orders.*\.log$/.test(path)).length).toBeLessThan(4)
  await expectEqualToRestore()
})

it('retries if the repository is unreachable, or a backup is pruned while it is read', async () => {
  const { backups, standby, writeAndBackUp, prune, expectEqualToRestore } = await startPrimary()
  const { store } = backups
  const get = store.get.bind(store)
  await writeAndBackUp('second')
  vi.spyOn(store, 'scan').mockImplementationOnce(() => {
    throw new StoreError('unavailable', 'no route')
  })
  let hasPruned = false
  vi.spyOn(store, 'get').mockImplementation(async (key, ...range) => {
    if (key.startsWith('packs/') && !hasPruned) {
      hasPruned = true
      for (let index = 0; index < 16; index++) await writeAndBackUp('more')
      await prune()
    }
    return get(key, ...range)
  })
  const polls: unknown[] = []
  await standby.follow((applied, error) => polls.push(error?.kind ?? applied?.sequence) === 3)
  expect(polls).toEqual(['unavailable', 'missing', 18])
  await standby.promote()
  await expectEqualToRestore()
})

it('copies a partition again after the primary was rolled back to other records at the same offsets', async () => {
  const { broker, backups, standby, expectEqualToRestore } = await startPrimary()
  await broker.stop()
  for (const value of ['discarded', 'current']) {
    const copy = await MemoryBroker.start(SETTINGS, {
      fileSystem: await copyDirectory(broker.fileSystem, '/data'),
    })
    await produce(await copy.connect(), 'orders', batchOf([value]))
    await backups.takeFrom(copy)
    await copy.stop()
    await standby.catchUp()
  }
  await standby.promote()
  await expectEqualToRestore()
})

it('finishes a promotion after a power failure at any point, also of a partial backup', async () => {
  const { broker, wire, backups, standby } = await startPrimary()
  const writer = new TransactionalClient(wire, 'writer')
  await writer.findCoordinators('readers')
  await writer.init()
  await writer.addPartitions({ orders: [0] })
  const producer = { ...writer.producer, baseSequence: 0, isTransactional: true }
  await produce(wire, 'orders', batchOf(['open'], producer), { transactionalId: 'writer' })
  await backups.takeFrom(broker)
  await broker.stop()
  const source = await DirectorySource.open(broker.fileSystem)
  source.leaderless.add('orders-0')
  await backups.take(source, true)
  await source.close()
  const random = seededRandom(SEED)
  const expected = await restoredLogs(await backups.restore())
  for (
    let operationCount = 0, hasCrashed = true;
    hasCrashed;
    operationCount += 1 + Math.floor(random() * 10)
  ) {
    await backups.store.delete('promoted')
    const copy = await standby.copy()
    hasCrashed = await copy.crashDuring(() => copy.promote(), operationCount, random)
    await copy.promote()
    expect(await restoredLogs(copy.disk)).toEqual(expected)
    if (hasCrashed && random() > 0.15) continue
    const promoted = await MemoryBroker.start(SETTINGS, { fileSystem: copy.disk })
    expect(promoted.broker.clusterId).toBe((await readPromotion(backups.store))!.newClusterId)
    const fetched = await fetchOne(
      await promoted.connect(),
      'orders',
      { fetchOffset: 0 },
      { isolationLevel: 1 },
    )
    expect(fetched.abortedTransactions).toHaveLength(1)
    await promoted.stop()
  }
}, 60_000)

it('only one of two promotions wins, even of two copies of a standby, and the loser stays a standby', async () => {
  const { backups, standby } = await startPrimary()
  const both = [standby, await standby.copy()]
  const outcomes = await Promise.allSettled(both.map((one) => one.promote()))
  expect(outcomes.map(({ status }) => status).sort()).toEqual(['fulfilled', 'rejected'])
  const [winner, loser] = outcomes[0]!.status === 'fulfilled' ? both : both.reverse()
  expect(await winner!.promote()).toBeNull()
  await expect(loser!.promote()).rejects.toThrow(PromotedError)
  await expect(loser!.catchUp()).rejects.toThrow(PromotedError)
  await expect(new MemoryStandby(backups.repository).catchUp()).rejects.toThrow(PromotedError)
  for (const settings of [{}, { 'peer.listener': '127.0.0.1:0', 'peer.join': '127.0.0.1:1' }])
    await expect(MemoryBroker.start(settings, { fileSystem: loser!.disk })).rejects.toThrow(
      'this is a standby',
    )
})

it('a promotion stops the running follower, and a drill leaves the primary alone', async () => {
  const { standby, writeAndBackUp } = await startPrimary()
  const drill = await standby.copy()
  const drilled = await drill.promote(true)
  await expect(drill.promote()).rejects.toThrow('used for a drill')
  await writeAndBackUp('after the drill')
  let promotion: ReturnType<MemoryStandby['promote']> | undefined
  const outcome = await standby.follow(() => {
    promotion ??= standby.promote()
    return false
  })
  expect(outcome).toBe('promoted')
  expect(await promotion).toMatchObject({ backup: { sequence: 2 }, isFinal: false })
  expect((await promotion)!.term).toBeGreaterThan(drilled!.term)
  await expect(writeAndBackUp('too late')).rejects.toThrow(PromotedError)
})

it('a backup that is committed during a promotion fails, unless the promotion has it', async () => {
  const { backups, standby, writeAndBackUp } = await startPrimary()
  const commit = backups.repository.commit.bind(backups.repository)
  vi.spyOn(backups.repository, 'commit').mockImplementation(async (backup) => {
    expect(await standby.promote()).toMatchObject({ backup: { sequence: 1 } })
    await commit(backup)
  })
  await expect(writeAndBackUp('racing')).rejects.toThrow(PromotedError)
})

it('rejects another repository, an older copy and a directory that is no standby, and changes nothing', async () => {
  const { broker, backups, standby, writeAndBackUp, expectEqualToRestore } = await startPrimary()
  const other = new MemoryBackups()
  await other.takeFrom(broker)
  const stray = new MemoryStandby(other.repository, standby.disk)
  await expect(stray.catchUp()).rejects.toThrow('is not the repository that this standby')
  await expect(stray.promote()).rejects.toThrow('is not the repository that this standby')
  await expect(new MemoryStandby(other.repository, broker.fileSystem).catchUp()).rejects.toThrow('not empty')
  await expect(new MemoryStandby(other.repository, broker.fileSystem).promote()).rejects.toThrow(
    'not a standby',
  )
  expect(await readPromotion(other.store)).toBeNull()
  const disk = new MemoryFileSystem()
  await expect(new MemoryStandby(new MemoryBackups().repository, disk).catchUp()).rejects.toThrow(
    'no backup found',
  )
  expect(await disk.stat('/data')).toBeNull()
  await expect(backups.restore(undefined, standby.disk)).rejects.toThrow('this is a standby')
  await writeAndBackUp('second')
  await standby.catchUp()
  const manifest = await backups.store.get(manifestKey(2), 0, 1_000_000)
  await backups.store.delete(manifestKey(2))
  await expect(standby.promote()).rejects.toThrow('has applied backup 2')
  await backups.store.put(manifestKey(2), manifest)
  await standby.promote()
  await expectEqualToRestore()
})

it('a corrupt pack leaves no record in the standby', async () => {
  const { backups, standby, writeAndBackUp, expectEqualToRestore } = await startPrimary()
  const key = `packs/${(await writeAndBackUp('second')).packs.at(-1)!.name}`
  const get = backups.store.get.bind(backups.store)
  const spy = vi.spyOn(backups.store, 'get').mockImplementation(async (name, position, length) => {
    const bytes = await get(name, position, length)
    // The leader epoch is outside the batch's CRC.
    if (name === key && position === 0) bytes[15]! += 1
    return bytes
  })
  await expect(standby.catchUp()).rejects.toThrow('checksum mismatch')
  spy.mockRestore()
  await standby.promote()
  await expectEqualToRestore()
})
