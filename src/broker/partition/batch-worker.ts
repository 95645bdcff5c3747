import { parentPort } from 'node:worker_threads'
import { DecompressionScratch, loadCompression } from '../../protocol/compression.ts'
import { type BatchTask, runBatchTask, WORKER_READY } from './batch-work.ts'

/** The size of a worker's reusable decompression buffer. Larger batches use a temporary allocation. */
const SCRATCH_BYTES = 8 * 1024 * 1024

// A worker thread of `BatchWorkerPool`, which processes one batch at a time.
await loadCompression()
const scratch = new DecompressionScratch(SCRATCH_BYTES)
parentPort?.on('message', (task: BatchTask) => {
  const response = runBatchTask(task, scratch)
  const transferable = response instanceof ArrayBuffer ? response : response.batch?.buffer
  parentPort?.postMessage(response, transferable === undefined ? [] : [transferable])
})
parentPort?.postMessage(WORKER_READY)
