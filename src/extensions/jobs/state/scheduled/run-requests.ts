import { groupBy } from '../../../../base/collections.ts'
import {
  type InputDecision,
  type ServiceContext,
  timerOnly,
} from '../../../../state-machine/service/service-machine.ts'
import {
  DEADLINE_ERROR,
  hashOfRunKey,
  type RunReport,
  type RunRequest,
  type RunStop,
  runMessageEffects,
} from '../../run-messages.ts'
import { JobChanges } from '../job-changes.ts'
import type { DispatchCommand } from '../job-commands.ts'
import { enqueueJobs } from '../job-enqueue.ts'
import { exclusiveScheduleOf, isFinished, type Job } from '../job-row.ts'
import { offerTimer } from '../leases/work-dispatcher.ts'
import type { QueueMonitor } from '../queue-monitor.ts'
import type { Queue, QueueEvent, QueueStore } from '../queue-store.ts'
import { jobStatus } from './run-reports.ts'

type Step = InputDecision<QueueEvent, DispatchCommand>
type EnqueueRequest = Extract<RunRequest, { kind: 'enqueue' }>

const OVERLAP_ERROR =
  'an earlier job of the schedule was retried and is unfinished: wait for it, or cancel it'

/** Handles the scheduler's messages. A full or missing queue rejects a job, so it never delays other queues. */
export function* receiveRunRequests(
  store: QueueStore,
  monitor: QueueMonitor,
  all: readonly RunRequest[],
  context: ServiceContext,
): Generator<Step, void, undefined> {
  for (const [name, requests] of groupBy(all, ({ queue }) => queue)) {
    const queue = store.get(name)
    if (queue === undefined) {
      const error = `target queue ${name} does not exist: create it first`
      yield send(
        requests.map(({ key }) => ({ kind: 'no-job', key, error })),
        context,
      )
      continue
    }
    const batch: EnqueueRequest[] = []
    for (const request of requests) {
      if (request.kind === 'enqueue') {
        batch.push(request)
        continue
      }
      yield* enqueue(store, queue, batch.splice(0), context)
      const { kind, key } = request
      const job = findJob(queue, key)
      if (job === undefined)
        yield send([{ kind: 'no-job', key, error: `queue ${name} does not have the job` }], context)
      else if (kind === 'check' || isFinished(job))
        yield send([{ ...jobStatus(job), obstacle: monitor.obstacleOf(queue, job, context) }], context)
      else yield stop(new JobChanges(queue, context), job, kind)
    }
    yield* enqueue(store, queue, batch, context)
    yield timerOnly(offerTimer(name))
  }
}

function findJob({ jobs }: Queue, key: string): Job | undefined {
  return jobs.findByHash(hashOfRunKey(key))[0]
}

/** Adds the jobs in one step if all fit, and otherwise one by one. */
function* enqueue(
  store: QueueStore,
  queue: Queue,
  batch: readonly EnqueueRequest[],
  context: ServiceContext,
): Generator<Step, void, undefined> {
  const requests: EnqueueRequest[] = []
  for (const request of batch) {
    const { key } = request
    // An output buffer repeats its messages if their topic has lost data.
    if (findJob(queue, key) || requests.some((other) => other.key === key)) continue
    if (queue.jobs.busySchedules.has(exclusiveScheduleOf({ isScheduled: true, hash: hashOfRunKey(key) })))
      yield send([{ kind: 'no-job', key, error: OVERLAP_ERROR }], context)
    else requests.push(request)
  }
  if (requests.length === 0) return
  const jobs = requests.map(({ job, key }) => ({ runKey: key, ...job }))
  const { replies, next: _, ...step } = enqueueJobs(store, queue, jobs, -1, context)
  const { reply } = replies![0]!
  if (reply.kind !== 'job-rejected') yield step
  else if (requests.length > 1)
    for (const request of requests) yield* enqueue(store, queue, [request], context)
  else yield send([{ kind: 'no-job', key: requests[0]!.key, error: reply.detail }], context)
}

function stop(changes: JobChanges, job: Job, kind: RunStop): Step {
  const lease = changes.queue.leases.get(job.number)
  if (kind === 'cancel' && lease) changes.set({ ...job, stage: 'stopping' })
  else if (kind === 'expire' && job.stage !== 'stopping') {
    changes.addRecord(job, lease, 'failed', { errorType: 'DeadlineExceeded', error: DEADLINE_ERROR })
    changes.finish(job, 'failed')
  } else {
    if (lease) changes.addRecord(job, lease, 'cancelled', null)
    changes.finish(job, 'cancelled')
  }
  return changes.toDecision()
}

function send(reports: readonly RunReport[], context: ServiceContext): Step {
  return { events: [], effects: runMessageEffects(reports, context) }
}
