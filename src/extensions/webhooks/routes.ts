import {
  type HttpAnswer,
  type HttpRequest,
  type HttpRoute,
  type JsonSchema,
  jsonAnswer,
} from '../../base/http-route.ts'
import { conditionOf, shownAnswer, versionedAnswer } from '../../base/http-version.ts'
import { pageQuery } from '../../base/json-shapes.ts'
import { isRefused, type Refused } from '../../machine/answers.ts'
import { allowedPage } from '../../machine/system/allowed-page.ts'
import { REDACTED } from './credentials.ts'
import type { GivenWebhook } from './given-webhook.ts'
import { newSecret, secretProblem } from './message/secret.ts'
import { malformed, notReady, problemAnswer, shownIn, statusOf } from './problem.ts'
import { putWebhook, SECRET_BYTES } from './put-webhook.ts'
import { rightsOfDeliveries, rightToPut } from './rights.ts'
import { DOCS } from './route-docs.ts'
import { DEFINED, DEFINED_ALL, ID_PARAMETER, OUTCOMES, ROTATION, WEBHOOK, WEBHOOKS } from './shapes.ts'
import type { WebhookReply } from './webhook-command.ts'
import type { Webhooks } from './webhooks.ts'

/** The most webhooks of a request that are looked at together. */
const AT_A_TIME = 20

// Webhooks name receivers, and headers that these know senders by.
const OF_ALL = { path: '/v1/webhooks', group: 'Webhooks' } as const
export const OF_ONE = {
  ...OF_ALL,
  path: `${OF_ALL.path}/:id`,
  parameters: ID_PARAMETER,
  needs: { operation: 'alter', type: 'webhook', by: 'id' },
} as const

/** The HTTP routes by which webhooks are made, shown and changed; see docs/guides/webhooks.md. */
export function webhookRoutes(webhooks: Webhooks): readonly HttpRoute[] {
  return [
    {
      method: 'GET',
      ...OF_ALL,
      needs: 'admission',
      operation: 'listWebhooks',
      ...DOCS.listWebhooks,
      query: pageQuery('webhooks'),
      answers: { 200: WEBHOOKS },
      handle: (request) => list(webhooks, request),
    },
    {
      method: 'POST',
      ...OF_ALL,
      needs: 'admission',
      needsToo: ({ body }) => (body as GivenWebhooks).webhooks.map(rightToPut),
      operation: 'putWebhooks',
      ...DOCS.putWebhooks,
      body: DEFINED_ALL,
      answers: { 200: OUTCOMES },
      waits: true,
      handle: (request) => putAll(webhooks, request),
    },
    {
      method: 'GET',
      ...OF_ONE,
      needs: { operation: 'describe', type: 'webhook', by: 'id' },
      operation: 'getWebhook',
      ...DOCS.getWebhook,
      answers: { 200: WEBHOOK },
      isVersioned: true,
      handle: (request) => show(webhooks, request),
    },
    {
      method: 'PUT',
      ...OF_ONE,
      operation: 'putWebhook',
      ...DOCS.putWebhook,
      body: DEFINED,
      answers: { 200: WEBHOOK, 201: WEBHOOK },
      isVersioned: true,
      // The receiver is asked.
      waits: (body) => (body as GivenWebhook).handshake === true,
      handle: (request) => put(webhooks, request),
    },
    {
      method: 'DELETE',
      ...OF_ONE,
      needs: { operation: 'delete', type: 'webhook', by: 'id' },
      operation: 'deleteWebhook',
      ...DOCS.deleteWebhook,
      answers: { 200: WEBHOOK },
      isVersioned: true,
      handle: async (request) =>
        answerOf(
          webhooks,
          await webhooks.submit({ kind: 'delete', id: idOf(request), ...conditionOf(request) }, request),
        ),
    },
    deed(webhooks, 'pause'),
    deed(webhooks, 'resume'),
    rotation(webhooks),
  ]
}

function rotation(webhooks: Webhooks): HttpRoute {
  return {
    method: 'POST',
    ...OF_ONE,
    path: `${OF_ONE.path}/rotate`,
    operation: 'rotateWebhookSecret',
    ...DOCS.rotateWebhookSecret,
    body: ROTATION,
    isBodyOptional: true,
    answers: { 200: WEBHOOK },
    handle: (request) => rotate(webhooks, request),
  }
}

function deed(webhooks: Webhooks, kind: 'pause' | 'resume', answer: JsonSchema = WEBHOOK): HttpRoute {
  return {
    method: 'POST',
    ...OF_ONE,
    path: `${OF_ONE.path}/${kind}`,
    operation: `${kind}Webhook`,
    ...DOCS[`${kind}Webhook`],
    answers: { 200: answer },
    handle: async (request) =>
      answerOf(webhooks, await webhooks.submit({ kind, id: idOf(request) }, request)),
  }
}

export function idOf({ parameters }: HttpRequest): string {
  return parameters['id']!
}

async function list(webhooks: Webhooks, request: HttpRequest): Promise<HttpAnswer> {
  const { query, sees } = request
  const { prefix, cursor: after } = query as { prefix: string; cursor: string }
  const page = await allowedPage(
    { prefix, after, limit: Number(query['limit']) },
    {
      read: (asked) => webhooks.list(asked, request),
      nameOf: ({ webhook }) => webhook.id,
      isAllowed: (name) => sees('describe', 'webhook', name),
    },
  )
  if (isRefused(page)) return problemAnswer(notReady(page))
  return jsonAnswer(200, {
    webhooks: page.items.map((state) => webhooks.bodyOf(state, { isOneOfMany: true })),
    next: page.next,
  })
}

async function show(webhooks: Webhooks, request: HttpRequest): Promise<HttpAnswer> {
  const reply = shownIn(await webhooks.show(idOf(request)))
  if ('fault' in reply) return problemAnswer(reply)
  const behind = await webhooks.behindOf(reply.state)
  const { headers, ...answer } = shownAnswer(
    request,
    webhooks.bodyOf(reply.state, { behind }),
    reply.state.webhook.version,
  )
  // The version is that of the definition: no cache may take how it does for the same too.
  return { ...answer, headers: { ...headers, 'cache-control': 'no-store' } }
}

async function put(webhooks: Webhooks, request: HttpRequest): Promise<HttpAnswer> {
  const reply = await putWebhook(webhooks, idOf(request), request.body as GivenWebhook, request)
  if ('fault' in reply) return problemAnswer(reply)
  const { state, isNew, secret } = reply
  return versionedAnswer(
    isNew === true ? 201 : 200,
    webhooks.bodyOf(state, { secret }),
    state.webhook.version,
  )
}

type NamedWebhook = GivenWebhook & { readonly id: string }

interface GivenWebhooks {
  readonly webhooks: readonly NamedWebhook[]
}

async function putAll(webhooks: Webhooks, request: HttpRequest): Promise<HttpAnswer> {
  const { webhooks: all } = request.body as GivenWebhooks
  if (new Set(all.map(({ id }) => id)).size < all.length)
    return problemAnswer(malformed('the request lists the same webhook id more than once'))
  // A missing permission rejects the whole request, before any webhook is saved.
  for (const given of all) webhooks.port.authorize(request, rightsOfDeliveries(given))
  const outcomes: object[] = []
  for (let from = 0; from < all.length; from += AT_A_TIME) {
    const some = all.slice(from, from + AT_A_TIME)
    outcomes.push(...(await Promise.all(some.map((given) => outcomeOf(webhooks, given, request)))))
  }
  return jsonAnswer(200, { webhooks: outcomes })
}

async function outcomeOf(webhooks: Webhooks, given: NamedWebhook, request: HttpRequest): Promise<object> {
  const { id } = given
  const { idempotency } = request
  // Each is a command of its own, and answered by itself when the request comes again.
  const own = idempotency && { idempotency: { ...idempotency, key: `${idempotency.key} ${id}` } }
  const reply = await putWebhook(webhooks, id, given, { ...request, ...own, headers: {} })
  if ('fault' in reply) return { id, status: statusOf(reply), detail: reply.detail }
  const { state, isNew, secret } = reply
  return {
    id,
    status: isNew === true ? 201 : 200,
    webhook: webhooks.bodyOf(state, { secret, isOneOfMany: true }),
  }
}

async function rotate(webhooks: Webhooks, request: HttpRequest): Promise<HttpAnswer> {
  const { secret: given, grace_ms: graceMs } = request.body as {
    readonly secret?: string
    readonly grace_ms: number
  }
  const id = idOf(request)
  const known = shownIn(await webhooks.show(id))
  if ('fault' in known) return problemAnswer(known)
  const { environment } = webhooks.port
  if (environment === null) return problemAnswer(notReady())
  if (given === REDACTED)
    return problemAnswer(malformed(`the new signing secret cannot be the placeholder ${REDACTED}`))
  const secret = given ?? newSecret(environment.randomBytes(SECRET_BYTES))
  const fault = secretProblem(secret, known.state.webhook.definition.mode ?? 'standard')
  if (fault !== null) return problemAnswer(malformed(fault))
  const { keyFault, cipher } = webhooks
  if (keyFault !== null) return problemAnswer(keyFault)
  const command = { kind: 'rotate', id, secret: cipher.encryptSecret(id, secret), graceMs } as const
  return answerOf(webhooks, await webhooks.submit(command, request))
}

/** The answer that shows a webhook after a command. */
function answerOf(webhooks: Webhooks, answer: WebhookReply | Refused): HttpAnswer {
  const reply = shownIn(answer)
  return 'fault' in reply
    ? problemAnswer(reply)
    : jsonAnswer(200, webhooks.bodyOf(reply.state, { secret: reply.secret }))
}
