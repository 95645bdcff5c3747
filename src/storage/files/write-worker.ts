import { parentPort, workerData } from 'node:worker_threads'
import { WriteBatch } from './write-batch.ts'

// The thread of `WriteThread`. Each message means that it is ready for a batch.
const batch = new WriteBatch(workerData as SharedArrayBuffer)
parentPort!.postMessage(null)
for (;;) parentPort!.postMessage(batch.execute())
