import { describe, expect, it } from 'vitest'
import { yieldingEnvironment } from '../../../test/support/fakes/yielding-environment.ts'
import { openAsLeader, openDirectory } from '../../../test/support/fixtures/storage.ts'
import { TimeSlice } from '../../base/time-slice.ts'
import { stampBatch } from '../../protocol/record-batch.ts'
import { encodeBatch } from '../../protocol/records.ts'
import { readFileIfExists, writeFully } from '../../storage/files/file-system.ts'
import { MemoryFileSystem } from '../../storage/files/memory-file-system.ts'
import type { ProducerStateManager } from '../../storage/producers/producer-state-manager.ts'
import { createProducerHooks } from './producer-state-log-hooks.ts'

const CONFIG = { segmentBytesMax: 500, indexIntervalBytes: 100 }
const NAME_BYTES = 20

/** Returns a file system with a closed log `t-0` that has `count` batches from producer 7. */
async function diskWithBatches(count: number, isTransactional: boolean): Promise<MemoryFileSystem> {
  const { producers, hooks } = createProducerHooks()
  const fileSystem = new MemoryFileSystem()
  const directory = await openDirectory(fileSystem, { config: CONFIG, hooksOf: () => hooks })
  const log = await openAsLeader(directory)
  for (let sequence = 0; sequence < count; sequence++) {
    const records = [{ timestamp: 1_700_000_000_000, key: null, value: Buffer.alloc(20_000) }]
    const batch = encodeBatch({
      producerId: 7,
      producerEpoch: 0,
      baseSequence: sequence,
      isTransactional,
      records,
    })
    stampBatch(batch, 0, log.endOffset, log.marks.last().term)
    log.append(batch)
    producers.append(batch, 0)
  }
  await directory.close()
  return fileSystem
}

function snapshotPath(offset: number): string {
  return `/data/t-0/${String(offset).padStart(NAME_BYTES, '0')}.snapshot`
}

async function recoverProducers(fileSystem: MemoryFileSystem): Promise<ProducerStateManager> {
  const { producers, hooks } = createProducerHooks()
  await openDirectory(fileSystem, { config: CONFIG, hooksOf: () => hooks })
  return producers
}

async function write(fileSystem: MemoryFileSystem, path: string, bytes: Buffer | null): Promise<void> {
  const file = await fileSystem.open(path, 'create')
  await writeFully(file, [bytes!], 0)
  await file.sync()
}

describe('producer state recovery', () => {
  it.each([false, true])(
    'rebuilds the state from batches if the snapshot is ahead of the log (transactional: %s)',
    async (isTransactional) => {
      const longer = (await diskWithBatches(12, isTransactional)).kill()
      const fileSystem = (await diskWithBatches(5, isTransactional)).kill()
      await fileSystem.unlink(snapshotPath(5))
      await write(fileSystem, snapshotPath(5), await readFileIfExists(longer, snapshotPath(12)))
      const producers = await recoverProducers(fileSystem)
      expect([...producers.entries()]).toMatchObject([{ producerId: 7, lastSequence: 4, lastOffset: 4 }])
      expect(producers.firstUnstableOffset(5)).toBe(isTransactional ? 0 : null)
    },
  )

  it('restores an empty state synchronously if there is no snapshot', () => {
    const { producers, hooks } = createProducerHooks()
    expect(hooks.restore(null, 0, new TimeSlice(yieldingEnvironment()))).toBe(true)
    expect(producers.count).toBe(0)
  })
})
