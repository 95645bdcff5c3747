import type { LeasedJob } from '../generated/models.ts'
import { parseJson } from '../json.ts'
import type { AsJson } from '../json-types.ts'
import { toJobValue } from '../transport/encoding.ts'
import { currentTimestamp } from '../transport/node-runtime.ts'
import { rejectUnknownOptions } from '../transport/options.ts'

/** The job that a handler receives. You can destructure its functions. */
export interface RunningJob<Payload = unknown> extends LeasedJob {
  /** The payload as JSON delivers it. A `Date`, for example, is a string. */
  payload: AsJson<Payload>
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

/** Creates a job that you can pass to a handler without a broker. Its payload passes through JSON. `options` sets fields such as `name`. */
export function createTestJob<Payload>(
  payload: Payload,
  options: Partial<Omit<LeasedJob, 'payload'>> & { readonly dependencyResults?: readonly unknown[] } = {},
): TestJob<Payload> {
  rejectUnknownOptions(options, [
    'id',
    'token',
    'attempt',
    'maxAttempts',
    'lastAttempt',
    'enqueuedAt',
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
  const { attempt = 1, maxAttempts = options.lastAttempt ? attempt : Math.max(3, attempt + 1) } = options
  return {
    id: 'test',
    token: 1,
    attempt,
    maxAttempts,
    lastAttempt: attempt >= maxAttempts,
    atMostOnce: false,
    enqueuedAt: currentTimestamp(),
    ...options,
    payload: parseJson(toJobValue("the job's payload", payload)),
    progressValues,
    logLines,
    progress: (percent) => void progressValues.push(validPercent(percent)),
    log: (line) => void logLines.push(line),
    dependencyResults: async () => [...(options.dependencyResults ?? [])],
  }
}
