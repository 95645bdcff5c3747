import { BufferPool } from '../../base/buffer-pool.ts'
import type { SliceQueue } from '../../base/time-slice.ts'
import { loadCodecIfNeeded } from '../../protocol/compression.ts'
import {
  BATCH_HEADER_BYTES,
  BATCH_MAGIC,
  batchBytes,
  batchCompression,
  batchIsControl,
  batchLastOffsetDelta,
  batchMagic,
  isBatchCrcValid,
} from '../../protocol/record-batch.ts'
import type { OpenFile } from '../files/file-system.ts'
import { StorageError } from '../files/storage-error.ts'

/** The read size for scanning batch headers. */
const HEADER_CHUNK_BYTES = 65536
/** The read size for scanning complete batches. It bounds the work per event loop iteration. */
const WALK_CHUNK_BYTES = 262144
/** The batch size from which reading each header separately is cheaper than reading the file sequentially. */
const LARGE_BATCH_BYTES = 32768
/** The read size for the header of a large batch. */
const LARGE_BATCH_READ_BYTES = 4096
/** Reusable read buffers. Startup scans thousands of files, a few at a time. */
const chunkPool = new BufferPool(16 * WALK_CHUNK_BYTES)

/**
 * Receives a batch, or only its header, at `position` in `buffer`. `filePosition` is its position in the
 * segment file. Return false to stop.
 */
type BatchVisitor = (buffer: Buffer, position: number, filePosition: number) => boolean

/**
 * Visits the header of each batch in the byte range `[start, end)`, which must contain complete batches. The
 * visitor may read only BATCH_HEADER_BYTES of each. Resolves to the position of the batch at which the
 * visitor stopped, or to `end`.
 * @throws StorageError `corrupt` if a header is invalid or the file is too short
 */
export async function walkHeaders(
  file: OpenFile,
  path: string,
  start: number,
  end: number,
  visit: BatchVisitor,
  chunkBytes: number = HEADER_CHUNK_BYTES,
): Promise<number> {
  if (start >= end) return end
  const chunk = Buffer.allocUnsafe(Math.min(chunkBytes, end - start))
  let at = start
  while (at < end) {
    const bytesRead = await file.read(chunk.subarray(0, Math.min(chunk.length, end - at)), at)
    let chunkPosition = 0
    while (at < end && chunkPosition + BATCH_HEADER_BYTES <= bytesRead) {
      const bytes = checkedBatchBytes(chunk, chunkPosition, at, end, path)
      if (!visit(chunk, chunkPosition, at)) return at
      at += bytes
      chunkPosition += bytes
    }
    if (chunkPosition === 0) throw incompleteBatchError(path, at)
  }
  return end
}

/**
 * Visits each complete batch in the byte range `[start, end)`, after loading its compression codec. A batch
 * larger than the read buffer is read separately. Resolves to the position at which the visitor stopped, or
 * to `end`.
 */
export const walkBatches = createWalk({ readsAllBodies: true })

/**
 * Like `walkBatches`, but throws StorageError `corrupt` at a batch that fails its CRC check. Use it to derive
 * state.
 */
export const walkVerifiedBatches = createVerifiedWalk()

/** Limits how much of an event loop iteration a walk uses. */
interface WalkPacing {
  /** The walk visits at most this many bytes, or one batch, per iteration. Default: 256 KiB. */
  readonly readBytes?: number | undefined
  /** Of the walks that share this queue, only one visits batches in each iteration. */
  readonly slices?: SliceQueue
}

/** Creates a `walkVerifiedBatches` with other limits per event loop iteration. */
export function createVerifiedWalk(pacing: WalkPacing = {}) {
  return createWalk({ readsAllBodies: true, shouldCheckCrc: () => true, ...pacing })
}

/**
 * Like `walkHeadersAndMarkers`, but throws StorageError `corrupt` at a control batch that fails its CRC
 * check.
 */
export const walkHeadersAndVerifiedMarkers = createWalk({
  readsAllBodies: false,
  shouldCheckCrc: batchIsControl,
})

/**
 * Like `walkBatches`, but only control batches (transaction markers) are complete. The visitor may read only
 * the header of other batches. The bodies of large batches are not read from disk.
 */
export const walkHeadersAndMarkers = createWalk({ readsAllBodies: false })

function createWalk(
  options: WalkPacing & { readsAllBodies: boolean; shouldCheckCrc?: typeof batchIsControl },
) {
  const { readsAllBodies, shouldCheckCrc, slices, readBytes = Number.POSITIVE_INFINITY } = options
  return async (
    file: OpenFile,
    path: string,
    start: number,
    end: number,
    visit: BatchVisitor,
    // biome-ignore lint/complexity/noExcessiveCognitiveComplexity: listed in complexity-exemptions.ts
  ): Promise<number> => {
    const pooledChunk = chunkPool.acquire(WALK_CHUNK_BYTES)
    let chunk = pooledChunk
    let nextReadBytes = Math.min(chunk.length, readBytes)
    let at = start
    try {
      while (at < end) {
        if (end - at < BATCH_HEADER_BYTES) throw incompleteBatchError(path, at)
        const requestedBytes = Math.min(nextReadBytes, end - at)
        const bytesRead = await file.read(chunk.subarray(0, requestedBytes), at)
        if (slices !== undefined) await slices.next()
        let chunkPosition = 0
        let bytes = BATCH_HEADER_BYTES
        while (at < end && chunkPosition + BATCH_HEADER_BYTES <= bytesRead) {
          bytes = checkedBatchBytes(chunk, chunkPosition, at, end, path)
          const needsBody = readsAllBodies || batchIsControl(chunk, chunkPosition)
          if (needsBody && chunkPosition + bytes > bytesRead) break
          const loading = readsAllBodies ? loadCodecIfNeeded(batchCompression(chunk, chunkPosition)) : null
          if (loading !== null) await loading
          if (shouldCheckCrc?.(chunk, chunkPosition) && !isBatchCrcValid(chunk, chunkPosition))
            throw new StorageError('corrupt', path, 'the batch fails its CRC check', { position: at })
          if (!visit(chunk, chunkPosition, at)) return at
          at += bytes
          chunkPosition += bytes
        }
        if (chunkPosition > 0) {
          nextReadBytes =
            !readsAllBodies && bytes >= LARGE_BATCH_BYTES
              ? LARGE_BATCH_READ_BYTES
              : Math.min(chunk.length, readBytes)
          continue
        }
        if (bytesRead < requestedBytes || bytes <= bytesRead) throw incompleteBatchError(path, at)
        if (bytes > chunk.length) chunk = Buffer.allocUnsafe(bytes)
        nextReadBytes = bytes
      }
      return end
    } finally {
      chunkPool.release(pooledChunk)
    }
  }
}

/**
 * Reads the header of the batch at file position `at`.
 * @throws StorageError `corrupt` unless a batch starts there and ends by position `end`
 */
export async function readHeaderAt(file: OpenFile, path: string, at: number, end: number): Promise<Buffer> {
  const header = await readExactly(file, path, at, at + BATCH_HEADER_BYTES)
  checkedBatchBytes(header, 0, at, end, path)
  return header
}

/**
 * Reads the byte range `[start, end)` of a segment file.
 * @throws StorageError `corrupt` if the file ends before `end`
 */
export async function readExactly(file: OpenFile, path: string, start: number, end: number): Promise<Buffer> {
  const bytes = Buffer.allocUnsafe(end - start)
  if ((await file.read(bytes, start)) < bytes.length) throw incompleteBatchError(path, start)
  return bytes
}

function incompleteBatchError(path: string, at: number): StorageError {
  return new StorageError('corrupt', path, 'the file ends in the middle of a batch', { position: at })
}

function checkedBatchBytes(
  chunk: Buffer,
  chunkPosition: number,
  at: number,
  end: number,
  path: string,
): number {
  const bytes = batchBytes(chunk, chunkPosition)
  if (
    batchMagic(chunk, chunkPosition) !== BATCH_MAGIC ||
    bytes < BATCH_HEADER_BYTES ||
    at + bytes > end ||
    batchLastOffsetDelta(chunk, chunkPosition) < 0
  ) {
    throw new StorageError('corrupt', path, 'found invalid data instead of a record batch', { position: at })
  }
  return bytes
}
