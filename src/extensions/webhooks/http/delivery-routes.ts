import { parseRfc3339, TIMESTAMP_REQUIREMENT } from '../../../base/rfc3339.ts'
import { bindRoutes, defineRoute } from '../../../endpoint/define-route.ts'
import { requireAccess } from '../../../endpoint/http-problem.ts'
import { type HttpRoute, jsonResponse } from '../../../endpoint/http-route.ts'
import { AttemptLog, type AttemptLogEntry } from './attempt-log.ts'
import {
  ATTEMPT_PAGE_SCHEMA,
  ATTEMPTS_QUERY,
  WEBHOOK_REPLAY_RESULT_SCHEMA,
  WEBHOOK_REPLAY_SCHEMA,
  WEBHOOK_TEST_REQUEST_SCHEMA,
  WEBHOOK_TEST_RESULT_SCHEMA,
} from './delivery-schemas.ts'
import { expectReply, stateOf, webhookProblem } from './problems.ts'
import { needsAttemptSearch, resolveReplays } from './resolve-replays.ts'
import { WEBHOOK_ROUTE_DOCS } from './route-docs.ts'
import { sendTestEvent } from './send-test-event.ts'
import type { WebhookFacade } from './webhook-facade.ts'
import { webhookAccess } from './webhook-routes.ts'

/** The time limit for searching the attempt log in one request. */
const SEARCH_TIMEOUT_MS = 1_000

/** Returns the HTTP routes that test a webhook, replay records to it and list its delivery attempts. */
export function deliveryRoutes(webhooks: WebhookFacade): readonly HttpRoute[] {
  const routes = { testWebhook, replayWebhook, listWebhookAttempts }
  return bindRoutes('Webhooks', WEBHOOK_ROUTE_DOCS, webhooks, routes)
}

const testWebhook = defineRoute('POST', '/v1/webhooks/:id/test', {
  ...webhookAccess('write'),
  body: WEBHOOK_TEST_REQUEST_SCHEMA,
  isBodyOptional: true,
  responseSchemas: { 200: WEBHOOK_TEST_RESULT_SCHEMA },
  longPolls: true,
  isIdempotent: false,
  async handle({ parameters, body }, webhooks: WebhookFacade) {
    const state = stateOf(await webhooks.get(parameters.id))
    if (state.denial !== undefined) return webhookProblem('owner-denied', state.denial)
    const webhook = webhooks.cipher.decrypt(state.webhook)
    if (webhook === null)
      return webhookProblem(
        'secrets-unavailable',
        "this broker does not have the secrets key that encrypted the webhook's secrets: restore the key, or set the secrets again",
      )
    return jsonResponse(200, await sendTestEvent(webhook, body, webhooks))
  },
})

const replayWebhook = defineRoute('POST', '/v1/webhooks/:id/replay', {
  ...webhookAccess('write'),
  body: WEBHOOK_REPLAY_SCHEMA,
  responseSchemas: { 200: WEBHOOK_REPLAY_RESULT_SCHEMA },
  longPolls: needsAttemptSearch,
  async handle(request, webhooks: WebhookFacade) {
    const { id } = request.parameters
    const state = stateOf(await webhooks.get(id))
    if (state.denial !== undefined) return webhookProblem('owner-denied', state.denial)
    const { environment, sourceTopics } = webhooks.components
    const log = new AttemptLog(sourceTopics, environment)
    const replays = await resolveReplays(request.body, state, sourceTopics, log)
    if (replays.length === 0) return jsonResponse(200, { offsets: 0 })
    requireAccess(request, { operation: 'write', type: 'webhook', name: id })
    const reply = await webhooks.submit({ kind: 'replay', id, replays }, request)
    return jsonResponse(200, { offsets: expectReply(reply, 'replayed').offsetCount })
  },
})

const listWebhookAttempts = defineRoute('GET', '/v1/webhooks/:id/attempts', {
  // Requires `read`, because attempts include the start of the receiver's response body.
  ...webhookAccess('read'),
  query: ATTEMPTS_QUERY,
  responseSchemas: { 200: ATTEMPT_PAGE_SCHEMA },
  async handle(request, webhooks: WebhookFacade) {
    const { state, message, since, cursor, limit } = request.query
    const sinceMs = parseRfc3339(since)
    if (since !== undefined && sinceMs === null)
      return webhookProblem('bad-request', `since must ${TIMESTAMP_REQUIREMENT}; got '${since}'`)
    const { webhook } = stateOf(await webhooks.get(request.parameters.id))
    const { environment, sourceTopics } = webhooks.components
    const entries: AttemptLogEntry[] = []
    const beforeOffset = cursor === '' ? null : Number(cursor)
    const search = { webhook, sinceMs, beforeOffset, timeoutMs: SEARCH_TIMEOUT_MS }
    const next = await new AttemptLog(sourceTopics, environment).search(search, (event) => {
      const isAttempt = event.type === 'attempt'
      const isMatch =
        (state === undefined || state === (isAttempt ? event.state : event.type)) &&
        (message === undefined || (isAttempt && message === event.message))
      if (isMatch) entries.push(event)
      return entries.length < limit
    })
    return jsonResponse(200, { attempts: entries, next: next === null ? null : String(next) })
  },
})
