import { parseRfc3339, TIMESTAMP_REQUIREMENT } from '../../../base/rfc3339.ts'
import type { QueryOf } from '../../../endpoint/define-route.ts'
import { WEBHOOK_CALLS_TOPIC } from '../../../model/formats/service-records.ts'
import type { SourceRecord } from '../../../state-machine/service/service-machine.ts'
import { mapCredentials, REDACTED } from '../credentials.ts'
import { subscribedTopics } from '../definition.ts'
import { RecordFilter } from '../filter/record-filter.ts'
import { buildWebhookRequest } from '../message/build-request.ts'
import { messageIdOf } from '../message/message-id.ts'
import type { Webhook, WebhookState } from '../state/commands.ts'
import { deliveredMessageId } from '../worker/broker-headers.ts'
import type { AttemptLogEntry } from './attempt-log.ts'
import type { ATTEMPTS_QUERY } from './delivery-schemas.ts'
import { badRequest, WebhookError } from './problems.ts'
import { StoredMessages } from './stored-messages.ts'
import type { WebhookFacade } from './webhook-facade.ts'

/** The time limit for searching the attempt log in one request. */
const SEARCH_TIMEOUT_MS = 1_000
const SHOWN_BODY_BYTES_MAX = 256 * 1024

/** Returns one page of the history of some webhooks, newest first. */
export async function listAttempts(
  webhooks: WebhookFacade,
  selected: readonly Webhook[],
  { state, message, since, cursor, limit }: QueryOf<typeof ATTEMPTS_QUERY>,
) {
  const sinceMs = parseRfc3339(since)
  if (since !== undefined && sinceMs === null)
    throw badRequest(`since must ${TIMESTAMP_REQUIREMENT}; got '${since}'`)
  const attempts: AttemptLogEntry[] = []
  const beforeOffset = cursor === '' ? null : Number(cursor)
  const messages = message === undefined ? null : [message, deliveredMessageId(message)]
  // Lists shorten a long ID with an ellipsis.
  const [head, tail] = message?.split('…') ?? []
  const isShortened = (id: string) => tail !== undefined && id.startsWith(head!) && id.endsWith(tail)
  const search = {
    webhooks: selected,
    sinceMs,
    beforeOffset,
    timeoutMs: SEARCH_TIMEOUT_MS,
    expectedCount: limit,
  }
  const next = await webhooks.attemptLog.search(search, (event) => {
    const isAttempt = event.type === 'attempt'
    const isMatch =
      (state === undefined || state === (isAttempt ? event.state : event.type)) &&
      (messages === null || (isAttempt && (messages.includes(event.message) || isShortened(event.message))))
    if (isMatch) attempts.push(event)
    return attempts.length < limit
  })
  return { attempts, next: next === null ? null : String(next) }
}

/**
 * Returns an entry of a webhook's history.
 * @throws WebhookError if the webhook has no entry with this ID
 */
export async function getAttempt(
  webhooks: WebhookFacade,
  webhook: Webhook,
  id: string,
): Promise<AttemptLogEntry> {
  const attempt = await webhooks.attemptLog.get(webhook, Number(id))
  if (attempt === null)
    throw new WebhookError('attempt-not-found', `the webhook has no attempt with the ID ${id}`)
  return attempt
}

/**
 * Rebuilds the request of a delivery attempt from the source record or dead letter that it sent. Returns
 * null if the record no longer exists. The result has no signatures, because a reader could send them to the receiver.
 */
export async function rebuildRequest(webhooks: WebhookFacade, state: WebhookState, attempt: AttemptLogEntry) {
  const { definition } = state.webhook
  if (attempt.type !== 'attempt') return null
  const { topic, dead_letter: letter } = attempt
  const isCall = topic === WEBHOOK_CALLS_TOPIC
  if (!subscribedTopics(definition).includes(topic)) return null
  requireOwnerAccess(state)
  const messages = new StoredMessages(webhooks, state.webhook)
  let record: SourceRecord | undefined
  for await (const found of letter ? messages.deadLetters([letter]) : messages.records([attempt]))
    record = found.record
  if (record === undefined) return null
  const filter = RecordFilter.compile(definition)
  const id = messageIdOf(record)
  if (typeof filter === 'string' || filter.isForeign(record) || id !== attempt.message) return null
  const { key, headers: recordHeaders, timestamp: timestampMs } = record
  const value = isCall ? record.value : filter.project(record.value)
  const message = { id, topic, timestampMs, key, value, headers: recordHeaders }
  const settings = mapCredentials(definition, () => REDACTED)
  const { headers, body } = buildWebhookRequest(settings, [], message, Date.parse(attempt.at))
  return {
    headers,
    body: body.toString('utf8', 0, SHOWN_BODY_BYTES_MAX),
    is_truncated: body.length > SHOWN_BODY_BYTES_MAX,
  }
}

/** Throws a `WebhookError` if a webhook is paused because its owner lacks a permission. */
export function requireOwnerAccess({ denial }: WebhookState): void {
  if (denial !== undefined) throw new WebhookError('owner-denied', denial)
}
