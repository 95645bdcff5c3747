/*
 * The messages between the scheduler and the job queues (ADR 115). Each is a record in `RUN_MESSAGES_TOPIC` with a
 * JSON value. Its key is the name of the receiving queue, or null if the scheduler receives it.
 */
import { getOrCreate } from '../../base/collections.ts'
import { RUN_MESSAGES_TOPIC } from '../../model/formats/service-records.ts'
import { textHeader } from '../../protocol/record-fields.ts'
import type { SourceDigest } from '../../state-machine/service/input/source-digest.ts'
import { routeOrWait } from '../../state-machine/service/output-buffer/placeholder-routes.ts'
import { SERVICE_ACTOR } from '../../state-machine/service/service-access.ts'
import type { Effect, EffectRecord, ServiceContext } from '../../state-machine/service/service-machine.ts'
import type { JobState, NewJob } from './state/job-commands.ts'
import type { DeduplicationHash } from './state/job-row.ts'
import { QueueHasher } from './state/queue-hasher.ts'

const KIND_HEADER = 'run-message'
/** The limits of a digest, which bound the time and the events of one decision. */
const DIGEST_MESSAGES_MAX = 100
const DIGEST_BYTES_MAX = 512 * 1024

/** It needs no secret: a user who can target a queue can also cancel its jobs. */
const KEY_HASHER = new QueueHasher('the-keys-of-the-runs-of-schedules')

/**
 * Returns the key by which messages refer to a run's job. Two of its three words are random, so a restore does not
 * issue it again. The last is a hash of `exclusiveSchedule`, the name of a schedule that allows no overlap, or 0.
 */
export function newRunKey(exclusiveSchedule: string | null, { uniqueId }: ServiceContext): string {
  const [first, second] = KEY_HASHER.deduplicationId(uniqueId())
  return [
    first,
    second,
    exclusiveSchedule === null ? 0 : KEY_HASHER.deduplicationId(exclusiveSchedule)[0],
  ].join()
}

/** A job's row stores its run's key in place of the hash of a deduplication ID, so the same index finds it. */
export function hashOfRunKey(key: string): DeduplicationHash {
  return key.split(',').map(Number) as [number, number, number]
}

/**
 * The ways to stop a run's job. `cancel` waits for its worker. `terminate` cancels it at once, and `expire` fails it
 * at once.
 */
export type RunStop = 'cancel' | 'terminate' | 'expire'

export const DEADLINE_ERROR = 'the schedule run exceeded its deadline'

/** The scheduler's message to a queue. `check` only requests a report. */
export type RunRequest = { readonly queue: string; readonly key: string } & (
  | { readonly kind: 'enqueue'; readonly job: NewJob }
  | { readonly kind: 'check' | RunStop }
)

/** The current state of a run's job. `owner` and `error` are set if an attempt has just started or failed. */
export interface JobStatus {
  readonly kind: 'status'
  readonly key: string
  readonly jobId: string
  readonly state: JobState
  readonly attempt: number
  readonly owner?: string | undefined
  readonly error?: string | undefined
  /** Set in the reply to `check` if no worker can run the job, which has the name `name`. */
  readonly obstacle?: { readonly name: string; readonly reason: string } | undefined
}

/** A queue's message to the scheduler. */
export type RunReport =
  | JobStatus
  /** The queue has rejected the job, or cannot find it. */
  | { readonly kind: 'no-job'; readonly key: string; readonly error: string }
  | { readonly kind: 'queue-deleted'; readonly name: string }

/** Returns the effects (output records) that send messages. `user` is charged while they are in the output buffer. */
export function runMessageEffects(
  messages: readonly (RunRequest | RunReport)[],
  context: ServiceContext,
  user?: string,
): Effect[] {
  if (messages.length === 0) return []
  const records = messages.map((message) => ({
    key: 'queue' in message ? Buffer.from(message.queue) : null,
    value: Buffer.from(JSON.stringify(message)),
    headers: [textHeader(KIND_HEADER, message.kind)],
  }))
  return [{ target: routeOrWait(RUN_MESSAGES_TOPIC, records[0]!, SERVICE_ACTOR, context), records, user }]
}

/** Returns whether an output record is a run message. A schedule's custom headers never come last. */
export function isRunMessage({ headers = [] }: EffectRecord): boolean {
  return headers.at(-1)?.key === KIND_HEADER
}

/**
 * Creates a digest whose parts are arrays of messages.
 * @param partitionOf Returns the receiving partition for a record's key, or null if the other service receives it.
 */
export function runMessageDigest(
  partitionOf: (queue: string | null) => number | null,
  countMax = DIGEST_MESSAGES_MAX,
): SourceDigest {
  const parts = new Map<number, unknown[]>()
  let count = 0
  let byteLength = 0
  return {
    add({ bytes, keyPosition, keyLength, valuePosition, valueLength }) {
      const partition = partitionOf(
        keyLength < 0 ? null : bytes.toString('utf8', keyPosition, keyPosition + keyLength),
      )
      if (partition === null) return true
      if (count === countMax || byteLength > DIGEST_BYTES_MAX) return false
      count++
      byteLength += valueLength
      const text = bytes.toString('utf8', valuePosition, valuePosition + valueLength)
      getOrCreate(parts, partition, () => []).push(JSON.parse(text))
      return true
    },
    partOf: (partition) => parts.get(partition),
  }
}
