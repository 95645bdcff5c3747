export const TIMERS_PER_BLOCK = 1024
/**
 * The size of a block of spilled timers. Each timer is two native-endian doubles: its due time and its ID.
 */
export const TIMER_BLOCK_BYTES = 16 * TIMERS_PER_BLOCK

/**
 * Temporary disk storage for far-future timers, in blocks of TIMER_BLOCK_BYTES. The store is a cache: it need
 * not survive a restart and may lose data at any time. Disk errors are reported through return values and
 * never thrown.
 */
export interface TimerBlockStore {
  /** Writes a block and resolves to its ID, or to null if the write failed. A later write may succeed. */
  write(block: Buffer): Promise<number | null>
  /** Reads a stored block into `block`. Resolves to false if the block is lost. */
  read(blockId: number, block: Buffer): Promise<boolean>
  /** Frees a block. Must not be called while the block is being read. */
  free(blockId: number): void
  close(): Promise<void>
}
