import { sumBy } from '../../../base/collections.ts'
import type { RawJson } from '../../../base/json-syntax.ts'
import { parseRfc3339, TIMESTAMP_REQUIREMENT } from '../../../base/rfc3339.ts'
import { bindRoutes, defineRoute, resourceAccess } from '../../../endpoint/define-route.ts'
import { failWith } from '../../../endpoint/http-problem.ts'
import { type HttpRoute, jsonResponse } from '../../../endpoint/http-route.ts'
import { definitionName, type Validated } from '../../../endpoint/json-schemas.ts'
import { VALUE_BYTES_CEILING } from '../../../model/broker/large-values.ts'
import type { RowKind } from '../../../state-machine/service/requests/relayed-rows.ts'
import type { ValueText } from '../../../state-machine/service/service-machine.ts'
import { priorityError, VALUE_DEPTH_MAX } from '../queue-settings.ts'
import type { JobAction, JobReport, NewJob } from '../state/job-commands.ts'
import { truncateError } from '../state/leases/attempts.ts'
import { jobSummaryJson, jobText, jsonTextResponse, leasedJobsText, rawJsonResponse } from './job-json.ts'
import { JOB_ROUTE_DOCS } from './job-route-docs.ts'
import {
  ENQUEUED_JOB_SCHEMA,
  ENQUEUED_JOBS_SCHEMA,
  JOB_BATCH_SCHEMA,
  JOB_ID,
  JOB_QUERY,
  type JOB_REPORT_SCHEMA,
  JOB_REPORTS_SCHEMA,
  JOB_SCHEMA,
  JOB_SUMMARY_SCHEMA,
  LEASED_JOBS_SCHEMA,
  NEW_JOB_SCHEMA,
  type NEXT_JOBS_SCHEMA,
  REPORT_RESULTS_SCHEMA,
  TAKE_JOBS_SCHEMA,
} from './job-schemas.ts'
import { SEARCH_ROUTES } from './job-search-routes.ts'
import { jobProblem, jobsUnavailableProblem } from './problems.ts'
import { OF_QUEUE, type QueueRequest, queueAccess } from './queue-access.ts'
import { loadValue, type QueuePort, queryQueue, submitTake, submitToQueue } from './queue-requests.ts'

/** The maximum number of dependencies in one request. It bounds the time that storing them takes. */
const REQUEST_DEPENDENCIES_MAX = 5_000
/** The number of characters that are kept of each part of a report. */
const LENGTHS_MAX = { errorType: 200, errorCause: 4_000, errorStack: 8_000, log: 4_000 }
const LARGE_VALUES_LEVEL = 2
/** The limit of a payload or result below that feature level. */
const SMALL_VALUE_BYTES_MAX = 256 * 1024
/** The results of one request that a leader below that level can store. */
const OLD_RESULTS_BYTES_MAX = 4 * 1024 * 1024
const DECODED_BYTES_MAX = 1024
const TAKE_ID_BYTES = 12

const takeIds = new WeakMap<QueuePort, { readonly prefix: string; count: number }>()

const jobAccess = resourceAccess('queue', 'queue', {
  parameters: { ...OF_QUEUE, id: JOB_ID },
  rawJsonFields: [],
})

/** Returns the HTTP routes that enqueue, manage and lease jobs. */
export function jobRoutes(port: QueuePort): readonly HttpRoute[] {
  const valueLimit = () => valueLimitOf(port)
  return bindRoutes('Jobs', JOB_ROUTE_DOCS, port, {
    enqueueJob: { ...enqueueJob, valueLimit },
    enqueueJobs: { ...enqueueJobs, valueLimit },
    ...SEARCH_ROUTES,
    getJob,
    cancelJob: changeRoute('cancel'),
    retryJob: changeRoute('retry'),
    promoteJob: changeRoute('promote'),
    deleteJob: changeRoute('delete'),
    takeJobs,
    // A result above the limit is dropped, so a worker need not know the limit.
    reportJobs: { ...reportJobs, valueLimit: () => HIGHEST_VALUE_LIMIT },
  })
}

type LimitSource = Pick<QueuePort, 'featureLevel' | 'valueBytesMax'>
type ValueLimit = ReturnType<NonNullable<HttpRoute['valueLimit']>>

const HIGHEST_VALUE_LIMIT: ValueLimit = { bytes: VALUE_BYTES_CEILING, hint: 'pass a reference to the data' }

function valueLimitOf({ featureLevel, valueBytesMax }: LimitSource): ValueLimit {
  if (featureLevel >= LARGE_VALUES_LEVEL && valueBytesMax === VALUE_BYTES_CEILING) return HIGHEST_VALUE_LIMIT
  return featureLevel < LARGE_VALUES_LEVEL
    ? {
        bytes: SMALL_VALUE_BYTES_MAX,
        hint: "service.value.bytes.max applies once the cluster's upgrade is finalized",
      }
    : { bytes: valueBytesMax, hint: 'raise service.value.bytes.max, or pass a reference to the data' }
}

/** Decoding takes time, so only small values become strings. An older leader accepts nothing else. */
function textOf({ bytes }: RawJson, port: LimitSource): ValueText {
  return bytes.length > DECODED_BYTES_MAX && port.featureLevel >= LARGE_VALUES_LEVEL
    ? bytes
    : bytes.toString()
}

const enqueueJob = defineRoute('POST', '/v1/queues/:queue/jobs', {
  ...queueAccess('write'),
  body: NEW_JOB_SCHEMA,
  responseSchemas: { 200: ENQUEUED_JOB_SCHEMA },
  async handle(request, port: QueuePort) {
    const [job] = await enqueue(port, request, [toNewJob(request.body, 'the job', port)])
    return jsonResponse(200, job!)
  },
})

const enqueueJobs = defineRoute('POST', '/v1/queues/:queue/job-batches', {
  ...queueAccess('write'),
  body: JOB_BATCH_SCHEMA,
  responseSchemas: { 200: ENQUEUED_JOBS_SCHEMA },
  async handle(request, port: QueuePort) {
    const jobs = request.body.jobs.map((job, index) => toNewJob(job, `jobs[${index}]`, port))
    if (sumBy(jobs, ({ dependsOn }) => dependsOn?.length ?? 0) > REQUEST_DEPENDENCIES_MAX) {
      const detail = `the jobs have more than ${REQUEST_DEPENDENCIES_MAX} dependencies in total: split the batch`
      return jobProblem('invalid-dependency', detail)
    }
    return jsonResponse(200, { jobs: await enqueue(port, request, jobs) })
  },
})

async function enqueue(port: QueuePort, request: QueueRequest, jobs: readonly NewJob[]) {
  const { queue } = request.parameters
  const { ids, duplicates } = await submitToQueue(port, { kind: 'enqueue', queue, jobs }, 'enqueued', request)
  const results = ids.map((id) => ({ id, duplicate: false }))
  for (const index of duplicates) results[index]!.duplicate = true
  return results
}

/** Returns the kind of outbox row that enqueues a job. */
export function jobRows(port: RowKind['port'] & LimitSource): RowKind {
  return {
    name: 'job',
    resourceType: 'queue',
    targetSchema: definitionName('queue'),
    bodySchema: NEW_JOB_SCHEMA,
    port,
    prepare(queue, body: Validated<typeof NEW_JOB_SCHEMA>, ageMs) {
      // A delay counts from the insert.
      const job = body.delay_ms ? { ...body, delay_ms: body.delay_ms - ageMs } : body
      return {
        partition: port.partitionOf(queue),
        change: { queue, job: toNewJob(job, 'the job', port) },
      }
    },
  }
}

/** Converts a job of a request, or ends the request if the job exceeds a limit. */
function toNewJob(job: Validated<typeof NEW_JOB_SCHEMA>, label: string, port: LimitSource): NewJob {
  const limit = valueLimitOf(port)
  const tooWide = priorityError(job, port.featureLevel)
  if (tooWide !== null) failWith(jobProblem('bad-request', tooWide))
  const { bytes, depth } = job.payload as RawJson
  if (bytes.length > limit.bytes) {
    const detail = `the payload of ${label} has ${bytes.length} bytes, but the maximum is ${limit.bytes}: ${limit.hint}`
    failWith(jobProblem('payload-too-large', detail))
  }
  if (depth > VALUE_DEPTH_MAX) {
    const detail = `the payload of ${label} is nested ${depth} levels deep, but the maximum is ${VALUE_DEPTH_MAX}`
    failWith(jobProblem('bad-request', detail))
  }
  const { delay_ms: delayMs = 0, priority, deduplication_id: deduplicationId, timeout_ms: timeoutMs } = job
  const { group, depends_on: dependsOn, traceparent, tracestate } = job
  requireUnicode(group, `the group of ${label}`)
  requireUnicode(deduplicationId, `the deduplication_id of ${label}`)
  if (job.debounce && (deduplicationId === undefined || dependsOn?.length))
    failWith(
      jobProblem(
        'bad-request',
        `${label} has debounce, so it needs a deduplication_id and cannot have depends_on`,
      ),
    )
  return {
    payload: textOf(job.payload as RawJson, port),
    name: job.name,
    retry: job.retry,
    debounces: job.debounce,
    delayMs: Math.max(0, Math.ceil(delayMs)),
    runAtMs: runAtMsOf(job, label),
    priority,
    deduplicationId,
    timeoutMs,
    group,
    dependsOn,
    traceparent,
    tracestate,
  }
}

function runAtMsOf(job: Validated<typeof NEW_JOB_SCHEMA>, label: string): number | undefined {
  if (job.run_at === undefined) return undefined
  if (job.delay_ms > 0) failWith(jobProblem('bad-request', `${label} has both run_at and delay_ms: use one`))
  const detail = `the run_at of ${label} must ${TIMESTAMP_REQUIREMENT}`
  return parseRfc3339(job.run_at) ?? failWith(jobProblem('bad-request', detail))
}

/** Ends the request if an ID has no UTF-8 form. Forwarding to the leader would make different IDs equal. */
function requireUnicode(id: string | undefined, label: string): void {
  if (id !== undefined && /\p{Surrogate}/u.test(id))
    failWith(jobProblem('bad-request', `${label} has an unpaired surrogate: use valid Unicode`))
}

const getJob = defineRoute('GET', '/v1/queues/:queue/jobs/:id', {
  ...jobAccess('read'),
  query: JOB_QUERY,
  responseSchemas: { 200: JOB_SCHEMA },
  async handle(request, port: QueuePort) {
    const { queue, id } = request.parameters
    const includesExpired = request.query.include_expired ?? false
    const reply = await queryQueue(port, { kind: 'show-job', queue, id, includesExpired }, 'job', request)
    const largeBytes = (reply.payload?.large?.bytes ?? 0) + (reply.last?.large?.bytes ?? 0)
    if (largeBytes > 0) await request.reserveResponse?.(largeBytes)
    const payload = await loadValue(port, queue, reply.payload, request)
    const last = await loadValue(port, queue, reply.last, request)
    if ((reply.payload?.large && !payload?.text) || (reply.last?.large && !last?.text))
      return jobsUnavailableProblem({ rejected: 'unavailable' })
    // Only the last record can have a result.
    const attempts = reply.attempts.map((each) =>
      'large' in each.record ? { ...each, record: last! } : each,
    )
    return jsonTextResponse(
      jobText(queue, { job: reply.job, payload, last }, attempts, request.query.omit_large),
    )
  },
})

function changeRoute(action: JobAction) {
  const isDelete = action === 'delete'
  return defineRoute(
    isDelete ? 'DELETE' : 'POST',
    `/v1/queues/:queue/jobs/:id${isDelete ? '' : `/${action}`}`,
    {
      ...jobAccess(isDelete ? 'delete' : 'write'),
      responseSchemas: { 200: JOB_SUMMARY_SCHEMA },
      async handle(request, port: QueuePort) {
        const { queue, id } = request.parameters
        const { job } = await submitToQueue(
          port,
          { kind: 'change-job', action, queue, id },
          'job-changed',
          request,
        )
        return jsonResponse(200, jobSummaryJson(queue, job))
      },
    },
  )
}

const takeJobs = defineRoute('POST', '/v1/queues/:queue/take', {
  ...queueAccess('read'),
  isIdempotent: false,
  isBodyOptional: true,
  body: TAKE_JOBS_SCHEMA,
  responseSchemas: { 200: LEASED_JOBS_SCHEMA },
  longPolls: (body) => body.wait_ms > 0,
  async handle(request, port: QueuePort) {
    const { jobs, isAvailable } = await poll(port, request, [], request.body, request.body.wait_ms)
    return rawJsonResponse(isAvailable === undefined ? {} : { available: isAvailable }, {
      jobs: leasedJobsText(jobs),
    })
  },
})

const reportJobs = defineRoute('POST', '/v1/queues/:queue/reports', {
  ...queueAccess('read'),
  isIdempotent: false,
  body: JOB_REPORTS_SCHEMA,
  responseSchemas: { 200: REPORT_RESULTS_SCHEMA },
  async handle(request, port: QueuePort) {
    const reports = request.body.reports.map((report) => toReport(report, port))
    const resultBytes = sumBy(reports, ({ result = '' }) => Buffer.byteLength(result))
    if (resultBytes > OLD_RESULTS_BYTES_MAX && port.featureLevel < LARGE_VALUES_LEVEL)
      return jobProblem('payload-too-large', `the results have ${resultBytes} bytes: send smaller batches`)
    const { statuses, jobs } = await poll(port, request, reports, request.body.take, 0)
    const results = statuses.map((status) => ({ status }))
    return rawJsonResponse({ results }, { jobs: leasedJobsText(jobs) })
  },
})

/** Converts a report of a request. A result that exceeds a limit is dropped, because the work is done. */
function toReport(report: Validated<typeof JOB_REPORT_SCHEMA>, port: LimitSource): JobReport {
  const { id, token, action, error, retryable: isRetryable, delay_ms: delayMs, progress } = report
  const result = report.result as RawJson | undefined
  const log = report.log?.slice(-LENGTHS_MAX.log)
  const dropReason = action === 'complete' && (error || (result && exceededLimit(result, valueLimitOf(port))))
  if (dropReason) return { id, token, action, error: dropReason, progress, log }
  if (action === 'complete')
    return { id, token, action, result: result && textOf(result, port), progress, log }
  const { at_most_once: isAtMostOnce, start: isStart, safe_to_repeat: isSafeToRepeat } = report
  if (action !== 'fail')
    return { id, token, action, delayMs, isAtMostOnce, isStart, isSafeToRepeat, progress, log }
  const errorType = report.error_type && truncateError(report.error_type, LENGTHS_MAX.errorType)
  const errorCause = report.error_cause?.slice(0, LENGTHS_MAX.errorCause)
  const errorStack = report.error_stack?.slice(0, LENGTHS_MAX.errorStack)
  const failure = { error, errorType, errorCause, errorStack, isRetryable, isCancelled: report.cancel }
  return { id, token, action, ...failure, isHandled: report.handled, progress, log }
}

function exceededLimit({ bytes, depth }: RawJson, limit: ValueLimit): string | null {
  if (bytes.length > limit.bytes)
    return `it has ${bytes.length} bytes, but the maximum is ${limit.bytes}: ${limit.hint}`
  return depth > VALUE_DEPTH_MAX
    ? `it is nested ${depth} levels deep, but the maximum is ${VALUE_DEPTH_MAX}`
    : null
}

/** Applies a worker's reports, and leases more jobs to it if `next` is set. */
function poll(
  port: QueuePort,
  request: QueueRequest,
  reports: readonly JobReport[],
  next: Validated<typeof NEXT_JOBS_SCHEMA> | undefined,
  waitMs: number,
) {
  const { queue } = request.parameters
  if (next === undefined) return submitToQueue(port, { kind: 'poll', queue, reports }, 'polled', request)
  const { request_id: retryId, owner, names, lease_ms: leaseMs, max_jobs: countMax } = next
  requireUnicode(retryId, 'request_id')
  const id = newTakeId(port)
  // `submitTake` may have to repeat the take, even if the client never does.
  const take = {
    id,
    retryId: retryId ?? id,
    owner,
    names,
    leaseMs,
    countMax,
    waitMs,
    isPrefetch: next.prefetch,
  }
  return submitTake(port, { kind: 'poll', queue, reports, take }, request)
}

/** Returns a `TakeRequest.id` that is unique across brokers and restarts. */
function newTakeId(port: QueuePort): string {
  const environment = port.environment ?? failWith(jobsUnavailableProblem({ rejected: 'loading' }))
  const ids = takeIds.get(port) ?? {
    prefix: environment.randomBytes(TAKE_ID_BYTES).toString('base64url'),
    count: 0,
  }
  takeIds.set(port, ids)
  return `${ids.prefix} ${ids.count++}`
}
