import type { BufferPool } from '../../base/buffer-pool.ts'
import type { FileRegion } from '../../base/byte-source.ts'
import type { Environment } from '../../base/environment.ts'

/**
 * Copies `bytes` into a pooled buffer, which the region's `release` returns. A new buffer for each response would add
 * full garbage collections. Each read of the region yields to the event loop first.
 */
export function pooledRegion(bytes: Buffer, pool: BufferPool, environment: Environment): FileRegion {
  const byteLength = bytes.length
  let copy: Buffer | null = pool.acquire(byteLength)
  bytes.copy(copy)
  return {
    fd: -1,
    position: 0,
    byteLength,
    async read(target, offsetBytes) {
      await new Promise<void>((resolve) => environment.defer(resolve))
      // After the release, the buffer can hold the records of another topic.
      return copy?.copy(target, 0, offsetBytes, byteLength) ?? 0
    },
    release() {
      if (copy !== null) pool.release(copy)
      copy = null
    },
  }
}
