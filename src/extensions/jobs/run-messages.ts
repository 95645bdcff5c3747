/*
 * The messages between the scheduler and the job queues (ADR 89). Each is a record in `RUN_MESSAGES_TOPIC` with a
 * JSON value. Its key is the name of the receiving queue, or null if the scheduler receives it.
 */
import { getOrCreate } from '../../base/collections.ts'
import { RUN_MESSAGES_TOPIC } from '../../model/formats/runs-topic.ts'
import { textHeader } from '../../protocol/record-fields.ts'
import type { SourceDigest } from '../../state-machine/service/input/source-digest.ts'
import { routeOrWait } from '../../state-machine/service/outbox/placeholder-routes.ts'
import { SERVICE_ACTOR } from '../../state-machine/service/service-access.ts'
import type { Effect, EffectRecord, ServiceContext } from '../../state-machine/service/service-machine.ts'
import type { RunOrigin } from './state/job-commands.ts'
import type { Interruption } from './state/leases/attempts.ts'

const KIND_HEADER = 'run-message'
/** The limits of a digest, which bound the time and the events of one decision. */
const DIGEST_MESSAGES_MAX = 100
const DIGEST_BYTES_MAX = 512 * 1024

/** Identifies one offer of a run. `offerId` is random, so a restore does not issue it again. */
export interface OfferKey {
  readonly runId: string
  readonly offerId: string
}

/** Makes one attempt at a schedule run available to the workers of a queue. */
export interface RunOffer extends OfferKey {
  readonly kind: 'offer'
  readonly queue: string
  readonly schedule: RunOrigin
  /** JSON text. */
  readonly payload: string
  readonly attempt: number
  readonly priority: number
  readonly firedMs: number
}

/**
 * Takes an offer back. If a worker has leased the run, `lease` decides whether the attempt continues, its worker is
 * signalled to stop, or it ends at once.
 */
export interface RunRecall extends OfferKey {
  readonly kind: 'recall'
  readonly queue: string
  readonly lease: 'keep' | 'stop' | 'revoke'
}

/** The new status of an offer. Every kind but `started` ends it. `released` means that the attempt has no result. */
export type OfferStatus =
  | { readonly kind: 'started'; readonly owner: string }
  | { readonly kind: 'completed' }
  | { readonly kind: 'failed'; readonly error: string; readonly isRetryable: boolean }
  | { readonly kind: 'interrupted'; readonly cause: Interruption }
  | { readonly kind: 'released'; readonly delayMs: number }

/** A queue's message to the scheduler. */
export type RunReport = OfferKey & OfferStatus

/** Returns the effect (outbox entry) that sends a message. `user` is charged for it while it is in the outbox. */
export function runMessageEffect(
  message: RunOffer | RunRecall | RunReport,
  context: ServiceContext,
  user?: string,
): Effect {
  const record = {
    key: 'queue' in message ? Buffer.from(message.queue) : null,
    value: Buffer.from(JSON.stringify(message)),
    headers: [textHeader(KIND_HEADER, message.kind)],
  }
  return { target: routeOrWait(RUN_MESSAGES_TOPIC, record, SERVICE_ACTOR, context), records: [record], user }
}

/** Returns whether an outbox record is a run message. A schedule's custom headers never come last. */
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
  let [count, byteLength] = [0, 0]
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
