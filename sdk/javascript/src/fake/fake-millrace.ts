import { MillraceError, NonRetryableError, SnoozeError } from '../errors.ts'
import type { Retry } from '../generated/models.ts'
import { parseJson } from '../json.ts'
import { Millrace } from '../millrace.ts'
import { completionOf } from '../services/job-attempt.ts'
import { combineHandlers, type JobHandler } from '../services/job-handlers.ts'
import { guardResult } from '../services/job-result.ts'
import type { QueueTypes, UntypedQueues } from '../services/jobs.ts'
import type { Outbox } from '../services/outbox.ts'
import { rejectUnsupported } from '../services/outbox-connection.ts'
import { createTestJob } from '../services/running-job.ts'
import type { WorkerOptions } from '../services/worker.ts'
import { NODE_RUNTIME } from '../transport/node-runtime.ts'
import { type Key, keyText, type MillraceOptions, rejectExtraOptions } from '../transport/options.ts'
import { FakeBroker, type Recorded, type RecordedJob } from './fake-broker.ts'

/** A client for unit tests, which needs no broker. Pass it wherever your code takes a `Millrace`. */
export class FakeMillrace<Types extends QueueTypes<Types> = UntypedQueues> extends Millrace<Types> {
  readonly recorded: Recorded
  readonly #broker: FakeBroker
  readonly #workers = new Set<ReturnType<typeof combineHandlers> & { readonly queue: string }>()

  constructor(options?: MillraceOptions | string | readonly string[]) {
    const broker = new FakeBroker()
    super(options, {
      ...NODE_RUNTIME,
      // A test's fake timers would hold back `setImmediate`.
      defer: (callback) => void Promise.resolve().then(callback),
      respond: (request) => broker.respond(request),
    })
    this.#broker = broker
    this.recorded = broker.recorded
    const { jobs } = this as unknown as Millrace
    const start = jobs.worker.bind(jobs)
    jobs.worker = (queue: string, handlers: JobHandler, settings?: WorkerOptions) => {
      const worker = start(queue, handlers, settings)
      const entry = { queue, ...combineHandlers(handlers, settings?.around) }
      const remove = () => this.#workers.delete(entry)
      this.#workers.add(entry)
      worker.done.then(remove, remove)
      return worker
    }
  }

  /** Returns an outbox that records its calls at once, and does not use the connection. */
  override outbox(connection?: unknown, ...extra: []): Outbox<Types> {
    rejectUnsupported(connection)
    return super.outbox(async (_, values) => this.#broker.applyRow(values), ...extra)
  }

  /** Denies the checks of a rate limit, for one key or for all. Returns a function that allows them again. */
  denyLimit(name: string, key?: Key, ...extra: []): () => void {
    rejectExtraOptions([key, ...extra])
    const denial = { name, key: keyText(key) }
    this.#broker.denials.add(denial)
    return () => void this.#broker.denials.delete(denial)
  }

  /**
   * Runs one attempt of each waiting job that has a handler from `jobs.worker`, and returns those jobs. Jobs that a
   * handler enqueues run too, unless they have a delay or `runAt`. Rejects with a handler's error; call it again to retry,
   * until the job has used its attempts.
   */
  async runJobs(queue?: keyof Types & string, ...extra: []): Promise<RecordedJob[]> {
    rejectExtraOptions([queue, ...extra])
    if (this.#workers.size === 0)
      throw new MillraceError('no worker can run the jobs: call jobs.worker first')
    const { jobs } = this.recorded
    const earlierCount = jobs.length
    const attempted: RecordedJob[] = []
    for (const [index, job] of jobs.entries()) {
      const worker = [...this.#workers].find(
        (one) => one.queue === job.queue && (one.names?.includes(job.name ?? '') ?? true),
      )
      const parents = (job.dependsOn ?? []).map((id) => jobs.find((other) => other.id === id))
      const isDue = job.state === 'waiting' && (index < earlierCount || !(job.delayMs || job.runAt))
      const isBlocked = parents.some((parent) => parent?.state !== 'completed')
      if (!worker || !isDue || isBlocked || job.queue !== (queue ?? job.queue)) continue
      attempted.push(job)
      const enqueuedAt = this.#broker.enqueueTimes.get(job.id)!
      await runAttempt(
        job,
        (running, signal) => worker.handler({ ...running, enqueuedAt }, signal),
        parents as RecordedJob[],
        {
          ...this.#broker.retries.get(job.queue),
          ...job.retry,
        },
      )
    }
    return attempted
  }
}

async function runAttempt(
  job: RecordedJob,
  handler: JobHandler,
  parents: readonly RecordedJob[],
  { attempts = 3, stalls }: Retry,
): Promise<void> {
  job.state = 'running'
  job.attempt++
  const { payload, queue, state, result, delayMs, runAt, priority, retry, debounce, ...fields } = job
  const lastAttempt = job.attempt >= attempts
  const atMostOnce = lastAttempt && stalls === 0
  const running = {
    ...createTestJob(payload, { ...fields, maxAttempts: Math.max(attempts, job.attempt), atMostOnce }),
    dependencyResults: async () => parents.map((parent) => parent.result),
  }
  try {
    const {
      result = 'null',
      fields: { error },
    } = completionOf(await handler(running, new AbortController().signal))
    guardResult(
      Object.assign(
        job,
        { state: 'completed' as const, result: parseJson(result) },
        error && { error, errorType: 'ResultDropped' },
      ),
    )
  } catch (error) {
    const isSnoozed = error instanceof SnoozeError
    job.state = error instanceof NonRetryableError || (lastAttempt && !isSnoozed) ? 'failed' : 'waiting'
    if (!isSnoozed) throw error
    job.attempt--
  }
}
