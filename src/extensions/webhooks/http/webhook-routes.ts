import { isRejected, type Rejected } from '../../../state-machine/pending-requests.ts'
import { readAuthorizedPage } from '../../../state-machine/service/authorized-page.ts'
import {
  conditionalGetResponse,
  parseVersionCondition,
  versionedResponse,
} from '../../api/conditional-requests.ts'
import {
  type HttpRequest,
  type HttpResponse,
  type HttpRoute,
  type JsonSchema,
  jsonResponse,
} from '../../api/http-route.ts'
import { pageQuery } from '../../api/json-schemas.ts'
import { REDACTED } from '../credentials.ts'
import { formatSigningSecret, validateSigningSecret } from '../message/signing-secret.ts'
import { putWebhookPermission, webhookOwnerPermissions } from '../permissions.ts'
import type { WebhookReply } from '../state/commands.ts'
import type { WebhookInput } from '../validate-webhook.ts'
import {
  badRequest,
  notReady,
  webhookOrProblem,
  webhookProblemResponse,
  webhookProblemStatus,
} from './problems.ts'
import { GENERATED_SECRET_BYTES, putWebhook } from './put-webhook.ts'
import { WEBHOOK_ROUTE_DOCS } from './route-docs.ts'
import type { WebhookFacade } from './webhook-facade.ts'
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
const COLLECTION_ROUTE = { path: '/v1/webhooks', group: 'Webhooks' } as const
export const WEBHOOK_ROUTE = {
  ...COLLECTION_ROUTE,
  path: `${COLLECTION_ROUTE.path}/:id`,
  parameters: WEBHOOK_ID_PARAMETER,
  requires: { operation: 'alter', type: 'webhook', nameParameter: 'id' },
} as const

/** Returns the HTTP routes that manage webhooks. See docs/guides/webhooks.md. */
export function webhookRoutes(webhooks: WebhookFacade): readonly HttpRoute[] {
  return [
    {
      method: 'GET',
      ...COLLECTION_ROUTE,
      requires: 'authentication',
      operation: 'listWebhooks',
      ...WEBHOOK_ROUTE_DOCS.listWebhooks,
      query: pageQuery('webhooks'),
      responseSchemas: { 200: WEBHOOK_PAGE_SCHEMA },
      handle: (request) => list(webhooks, request),
    },
    {
      method: 'POST',
      ...COLLECTION_ROUTE,
      requires: 'authentication',
      extraPermissions: ({ body }) => (body as WebhookBatchInput).webhooks.map(putWebhookPermission),
      operation: 'putWebhooks',
      ...WEBHOOK_ROUTE_DOCS.putWebhooks,
      body: WEBHOOK_BATCH_SCHEMA,
      responseSchemas: { 200: WEBHOOK_BATCH_RESPONSE_SCHEMA },
      longPolls: true,
      handle: (request) => putAll(webhooks, request),
    },
    {
      method: 'GET',
      ...WEBHOOK_ROUTE,
      requires: { operation: 'describe', type: 'webhook', nameParameter: 'id' },
      operation: 'getWebhook',
      ...WEBHOOK_ROUTE_DOCS.getWebhook,
      responseSchemas: { 200: WEBHOOK_SCHEMA },
      isVersioned: true,
      handle: (request) => get(webhooks, request),
    },
    {
      method: 'PUT',
      ...WEBHOOK_ROUTE,
      operation: 'putWebhook',
      ...WEBHOOK_ROUTE_DOCS.putWebhook,
      body: NEW_WEBHOOK_SCHEMA,
      responseSchemas: { 200: WEBHOOK_SCHEMA, 201: WEBHOOK_SCHEMA },
      isVersioned: true,
      // The handshake waits for the receiver's response.
      longPolls: (body) => (body as WebhookInput).handshake === true,
      handle: (request) => put(webhooks, request),
    },
    {
      method: 'DELETE',
      ...WEBHOOK_ROUTE,
      requires: { operation: 'delete', type: 'webhook', nameParameter: 'id' },
      operation: 'deleteWebhook',
      ...WEBHOOK_ROUTE_DOCS.deleteWebhook,
      responseSchemas: { 200: WEBHOOK_SCHEMA },
      isVersioned: true,
      handle: async (request) =>
        commandResponse(
          webhooks,
          await webhooks.submit(
            { kind: 'delete', id: webhookIdParameter(request), ...parseVersionCondition(request) },
            request,
          ),
        ),
    },
    actionRoute(webhooks, 'pause'),
    actionRoute(webhooks, 'resume'),
    rotateRoute(webhooks),
  ]
}

function rotateRoute(webhooks: WebhookFacade): HttpRoute {
  return {
    method: 'POST',
    ...WEBHOOK_ROUTE,
    path: `${WEBHOOK_ROUTE.path}/rotate`,
    operation: 'rotateWebhookSecret',
    ...WEBHOOK_ROUTE_DOCS.rotateWebhookSecret,
    body: SECRET_ROTATION_SCHEMA,
    isBodyOptional: true,
    responseSchemas: { 200: WEBHOOK_SCHEMA },
    handle: (request) => rotate(webhooks, request),
  }
}

function actionRoute(
  webhooks: WebhookFacade,
  kind: 'pause' | 'resume',
  responseSchema: JsonSchema = WEBHOOK_SCHEMA,
): HttpRoute {
  return {
    method: 'POST',
    ...WEBHOOK_ROUTE,
    path: `${WEBHOOK_ROUTE.path}/${kind}`,
    operation: `${kind}Webhook`,
    ...WEBHOOK_ROUTE_DOCS[`${kind}Webhook`],
    responseSchemas: { 200: responseSchema },
    handle: async (request) =>
      commandResponse(webhooks, await webhooks.submit({ kind, id: webhookIdParameter(request) }, request)),
  }
}

export function webhookIdParameter({ parameters }: HttpRequest): string {
  return parameters['id']!
}

async function list(webhooks: WebhookFacade, request: HttpRequest): Promise<HttpResponse> {
  const { query, isVisible } = request
  const { prefix, cursor: after } = query as { prefix: string; cursor: string }
  const page = await readAuthorizedPage(
    { prefix, after, limit: Number(query['limit']) },
    {
      read: (pageRequest) => webhooks.list(pageRequest, request),
      nameOf: ({ webhook }) => webhook.id,
      isAllowed: (name) => isVisible('describe', 'webhook', name),
    },
  )
  if (isRejected(page)) return webhookProblemResponse(notReady(page))
  return jsonResponse(200, {
    webhooks: page.items.map((state) => webhooks.jsonOf(state, { isListItem: true })),
    next: page.next,
  })
}

async function get(webhooks: WebhookFacade, request: HttpRequest): Promise<HttpResponse> {
  const reply = webhookOrProblem(await webhooks.get(webhookIdParameter(request)))
  if ('problemType' in reply) return webhookProblemResponse(reply)
  const lag = await webhooks.fetchLag(reply.state)
  const { headers, ...response } = conditionalGetResponse(
    request,
    webhooks.jsonOf(reply.state, { lag }),
    reply.state.webhook.version,
  )
  // The ETag covers only the definition, so a cached response could contain a stale delivery status.
  return { ...response, headers: { ...headers, 'cache-control': 'no-store' } }
}

async function put(webhooks: WebhookFacade, request: HttpRequest): Promise<HttpResponse> {
  const reply = await putWebhook(webhooks, webhookIdParameter(request), request.body as WebhookInput, request)
  if ('problemType' in reply) return webhookProblemResponse(reply)
  const { state, isNew, secret } = reply
  return versionedResponse(
    isNew === true ? 201 : 200,
    webhooks.jsonOf(state, { secret }),
    state.webhook.version,
  )
}

type NamedWebhook = WebhookInput & { readonly id: string }

interface WebhookBatchInput {
  readonly webhooks: readonly NamedWebhook[]
}

async function putAll(webhooks: WebhookFacade, request: HttpRequest): Promise<HttpResponse> {
  const { webhooks: inputs } = request.body as WebhookBatchInput
  if (new Set(inputs.map(({ id }) => id)).size < inputs.length)
    return webhookProblemResponse(badRequest('the request lists the same webhook id more than once'))
  // A missing permission rejects the whole request, before any webhook is saved.
  for (const input of inputs) webhooks.port.authorize(request, webhookOwnerPermissions(input))
  const outcomes: object[] = []
  for (let from = 0; from < inputs.length; from += BATCH_CONCURRENCY) {
    const chunk = inputs.slice(from, from + BATCH_CONCURRENCY)
    outcomes.push(...(await Promise.all(chunk.map((input) => putBatchItem(webhooks, input, request)))))
  }
  return jsonResponse(200, { webhooks: outcomes })
}

async function putBatchItem(
  webhooks: WebhookFacade,
  input: NamedWebhook,
  request: HttpRequest,
): Promise<object> {
  const { id } = input
  const { idempotency } = request
  // Each webhook is a separate command, so it needs its own idempotency key.
  const itemIdempotency = idempotency && { idempotency: { ...idempotency, key: `${idempotency.key} ${id}` } }
  const reply = await putWebhook(webhooks, id, input, { ...request, ...itemIdempotency, headers: {} })
  if ('problemType' in reply) return { id, status: webhookProblemStatus(reply), detail: reply.detail }
  const { state, isNew, secret } = reply
  return {
    id,
    status: isNew === true ? 201 : 200,
    webhook: webhooks.jsonOf(state, { secret, isListItem: true }),
  }
}

async function rotate(webhooks: WebhookFacade, request: HttpRequest): Promise<HttpResponse> {
  const { secret: providedSecret, grace_ms: graceMs } = request.body as {
    readonly secret?: string
    readonly grace_ms: number
  }
  const id = webhookIdParameter(request)
  const existing = webhookOrProblem(await webhooks.get(id))
  if ('problemType' in existing) return webhookProblemResponse(existing)
  const { environment } = webhooks.port
  if (environment === null) return webhookProblemResponse(notReady())
  if (providedSecret === REDACTED)
    return webhookProblemResponse(badRequest(`the new signing secret cannot be the placeholder ${REDACTED}`))
  const secret = providedSecret ?? formatSigningSecret(environment.randomBytes(GENERATED_SECRET_BYTES))
  const error = validateSigningSecret(secret, existing.state.webhook.definition.mode ?? 'standard')
  if (error !== null) return webhookProblemResponse(badRequest(error))
  const { keyProblem, cipher } = webhooks
  if (keyProblem !== null) return webhookProblemResponse(keyProblem)
  const command = { kind: 'rotate', id, secret: cipher.encryptSecret(id, secret), graceMs } as const
  return commandResponse(webhooks, await webhooks.submit(command, request))
}

/** Converts the reply to a command into an HTTP response with the webhook or an error. */
function commandResponse(webhooks: WebhookFacade, result: WebhookReply | Rejected): HttpResponse {
  const reply = webhookOrProblem(result)
  return 'problemType' in reply
    ? webhookProblemResponse(reply)
    : jsonResponse(200, webhooks.jsonOf(reply.state, { secret: reply.secret }))
}
