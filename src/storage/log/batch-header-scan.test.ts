import { expect, it } from 'vitest'
import { batchBytes, batchIsControl, isBatchCrcValid } from '../../protocol/record-batch.ts'
import { encodeBatch } from '../../protocol/records.ts'
import { writeFully } from '../files/file-system.ts'
import { MemoryFileSystem } from '../files/memory-file-system.ts'
import { walkBatches, walkHeadersAndMarkers } from './batch-header-scan.ts'

const PATH = '/log'

/** Writes a file with one batch per value size. A size of -1 writes a control batch. */
async function fileOf(sizes: readonly number[]) {
  const fileSystem = new MemoryFileSystem()
  const file = await fileSystem.open(PATH, 'create')
  const batches = sizes.map((size) =>
    encodeBatch({
      isControl: size < 0,
      producerId: 7,
      producerEpoch: 0,
      isTransactional: true,
      records: [{ timestamp: 1, key: null, value: Buffer.alloc(Math.max(0, size), 1) }],
    }),
  )
  await writeFully(file, batches, 0)
  let readBytes = 0
  const counting = Object.assign(Object.create(file) as typeof file, {
    read: async (target: Buffer, position: number) => {
      const count = await file.read(target, position)
      readBytes += count
      return count
    },
  })
  return { file: counting, byteLength: await file.byteLength(), readBytes: () => readBytes }
}

async function runWalk(walk: typeof walkBatches, sizes: readonly number[]) {
  const { file, byteLength, readBytes } = await fileOf(sizes)
  const seen: number[] = []
  let intactControlCount = 0
  const end = await walk(file, PATH, 0, byteLength, (buffer, position, filePosition) => {
    seen.push(filePosition, batchBytes(buffer, position))
    if (batchIsControl(buffer, position) && isBatchCrcValid(buffer, position)) intactControlCount++
    return true
  })
  expect(end).toBe(byteLength)
  return { seen, intactControlCount, readBytes: readBytes(), byteLength }
}

// Control batches fall on and around the read chunk boundaries at 4 KiB and 256 KiB.
const BATCH_SIZE_CASES: readonly (readonly number[])[] = [
  [10, -1, 10, -1],
  Array.from({ length: 4000 }, (_, index) => (index % 7 === 0 ? -1 : index % 90)),
  [100_000, -1, 50_000, 3_900, -1, 100_000, 100_000, -1, 20, 300_000, -1, 10],
  Array.from({ length: 40 }, (_, index) => (index % 2 === 0 ? 40_000 : 3_800 + index * 9)),
  Array.from({ length: 60 }, (_, index) =>
    index % 3 === 2 ? -1 : index % 3 === 1 ? 3_700 + index * 5 : 33_000,
  ),
]

it.each(BATCH_SIZE_CASES.map((sizes, index) => [index, sizes] as const))(
  'walkHeadersAndMarkers visits every batch and reads control batches in full (%i)',
  async (_, sizes) => {
    const fullWalk = await runWalk(walkBatches, sizes)
    const headerWalk = await runWalk(walkHeadersAndMarkers, sizes)
    expect(headerWalk.seen).toEqual(fullWalk.seen)
    expect(headerWalk.intactControlCount).toBe(sizes.filter((size) => size < 0).length)
  },
)

it('walkHeadersAndMarkers skips the payloads of large batches', async () => {
  const { readBytes, byteLength } = await runWalk(walkHeadersAndMarkers, Array(100).fill(100_000))
  expect(readBytes).toBeLessThan(byteLength / 10)
})

it('reports a file that ends within a batch as corrupt', async () => {
  for (const walk of [walkBatches, walkHeadersAndMarkers]) {
    const { file, byteLength } = await fileOf([100, 200])
    const truncatedWalk = walk(file, PATH, 0, byteLength - 1, () => true)
    await expect(truncatedWalk).rejects.toMatchObject({ kind: 'corrupt' })
  }
})
