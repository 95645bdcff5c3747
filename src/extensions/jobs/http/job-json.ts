import type { HttpResponse } from '../../../endpoint/http-route.ts'
import type { ValueText } from '../../../state-machine/service/service-machine.ts'
import type { JobSummary, LeasedJob, StoredAttempt, StoredJob } from '../state/job-commands.ts'
import { type AttemptProgress, type AttemptRecord, decodeValue, type JobHeader } from '../state/job-values.ts'

const NO_SPACE_ERROR =
  "the queue had no disk space: shorten the queue's retention, add disk space or raise service.storage.bytes"

/** Returns the JSON representation of a job, without the fields that are stored on disk. */
export function jobSummaryJson(queue: string, job: JobSummary) {
  const { id, state, priority, attempt, enqueuedMs, dueMs, endedMs, owner, isStopping, timeoutMs } = job
  return {
    id,
    queue,
    ...(job.name !== null && { name: job.name }),
    state,
    ...(job.waitingReason !== null && { waiting_reason: job.waitingReason }),
    ...(job.isPrefetched && { prefetched: true }),
    ...(job.retry !== null && { retry: JSON.parse(job.retry) }),
    priority,
    attempt,
    enqueued_at: formatTime(enqueuedMs),
    due_at: dueMs === null ? null : formatTime(dueMs),
    ended_at: endedMs === null ? null : formatTime(endedMs),
    owner,
    stopping: isStopping,
    timeout_ms: timeoutMs,
  }
}

/** JSON text in pieces, of which the Buffers are large values. */
type JsonText = ValueText | readonly JsonText[]

/** Returns the JSON text of a job. With `attempts`, it also has the result. */
export function jobText(
  queue: string,
  { job, payload, last }: StoredJob,
  attempts?: readonly StoredAttempt[],
  omitsLarge = false,
): JsonText {
  const [header, payloadText] = decodeValue<JobHeader>(payload?.text)
  const [{ error = null, errorType = null }, result] = decodeValue<AttemptRecord>(last?.text)
  const omitsPayload = payload?.large !== undefined || (omitsLarge && Buffer.isBuffer(payloadText))
  const omitsResult = omitsLarge && Buffer.isBuffer(result)
  const fields = {
    ...jobSummaryJson(queue, job),
    ...headerJson(header),
    error: job.isResultDropped
      ? `the job completed, but its result was dropped: ${error ?? NO_SPACE_ERROR}`
      : error,
    error_type: job.isResultDropped ? 'ResultDropped' : errorType,
    payload_omitted: omitsPayload || undefined,
    result_omitted: omitsResult || undefined,
    attempts: attempts?.map((attempt) => attemptJson(attempt, job)),
  }
  return objectText(fields, {
    payload: (!omitsPayload && payloadText) || null,
    ...(attempts && { result: (!omitsResult && result) || null }),
  })
}

function headerJson({ deduplicationId, group, dependsOn, traceparent, tracestate, run }: JobHeader) {
  return {
    deduplication_id: deduplicationId,
    group,
    depends_on: dependsOn,
    traceparent,
    tracestate,
    schedule_id: run?.schedule,
    scheduled_for: run?.scheduledFor,
    run_id: run?.id,
  }
}

function attemptJson({ record, progress }: StoredAttempt, job: JobSummary) {
  const fields: Partial<AttemptRecord> =
    'text' in record ? decodeValue<AttemptRecord>(record.text)[0] : record
  const [{ progress: percent = null, log = '' }] = decodeValue<AttemptProgress>(progress.text)
  return {
    attempt: fields.attempt ?? job.attempt,
    // A record is missing only after a log repair.
    outcome: fields.outcome ?? ('text' in record ? 'lease-lost' : 'running'),
    owner: fields.owner ?? '',
    started_at: formatTime(fields.startedMs ?? job.enqueuedMs),
    ended_at: fields.endedMs === undefined ? null : formatTime(fields.endedMs),
    error: fields.error ?? null,
    error_type: fields.errorType ?? null,
    error_cause: fields.errorCause ?? null,
    error_stack: fields.errorStack ?? null,
    progress: percent,
    log,
  }
}

/** Returns the JSON text of an array of leased jobs. */
export function leasedJobsText(jobs: readonly LeasedJob[]): JsonText {
  return arrayText(jobs.map(leasedJobText))
}

/** A template is several times faster than `JSON.stringify`, so only the optional fields use that. */
function leasedJobText(job: LeasedJob): JsonText {
  const { id, name, token, attempt, attemptsMax, isAtMostOnce, isRedelivered, timeoutMs } = job
  const [header, payload] = decodeValue<JobHeader>(job.payload.text)
  let text = `{"id":"${id}",`
  if (name !== undefined) text += `"name":${JSON.stringify(name)},`
  text += `"token":${token},"attempt":${attempt},"max_attempts":${attemptsMax},"last_attempt":${attempt === attemptsMax},"at_most_once":${isAtMostOnce},"enqueued_at":"${formatTime(job.enqueuedMs)}",`
  if (isRedelivered) text += '"redelivered":true,'
  if (timeoutMs !== undefined) text += `"timeout_ms":${timeoutMs},`
  const headerText = Object.keys(header).length > 0 ? JSON.stringify(headerJson(header)).slice(1, -1) : ''
  if (headerText !== '') text += `${headerText},`
  return concat(concat(`${text}"payload":`, payload || 'null'), '}')
}

/** Returns the JSON array of these items, without copying large values. */
export function arrayText(items: readonly JsonText[]): JsonText {
  if (items.every((item) => typeof item === 'string')) return `[${items.join()}]`
  return ['[', items.map((item, index) => (index === 0 ? item : [',', item])), ']']
}

function concat(start: JsonText, end: JsonText): JsonText {
  return typeof start === 'string' && typeof end === 'string' ? start + end : [start, end]
}

function buffersOf(text: JsonText): Buffer[] {
  if (typeof text === 'string') return [Buffer.from(text)]
  return Buffer.isBuffer(text) ? [text] : text.flatMap(buffersOf)
}

/** Creates a 200 response from JSON text. */
export function jsonTextResponse(text: JsonText): HttpResponse<never> {
  const body = typeof text === 'string' ? `${text}\n` : Buffer.concat(buffersOf([text, '\n']))
  return { status: 200, contentType: 'application/json', body }
}

/** Creates a 200 response from `fields`, and from `rawFields`, whose values are JSON text already. */
export function rawJsonResponse(
  fields: object,
  rawFields: Record<string, JsonText | null>,
): HttpResponse<never> {
  return jsonTextResponse(objectText(fields, rawFields))
}

function objectText(fields: object, rawFields: Record<string, JsonText | null>): JsonText {
  let text: JsonText = JSON.stringify(fields).slice(0, -1)
  for (const name in rawFields)
    text = concat(concat(text, `${text === '{' ? '' : ','}"${name}":`), rawFields[name] ?? 'null')
  return concat(text, '}')
}

/** `toISOString` is slow, and most times in a row share their second. */
const lastSecond = { second: Number.NaN, text: '' }

/** Formats Unix milliseconds as RFC 3339. */
export function formatTime(ms: number): string {
  const second = Math.floor(ms / 1_000)
  if (second !== lastSecond.second) {
    lastSecond.text = new Date(second * 1_000).toISOString().slice(0, -4)
    lastSecond.second = second
  }
  return `${lastSecond.text}${String(Math.floor(ms) - second * 1_000).padStart(3, '0')}Z`
}
