import type { Environment } from '../../base/environment.ts'
import type { HttpSender } from '../../base/http-sender.ts'
import type { RecordHeader } from '../../protocol/records.ts'
import { Choice } from './choice/choice.ts'
import { LookedAt } from './choice/looked-at.ts'
import { verdictOf } from './delivery/retry-plan.ts'
import { Signer } from './signer.ts'
import type { Webhook } from './webhook-command.ts'

/** An example as a client asks for it. */
export interface TrialRequest {
  readonly event_type: string
  readonly body?: unknown
}

/** The time for which whoever asks for a trial waits. */
const TIMEOUT_MS_MAX = 20_000
const ID_BYTES = 12

/** Sends an example to the receiver of a webhook, once, as a record of its first topic would come there. It is told in no topic. */
export async function tryWebhook(
  webhook: Webhook,
  { event_type: type, body }: TrialRequest,
  { environment, sender }: { readonly environment: Environment; readonly sender: HttpSender },
): Promise<object> {
  const atMs = environment.wallMs()
  const example = { type, timestamp: new Date(atMs).toISOString(), data: { test: true } }
  const id = `test_${environment.randomBytes(ID_BYTES).toString('hex')}`
  const headers = [{ key: 'event-type', value: Buffer.from(type) }]
  const message = {
    id,
    topic: webhook.definition.topics[0]!,
    partition: 0,
    offset: 0,
    timestampMs: atMs,
    key: null,
    value: body === undefined ? Buffer.from(JSON.stringify(example)) : projected(webhook, body, headers),
    headers,
  }
  const request = new Signer().requestOf(webhook, message, atMs)
  const startMs = environment.monotonicMs()
  const answer = await sender.send({
    ...request,
    timeoutMs: Math.min(request.timeoutMs, TIMEOUT_MS_MAX),
  })
  const told =
    'fault' in answer
      ? { state: 'failed', error: answer.fault }
      : {
          state: verdictOf(answer.status, answer.headers['retry-after']),
          status: answer.status,
          response: answer.body,
        }
  return { message: id, ...told, duration_ms: Math.round((environment.monotonicMs() - startMs) * 10) / 10 }
}

/** The part of a body that the webhook would be sent of a record with it. */
function projected({ definition }: Webhook, body: unknown, headers: readonly RecordHeader[]): Buffer | null {
  const value = Buffer.from(typeof body === 'string' ? body : JSON.stringify(body))
  const choice = Choice.of(definition)
  return typeof choice === 'string' ? value : choice.project(new LookedAt({ headers, value }))
}
