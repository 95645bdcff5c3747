import { bindRoutes, defineRoute } from '../../../endpoint/define-route.ts'
import { permissionDeniedResponse, requireAccess } from '../../../endpoint/http-problem.ts'
import { type HttpRoute, jsonResponse } from '../../../endpoint/http-route.ts'
import { getAttempt, listAttempts, rebuildRequest, requireOwnerAccess } from './delivery-operations.ts'
import {
  ATTEMPT_DETAIL_SCHEMA,
  ATTEMPT_PAGE_SCHEMA,
  ATTEMPT_PARAMETERS,
  ATTEMPTS_QUERY,
  WEBHOOK_REPLAY_RESULT_SCHEMA,
  WEBHOOK_REPLAY_SCHEMA,
  WEBHOOK_TEST_REQUEST_SCHEMA,
  WEBHOOK_TEST_RESULT_SCHEMA,
} from './delivery-schemas.ts'
import { stateOf } from './problems.ts'
import { Replay } from './replay.ts'
import { WEBHOOK_ROUTE_DOCS } from './route-docs.ts'
import { sendTestEvent } from './send-test-event.ts'
import type { WebhookFacade } from './webhook-facade.ts'
import { webhookAccess } from './webhook-routes.ts'

/** Returns the HTTP routes that test a webhook, replay records to it and list its delivery attempts. */
export function deliveryRoutes(webhooks: WebhookFacade): readonly HttpRoute[] {
  const routes = { testWebhook, replayWebhook, listWebhookAttempts, getWebhookAttempt }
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
    requireOwnerAccess(state)
    return jsonResponse(200, await sendTestEvent(webhooks.decrypt(state.webhook), body, webhooks))
  },
})

const replayWebhook = defineRoute('POST', '/v1/webhooks/:id/replay', {
  ...webhookAccess('write'),
  body: WEBHOOK_REPLAY_SCHEMA,
  responseSchemas: { 200: WEBHOOK_REPLAY_RESULT_SCHEMA },
  longPolls: true,
  async handle(request, webhooks: WebhookFacade) {
    const { id } = request.parameters
    const state = stateOf(await webhooks.get(id))
    requireOwnerAccess(state)
    const replay = new Replay(webhooks, state)
    await replay.resolve(request.body)
    if (replay.hasNoEffect) return jsonResponse(200, { offsets: 0 })
    requireAccess(request, { operation: 'write', type: 'webhook', name: id })
    return jsonResponse(200, { offsets: await replay.submit(request) })
  },
})

const listWebhookAttempts = defineRoute('GET', '/v1/webhooks/:id/attempts', {
  // Requires `read`, because attempts include the start of the receiver's response body.
  ...webhookAccess('read'),
  query: ATTEMPTS_QUERY,
  responseSchemas: { 200: ATTEMPT_PAGE_SCHEMA },
  async handle(request, webhooks: WebhookFacade) {
    const { webhook } = stateOf(await webhooks.get(request.parameters.id))
    return jsonResponse(200, await listAttempts(webhooks, [webhook], request.query))
  },
})

const getWebhookAttempt = defineRoute('GET', '/v1/webhooks/:id/attempts/:attempt', {
  ...webhookAccess('read'),
  parameters: ATTEMPT_PARAMETERS,
  responseSchemas: { 200: ATTEMPT_DETAIL_SCHEMA },
  async handle(request, webhooks: WebhookFacade) {
    const state = stateOf(await webhooks.get(request.parameters.id))
    const attempt = await getAttempt(webhooks, state.webhook, request.parameters.attempt)
    // The request holds the content of a record.
    if (attempt.type === 'attempt' && !request.isAllowed('read', 'topic', attempt.topic))
      return permissionDeniedResponse(request, { operation: 'read', type: 'topic', name: attempt.topic })
    return jsonResponse(200, { attempt, request: await rebuildRequest(webhooks, state, attempt) })
  },
})
