import { chunksOf } from '../../../base/collections.ts'
import { parseVersionCondition } from '../../../endpoint/conditional-requests.ts'
import { bindRoutes, defineRoute, resourceAccess } from '../../../endpoint/define-route.ts'
import { type HttpRequest, type HttpRoute, jsonResponse } from '../../../endpoint/http-route.ts'
import { enumOf } from '../../../endpoint/json-schemas.ts'
import { defineCrudRoutes, defineListRoute } from '../../../state-machine/service/requests/crud-routes.ts'
import { TENANT_SCHEMA } from '../filter/filter-schemas.ts'
import { putWebhookPermission, webhookOwnerPermissions } from '../permissions.ts'
import type { WebhookInput } from '../validate-webhook.ts'
import { stateOf, WebhookError, webhookProblem } from './problems.ts'
import { putWebhook, rotateSecret } from './put-webhook.ts'
import { WEBHOOK_ROUTE_DOCS } from './route-docs.ts'
import type { WebhookFacade } from './webhook-facade.ts'
import { webhookJson } from './webhook-json.ts'
import {
  NEW_WEBHOOK_SCHEMA,
  SECRET_ROTATION_SCHEMA,
  WEBHOOK_BATCH_RESPONSE_SCHEMA,
  WEBHOOK_BATCH_SCHEMA,
  WEBHOOK_ID_PARAMETER,
  WEBHOOK_PAGE_SCHEMA,
  WEBHOOK_SCHEMA,
} from './webhook-schemas.ts'

/** The number of webhooks of a bulk request that are validated and saved concurrently. */
const BATCH_CONCURRENCY = 20

// Webhook definitions are sensitive: they contain receiver URLs and authentication headers.
export const webhookAccess = resourceAccess('webhook', 'id', { parameters: WEBHOOK_ID_PARAMETER })

/** Returns the HTTP routes that manage webhooks. See docs/guides/webhooks.md. */
export function webhookRoutes(webhooks: WebhookFacade): readonly HttpRoute[] {
  return bindRoutes('Webhooks', WEBHOOK_ROUTE_DOCS, webhooks, {
    listWebhooks,
    putWebhooks,
    getWebhook: crud.get,
    putWebhook: crud.put,
    patchWebhook: crud.patch,
    deleteWebhook: crud.delete,
    pauseWebhook: pauseOrResume('pause'),
    resumeWebhook: pauseOrResume('resume'),
    rotateWebhookSecret,
  })
}

const listWebhooks = defineListRoute('/v1/webhooks', {
  plural: 'webhooks',
  resourceType: 'webhook',
  schema: WEBHOOK_PAGE_SCHEMA,
  only: enumOf(
    ['failing'],
    'Return only webhooks whose latest request failed, or that the broker has stopped. Omits those that a user has paused.',
  ),
  filters: { tenant: { ...TENANT_SCHEMA, description: 'Return only the webhooks of this tenant.' } },
  read: (webhooks: WebhookFacade, page, request, only) =>
    webhooks.list(page, request, { only, tenant: request.query['tenant'] as string | undefined }),
  nameOf: ({ webhook }) => webhook.id,
  toJson: (state, webhooks) => webhookJson(state, webhooks, { isListItem: true }),
})

const crud = defineCrudRoutes('/v1/webhooks/:id', {
  access: webhookAccess,
  body: NEW_WEBHOOK_SCHEMA,
  changesTitle: 'WebhookChanges',
  schema: WEBHOOK_SCHEMA,
  async read({ parameters }, webhooks: WebhookFacade) {
    const state = stateOf(await webhooks.get(parameters.id))
    const lag = await webhooks.fetchLag(state)
    return { json: webhookJson(state, webhooks, { lag }), version: state.webhook.version }
  },
  // The handshake waits for the receiver's response.
  isSlowToSave: (body) => body.handshake === true,
  async save(request, webhooks) {
    const { parameters, body } = request
    const { state, isNew = false, secret } = await putWebhook(webhooks, parameters.id, body, request)
    return { json: webhookJson(state, webhooks, { secret }), version: state.webhook.version, isNew }
  },
  async remove(request, webhooks) {
    const command = { kind: 'delete', id: request.parameters.id, ...parseVersionCondition(request) } as const
    return webhookJson(stateOf(await webhooks.submit(command, request)), webhooks)
  },
})

function pauseOrResume(kind: 'pause' | 'resume') {
  return defineRoute('POST', `/v1/webhooks/:id/${kind}`, {
    ...webhookAccess('alter'),
    responseSchemas: { 200: WEBHOOK_SCHEMA },
    async handle(request, webhooks: WebhookFacade) {
      const state = stateOf(await webhooks.submit({ kind, id: request.parameters.id }, request))
      return jsonResponse(200, webhookJson(state, webhooks))
    },
  })
}

type NamedWebhook = WebhookInput & { readonly id: string }

const putWebhooks = defineRoute('POST', '/v1/webhooks', {
  requires: 'authentication',
  body: WEBHOOK_BATCH_SCHEMA,
  responseSchemas: { 200: WEBHOOK_BATCH_RESPONSE_SCHEMA },
  extraPermissions: ({ body }) => body.webhooks.map(putWebhookPermission),
  longPolls: true,
  async handle(request, webhooks: WebhookFacade) {
    const inputs = request.body.webhooks
    if (new Set(inputs.map(({ id }) => id)).size < inputs.length)
      return webhookProblem('bad-request', 'the request lists the same webhook id more than once')
    // A missing permission rejects the whole request, before any webhook is saved.
    for (const input of inputs) webhooks.port.authorize(request, webhookOwnerPermissions(input))
    const outcomes = []
    for (const chunk of chunksOf(inputs, BATCH_CONCURRENCY))
      outcomes.push(...(await Promise.all(chunk.map((input) => putBatchItem(webhooks, input, request)))))
    return jsonResponse(200, { webhooks: outcomes })
  },
})

async function putBatchItem(webhooks: WebhookFacade, input: NamedWebhook, request: HttpRequest) {
  const { id } = input
  const { idempotency } = request
  // Each webhook is a separate command, so it needs its own idempotency key.
  const itemIdempotency = idempotency && { idempotency: { ...idempotency, key: `${idempotency.key}\n${id}` } }
  const itemRequest = { ...request, ...itemIdempotency, headers: {} }
  try {
    const { state, isNew, secret } = await putWebhook(webhooks, id, input, itemRequest)
    const webhook = webhookJson(state, webhooks, { secret, isListItem: true })
    return { id, status: isNew ? 201 : 200, webhook }
  } catch (error) {
    if (!(error instanceof WebhookError)) throw error
    return { id, status: error.response.status, detail: error.detail }
  }
}

const rotateWebhookSecret = defineRoute('POST', '/v1/webhooks/:id/rotate', {
  ...webhookAccess('alter'),
  body: SECRET_ROTATION_SCHEMA,
  isBodyOptional: true,
  responseSchemas: { 200: WEBHOOK_SCHEMA },
  async handle(request, webhooks: WebhookFacade) {
    const { webhook } = stateOf(await webhooks.get(request.parameters.id))
    const reply = await rotateSecret(webhooks, webhook, request.body, request)
    return jsonResponse(200, webhookJson(reply.state, webhooks, { secret: reply.secret }))
  },
})
