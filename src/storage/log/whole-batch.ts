import { codecLoading, LOOP_LIMITS } from '../../protocol/compression.ts'
import { batchBytes, batchCompression } from '../../protocol/record-batch.ts'
import { isUnpackedApart, unpackedApart } from '../../protocol/records-body.ts'
import type { SharedFile } from '../files/shared-file.ts'
import { StorageError } from '../files/storage-error.ts'
import { walkHeaders } from './batch-walk.ts'
import type { Segment } from './segment.ts'

/** A batch that can be unpacked. */
export async function readBatch(segment: Segment, shared: SharedFile, position: number): Promise<Buffer> {
  let batch: Buffer | null = null
  await walkHeaders(
    shared.file,
    segment.logPath,
    position,
    segment.byteLength,
    (buffer, at) => {
      batch = Buffer.allocUnsafe(batchBytes(buffer, at))
      return false
    },
    64,
  )
  if (batch === null)
    throw new StorageError('corrupt', segment.logPath, 'no record batch found at the expected position', {
      position,
    })
  await shared.file.read(batch, position)
  await codecLoading(batchCompression(batch, 0))
  return batch
}

/**
 * The batch to be read: without compression where unpacking it would hold the loop; null: it is too large to be read at
 * all.
 */
export async function unpackedForLoop(batch: Buffer): Promise<Buffer | null> {
  if (!isUnpackedApart(batch)) return batch
  const plain = await unpackedApart(batch, 0, LOOP_LIMITS)
  if (Buffer.isBuffer(plain)) return plain
  return plain.kind === 'too-large' ? null : batch
}
