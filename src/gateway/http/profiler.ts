import type { Readable } from 'node:stream'
import type { Environment } from '../../base/environment.ts'
import { sleep } from '../../base/timing.ts'

/** The type of a sampling profile: CPU time or heap allocations. */
export type ProfileKind = 'cpu' | 'heap'

const HEAP_SAMPLE_BYTES = 32 * 1024

/**
 * Records V8 profiles of this process, one at a time, in formats that Chrome DevTools and editors can open.
 */
export class Profiler {
  readonly #environment: Environment
  #recording: AbortController | null = null

  constructor(environment: Environment) {
    this.#environment = environment
  }

  get isRunning(): boolean {
    return this.#recording !== null
  }

  /**
   * Samples the process for `durationMs` or until `stop` is called. Resolves to the contents of a .cpuprofile
   * or .heapprofile file. Check `isRunning` first.
   */
  async record(kind: ProfileKind, durationMs: number): Promise<string> {
    this.#recording = new AbortController()
    const { Session } = await import('node:inspector/promises')
    const session = new Session()
    session.connect()
    try {
      if (kind === 'cpu') {
        await session.post('Profiler.enable')
        await session.post('Profiler.start')
      } else await session.post('HeapProfiler.startSampling', { samplingInterval: HEAP_SAMPLE_BYTES })
      await sleep(this.#environment, durationMs, this.#recording.signal)
      const result =
        kind === 'cpu' ? session.post('Profiler.stop') : session.post('HeapProfiler.stopSampling')
      return JSON.stringify((await result).profile)
    } finally {
      session.disconnect()
      this.#recording = null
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
    this.#recording?.abort()
  }
}
