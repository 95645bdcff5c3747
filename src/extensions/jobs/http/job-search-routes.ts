import { sumBy } from '../../../base/collections.ts'
import { unescapeJson } from '../../../base/exact-json.ts'
import { parseRfc3339, TIMESTAMP_REQUIREMENT } from '../../../base/rfc3339.ts'
import { defineRoute } from '../../../endpoint/define-route.ts'
import { failWith } from '../../../endpoint/http-problem.ts'
import { jsonResponse } from '../../../endpoint/http-route.ts'
import type { FieldsOf } from '../../../endpoint/json-schemas.ts'
import {
  JOB_STATES,
  type JobAction,
  type JobScan,
  type JobState,
  type StoredJob,
} from '../state/job-commands.ts'
import { SCAN_BYTES_MAX } from '../state/job-queries.ts'
import { jobNumberOfId } from '../state/job-row.ts'
import { type AttemptRecord, decodeValue, type JobHeader } from '../state/job-values.ts'
import { arrayText, formatTime, jobText, rawJsonResponse } from './job-json.ts'
import {
  BULK_ACTION_SCHEMA,
  BULK_RESULT_SCHEMA,
  JOB_ERRORS_SCHEMA,
  JOB_FILTER,
  JOB_PAGE_SCHEMA,
  JOBS_QUERY,
} from './job-schemas.ts'
import { jobProblem } from './problems.ts'
import { OF_QUEUE, type QueueRequest, queueAccess } from './queue-access.ts'
import { loadValue, type QueuePort, queryQueue, submitToQueue } from './queue-requests.ts'

/** The maximum number of scan steps per request: 2 million rows, or the values of 10,000 jobs. */
const STEPS_MAX = 20
/** The number of jobs that one step of a text search or bulk action handles. */
const STEP_JOBS = 500
/** The size of the values that a search reads in one of its user's time slices. */
const SLICE_BYTES = 64 * 1024
/** The slices of a large value overlap by more than the longest search text takes with escapes. */
const OVERLAP_BYTES = 2 * 1024
/** Larger than every job number. */
const NUMBER_END = 2 ** 46

type Filter = FieldsOf<typeof JOB_FILTER> & { readonly cursor: string; readonly selection?: string }

const STATES_OF_ACTION: Record<JobAction, readonly JobState[]> = {
  retry: ['failed', 'cancelled'],
  cancel: ['waiting', 'delayed', 'blocked', 'running'],
  promote: ['delayed'],
  delete: JOB_STATES,
}

/** Returns whether a bulk action selects its jobs by their deduplication ID, without a scan. */
function isLookup(body: object): boolean {
  const fields = ['action', 'cursor', 'state', 'name', 'deduplication_id']
  return (
    'deduplication_id' in body &&
    Object.entries(body).every(([field, value]) => value === false || fields.includes(field))
  )
}

function parseCursor(cursor: string): [after: number, before: number] {
  return cursor === '' ? [0, NUMBER_END] : (cursor.split('-').map(Number) as [number, number])
}

const listJobs = defineRoute('GET', '/v1/queues/:queue/jobs', {
  ...queueAccess('read'),
  query: JOBS_QUERY,
  responseSchemas: { 200: JOB_PAGE_SCHEMA },
  async handle(request, port: QueuePort) {
    const { limit } = request.query
    const page = await findJobs(port, request, request.query, { limit, values: 'errors' })
    const texts = page.jobs.map((job) => jobText(request.parameters.queue, job))
    return rawJsonResponse({ next: toCursor(page) }, { jobs: arrayText(texts) })
  },
})

const changeJobs = defineRoute('POST', '/v1/queues/:queue/job-actions', {
  parameters: OF_QUEUE,
  rawJsonFields: [],
  // No single permission is needed for every action and filter.
  requires: 'authentication',
  body: BULK_ACTION_SCHEMA,
  responseSchemas: { 200: BULK_RESULT_SCHEMA },
  extraPermissions: ({ body, parameters }) => [
    { operation: body.action === 'delete' ? 'delete' : 'write', type: 'queue', name: parameters.queue },
    // The counts of a search reveal what the payloads contain.
    ...(isLookup(body) ? [] : [{ operation: 'read', type: 'queue', name: parameters.queue } as const]),
  ],
  async handle(request, port: QueuePort) {
    const { body, parameters } = request
    // An application has cancelled its jobs on purpose, so they run again only if the filter names them.
    const { action, state = action === 'retry' ? 'failed' : undefined } = body
    // A job is deleted after its dependents, so that they do not fail. It is retried before them.
    const options = {
      limit: STEP_JOBS,
      isOldestFirst: action !== 'delete',
      dependsOnAttempts: action === 'promote',
    }
    const [, before] = parseCursor(body.cursor)
    const lookup = isLookup(body)
      ? { deduplicationId: body.deduplication_id!, name: body.name, before }
      : undefined
    const { jobs, next, end, selection } =
      lookup === undefined
        ? await findJobs(port, request, { ...body, ...(state && { state }) }, options)
        : { jobs: [], next: null, end: 0, selection: '' }
    if (body.dry_run) {
      const changed = jobs.filter(({ job }) => STATES_OF_ACTION[action].includes(job.state)).length
      return jsonResponse(200, {
        changed,
        skipped: jobs.length - changed,
        remaining: 0,
        next: toCursor({ next, end }),
        selection,
      })
    }
    const ids = jobs.map(({ job }) => job.id)
    const command = {
      kind: 'change-jobs',
      ...parameters,
      action,
      ids,
      revisions: jobs.map(({ revision }) => revision!),
      lookup,
      state,
      next,
      end,
    } as const
    // The response uses only the reply, because a retry with an Idempotency-Key scans other jobs.
    const reply = await submitToQueue(port, command, 'jobs-changed', request)
    return jsonResponse(200, {
      changed: reply.changedCount,
      skipped: reply.skippedCount,
      remaining: reply.unscannedCount,
      next: toCursor(reply),
    })
  },
})

const listJobErrors = defineRoute('GET', '/v1/queues/:queue/job-errors', {
  ...queueAccess('read'),
  query: { name: JOB_FILTER.name },
  responseSchemas: { 200: JOB_ERRORS_SCHEMA },
  async handle(request, port: QueuePort) {
    const reply = await queryQueue(
      port,
      { kind: 'list-errors', ...request.parameters, ...request.query },
      'errors',
      request,
    )
    const errors = reply.errors.map(({ count, endedMs, messages }) => {
      const records = messages.map(({ last }) => decodeValue<AttemptRecord>(last.text)[0])
      return {
        error_type: records.find(({ errorType }) => errorType)?.errorType ?? '',
        count,
        messages: messages.map(({ id, count, hash }, index) => ({
          error: records[index]!.error ?? '',
          count,
          job_id: id,
          fingerprint: hash.toString(16).padStart(8, '0'),
        })),
        failed_at: formatTime(endedMs),
      }
    })
    const countOf = (groups: readonly { count: number }[]) => sumBy(groups, ({ count }) => count)
    const truncated = countOf(errors.flatMap(({ messages }) => messages)) < reply.failedCount
    return jsonResponse(200, { errors, other: reply.failedCount - countOf(errors), truncated })
  },
})

/** The HTTP routes that find jobs by a filter. */
export const SEARCH_ROUTES = { listJobs, listJobErrors, changeJobs }

/**
 * Scans a queue in steps, until it has found `limit` jobs or done the work that one request may. `next` is the
 * number of the last scanned job, and `end` is where the scan ends. It excludes jobs that are enqueued later.
 * `selection` encodes the next job number and the time at the start of the scan.
 */
async function findJobs(
  port: QueuePort,
  request: QueueRequest,
  filter: Filter,
  options: Pick<JobScan, 'limit' | 'values' | 'isOldestFirst' | 'dependsOnAttempts'>,
) {
  const { search: text, id, state, error_type: errorType, error_fingerprint: fingerprint, cursor } = filter
  const sinceMs = parseTime('since', filter.since)
  const untilMs = parseTime('until', filter.until)
  let { selection } = filter
  const [selectedBefore = NUMBER_END, asOfMs] = selection?.split('-').map(Number) ?? []
  const query = {
    kind: 'list-jobs',
    ...request.parameters,
    ...options,
    id,
    name: filter.name,
    deduplicationId: filter.deduplication_id,
    state,
    errorType,
    messageHash: fingerprint === undefined ? undefined : Number.parseInt(fingerprint, 16),
    sinceMs,
    untilMs,
    asOfMs,
    dependsOnAttempts: text !== undefined || options.dependsOnAttempts,
  } as const
  let [after, before] = parseCursor(cursor)
  before = Math.min(before, selectedBefore)
  const jobs: StoredJob[] = []
  let bytes = 0
  for (let stepCount = 1; ; stepCount++) {
    const freeCount = options.limit - jobs.length
    const step =
      text === undefined ? { limit: freeCount } : ({ limit: STEP_JOBS, values: 'results' } as const)
    const page = await queryQueue(port, { ...query, ...step, after, before }, 'jobs', request)
    const matches = text === undefined ? page.jobs : await filterByText(page.jobs, text, port, request)
    jobs.push(...matches.slice(0, freeCount))
    bytes += sumBy(matches, lengthOf)
    const next = matches.length > freeCount ? jobNumberOfId(jobs.at(-1)!.job.id) : page.next
    before = Math.min(before, page.newest + 1)
    selection ??= `${page.newest + 1}-${Math.floor(page.wallMs ?? NUMBER_END)}`
    if (
      next === null ||
      jobs.length === options.limit ||
      bytes >= SCAN_BYTES_MAX / 2 ||
      stepCount === STEPS_MAX
    )
      return { jobs, next, end: options.isOldestFirst ? before : after, selection }
    if (options.isOldestFirst) after = next
    else before = next
    await request.traffic?.nextSlice(SLICE_BYTES)
  }
}

/** Encodes the range of job numbers that a scan has left. */
function toCursor({ next, end }: { readonly next: number | null; readonly end: number }): string | null {
  return next === null ? null : `${Math.min(next, end)}-${Math.max(next, end)}`
}

function parseTime(name: string, text: string | undefined): number | undefined {
  if (text === undefined) return undefined
  return parseRfc3339(text) ?? failWith(jobProblem('bad-request', `${name} must ${TIMESTAMP_REQUIREMENT}`))
}

async function filterByText(
  jobs: readonly StoredJob[],
  text: string,
  port: QueuePort,
  request: QueueRequest,
) {
  const { parameters, traffic } = request
  const lowerCase = text.toLowerCase()
  const matches: StoredJob[] = []
  let bytes = 0
  for (const job of jobs) {
    const payload = await loadValue(port, parameters.queue, job.payload, request)
    const last = await loadValue(port, parameters.queue, job.last, request)
    for (const part of searchedTexts({ ...job, payload, last })) {
      bytes += part.length
      if (bytes >= SLICE_BYTES) await traffic?.nextSlice(bytes)
      bytes %= SLICE_BYTES
      if (!part.toLowerCase().includes(lowerCase)) continue
      matches.push(job)
      break
    }
  }
  return matches
}

function lengthOf({ payload, last }: StoredJob): number {
  return (payload?.text?.length ?? 0) + (last?.text?.length ?? 0)
}

function* searchedTexts({ payload, last }: StoredJob): Iterable<string> {
  const [{ deduplicationId, group, traceparent }, payloadText] = decodeValue<JobHeader>(payload?.text)
  const [{ error, errorType, errorCause, errorStack }, result] = decodeValue<AttemptRecord>(last?.text)
  for (const field of [deduplicationId, group, traceparent, error, errorType, errorCause, errorStack])
    if (field !== undefined) yield field
  for (const json of [payloadText, result])
    if (typeof json === 'string') yield* spellingsOf(json)
    else
      for (let at = 0; at < json.length; at += SLICE_BYTES)
        yield* spellingsOf(json.toString('utf8', at, at + SLICE_BYTES + OVERLAP_BYTES))
}

/** Returns JSON text, and the same with its escapes decoded. */
function spellingsOf(json: string): string[] {
  return json.includes('\\') ? [json, unescapeJson(json)] : [json]
}
