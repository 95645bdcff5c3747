import { expect, it } from 'vitest'
import { FaultyStore } from '../../../test/support/fakes/faulty-store.ts'
import { systemEnvironment } from '../../base/environment.ts'
import { encodeBatch } from '../../protocol/records.ts'
import { BLOCK_BYTES, ObjectEncoder, readHeader } from './archive-object.ts'
import { ArchiveStore } from './archive-store.ts'
import { BlockCache, untilLoaded } from './block-cache.ts'
import { DownloadThrottle } from './download-throttle.ts'

it.each([null, Buffer.alloc(32)])('downloads blocks into the memory of evicted ones (%#)', async (key) => {
  const store = new ArchiveStore(new FaultyStore(), key, systemEnvironment, () => 'c')
  await store.identify(null)
  const batch = encodeBatch({
    records: [{ timestamp: 1, key: null, value: Buffer.alloc(BLOCK_BYTES, 'abc') }],
  })
  const encoder = new ObjectEncoder()
  encoder.add({ batches: [batch], aborted: [], endOffset: 1, maxTimestamp: 1 })
  await store.putIfAbsent('c/1', encoder.finish('c/1', 0, 1, 1))
  const [stored] = (await readHeader(store, { key: 'c/1', firstOffset: 0 })).blocks
  const cache = new BlockCache(
    store,
    systemEnvironment,
    new DownloadThrottle(systemEnvironment, () => null),
    { versionOf: () => 0, recordsOf: () => null },
  )
  const memories = new Set<ArrayBufferLike>()
  for (let count = 1; count <= 9; count++) {
    // Another first offset makes the same bytes another block for the cache.
    const entry = { ...stored!, firstOffset: -count }
    const { bytes } = await untilLoaded(() => cache.block('c/1', entry, 'reader'))
    expect(bytes.equals(batch)).toBe(true)
    memories.add(bytes.buffer)
    cache.finish('c/1', entry)
  }
  expect(memories.size).toBe(4)
})
