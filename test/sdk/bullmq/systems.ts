import * as bullmq from 'bullmq'
import { Redis } from 'ioredis'
import {
  type JobHandler,
  type JobOptions,
  Millrace,
  type WorkerOptions,
} from '../../../sdk/javascript/src/node-client.ts'
import type { HttpBroker } from '../brokers.ts'

type Cleanup = (action: () => Promise<void>) => void
type Settings = Parameters<Millrace['queues']['set']>[1]

/** One row of the guide: the same steps on each system, and what they show. */
export interface Scenario {
  bullmq(system: Awaited<ReturnType<typeof openBullmq>>): Promise<object>
  millrace(system: Awaited<ReturnType<typeof openMillrace>>): Promise<object>
  /** The observations that both systems must return. */
  readonly same?: object
  /** The other observations, each with BullMQ's value and then Millrace's. The row must mark them in bold. */
  readonly differs?: Readonly<Record<string, readonly [bullmq: unknown, millrace: unknown]>>
}

/** Opens a BullMQ queue for one scenario. */
export async function openBullmq(url: string, name: string, cleanup: Cleanup) {
  const connection = new Redis(url, { maxRetriesPerRequest: null })
  const open = (queueName: string) => new bullmq.Queue(queueName, { connection })
  const queue = open(name)
  // By default it skips the events before its first read, which can start after `waitUntilReady`.
  const events = new bullmq.QueueEvents(name, { connection, lastEventId: '0' })
  const flows = new bullmq.FlowProducer({ connection })
  const workers: bullmq.Worker[] = []
  cleanup(async () => {
    await Promise.all([
      ...workers.map((worker) => worker.close(true)),
      queue.close(),
      events.close(),
      flows.close(),
    ])
    connection.disconnect()
  })
  await events.waitUntilReady()
  return {
    name,
    queue,
    open,
    events,
    flows,
    add: (data: unknown, options: bullmq.JobsOptions = {}) => queue.add('job', data, options),
    work(processor: bullmq.Processor | string | null, options: Partial<bullmq.WorkerOptions> = {}) {
      workers.push(new bullmq.Worker(name, processor, { connection, ...options }).on('error', () => {}))
      return workers.at(-1)!
    },
    /** Resolves to the result, or to the message of the last error. */
    end: (job: bullmq.Job): Promise<unknown> => job.waitUntilFinished(events).catch(({ message }) => message),
    count: (...types: bullmq.JobType[]) => queue.getJobCountByTypes(...types),
  }
}

/** Creates a Millrace queue for one scenario. `defaults` apply unless the scenario replaces them. */
export async function openMillrace(broker: HttpBroker, name: string, defaults: Settings, cleanup: Cleanup) {
  const client = new Millrace(broker.url)
  const { queues, jobs, schedules } = client
  cleanup(() => client.close())
  const set = (settings: Settings) => queues.replace(name, { ...defaults, ...settings })
  await set({})
  return {
    broker,
    name,
    queues,
    jobs,
    schedules,
    set,
    add: (payload: unknown, options: JobOptions & { idempotencyKey?: string } = {}) =>
      jobs.enqueue(name, payload, options),
    work: (handler: JobHandler, options: WorkerOptions = {}) =>
      jobs.worker(name, handler, { onOutcome() {}, onError() {}, ...options }),
    /** Resolves to the result, or to the message of the last error. */
    async end({ id }: { readonly id: string }): Promise<unknown> {
      const { state, result, error } = await jobs.waitFor(name, id)
      return state === 'completed' ? result : error?.replace(/^\w*Error: /, '')
    },
    counts: async () => (await queues.get(name)).counts,
  }
}

/** Resolves to whether a call succeeds. */
export function succeeds(call: Promise<unknown>): Promise<boolean> {
  return call.then(
    () => true,
    () => false,
  )
}

export function fail(): never {
  throw new Error('no paper')
}

/** A handler that runs until `open` is called. `started` resolves at its first start. */
export function gate() {
  let open = () => {}
  let start = () => {}
  const opened = new Promise<void>((resolve) => {
    open = resolve
  })
  const started = new Promise<void>((resolve) => {
    start = resolve
  })
  const handler = () => {
    start()
    return opened
  }
  return { open, started, handler }
}
