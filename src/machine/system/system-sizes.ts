import type { CheckpointSizes } from '../checkpoint-cycle.ts'

/** How much a system keeps, and brings on its way at a time. */
export interface SystemSizes {
  /** The hard limit of an outbox, above which the machine stops. Machines that check `SystemNow.isBlocked` stay far below it. */
  readonly outboxBytesMax: number
  /** Of a batch to a target; a larger record has one of its own. */
  readonly effectBatchBytesMax: number
  readonly checkpoint?: CheckpointSizes
}

export const SYSTEM_SIZES: SystemSizes = {
  outboxBytesMax: 64 * 1024 * 1024,
  effectBatchBytesMax: 1024 * 1024,
}
