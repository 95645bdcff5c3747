import { writev } from 'node:fs'
import { Worker } from 'node:worker_threads'
import type { Environment } from '../../base/environment.ts'
import { tryOrNull } from '../../base/errors.ts'
import { PeriodicTask } from '../../base/timing.ts'
import { WriteBatch, type WriteErrors } from './write-batch.ts'

/** A larger write costs more to copy than to pass to the thread pool. */
const WRITE_BYTES_MAX = 32768
/** The thread takes about 10 MB. It starts once this many writes have overlapped within one check interval. */
const OVERLAPS_MIN = 2000
const CHECK_INTERVAL_MS = 10_000

type WriteCallback = (error: NodeJS.ErrnoException | null, writtenBytes: number) => void

interface QueuedWrite {
  readonly fd: number
  readonly buffers: readonly Buffer[]
  readonly byteLength: number
  readonly position: number
  readonly done: WriteCallback
}

/**
 * Performs the small file writes of one event loop iteration with one wake-up of a thread. Node's thread pool wakes a thread
 * for each write, which costs more than the write, and a quarter of a broker's CPU time with many partitions (ADR 5).
 *
 * The thread runs only while many writes overlap. The thread pool takes all other writes, also if the thread fails. A write
 * that hangs delays the others, so use this only for the files of a data directory.
 */
export class WriteThread {
  readonly #environment: Environment
  readonly #workerUrl: URL
  readonly #checkTask: PeriodicTask
  #thread: { readonly worker: Worker; readonly batch: WriteBatch; isReady: boolean } | null = null
  readonly #queued: QueuedWrite[] = []
  #submitted: QueuedWrite[] = []
  #pooledCount = 0
  #overlapCount = 0

  constructor(environment: Environment, workerUrl = new URL('./write-worker.js', import.meta.url)) {
    this.#environment = environment
    this.#workerUrl = workerUrl
    this.#checkTask = new PeriodicTask(environment, CHECK_INTERVAL_MS, () => this.#stopIfUnused())
  }

  get isRunning(): boolean {
    return this.#thread?.isReady === true
  }

  /** Works like `fs.writev`. The descriptor must stay open, and the buffers unchanged, until `done` is called. */
  write(fd: number, buffers: readonly Buffer[], position: number, done: WriteCallback): void {
    let byteLength = 0
    for (const buffer of buffers) byteLength += buffer.length
    const write = { fd, buffers, byteLength, position, done }
    const isSmall = byteLength <= WRITE_BYTES_MAX
    if (isSmall && this.#pooledCount + this.#queued.length > 0) this.#countOverlap()
    if (!isSmall || !this.isRunning) this.#writeInPool(write)
    else if (this.#queued.push(write) === 1) this.#environment.defer(this.#submit)
  }

  #writeInPool({ fd, buffers, position, done }: QueuedWrite): void {
    writev(fd, buffers as Buffer[], position, (error, writtenBytes) => {
      this.#pooledCount--
      done(error, writtenBytes)
    })
    this.#pooledCount++
  }

  readonly #submit = (): void => {
    if (this.#submitted.length > 0 || this.#queued.length === 0) return
    const { worker, batch } = this.#thread!
    let count = 0
    for (const { fd, buffers, byteLength, position } of this.#queued) {
      if (!batch.add(fd, buffers, byteLength, position)) break
      count++
    }
    this.#submitted = this.#queued.splice(0, count)
    worker.ref()
    batch.submit()
  }

  #countOverlap(): void {
    this.#checkTask.start()
    if (++this.#overlapCount === OVERLAPS_MIN) this.#thread ??= tryOrNull(() => this.#start())
  }

  #start() {
    const batch = new WriteBatch()
    const options = {
      workerData: batch.memory,
      execArgv: [],
      resourceLimits: { maxYoungGenerationSizeMb: 1 },
    }
    const worker = new Worker(this.#workerUrl, options)
    const thread = { worker, batch, isReady: false }
    worker.on('message', (errors: WriteErrors | null) => {
      thread.isReady = true
      worker.unref()
      if (this.#thread === thread) this.#complete(batch, errors)
    })
    // An exit follows each error. A positional write can safely be repeated then.
    worker.on('error', () => {})
    worker.on('exit', () => {
      if (this.#thread !== thread) return
      this.#thread = null
      for (const write of [...this.#submitted.splice(0), ...this.#queued.splice(0)]) this.#writeInPool(write)
    })
    return thread
  }

  #complete(batch: WriteBatch, errors: WriteErrors | null): void {
    const writes = this.#submitted
    this.#submitted = []
    if (this.#queued.length > 0) this.#environment.defer(this.#submit)
    writes.forEach(({ done }, index) => {
      const error = errors?.[index]
      done(error === undefined ? null : Object.assign(new Error(), error), batch.writtenBytes(index))
    })
  }

  #stopIfUnused(): void {
    const isUsed = this.#overlapCount >= OVERLAPS_MIN / 10 || this.#submitted.length + this.#queued.length > 0
    this.#overlapCount = 0
    if (isUsed) return
    this.#checkTask.stop()
    void this.#thread?.worker.terminate()
    this.#thread = null
  }
}
