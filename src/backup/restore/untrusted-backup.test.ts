import { gzipSync } from 'node:zlib'
import { expect, it } from 'vitest'
import { MemoryBackups } from '../../../test/support/fixtures/memory-backups.ts'
import { replicaOn } from '../../../test/support/fixtures/metadata-state-machine-fixture.ts'
import { openDirectory, TOPIC_ID } from '../../../test/support/fixtures/storage.ts'
import { uuidToString } from '../../base/uuid.ts'
import { METADATA_TOPIC, METADATA_TOPIC_ID } from '../../broker/metadata/internal-topics.ts'
import { metadataEventCodec } from '../../broker/metadata/metadata-codec.ts'
import { encodeBatch } from '../../protocol/records.ts'
import { MemoryFileSystem } from '../../storage/files/memory-file-system.ts'
import { DOCUMENT_BYTES_MAX } from '../repository/json-document.ts'
import {
  type BackupManifest,
  encodeManifest,
  type ManifestPartition,
  manifestKey,
} from '../repository/manifest.ts'
import { type PackRef, PackWriter, readExtents, sha256Hex } from '../repository/pack-file-writer.ts'
import { splitBatches } from './split-batches.ts'

/** The parts of a backup that an attacker replaces. All checksums are recomputed. */
interface Forgery {
  readonly head?: Partial<Record<keyof BackupManifest, unknown>>
  readonly partition?: Partial<Record<keyof ManifestPartition, unknown>>
  readonly pack?: Partial<Record<keyof PackRef, unknown>>
  readonly topic?: { readonly name?: string; readonly configs?: [string, string][] }
  readonly metadata?: Buffer
  readonly records?: Buffer
}

function batchWith(value: Buffer | null, baseOffset = 0, leaderEpoch = 1): Buffer {
  return encodeBatch({ baseOffset, leaderEpoch, records: [{ timestamp: 1, key: null, value }] })
}

async function restoreForged(forgery: Forgery): Promise<MemoryFileSystem> {
  const backups = new MemoryBackups()
  const range = {
    partition: 0,
    leaderEpoch: 1,
    startOffset: 0,
    endOffset: 1,
    packOrderMin: 1,
    lastEpoch: 1,
    lastChecksum: 0,
    isBehind: false,
    checksum: null,
  }
  const metadata = { topic: METADATA_TOPIC, topicId: uuidToString(METADATA_TOPIC_ID), ...range }
  const orders = { topic: 'orders', topicId: uuidToString(TOPIC_ID), ...range }
  const created = metadataEventCodec.encode({
    kind: 'topic-created',
    name: 'orders',
    id: TOPIC_ID,
    internal: false,
    replicaIds: [[replicaOn(1)]],
    configs: [],
    hasDefaultReplication: true,
    ...forgery.topic,
  })
  const packs: PackRef[] = []
  for (const [kind, partition, bytes] of [
    ['internal', metadata, forgery.metadata ?? batchWith(created.value)],
    ['plain', orders, forgery.records ?? batchWith(null)],
  ] as const) {
    const order = packs.length + 1
    const writer = new PackWriter(backups.store, (count) => Buffer.alloc(count, order), {
      kind,
      order,
      level: 0,
    })
    await writer.append(partition, { bytes, from: 0, to: 1 })
    packs.push(await writer.finish())
  }
  const backup = {
    sequence: 1,
    clusterId: 'cluster',
    repositoryId: 'repository',
    featureLevel: 1,
    takenAtMs: 1,
    partitionCount: 2,
    byteLength: 0,
    newBytes: 0,
    behindCount: 0,
    behind: [],
    sweep: { atMs: 1, spentBytes: [0, 0, 0] },
    partitions: [metadata, { ...orders, ...forgery.partition }],
    packs: [packs[0], { ...packs[1], ...forgery.pack }],
    ...forgery.head,
  }
  await backups.store.put(manifestKey(1), encodeManifest(backup as unknown as BackupManifest))
  return backups.restore()
}

const withLength = (length: number): Buffer => {
  const batch = batchWith(null)
  batch.writeInt32BE(length, 8)
  return batch
}

it('restores the backup that the forgeries start from', async () => {
  expect(await (await restoreForged({})).list('/data')).toContain('orders-0')
})

it.each<[string, Forgery]>([
  ['invalid topic name', { partition: { topic: '../outside' } }],
  ['a topic name is invalid', { topic: { name: '../outside' } }],
  ['is named other in the manifest', { partition: { topic: 'other' } }],
  ['has an invalid segment.bytes', { topic: { configs: [['segment.bytes', '-1']] } }],
  ['invalid topic ID', { partition: { topicId: 'x' } }],
  ['invalid partition number', { partition: { partition: '0/../../outside' } }],
  ['invalid partition number', { partition: { partition: -1 } }],
  ['invalid start offset', { partition: { startOffset: '../0' } }],
  ['invalid end offset', { partition: { endOffset: 2 ** 52 } }],
  ['invalid leader epoch', { partition: { leaderEpoch: 2 ** 31 - 1 } }],
  ['invalid pack name', { pack: { name: '../../etc/passwd' } }],
  ['invalid pack index size', { pack: { indexLength: 2 ** 32 } }],
  ['invalid pack size', { pack: { byteLength: -1 } }],
  ['invalid pack list', { head: { packs: null } }],
  ['invalid backup number', { head: { sequence: 2 } }],
  ['invalid creation time', { head: { takenAtMs: 9e15 } }],
  ['invalid partition name', { head: { behind: ['\x1b[2J'] } }],
  ['a record is invalid', { metadata: batchWith(Buffer.from([0xc1])) }],
  ['a record batch is invalid', { metadata: withLength(-12) }],
  ['a record batch is invalid', { records: withLength(2 ** 31 - 1) }],
  ['records are missing', { pack: { kind: 'compacted' } }],
  ['instead of 1', { records: batchWith(null, 2 ** 52) }],
  ['invalid leader epoch', { records: batchWith(null, 0, 2 ** 31 - 1) }],
])('rejects a forged backup (%#): %s', async (reason, forgery) => {
  await expect(restoreForged(forgery)).rejects.toMatchObject({
    kind: 'corrupt',
    message: expect.stringContaining(reason),
  })
})

const extent = (position: number, byteLength: number) => [
  ...[uuidToString(TOPIC_ID), 0, 0, 1],
  ...[position, byteLength, sha256Hex(Buffer.alloc(0)), 0],
]

it.each<[string, () => Buffer]>([
  ['extent size', () => gzipSync(JSON.stringify([extent(0, 11)]))],
  ['extent position', () => gzipSync(JSON.stringify([extent(0, 10), extent(0, 10)]))],
  ['content', () => gzipSync(Buffer.alloc(DOCUMENT_BYTES_MAX + 1, ' ').fill('[]', 0, 2), { level: 1 })],
])('rejects a pack index with an invalid %s', async (field, indexOf) => {
  const { store } = new MemoryBackups()
  const index = indexOf()
  await store.put('packs/a', Buffer.concat([Buffer.alloc(10), index]))
  const pack = {
    name: 'a',
    kind: 'plain' as const,
    order: 1,
    level: 0,
    byteLength: 10,
    indexLength: index.length,
  }
  await expect(readExtents(store, { ...pack, indexDigest: sha256Hex(index) })).rejects.toThrow(
    `invalid ${field}`,
  )
})

it('reassembles batches from pieces of any size', async () => {
  const batches = [batchWith(null), batchWith(Buffer.from('value'), 1), batchWith(null, 2)]
  const all = Buffer.concat(batches)
  for (let size = 1; size <= all.length; size++) {
    async function* pieces(): AsyncGenerator<Buffer> {
      for (let at = 0; at < all.length; at += size) yield all.subarray(at, at + size)
    }
    const found: string[] = []
    for await (const batch of splitBatches(pieces(), 'orders')) found.push(batch.toString('hex'))
    expect(found).toEqual(batches.map((batch) => batch.toString('hex')))
  }
})

it('never creates a partition outside the data directory', async () => {
  const directory = await openDirectory(new MemoryFileSystem())
  const partition = { topic: '../outside', topicId: TOPIC_ID, partition: 0, replicaId: '1', voters: ['1'] }
  await expect(directory.createPartition(partition)).rejects.toThrow('invalid partition name')
  await directory.close()
})
