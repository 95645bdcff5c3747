import {
  DEFAULT_SERVICE_SIZES,
  type ServiceSizes,
} from '../../../../src/state-machine/service/host/service-size-limits.ts'

/** The number of state machines that the words are partitioned over. */
export const MACHINES = 3
/** The input topic. The service emits its changes to `TARGET`. */
export const SOURCE = 'words'
export const TARGET = 'changes'
/**
 * Batch and checkpoint sizes of the word-count test service. They are small, so that most kills interrupt a
 * checkpoint, and many happen between two batches for one partition.
 */
export const SIZES: ServiceSizes = {
  ...DEFAULT_SERVICE_SIZES,
  effectBatchBytesMax: 4 * 1024,
  checkpoint: { intervalBytesMin: 32 * 1024, sliceBytesMin: 256 },
}
