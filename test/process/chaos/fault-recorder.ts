import { readElectionTimes } from '../crash/election-times.ts'
import { type FaultTimeline, monotonicEpochMs } from '../crash/service-workload.ts'
import type { Clocks } from './clocks/clock-skew-injector.ts'
import type { Fault } from './fault-types.ts'

/** The longest time for which a deposed leader may still act as leader. */
const STALE_MS_MAX = 2_000
/** The sampling interval while a fault is being injected or removed. */
const STEP_MS = 500

/** Records the fault timeline of a chaos run. */
export class FaultRecorder implements FaultTimeline {
  readonly faultTimesMs: number[] = []
  readonly recoveryTimesMs: number[] = []
  readonly staleMsMax = STALE_MS_MAX
  readonly #directory: string
  readonly #brokers: number
  readonly #clocks: Clocks | null

  /** `directory` contains the brokers' log files. */
  constructor(directory: string, brokers: number, clocks: Clocks | null) {
    this.#directory = directory
    this.#brokers = brokers
    this.#clocks = clocks
  }

  /**
   * The times at which a fault may have broken connections. Includes the second after each fault, because a
   * busy client may respond late on a closed connection.
   */
  get disconnectTimesMs(): readonly number[] {
    return this.faultTimesMs.flatMap((ms) => [ms, ms + STEP_MS, ms + 2 * STEP_MS])
  }

  get clockSkews(): FaultTimeline['clockSkews'] {
    return this.#clocks?.shifts.skewedIntervals ?? []
  }

  async begin(fault: Fault): Promise<void> {
    await recordTimesDuring(this.faultTimesMs, fault.begin())
  }

  async end(fault: Fault): Promise<void> {
    this.recoveryTimesMs.push(monotonicEpochMs())
    await recordTimesDuring(this.faultTimesMs, fault.end())
    this.recoveryTimesMs.push(monotonicEpochMs())
  }

  async electionTimesMs(service: string, machineCount: number): Promise<readonly (readonly number[])[]> {
    const trueMs = (broker: number, ms: number): number => this.#clocks?.shifts.trueMs(broker, ms) ?? ms
    const logs = { directory: this.#directory, brokers: this.#brokers, trueMs }
    return await readElectionTimes(logs, service, machineCount)
  }
}

/** Records timestamps until `work` settles, because it may kill a broker at any point. */
async function recordTimesDuring(timesMs: number[], work: Promise<void>): Promise<void> {
  const recordTime = (): void => void timesMs.push(monotonicEpochMs())
  recordTime()
  const timer = setInterval(recordTime, STEP_MS)
  try {
    await work
  } finally {
    clearInterval(timer)
    recordTime()
  }
}
