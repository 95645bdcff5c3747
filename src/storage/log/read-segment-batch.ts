import { EVENT_LOOP_LIMITS, loadCodecIfNeeded } from '../../protocol/compression.ts'
import { batchBytes, batchCompression } from '../../protocol/record-batch.ts'
import { decompressBatchAsync, needsAsyncDecompression } from '../../protocol/records-body.ts'
import type { RefCountedFile } from '../files/ref-counted-file.ts'
import { StorageError } from '../files/storage-error.ts'
import { walkHeaders } from './batch-walk.ts'
import type { Segment } from './segment.ts'

/**
 * Reads the complete batch at file `position` and loads its compression codec.
 * @throws StorageError `corrupt` if no batch starts there
 */
export async function readSegmentBatch(
  segment: Segment,
  shared: RefCountedFile,
  position: number,
): Promise<Buffer> {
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
  await loadCodecIfNeeded(batchCompression(batch, 0))
  return batch
}

/**
 * Decompresses a batch asynchronously if doing so inline would block the event loop; otherwise returns it
 * unchanged. Resolves to null if the batch is too large to decompress.
 */
export async function decompressIfExpensive(batch: Buffer): Promise<Buffer | null> {
  if (!needsAsyncDecompression(batch)) return batch
  const decompressed = await decompressBatchAsync(batch, 0, EVENT_LOOP_LIMITS)
  if (Buffer.isBuffer(decompressed)) return decompressed
  return decompressed.kind === 'too-large' ? null : batch
}
