import { randomBytes } from 'node:crypto'
import { expect, it, vi } from 'vitest'
import { testDirectory } from '../../../test/support/runtime/test-directory.ts'
import { systemEnvironment } from '../../base/environment.ts'
import { uuidFromRandom, uuidToString } from '../../base/uuid.ts'
import { encodeBatch } from '../../protocol/records.ts'
import { openObjectStore } from '../../storage/objects/open-store.ts'
import type { BackupManifest, ManifestPartition } from './manifest.ts'
import { PackRewriter } from './pack-file-compaction.ts'
import { type PackRef, PackWriter } from './pack-file-writer.ts'

it('merges a few packs with large reads, because a backup waits for each round trip', async () => {
  const store = await openObjectStore(testDirectory(), {}, systemEnvironment)
  const ref = { topicId: uuidToString(uuidFromRandom(randomBytes(16))), partition: 0 }
  const records = [{ timestamp: 1, key: null, value: Buffer.alloc(4_000_000) }]
  const packs: PackRef[] = []
  for (let order = 0; order < 3; order++) {
    const writer = new PackWriter(store, randomBytes, { kind: 'plain', order, level: 0 })
    const bytes = encodeBatch({ baseOffset: order, leaderEpoch: 0, records })
    await writer.append(ref, { bytes, from: order, to: order + 1 })
    packs.push(await writer.finish())
  }
  const get = vi.spyOn(store, 'get')
  const partition = { ...ref, startOffset: 0, packOrderMin: 0 } as ManifestPartition
  const [merged] = await new PackRewriter(store, randomBytes, [partition]).rewrite(packs, 1)
  expect(merged!.byteLength).toBe(3 * packs[0]!.byteLength)
  // One read for the index of each pack, and one for its records.
  expect(get).toHaveBeenCalledTimes(6)
})

it('does not delay a backup with a merge of packs that are already large', async () => {
  const store = await openObjectStore(testDirectory(), {}, systemEnvironment)
  const packs = [0, 1, 2, 3].map(
    (order) => ({ name: `${order}`, kind: 'plain', order, level: 0, byteLength: 50e6 }) as PackRef,
  )
  const previous = { partitions: [], sweep: { atMs: 0, spentBytes: [0, 0, 0] } } as unknown as BackupManifest
  expect((await new PackRewriter(store, randomBytes, []).maintain(packs, previous, 0)).packs).toEqual(packs)
})
