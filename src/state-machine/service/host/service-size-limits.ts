import type { CheckpointSizes } from '../../rolling-checkpoint.ts'

/** The size limits for a built-in service's output buffer, outgoing batches and checkpoints. */
export interface ServiceSizes {
  /**
   * The hard limit of an output buffer, above which the state machine accepts no new work. Machines that check
   * `ServiceContext.isBlocked` stay far below it.
   */
  readonly outputBytesMax: number
  /** The maximum size of a batch sent to a target partition. A larger record is sent in its own batch. */
  readonly effectBatchBytesMax: number
  /** The size of the cache of stored values. Default: 4 MiB. */
  readonly valueCacheBytes?: number
  readonly checkpoint?: CheckpointSizes
}

export const DEFAULT_SERVICE_SIZES: ServiceSizes = {
  outputBytesMax: 64 * 1024 * 1024,
  effectBatchBytesMax: 1024 * 1024,
}
