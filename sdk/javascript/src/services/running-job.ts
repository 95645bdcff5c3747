import type { LeasedJob } from '../generated/models.ts'
import { rejectUnknownOptions } from '../transport/options.ts'

/** The job that a handler receives. You can destructure its functions. */
export interface RunningJob<Payload = unknown> extends LeasedJob {
  payload: Payload
  /** Reports the attempt's progress, from 0 to 100. The worker sends it in the background. */
  readonly progress: (percent: number) => void
  /** Adds a line to the attempt's log, which keeps its last 4,000 characters. */
  readonly log: (line: string) => void
  /** Reads the results of the jobs in `dependsOn`, in that order. Rejects with `ResultDroppedError` if one was dropped. */
  readonly dependencyResults: () => Promise<unknown[]>
}

/** Returns the argument of `progress`. Throws a `TypeError` if it is not a number. */
export function validPercent(percent: unknown): number {
  if (typeof percent === 'number') return percent
  throw new TypeError(`progress() takes a percentage, a number from 0 to 100; got ${typeof percent}`)
}

/** A job for a unit test, which records what its handler reports. */
export interface TestJob<Payload = unknown> extends RunningJob<Payload> {
  /** The arguments of all calls to `progress`. */
  readonly progressValues: readonly number[]
  /** The arguments of all calls to `log`. */
  readonly logLines: readonly string[]
}

/** Creates a job that you can pass to a handler without a broker. `options` sets fields such as `name`. */
export function createTestJob<Payload>(
  payload: Payload,
  options: Partial<Omit<LeasedJob, 'payload'>> & { readonly dependencyResults?: readonly unknown[] } = {},
): TestJob<Payload> {
  rejectUnknownOptions(options, [
    'id',
    'token',
    'attempt',
    'lastAttempt',
    'atMostOnce',
    'name',
    'deduplicationId',
    'group',
    'dependsOn',
    'timeoutMs',
    'scheduleId',
    'scheduledFor',
    'runId',
    'traceparent',
    'tracestate',
    'dependencyResults',
  ])
  const progressValues: number[] = []
  const logLines: string[] = []
  return {
    id: 'test',
    token: 1,
    attempt: 1,
    lastAttempt: false,
    atMostOnce: false,
    ...options,
    payload,
    progressValues,
    logLines,
    progress: (percent) => void progressValues.push(validPercent(percent)),
    log: (line) => void logLines.push(line),
    dependencyResults: async () => [...(options.dependencyResults ?? [])],
  }
}
