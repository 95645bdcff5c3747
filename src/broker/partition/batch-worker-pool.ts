import { Worker } from 'node:worker_threads'
import { getOrCreate } from '../../base/collections.ts'
import { tryOrNull } from '../../base/errors.ts'
import { DecompressionScratch, loadCompression } from '../../protocol/compression.ts'
import type { RecompressionResult } from '../../protocol/recompression.ts'
import {
  type BatchTask,
  type BatchWork,
  type BatchWorkerResponse,
  processBatch,
  readTaskResult,
  taskBytes,
  WORKER_READY,
  writeTask,
} from './batch-work.ts'

const THREADS_MAX = 2
/**
 * The number of batches that a thread accepts regardless of their size: one in progress, and one queued to
 * keep the thread busy.
 */
const THREAD_BATCHES_MIN = 2
/** The limit on the decompressed size of small batches queued at one thread: a few milliseconds of work. */
const THREAD_DECOMPRESSED_BYTES_MAX = 2 * 1024 * 1024
/**
 * The size of the reusable buffers that carry record batches to worker threads. Larger batches get their own
 * buffer.
 */
const POOLED_TASK_BYTES = 128 * 1024
const POOLED_TASKS_MAX = 16

interface PendingBatch {
  readonly batch: Buffer
  readonly copy: ArrayBuffer | null
  readonly work: BatchWork
  resolve(result: RecompressionResult): void
  reject(error: unknown): void
}

interface Thread {
  readonly worker: Worker
  /** The batches sent to the thread, in the order in which it responds. */
  readonly pending: PendingBatch[]
  /** An upper bound on the decompressed size of the pending batches. */
  decompressedBytes: number
  /** Whether the worker thread has finished starting. */
  isReady: boolean
}

/**
 * A pool of worker threads that validate and recompress record batches. Threads start on demand. Each
 * decompresses one batch at a time, within that batch's limits. Owners are served round-robin, so that one
 * backlog does not block the others.
 *
 * Work falls back to the calling thread if a worker dies or cannot be created, or if the broker runs from
 * TypeScript source, which workers cannot load on every Node.js version.
 */
export class BatchWorkerPool {
  readonly #threads: Thread[] = []
  /** Creates a worker thread that validates record batches. Null if all work runs in the calling thread. */
  readonly #createWorker: (() => Worker) | null
  /** The batches not yet sent to a thread: one FIFO queue per owner, in round-robin order. */
  readonly #waiting = new Map<object, PendingBatch[]>()
  readonly #taskPool: BatchTask[] = []
  #isClosed = false
  #hasSpawnFailed = false

  /**
   * Creates a thread pool that validates and recompresses record batches.
   * @param createWorker Creates a worker thread that implements the protocol of `batch-worker.ts`.
   */
  constructor(createWorker: (() => Worker) | null = import.meta.url.endsWith('.ts') ? null : startWorker) {
    this.#createWorker = createWorker
  }

  /**
   * Returns whether a worker thread is running, and starts one if none exists. Startup takes about 100 ms, or
   * up to 10 s under CPU contention, so callers that have an alternative should not wait for it.
   */
  isReady(): boolean {
    if (this.#createWorker === null || this.#isClosed) return false
    if (this.#threads.length === 0 && !this.#hasSpawnFailed) this.#spawnThread()
    return this.#threads.some((thread) => thread.isReady)
  }

  /**
   * Validates and optionally recompresses a batch whose framing has been checked. `batch` must stay unchanged
   * until the promise settles.
   * @param owner The key for round-robin scheduling.
   * @param copy A buffer of `taskBytes` size that starts with the batch, and is transferred to the thread. If
   * null, the batch is copied when a thread is free, which suits small batches.
   */
  run(
    owner: object,
    batch: Buffer,
    work: BatchWork,
    copy: ArrayBuffer | null = null,
  ): Promise<RecompressionResult> {
    if (this.#createWorker === null || this.#isClosed) return processInline(batch, work)
    return new Promise((resolve, reject) => {
      getOrCreate(this.#waiting, owner, () => []).push({ batch, copy, work, resolve, reject })
      this.#dispatch()
    })
  }

  /** Terminates the worker threads. Queued and later batches are processed in the calling thread. */
  async close(): Promise<void> {
    this.#isClosed = true
    this.#processWaitingInline()
    await Promise.all([...this.#threads].map(({ worker }) => worker.terminate()))
  }

  #processWaitingInline(): void {
    const waiting = [...this.#waiting.values()].flat()
    this.#waiting.clear()
    for (const pending of waiting) settleInline(pending)
  }

  /** Sends queued batches to threads with spare capacity, one per owner in round-robin order. */
  #dispatch(): void {
    for (const [owner, waiting] of this.#waiting) {
      const thread = this.#leastLoadedThread()
      if (thread === null) {
        this.#processWaitingInline()
        return
      }
      if (
        thread.pending.length >= THREAD_BATCHES_MIN &&
        thread.decompressedBytes >= THREAD_DECOMPRESSED_BYTES_MAX
      )
        return
      const pending = waiting.shift()!
      // An owner with more batches moves to the back of the queue.
      this.#waiting.delete(owner)
      if (waiting.length > 0) this.#waiting.set(owner, waiting)
      thread.pending.push(pending)
      thread.decompressedBytes += pending.work.limits.bytesMax
      const task = this.#createTask(pending)
      thread.worker.postMessage(task, [task])
    }
  }

  #createTask({ batch, copy, work }: PendingBatch): BatchTask {
    const task = copy ?? this.#allocateTask(taskBytes(batch.length))
    if (copy === null) new Uint8Array(task).set(batch)
    writeTask(task, batch.length, work)
    return task
  }

  #allocateTask(bytes: number): BatchTask {
    if (bytes > POOLED_TASK_BYTES) return new ArrayBuffer(bytes)
    return this.#taskPool.pop() ?? new ArrayBuffer(POOLED_TASK_BYTES)
  }

  #resultOf(response: BatchWorkerResponse): RecompressionResult {
    if (response instanceof ArrayBuffer) {
      const result = readTaskResult(response)
      if (response.byteLength === POOLED_TASK_BYTES && this.#taskPool.length < POOLED_TASKS_MAX)
        this.#taskPool.push(response)
      return result
    }
    const { validation, batch } = response
    return { validation, batch: batch && Buffer.from(batch.buffer, batch.byteOffset, batch.byteLength) }
  }

  /**
   * Returns the least loaded thread, starting another if all are busy and the limit allows. Returns null if
   * no thread exists or can be created.
   */
  #leastLoadedThread(): Thread | null {
    let leastLoaded: Thread | null = null
    for (const thread of this.#threads)
      if (leastLoaded === null || thread.decompressedBytes < leastLoaded.decompressedBytes)
        leastLoaded = thread
    const isBusy = leastLoaded === null || leastLoaded.pending.length > 0
    return isBusy && this.#threads.length < THREADS_MAX ? (this.#spawnThread() ?? leastLoaded) : leastLoaded
  }

  #spawnThread(): Thread | null {
    const worker = tryOrNull(this.#createWorker!)
    if (worker === null) {
      this.#hasSpawnFailed = true
      return null
    }
    this.#hasSpawnFailed = false
    const thread: Thread = { worker, pending: [], decompressedBytes: 0, isReady: false }
    worker.unref()
    worker.on('message', (response: BatchWorkerResponse | typeof WORKER_READY) => {
      thread.isReady = true
      if (response === WORKER_READY) return
      const pending = thread.pending.shift()!
      thread.decompressedBytes -= pending.work.limits.bytesMax
      pending.resolve(this.#resultOf(response))
      if (!this.#isClosed) this.#dispatch()
    })
    // The 'exit' event always follows, and handles the failure.
    worker.on('error', () => {})
    worker.once('exit', () => {
      if (!thread.isReady) this.#hasSpawnFailed = true
      const index = this.#threads.indexOf(thread)
      if (index >= 0) this.#threads.splice(index, 1)
      for (const pending of thread.pending.splice(0)) settleInline(pending)
      if (!this.#isClosed) this.#dispatch()
    })
    this.#threads.push(thread)
    return thread
  }
}

function startWorker(): Worker {
  return new Worker(new URL('./batch-worker.js', import.meta.url))
}

/**
 * Processes a batch in the calling thread. An unexpected error, such as a failed allocation, rejects the
 * submitter's promise.
 */
function settleInline({ batch, work, resolve, reject }: PendingBatch): void {
  processInline(batch, work).then(resolve, reject)
}

async function processInline(batch: Buffer, work: BatchWork): Promise<RecompressionResult> {
  await loadCompression()
  return processBatch(batch, work, new DecompressionScratch(0))
}
