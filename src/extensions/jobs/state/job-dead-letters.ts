import { sumBy } from '../../../base/collections.ts'
import { LARGE_VALUE_BYTES } from '../../../model/broker/large-values.ts'
import { QUEUE_HEADER } from '../../../model/formats/service-records.ts'
import { textHeader } from '../../../protocol/record-fields.ts'
import { routeOrWait } from '../../../state-machine/service/output-buffer/placeholder-routes.ts'
import type { DenialOf } from '../../../state-machine/service/service-access.ts'
import {
  type Effect,
  type EffectRecord,
  NO_CHANGE,
  type ServiceContext,
  type ValueText,
} from '../../../state-machine/service/service-machine.ts'
import { queueOwnerPermissions } from '../queue-settings.ts'
import type { JobDecision } from './job-decision.ts'
import { type Job, jobIdOf } from './job-row.ts'
import { type AttemptRecord, decodeValue, type JobHeader, payloadKey, recordKey } from './job-values.ts'
import { jobEvents, type Queue, type StoredQueue } from './queue-store.ts'

/** The header that holds the error message, as in Kafka Connect. */
const ERROR_HEADER = '__connect.errors.exception.message'
const STEP_LETTERS_MAX = 100
/** A step ends with the dead letter that takes it past this size. */
const STEP_BYTES_MAX = 256 * 1024
/** Half of the output buffer's hard limit. */
const LARGE_OUTPUT_BYTES_MAX = 32 * 1024 * 1024

/** Returns why a queue's owner may not write its dead letters, or null if nothing is denied. */
export function queueDenialReason(stored: StoredQueue, denialOf: DenialOf): string | null {
  return stored.settings.dead_letter === undefined
    ? null
    : denialOf(stored.owner, stored, queueOwnerPermissions)
}

/**
 * Moves some of a queue's pending dead letters to the output buffer, in the timer `timerId`. Changes nothing while
 * the topic is blocked or the payloads are being read from disk.
 */
export function writeDeadLetters(queue: Queue, timerId: number, context: ServiceContext): JobDecision {
  const { owner, settings } = queue.stored
  if (queueDenialReason(queue.stored, context.denialOf) !== null) return NO_CHANGE
  let freeBytes = STEP_BYTES_MAX
  const jobs = queue.jobs.first('dead-lettering', STEP_LETTERS_MAX, (job) => {
    const hasSpace = freeBytes > 0 && (job.payloadBytes <= LARGE_VALUE_BYTES || fitsLarge(queue, context))
    freeBytes -= job.payloadBytes + (queue.jobs.attempts.get(recordKey(job, 1))?.bytes ?? 0)
    return hasSpace
  })
  if (jobs.length === 0) return NO_CHANGE
  const failed = jobs.map((job): Job => ({ ...job, stage: 'failed' }))
  if (settings.dead_letter === undefined) return { events: jobEvents(queue, failed) }
  const texts = context.tryReadValues(
    jobs.flatMap((job) => [payloadKey(job), recordKey(job, 1)]),
    timerId,
  )
  if (texts === undefined) return NO_CHANGE
  const effects: Effect[] = []
  for (const [index, job] of jobs.entries()) {
    const [{ error = '', isHandled }] = decodeValue<AttemptRecord>(texts[2 * index + 1])
    if (isHandled) failed[index] = { ...job, stage: 'handled' }
    const record = deadLetter(queue, job, error, texts[2 * index])
    // The record waits in the output buffer while the topic is missing.
    const target = routeOrWait(settings.dead_letter, record, owner, context)
    if (context.isBlocked(target, owner?.name)) break
    effects.push({ target, records: [record], user: owner?.name })
  }
  return { events: jobEvents(queue, failed.slice(0, effects.length)), effects }
}

/** The output buffer is in memory, so it takes one large dead letter of a queue at a time. The others wait on disk. */
function fitsLarge({ stored }: Queue, context: ServiceContext): boolean {
  if (stored.settings.dead_letter === undefined) return true
  const large = [...(context.pendingRecords?.() ?? [])].filter((each) => bytesOf(each) > LARGE_VALUE_BYTES)
  return sumBy(large, bytesOf) < LARGE_OUTPUT_BYTES_MAX && !large.map(queueOfDeadLetter).includes(stored.name)
}

const bytesOf = ({ value }: EffectRecord): number => value?.length ?? 0

function deadLetter(
  { stored, jobs }: Queue,
  job: Job,
  error: string,
  payloadText?: ValueText | null,
): EffectRecord {
  const [header, payload] = decodeValue<JobHeader>(payloadText)
  const id = jobIdOf(job)
  const { text: jobName } = jobs.names.get(job.nameId)
  const headers = [
    textHeader('job-id', id),
    ...(jobName ? [textHeader('job-name', jobName)] : []),
    ...(header.run ? [textHeader('run-id', header.run.id)] : []),
    textHeader('job-attempts', String(job.attempt)),
    ...(['traceparent', 'tracestate'] as const).flatMap((name) =>
      header[name] ? textHeader(name, header[name]) : [],
    ),
    // These two must come last. See `DEAD_LETTER_TRAILERS`.
    textHeader(ERROR_HEADER, error),
    textHeader(QUEUE_HEADER, stored.name),
  ]
  return {
    key: Buffer.from(id),
    value: typeof payload === 'string' ? Buffer.from(payload) : payload,
    headers,
  }
}

/** Returns the queue name if an output record is a job's dead letter. */
export function queueOfDeadLetter({ headers = [] }: EffectRecord): string | undefined {
  const last = headers.at(-1)
  return last?.key === QUEUE_HEADER ? String(last.value) : undefined
}
