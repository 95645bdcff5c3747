import { logError } from '../transport/node-runtime.ts'
import type { RunningJob } from './running-job.ts'

/**
 * Processes one job. The return value is the job's result, and a throw fails the attempt. `signal` aborts with a
 * `LeaseLostError` when the work must stop.
 */
export type JobHandler<Payload = unknown, Result = unknown> = (
  job: RunningJob<Payload>,
  signal: AbortSignal,
) => Result | PromiseLike<Result>

/** One handler per job name. The key `''` selects jobs without a name. */
export interface JobHandlers<Payload = unknown, Result = unknown> {
  // The parameters of a method are bivariant, so each handler can declare a narrower payload.
  readonly [name: string]: {
    handle(job: RunningJob<Payload>, signal: AbortSignal): Result | PromiseLike<Result>
  }['handle']
}

/** Code that runs around each handler. It must call `run`, which returns the handler's result or error. */
export type JobHook<Payload = unknown> = (job: RunningJob<Payload>, run: () => Promise<unknown>) => unknown

/**
 * Matches the source of a handler such as `async ({ payload }) => ...`, which cannot access a signal. Creating one
 * takes a tenth of a busy client's CPU time on Node.js 20. `length` would miss rest parameters and `arguments`.
 */
const SINGLE_PARAMETER_ARROW = /^(async\s*)?(\w+|\(\s*(\w*|{[\w\s,:]*})\s*\))\s*=>/

/** Combines a worker's handlers and hook in one function. `names` is undefined if it accepts all jobs. */
export function combineHandlers(handlers: JobHandler | JobHandlers, around: JobHook | undefined) {
  const isSingle = typeof handlers === 'function'
  const byName = new Map<string, JobHandler>(isSingle ? [['', handlers]] : Object.entries(handlers ?? {}))
  const all = [...byName.values()]
  if (all.length === 0 || all.some((each) => typeof each !== 'function'))
    throw new TypeError("a worker's handler must be a function, or an object with one function per job name")
  const handler: JobHandler = isSingle
    ? handlers
    : (job, signal) => byName.get(job.name ?? '')!.call(handlers, job, signal)
  return {
    handler: around ? withHook(handler, around) : handler,
    names: isSingle ? undefined : [...byName.keys()],
    needsSignal: all.some((each) => !SINGLE_PARAMETER_ARROW.test(Function.prototype.toString.call(each))),
  }
}

/** A hook can replace the handler's error, but can neither suppress it nor fail work that has succeeded. */
function withHook(handler: JobHandler, around: JobHook): JobHandler {
  return async (job, signal) => {
    let running: Promise<unknown> | undefined
    const run = () => {
      running ??= (async () => handler(job, signal))()
      // The hook may await this promise late, or never.
      running.catch(() => {})
      return running
    }
    try {
      await around(job, run)
    } catch (error) {
      if (running === undefined) throw error
      await running.catch(() => Promise.reject(error))
      logError(`the hook failed after job ${job.id} had succeeded`, error)
    }
    running ??= Promise.reject(new TypeError("the worker's hook returned without calling run()"))
    return running
  }
}
