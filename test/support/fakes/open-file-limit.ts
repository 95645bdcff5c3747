import type { FileDescriptorSlots } from '../../../src/storage/files/open-file-cache.ts'

/** A limit on open log files that tracks its usage. */
export interface DiskSlots extends FileDescriptorSlots {
  readonly taken: number
  /** The highest number of slots in use at once. */
  readonly peak: number
}

/** Creates a pool of `count` slots. */
export function diskSlots(count: number): DiskSlots {
  let taken = 0
  let peak = 0
  return {
    cachedFilesMax: count,
    get taken() {
      return taken
    },
    get peak() {
      return peak
    },
    tryAcquire() {
      if (taken === count) return false
      taken++
      peak = Math.max(peak, taken)
      return true
    },
    release() {
      taken--
    },
  }
}
