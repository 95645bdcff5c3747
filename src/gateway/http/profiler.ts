import type { Session } from 'node:inspector'
import type { Readable } from 'node:stream'
import type { Environment } from '../../base/environment.ts'

/** The type of a sampling profile: CPU time or heap allocations. */
export type ProfileKind = 'cpu' | 'heap'

const HEAP_SAMPLE_BYTES = 32 * 1024

/**
 * Records V8 profiles of this process, one at a time, in formats that Chrome DevTools and editors can open.
 */
export class Profiler {
  readonly #environment: Environment
  #isRunning = false
  #stopRecording: (() => void) | null = null

  constructor(environment: Environment) {
    this.#environment = environment
  }

  get isRunning(): boolean {
    return this.#isRunning
  }

  /**
   * Samples the process for `durationMs` or until `stop` is called. Resolves to the contents of a .cpuprofile
   * or .heapprofile file, or to null if a profile is already running.
   */
  async record(kind: ProfileKind, durationMs: number): Promise<string | null> {
    if (this.#isRunning) return null
    this.#isRunning = true
    const { Session } = await import('node:inspector')
    const session = new Session()
    session.connect()
    try {
      return kind === 'cpu'
        ? await this.#recordCpu(session, durationMs)
        : await this.#recordHeap(session, durationMs)
    } finally {
      session.disconnect()
      this.#isRunning = false
    }
  }

  /**
   * Returns the entire heap as a .heapsnapshot stream. This blocks the process until the stream starts, and
   * needs extra memory.
   */
  async heapSnapshot(): Promise<Readable> {
    const { getHeapSnapshot } = await import('node:v8')
    return getHeapSnapshot()
  }

  /** Stops the running profile early. `record` then resolves with the samples collected so far. */
  stop(): void {
    this.#stopRecording?.()
  }

  async #recordCpu(session: Session, durationMs: number): Promise<string> {
    await post(session, 'Profiler.enable')
    await post(session, 'Profiler.start')
    await this.#wait(durationMs)
    return JSON.stringify((await post<{ profile: unknown }>(session, 'Profiler.stop')).profile)
  }

  async #recordHeap(session: Session, durationMs: number): Promise<string> {
    await post(session, 'HeapProfiler.startSampling', { samplingInterval: HEAP_SAMPLE_BYTES })
    await this.#wait(durationMs)
    return JSON.stringify((await post<{ profile: unknown }>(session, 'HeapProfiler.stopSampling')).profile)
  }

  async #wait(durationMs: number): Promise<void> {
    await new Promise<void>((resolve) => {
      const timer = this.#environment.setTimer(durationMs, resolve)
      this.#stopRecording = () => {
        timer.cancel()
        resolve()
      }
    })
    this.#stopRecording = null
  }
}

function post<Result>(session: Session, method: string, parameters: object = {}): Promise<Result> {
  return new Promise((resolve, reject) => {
    session.post(method, parameters, (error, result) => {
      if (error === null) resolve(result as Result)
      else reject(error)
    })
  })
}
