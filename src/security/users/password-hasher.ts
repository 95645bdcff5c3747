import { Worker } from 'node:worker_threads'
import type { Environment, Timer } from '../../base/environment.ts'
import { tryOrNull } from '../../base/errors.ts'
import { type ScramMechanism, saltPassword } from '../../protocol/scram/keys.ts'

/** The message that requests a password hash from the worker thread. */
export interface HashTask {
  readonly mechanism: ScramMechanism
  readonly password: string
  readonly salt: Uint8Array
  readonly iterations: number
}

/** The message that the password hashing worker sends once it has started. */
export const HASH_WORKER_READY = 'ready'

/** The worker thread is terminated after it has been idle for this long. */
const IDLE_TIMEOUT_MS = 60_000

interface PendingHash {
  readonly task: HashTask
  done(salted: Buffer | Promise<Buffer>): void
}

/**
 * Hashes passwords on a low-priority worker thread, so that logins do not take CPU time from request
 * handling. On the libuv thread pool, hashing would compete for scarce cores and delay log writes. That pool
 * is used only while the worker is starting or unavailable.
 */
export class PasswordHasher {
  readonly #environment: Environment
  /** Creates the worker thread. Null if worker threads are not used. */
  readonly #createWorker: (() => Worker) | null
  /** The tasks sent to the worker, in the order in which it responds. */
  readonly #pending: PendingHash[] = []
  #worker: Worker | null = null
  #isReady = false
  #idleTimer: Timer | null = null

  /**
   * Creates a password hasher.
   * @param createWorker Starts a thread that runs `password-worker.ts`. Defaults to null when running from
   * TypeScript source, which not every Node version can load.
   */
  constructor(
    environment: Environment,
    createWorker: (() => Worker) | null = import.meta.url.endsWith('.ts') ? null : startWorker,
  ) {
    this.#environment = environment
    this.#createWorker = createWorker
  }

  /** Computes the SCRAM salted password. */
  hash(mechanism: ScramMechanism, password: string, salt: Buffer, iterations: number): Promise<Buffer> {
    const task = { mechanism, password, salt, iterations }
    if (this.#worker === null && this.#createWorker !== null) this.#spawn(this.#createWorker)
    if (this.#worker === null || !this.#isReady) return hashOnThreadPool(task)
    this.#idleTimer?.cancel()
    this.#worker.postMessage(task)
    return new Promise((resolve) => this.#pending.push({ task, done: resolve }))
  }

  #spawn(createWorker: () => Worker): void {
    const worker = tryOrNull(createWorker)
    // The operating system cannot create another thread right now.
    if (worker === null) return
    this.#worker = worker
    worker.unref()
    worker.on('message', (message: typeof HASH_WORKER_READY | Uint8Array) => {
      this.#isReady = true
      if (message !== HASH_WORKER_READY) this.#pending.shift()!.done(Buffer.from(message))
      if (this.#pending.length > 0) return
      this.#idleTimer?.cancel()
      this.#idleTimer = this.#environment.setTimer(IDLE_TIMEOUT_MS, () => void worker.terminate())
    })
    // The 'exit' event follows every error and handles the cleanup.
    worker.on('error', () => {})
    worker.once('exit', () => {
      this.#idleTimer?.cancel()
      this.#worker = null
      this.#isReady = false
      for (const { task, done } of this.#pending.splice(0)) done(hashOnThreadPool(task))
    })
  }
}

function startWorker(): Worker {
  return new Worker(new URL('./password-worker.js', import.meta.url))
}

function hashOnThreadPool({ mechanism, password, salt, iterations }: HashTask): Promise<Buffer> {
  return saltPassword(mechanism, password, Buffer.from(salt), iterations)
}
