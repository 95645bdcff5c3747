import { expect, it } from 'vitest'
import { batchLeaderEpoch } from '../../../src/protocol/record-batch.ts'
import { fetchOne, offsetAt } from '../../support/clients/kafka-request-helpers.ts'
import { OUTAGE } from '../../support/fakes/faulty-store.ts'
import { ArchiveFixture, OFFSETS } from '../../support/fixtures/archive-fixture.ts'
import { MemoryBackups } from '../../support/fixtures/memory-backups.ts'
import { takeDiskSnapshot as restart } from '../../support/fixtures/rollback.ts'

/** Archives two records in each of three leader epochs, and resolves to the epoch of each record. */
async function archiveEpochs(fixture: ArchiveFixture): Promise<number[]> {
  await fixture.createTopic()
  const epochs: number[] = []
  for (let count = 0; count < 3; count++) {
    await fixture.archive('a', 'b')
    const { client } = await fixture.leader()
    const { records } = await fixture.cluster.done(
      fetchOne(client, 't', { fetchOffset: 2 * count }, { maxWaitMs: 1_000, minBytes: 1 }),
    )
    epochs.push(batchLeaderEpoch(records!, 0), batchLeaderEpoch(records!, 0))
    await restart(fixture)
  }
  expect(new Set(epochs).size).toBe(3)
  return epochs
}

async function list(fixture: ArchiveFixture, timestamp: number) {
  const { offset, leaderEpoch } = await offsetAt((await fixture.leader()).client, 't', timestamp, {
    version: 11,
  })
  return [offset, leaderEpoch]
}

async function endOf(fixture: ArchiveFixture, leaderEpoch: number) {
  const partitions = [{ partition: 0, currentLeaderEpoch: -1, leaderEpoch }]
  const request = { replicaId: -1, topics: [{ topic: 't', partitions }] }
  const { topics } = await (await fixture.leader()).client.call('OffsetForLeaderEpoch', 4, request)
  return [topics[0]!.partitions[0]!.endOffset, topics[0]!.partitions[0]!.leaderEpoch]
}

it('returns the leader epochs of archived records, for the earliest offset also during an outage', async () => {
  const fixture = await ArchiveFixture.start()
  const epochs = await archiveEpochs(fixture)
  await fixture.eventually(() => list(fixture, OFFSETS.earliest), [0, epochs[0]])
  await fixture.eventually(() => list(fixture, OFFSETS.tiered), [5, epochs[5]])
  await fixture.eventually(() => list(fixture, OFFSETS.maxTimestamp), [4, epochs[4]])
  await fixture.eventually(() => list(fixture, 0), [0, epochs[0]])
  for (const offset of [0, 2, 4])
    await fixture.eventually(() => endOf(fixture, epochs[offset]!), [offset + 2, epochs[offset]])
  fixture.store.fault = OUTAGE
  await fixture.deleteRecords(3)
  await fixture.eventually(() => list(fixture, OFFSETS.earliest), [3, epochs[3]])
  await fixture.eventually(() => endOf(fixture, epochs[0]!), [3, epochs[0]])
})

it('keeps them after a restore, and in a new folder', async () => {
  const original = await ArchiveFixture.start()
  const epochs = await archiveEpochs(original)
  const backups = new MemoryBackups()
  await original.cluster.done(backups.takeFrom(original.running[0]!.broker))
  const restored = await ArchiveFixture.start(0, {}, original.store)
  restored.cluster.environment.advance(120_000)
  await restored.join({}, await backups.restore())
  await restored.archive('c')
  await restored.eventually(() => list(restored, OFFSETS.earliest), [0, epochs[0]])
  await restored.eventually(() => endOf(restored, epochs[2]!), [4, epochs[2]])
})
