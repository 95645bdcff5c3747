import { readByteSource } from '../../base/byte-source.ts'
import { errorName } from '../../protocol/error-codes.ts'
import { batchBytes, batchNextOffset } from '../../protocol/record-batch.ts'
import { eraseBatches } from '../../storage/erasure/erase-records.ts'
import { addChecksums, batchChecksum } from '../../storage/log/range-checksum.ts'
import type { Partition } from '../partition/partition.ts'
import type { ArchiveContext } from './archive-context.ts'
import { type ObjectHeader, readLatestBlock } from './archive-object.ts'

const READ_BYTES = 1024 * 1024

/**
 * Downloads an object, and resolves to whether it has the same batches as the local log in the offsets `[from, end)`.
 * Offsets and leader epochs do not show that, because a cluster that is rolled back to a disk snapshot repeats both.
 * Erased records are ignored, because erasure reaches the two copies at different times.
 * @throws StoreError, or Error if the local records cannot be read or have changed
 */
export async function hasLocalRecords(
  { store, erasures, environment }: ArchiveContext,
  partition: Partition,
  header: ObjectHeader,
  from: number,
  end: number,
): Promise<boolean> {
  if (end > partition.replica.highWatermark) return false
  const version = erasures.versionOf(header.key)
  const erased = erasures.recordsOf(header.key)
  const addBatches = async (checksum: number, batches: Buffer): Promise<number> => {
    const bytes = (erased && (await eraseBatches(batches, erased, environment))) ?? batches
    let sum = checksum
    for (let at = 0; at < bytes.length; at += batchBytes(bytes, at)) {
      const nextOffset = batchNextOffset(bytes, at)
      if (from < nextOffset && nextOffset <= end) sum = addChecksums(sum, batchChecksum(bytes, at))
    }
    return sum
  }
  let archived = 0
  for (const [index, { firstOffset, endOffset }] of header.blocks.entries())
    if (endOffset > from && firstOffset < end)
      archived = await addBatches(archived, (await readLatestBlock(store, header, index)).bytes)
  let local = 0
  for (let offset = from; offset < end; ) {
    if (!partition.isLocal(offset)) throw new Error(`offset ${offset} was deleted during the comparison`)
    const read = await partition.read(offset, READ_BYTES, 'uncommitted', true)
    if (read.errorCode !== 0) throw new Error(`failed to read offset ${offset}: ${errorName(read.errorCode)}`)
    const bytes = await readByteSource(read.source)
    // Only batches without records follow.
    if (bytes.length === 0) break
    local = await addBatches(local, bytes)
    offset = read.endOffset
  }
  if (local !== archived && erasures.versionOf(header.key) !== version)
    throw new Error(`an erasure request arrived during the comparison of ${header.key} with the log`)
  return local === archived
}
