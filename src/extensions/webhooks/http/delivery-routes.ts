import { parseRfc3339, TIMESTAMP_REQUIREMENT } from '../../../base/rfc3339.ts'
import { isRejected } from '../../../state-machine/pending-requests.ts'
import { requireAccess } from '../../api/http-problem.ts'
import { type HttpRequest, type HttpResponse, type HttpRoute, jsonResponse } from '../../api/http-route.ts'
import { redactingSender } from '../credentials.ts'
import { AttemptLog, type AttemptLogEntry } from './attempt-log.ts'
import {
  ATTEMPT_PAGE_SCHEMA,
  ATTEMPTS_QUERY,
  WEBHOOK_REPLAY_RESULT_SCHEMA,
  WEBHOOK_REPLAY_SCHEMA,
  WEBHOOK_TEST_REQUEST_SCHEMA,
  WEBHOOK_TEST_RESULT_SCHEMA,
} from './delivery-schemas.ts'
import {
  authorizedWebhookOrProblem,
  badRequest,
  notReady,
  problemFromReply,
  webhookOrProblem,
  webhookProblemResponse,
} from './problems.ts'
import { needsAttemptSearch, type ReplayRequest, resolveReplays } from './resolve-replays.ts'
import { WEBHOOK_ROUTE_DOCS } from './route-docs.ts'
import { sendTestEvent, type WebhookTestRequest } from './send-test-event.ts'
import type { WebhookFacade } from './webhook-facade.ts'
import { WEBHOOK_ROUTE, webhookIdParameter } from './webhook-routes.ts'

/** The time limit for searching the attempt log in one request. */
const SEARCH_TIMEOUT_MS = 1_000
const SEND_PERMISSION = { operation: 'write', type: 'webhook', nameParameter: 'id' } as const

/** Returns the HTTP routes that test a webhook, replay records to it and list its delivery attempts. */
export function deliveryRoutes(webhooks: WebhookFacade): readonly HttpRoute[] {
  return [
    {
      method: 'POST',
      ...WEBHOOK_ROUTE,
      path: `${WEBHOOK_ROUTE.path}/test`,
      requires: SEND_PERMISSION,
      operation: 'testWebhook',
      ...WEBHOOK_ROUTE_DOCS.testWebhook,
      body: WEBHOOK_TEST_REQUEST_SCHEMA,
      isBodyOptional: true,
      responseSchemas: { 200: WEBHOOK_TEST_RESULT_SCHEMA },
      longPolls: true,
      isIdempotent: false,
      handle: (request) => test(webhooks, request),
    },
    {
      method: 'POST',
      ...WEBHOOK_ROUTE,
      path: `${WEBHOOK_ROUTE.path}/replay`,
      requires: SEND_PERMISSION,
      operation: 'replayWebhook',
      ...WEBHOOK_ROUTE_DOCS.replayWebhook,
      body: WEBHOOK_REPLAY_SCHEMA,
      responseSchemas: { 200: WEBHOOK_REPLAY_RESULT_SCHEMA },
      longPolls: (body) => needsAttemptSearch(body as ReplayRequest),
      handle: (request) => replay(webhooks, request),
    },
    {
      method: 'GET',
      ...WEBHOOK_ROUTE,
      path: `${WEBHOOK_ROUTE.path}/attempts`,
      // Requires `read`, because attempts include the start of the receiver's response body.
      requires: { operation: 'read', type: 'webhook', nameParameter: 'id' },
      operation: 'listWebhookAttempts',
      ...WEBHOOK_ROUTE_DOCS.listWebhookAttempts,
      query: ATTEMPTS_QUERY,
      responseSchemas: { 200: ATTEMPT_PAGE_SCHEMA },
      handle: (request) => listAttempts(webhooks, request),
    },
  ]
}

async function test(webhooks: WebhookFacade, request: HttpRequest): Promise<HttpResponse> {
  const { environment, sender } = webhooks.port
  const reply = authorizedWebhookOrProblem(await webhooks.get(webhookIdParameter(request)))
  if ('problemType' in reply) return webhookProblemResponse(reply)
  if (environment === null || sender === null) return webhookProblemResponse(notReady())
  const webhook = webhooks.cipher.decrypt(reply.state.webhook)
  if (webhook === null)
    return webhookProblemResponse({
      problemType: 'secrets-unavailable',
      detail:
        "this broker does not have the secrets key that encrypted the webhook's secrets: restore the key, or set the secrets again",
    })
  const dependencies = { environment, sender: redactingSender(sender, () => webhook.definition) }
  const result = await sendTestEvent(webhook, request.body as WebhookTestRequest, dependencies)
  return jsonResponse(200, result)
}

async function replay(webhooks: WebhookFacade, request: HttpRequest): Promise<HttpResponse> {
  const { environment, sourceTopics } = webhooks.port
  const id = webhookIdParameter(request)
  const existing = authorizedWebhookOrProblem(await webhooks.get(id))
  if ('problemType' in existing) return webhookProblemResponse(existing)
  if (environment === null || sourceTopics === null) return webhookProblemResponse(notReady())
  const log = new AttemptLog(sourceTopics, environment)
  const replays = await resolveReplays(request.body as ReplayRequest, existing.state, sourceTopics, log)
  if ('problemType' in replays) return webhookProblemResponse(replays)
  if (replays.length === 0) return jsonResponse(200, { offsets: 0 })
  requireAccess(request, { operation: 'write', type: 'webhook', name: id })
  const reply = await webhooks.submit({ kind: 'replay', id, replays }, request)
  if (isRejected(reply) || reply.kind !== 'replayed') return webhookProblemResponse(problemFromReply(reply))
  return jsonResponse(200, { offsets: reply.offsetCount })
}

async function listAttempts(webhooks: WebhookFacade, request: HttpRequest): Promise<HttpResponse> {
  const { environment, sourceTopics } = webhooks.port
  const { state, message, since, cursor, limit } = request.query
  const sinceMs = parseRfc3339(since)
  if (since !== undefined && sinceMs === null)
    return webhookProblemResponse(badRequest(`since must ${TIMESTAMP_REQUIREMENT}; got '${since}'`))
  const id = webhookIdParameter(request)
  const existing = webhookOrProblem(await webhooks.get(id))
  if ('problemType' in existing) return webhookProblemResponse(existing)
  if (environment === null || sourceTopics === null) return webhookProblemResponse(notReady())
  const entries: AttemptLogEntry[] = []
  const before = cursor === '' ? null : Number(cursor)
  const search = {
    webhook: existing.state.webhook,
    sinceMs,
    beforeOffset: before,
    timeoutMs: SEARCH_TIMEOUT_MS,
  }
  const next = await new AttemptLog(sourceTopics, environment).search(search, (event) => {
    const isAttempt = event.type === 'attempt'
    const isMatch =
      (state === undefined || state === (isAttempt ? event.state : event.type)) &&
      (message === undefined || (isAttempt && message === event.message))
    if (isMatch) entries.push(event)
    return entries.length < Number(limit)
  })
  if (next === undefined) return webhookProblemResponse(notReady())
  return jsonResponse(200, { attempts: entries, next: next === null ? null : String(next) })
}
