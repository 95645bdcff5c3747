import type { RawJson } from '../../../base/json-syntax.ts'
import { bindRoutes, defineRoute, type RequestOf, resourceAccess } from '../../../endpoint/define-route.ts'
import { failWith, recheckAccess } from '../../../endpoint/http-problem.ts'
import { type HttpRoute, jsonResponse } from '../../../endpoint/http-route.ts'
import { string, type Validated } from '../../../endpoint/json-schemas.ts'
import type { JobReport, NewJob } from '../state/job-commands.ts'
import { jobSummaryJson, leasedJobsText, rawJsonResponse } from './job-json.ts'
import { JOB_ROUTE_DOCS } from './job-route-docs.ts'
import {
  ENQUEUED_JOB_SCHEMA,
  ENQUEUED_JOBS_SCHEMA,
  JOB_BATCH_SCHEMA,
  JOB_ID,
  JOB_PAGE_SCHEMA,
  type JOB_REPORT_SCHEMA,
  JOB_REPORTS_SCHEMA,
  JOB_SCHEMA,
  JOB_SUMMARY_SCHEMA,
  JOBS_QUERY,
  LEASED_JOBS_SCHEMA,
  NEW_JOB_SCHEMA,
  type NEXT_JOBS_SCHEMA,
  REPORT_RESULTS_SCHEMA,
  TAKE_JOBS_SCHEMA,
  VALUE_BYTES_MAX,
} from './job-schemas.ts'
import { jobProblem, jobsUnavailableProblem } from './problems.ts'
import type { QueueFacade } from './queue-facade.ts'

/** The maximum nesting of a payload or result. Deeper JSON can overflow the stack of a client's parser. */
const VALUE_DEPTH_MAX = 128
const TAKE_ID_BYTES = 12

// The name has no pattern, because the `target.worker` of a schedule has none.
const OF_QUEUE = { queue: string('The name of the queue.', { maxLength: 200 }) }
const queueAccess = resourceAccess('queue', 'queue', {
  parameters: OF_QUEUE,
  rawJsonFields: ['payload', 'result'],
})
const jobAccess = resourceAccess('queue', 'queue', {
  parameters: { ...OF_QUEUE, id: JOB_ID },
  rawJsonFields: [],
})

type QueueRequest = RequestOf<typeof OF_QUEUE>

/** Returns the HTTP routes that enqueue, manage and lease jobs. */
export function jobRoutes(queues: QueueFacade): readonly HttpRoute[] {
  return bindRoutes('Jobs', JOB_ROUTE_DOCS, queues, {
    enqueueJob,
    enqueueJobs,
    listJobs,
    getJob,
    cancelJob: changeRoute('cancel'),
    retryJob: changeRoute('retry'),
    takeJobs,
    reportJobs,
  })
}

const enqueueJob = defineRoute('POST', '/v1/queues/:queue/jobs', {
  ...queueAccess('write'),
  body: NEW_JOB_SCHEMA,
  responseSchemas: { 200: ENQUEUED_JOB_SCHEMA },
  async handle(request, queues: QueueFacade) {
    const [job] = await enqueue(queues, request, [toNewJob(request.body, 'the job')])
    return jsonResponse(200, job!)
  },
})

const enqueueJobs = defineRoute('POST', '/v1/queues/:queue/job-batches', {
  ...queueAccess('write'),
  body: JOB_BATCH_SCHEMA,
  responseSchemas: { 200: ENQUEUED_JOBS_SCHEMA },
  async handle(request, queues: QueueFacade) {
    const jobs = request.body.jobs.map((job, index) => toNewJob(job, `jobs[${index}]`))
    return jsonResponse(200, { jobs: await enqueue(queues, request, jobs) })
  },
})

async function enqueue(queues: QueueFacade, request: QueueRequest, jobs: readonly NewJob[]) {
  const { queue } = request.parameters
  const { ids, duplicates } = await queues.submit({ kind: 'enqueue', queue, jobs }, 'enqueued', request)
  const results = ids.map((id) => ({ id, duplicate: false }))
  for (const index of duplicates) results[index]!.duplicate = true
  return results
}

/** Converts a job of a request, or ends the request if the payload exceeds a limit. */
function toNewJob(job: Validated<typeof NEW_JOB_SCHEMA>, label: string): NewJob {
  const { bytes, depth } = job.payload as RawJson
  if (bytes.length > VALUE_BYTES_MAX) {
    const detail = `the payload of ${label} has ${bytes.length} bytes, but the maximum is ${VALUE_BYTES_MAX}: store the data elsewhere and enqueue a reference to it`
    failWith(jobProblem('payload-too-large', detail))
  }
  if (depth > VALUE_DEPTH_MAX) {
    const detail = `the payload of ${label} is nested ${depth} levels deep, but the maximum is ${VALUE_DEPTH_MAX}`
    failWith(jobProblem('bad-request', detail))
  }
  const { delay_ms: delayMs, priority, deduplication_id: deduplicationId } = job
  requireUnicode(deduplicationId, `the deduplication_id of ${label}`)
  return { payload: bytes.toString(), delayMs, priority, deduplicationId }
}

/** Ends the request if an ID has no UTF-8 form. Forwarding to the leader would make different IDs equal. */
function requireUnicode(id: string | undefined, label: string): void {
  if (id !== undefined && /\p{Surrogate}/u.test(id))
    failWith(jobProblem('bad-request', `${label} has an unpaired surrogate: use valid Unicode`))
}

const listJobs = defineRoute('GET', '/v1/queues/:queue/jobs', {
  ...queueAccess('read'),
  query: JOBS_QUERY,
  responseSchemas: { 200: JOB_PAGE_SCHEMA },
  async handle(request, queues: QueueFacade) {
    const { queue } = request.parameters
    const { state = null, cursor: after, limit } = request.query
    const page = await queues.query({ kind: 'list-jobs', queue, state, after, limit }, 'jobs', request)
    return jsonResponse(200, { jobs: page.jobs.map((job) => jobSummaryJson(queue, job)), next: page.next })
  },
})

const getJob = defineRoute('GET', '/v1/queues/:queue/jobs/:id', {
  ...jobAccess('read'),
  responseSchemas: { 200: JOB_SCHEMA },
  async handle(request, queues: QueueFacade) {
    const { queue, id } = request.parameters
    const { job, payload, result, error } = await queues.query(
      { kind: 'show-job', queue, id },
      'job',
      request,
    )
    return rawJsonResponse(
      { ...jobSummaryJson(queue, job), error: error.text },
      { payload: payload.text, result: result.text },
    )
  },
})

function changeRoute(action: 'cancel' | 'retry') {
  return defineRoute('POST', `/v1/queues/:queue/jobs/:id/${action}`, {
    ...jobAccess('write'),
    responseSchemas: { 200: JOB_SUMMARY_SCHEMA },
    async handle(request, queues: QueueFacade) {
      const { queue, id } = request.parameters
      const { job } = await queues.submit({ kind: `${action}-job`, queue, id }, 'job-changed', request)
      return jsonResponse(200, jobSummaryJson(queue, job))
    },
  })
}

const takeJobs = defineRoute('POST', '/v1/queues/:queue/take', {
  ...queueAccess('read'),
  isIdempotent: false,
  isBodyOptional: true,
  body: TAKE_JOBS_SCHEMA,
  responseSchemas: { 200: LEASED_JOBS_SCHEMA },
  longPolls: (body) => body.wait_ms > 0,
  async handle(request, queues: QueueFacade) {
    const { jobs } = await poll(queues, request, [], request.body, request.body.wait_ms)
    return rawJsonResponse({}, { jobs: leasedJobsText(jobs) })
  },
})

const reportJobs = defineRoute('POST', '/v1/queues/:queue/reports', {
  ...queueAccess('read'),
  isIdempotent: false,
  body: JOB_REPORTS_SCHEMA,
  responseSchemas: { 200: REPORT_RESULTS_SCHEMA },
  async handle(request, queues: QueueFacade) {
    const reports = request.body.reports.map(toReport)
    const accepted = reports.filter((report) => report !== null)
    const { statuses, jobs } = await poll(queues, request, accepted, request.body.take, 0)
    let index = 0
    const results = reports.map((report) => ({ status: report ? statuses[index++] : 'result-too-large' }))
    return rawJsonResponse({ results }, { jobs: leasedJobsText(jobs) })
  },
})

/** Converts a report of a request. Returns null if its result exceeds a limit. */
function toReport(report: Validated<typeof JOB_REPORT_SCHEMA>): JobReport | null {
  const { id, token, action, error, retryable: isRetryable } = report
  const result = report.result as RawJson | undefined
  if (result && (result.bytes.length > VALUE_BYTES_MAX || result.depth > VALUE_DEPTH_MAX)) return null
  return { id, token, action, result: result?.bytes.toString(), error, isRetryable }
}

/**
 * Applies a worker's reports, and leases more jobs to it if `next` is set. If the worker disconnects or loses
 * its permission while it waits, the work returns to the queue without using an attempt.
 */
async function poll(
  queues: QueueFacade,
  request: QueueRequest,
  reports: readonly JobReport[],
  next: Validated<typeof NEXT_JOBS_SCHEMA> | undefined,
  waitMs: number,
) {
  const { queue } = request.parameters
  if (next === undefined) return queues.submit({ kind: 'poll', queue, reports }, 'polled', request)
  const { request_id: retryId, owner, lease_ms: leaseMs, max_jobs: countMax } = next
  requireUnicode(retryId, 'request_id')
  const environment = queues.port.environment ?? failWith(jobsUnavailableProblem({ rejected: 'loading' }))
  const id = environment.randomBytes(TAKE_ID_BYTES).toString('base64url')
  const take = { id, retryId, owner, leaseMs, countMax, waitMs: 0 }
  const withdraw = () => queues.withdraw(queue, id, request)
  const aborted = waitMs > 0 ? request.aborted : null
  aborted?.addEventListener('abort', withdraw)
  try {
    // A long poll reserves no memory for its reply, so it starts only if no job is available.
    let reply = await queues.take({ kind: 'poll', queue, reports, take }, request)
    if (reply.jobs.length === 0 && waitMs > 0 && !request.aborted.aborted) {
      const longPoll = { kind: 'poll', queue, reports: [], take: { ...take, waitMs } } as const
      reply = await queues.take(longPoll, request)
    }
    const denial = recheckAccess(request, { operation: 'read', type: 'queue', name: queue })
    // The listener does not run if the worker had disconnected before the request started.
    if (denial !== null || aborted?.aborted) withdraw()
    return denial === null ? reply : failWith(denial)
  } finally {
    aborted?.removeEventListener('abort', withdraw)
  }
}
