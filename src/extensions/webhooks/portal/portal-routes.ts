import { sumBy } from '../../../base/collections.ts'
import { defineRoute, type UnboundRoute } from '../../../endpoint/define-route.ts'
import { type HttpRoute, jsonResponse } from '../../../endpoint/http-route.ts'
import { exactObject, type JsonOf } from '../../../endpoint/json-schemas.ts'
import { formatEtag } from '../../../endpoint/version-condition.ts'
import type { PortalApi } from '../../../state-machine/service/define-service.ts'
import { mapCredentials, REDACTED } from '../credentials.ts'
import { TENANT_WEBHOOKS_MAX, WEBHOOK_FIELDS, type WebhookDefinition } from '../definition.ts'
import type { AttemptLogEntry } from '../http/attempt-log.ts'
import { getAttempt, listAttempts, rebuildRequest, requireOwnerAccess } from '../http/delivery-operations.ts'
import {
  ATTEMPT_PARAMETERS,
  ATTEMPTS_QUERY,
  WEBHOOK_REPLAY_SCHEMA,
  WEBHOOK_TEST_REQUEST_SCHEMA,
} from '../http/delivery-schemas.ts'
import { badRequest, expectReply, stateOf, WebhookError } from '../http/problems.ts'
import { rotateSecret, saveWebhook } from '../http/put-webhook.ts'
import { needsAttemptSearch, resolveReplays } from '../http/resolve-replays.ts'
import { sendTestEvent } from '../http/send-test-event.ts'
import { EVENT_TYPES_SCHEMA } from '../http/tenant-schemas.ts'
import type { WebhookFacade } from '../http/webhook-facade.ts'
import { missedJson } from '../http/webhook-json.ts'
import { SECRET_ROTATION_SCHEMA, WEBHOOK_ID_PARAMETER, WEBHOOK_ID_SCHEMA } from '../http/webhook-schemas.ts'
import { publicKeyOf } from '../message/signatures.ts'
import type { Webhook, WebhookState } from '../state/commands.ts'
import { webhookStatus } from '../state/webhook-store.ts'
import { PortalAccess, type TenantSession } from './portal-access.ts'

const ID_BYTES = 10
const PAGE_ATTEMPTS_MAX = 100
const TENANT_ROUTE = { requires: 'authentication' } as const
const ENDPOINT_ROUTE = { ...TENANT_ROUTE, parameters: WEBHOOK_ID_PARAMETER } as const

const ENDPOINT_SCHEMA = exactObject('PortalEndpoint', {
  properties: {
    url: WEBHOOK_FIELDS.url,
    description: WEBHOOK_FIELDS.description,
    event_types: EVENT_TYPES_SCHEMA,
  },
  required: ['url'],
})

/** Returns the routes of the webhook portal, and the authenticator of its links. */
export function portalApi(webhooks: WebhookFacade): PortalApi {
  const access = new PortalAccess(webhooks)
  const routes = ROUTES.map(
    (route): HttpRoute => ({
      ...route,
      handle: (request) =>
        access.serve(request, route.method !== 'GET', (session) => route.handle(request, session)),
    }),
  )
  return { routes, authenticator: access }
}

const ROUTES: readonly UnboundRoute<TenantSession>[] = [
  defineRoute('GET', '/api/link', {
    ...TENANT_ROUTE,
    handle: (_, { link }: TenantSession) =>
      jsonResponse(200, {
        tenant: link.template.tenant,
        expires_at: new Date(link.expiresMs).toISOString(),
        event_types: link.eventTypes,
        endpoints_max: TENANT_WEBHOOKS_MAX,
      }),
  }),
  defineRoute('GET', '/api/endpoints', {
    ...TENANT_ROUTE,
    async handle(request, session: TenantSession) {
      const states = await session.list(request)
      return jsonResponse(200, { endpoints: states.map((state) => endpointJson(state, session)) })
    },
  }),
  defineRoute('POST', '/api/endpoints', {
    ...TENANT_ROUTE,
    body: ENDPOINT_SCHEMA,
    longPolls: true,
    async handle(request, session: TenantSession) {
      const { webhooks, link, scope, recheck } = session
      const input = withTenantFields(link.template, request.body)
      const options = { owner: link.owner, condition: { noneMatch: '*' }, recheck, ...scope }
      const id = newEndpointId(session)
      if (session.isDenied(id))
        throw new WebhookError('owner-denied', `an ACL denies access to webhook ${id}`)
      const { state } = await saveWebhook(webhooks, id, input, request, options)
      return jsonResponse(201, endpointJson(state, session))
    },
  }),
  defineRoute('GET', '/api/endpoints/:id', {
    ...ENDPOINT_ROUTE,
    handle: async ({ parameters }, session: TenantSession) =>
      jsonResponse(200, endpointJson(await session.get(parameters.id), session)),
  }),
  defineRoute('PUT', '/api/endpoints/:id', {
    ...ENDPOINT_ROUTE,
    body: ENDPOINT_SCHEMA,
    longPolls: true,
    async handle(request, session: TenantSession) {
      const { webhooks, scope, recheck } = session
      const { id, owner, version, definition } = webhooks.decrypt(
        (await session.get(request.parameters.id)).webhook,
      )
      const input = withTenantFields(definition, request.body)
      // The application's credentials must not reach a URL that the tenant chooses.
      const { headers: _headers, tls: _tls, ...withoutCredentials } = input
      const kept = input.url === definition.url ? input : withoutCredentials
      const options = { owner, condition: { match: formatEtag(version) }, recheck, ...scope }
      const { state } = await saveWebhook(webhooks, id, kept, request, options)
      return jsonResponse(200, endpointJson(state, session))
    },
  }),
  commandRoute('DELETE', '', 'delete'),
  commandRoute('POST', '/pause', 'pause'),
  commandRoute('POST', '/resume', 'resume'),
  defineRoute('GET', '/api/endpoints/:id/secret', {
    ...ENDPOINT_ROUTE,
    handle: async ({ parameters }, session: TenantSession) =>
      jsonResponse(200, secretJson((await session.get(parameters.id)).webhook, session)),
  }),
  defineRoute('POST', '/api/endpoints/:id/rotate', {
    ...ENDPOINT_ROUTE,
    body: exactObject('PortalRotation', {
      properties: { grace_ms: SECRET_ROTATION_SCHEMA.properties.grace_ms },
      required: [],
    }),
    isBodyOptional: true,
    async handle(request, session: TenantSession) {
      const { webhook } = await session.get(request.parameters.id)
      const { state } = await rotateSecret(session.webhooks, webhook, request.body, request, session.scope)
      return jsonResponse(200, secretJson(state.webhook, session))
    },
  }),
  defineRoute('POST', '/api/endpoints/:id/test', {
    ...ENDPOINT_ROUTE,
    body: exactObject('PortalTest', {
      properties: { event_type: WEBHOOK_TEST_REQUEST_SCHEMA.properties.event_type },
      required: [],
    }),
    isBodyOptional: true,
    longPolls: true,
    async handle({ parameters, body }, session: TenantSession) {
      const { webhooks } = session
      const state = await session.get(parameters.id)
      requireOwnerAccess(state)
      return jsonResponse(200, await sendTestEvent(webhooks.decrypt(state.webhook), body, webhooks))
    },
  }),
  defineRoute('POST', '/api/endpoints/:id/replay', {
    ...ENDPOINT_ROUTE,
    body: exactObject('PortalReplay', {
      properties: {
        status: WEBHOOK_REPLAY_SCHEMA.properties.status,
        since: WEBHOOK_REPLAY_SCHEMA.properties.since,
        messages: WEBHOOK_REPLAY_SCHEMA.properties.messages,
      },
      required: [],
    }),
    longPolls: true,
    async handle(request, session: TenantSession) {
      const { webhooks, scope } = session
      const { id } = request.parameters
      const state = await session.get(id)
      requireOwnerAccess(state)
      // A range would read the events of all tenants.
      if (!needsAttemptSearch(request.body))
        throw badRequest('select the messages to send again: set status or messages')
      const { components, attemptLog } = webhooks
      const replays = await session.search(() =>
        resolveReplays(request.body, state, components.sourceTopics, attemptLog),
      )
      if (replays.length === 0) return jsonResponse(200, { offsets: 0 })
      session.quotas.spend(
        scope.asTenant,
        'replayed',
        sumBy(replays, ({ offsets }) => offsets.length),
      )
      await session.recheck()
      const reply = await webhooks.submit({ kind: 'replay', id, replays, ...scope }, request)
      return jsonResponse(200, { offsets: expectReply(reply, 'replayed').offsetCount })
    },
  }),
  defineRoute('GET', '/api/attempts', {
    ...TENANT_ROUTE,
    query: {
      ...ATTEMPTS_QUERY,
      limit: { ...ATTEMPTS_QUERY.limit, maximum: PAGE_ATTEMPTS_MAX },
      endpoint: WEBHOOK_ID_SCHEMA,
    },
    async handle(request, session: TenantSession) {
      const { endpoint } = request.query
      const states = endpoint === undefined ? await session.list(request) : [await session.get(endpoint)]
      const selected = states.map(({ webhook }) => webhook)
      const { attempts, next } = await session.search(() =>
        listAttempts(session.webhooks, selected, request.query),
      )
      return jsonResponse(200, { attempts: attempts.map(attemptJson), next })
    },
  }),
  defineRoute('GET', '/api/endpoints/:id/attempts/:attempt', {
    ...TENANT_ROUTE,
    parameters: ATTEMPT_PARAMETERS,
    async handle({ parameters }, session: TenantSession) {
      const state = await session.get(parameters.id)
      const attempt = await getAttempt(session.webhooks, state.webhook, parameters.attempt)
      const request = await session.search(() => rebuildRequest(session.webhooks, state, attempt))
      return jsonResponse(200, { attempt: attemptJson(attempt), request })
    },
  }),
]

function commandRoute(method: HttpRoute['method'], suffix: string, kind: 'delete' | 'pause' | 'resume') {
  return defineRoute(method, `/api/endpoints/:id${suffix}`, {
    ...ENDPOINT_ROUTE,
    async handle(request, session: TenantSession) {
      const { id } = (await session.get(request.parameters.id)).webhook
      const state = stateOf(await session.webhooks.submit({ kind, id, ...session.scope }, request))
      return jsonResponse(200, endpointJson(state, session))
    },
  })
}

/** Returns a random webhook name in the partition of the tenant's links, which can then count the tenant's webhooks. */
function newEndpointId({ webhooks, link }: TenantSession): string {
  const partition = webhooks.port.partitionOf(link.template.tenant)
  for (;;) {
    const id = `ep_${webhooks.components.environment.randomBytes(ID_BYTES).toString('hex')}`
    if (webhooks.port.partitionOf(id) === partition) return id
  }
}

/** Replaces the fields that a tenant may set. */
function withTenantFields(
  { description: _description, event_types: _types, ...settings }: Omit<WebhookDefinition, 'url'>,
  { url, description = '', event_types: types = [] }: JsonOf<typeof ENDPOINT_SCHEMA>,
): WebhookDefinition {
  return {
    ...settings,
    url,
    ...(description !== '' && { description }),
    ...(types.length > 0 && { event_types: types }),
  }
}

function endpointJson(
  { webhook, status, denial, isUndecryptable = false }: WebhookState,
  { webhooks }: TenantSession,
) {
  const { id, pause, failingSinceMs, secrets, missed } = webhook
  const definition =
    webhooks.cipher.decrypt(webhook)?.definition ?? mapCredentials(webhook.definition, () => REDACTED)
  const isBlocked = denial !== undefined || isUndecryptable
  const graceEndMs = Math.max(0, ...secrets.map(({ untilMs }) => untilMs ?? 0))
  return {
    id,
    url: definition.url,
    description: definition.description ?? '',
    event_types: definition.event_types ?? [],
    status: webhookStatus(webhook, isBlocked),
    reason: pause?.reason ?? (isBlocked ? 'unavailable' : null),
    failing_since: failingSinceMs === null ? null : new Date(failingSinceMs).toISOString(),
    missed: missed === undefined || missed.count === 0 ? null : missedJson(missed),
    // Not the lag, which includes the events of other tenants.
    waiting: status?.waiting ?? null,
    old_secret_expires:
      graceEndMs > webhooks.components.environment.wallMs() ? new Date(graceEndMs).toISOString() : null,
  }
}

/** Returns what verifies a webhook's signatures: its current secret, or the public key of an Ed25519 secret. */
function secretJson(webhook: Webhook, { webhooks }: TenantSession) {
  const secret = webhooks.decrypt(webhook).secrets[0]?.secret ?? ''
  return { secret: publicKeyOf(secret) ?? secret }
}

/** Omits the fields that describe the topic. The `count` of missed records includes those of other tenants. */
function attemptJson(entry: AttemptLogEntry): object {
  const {
    topic: _topic,
    partition: _partition,
    offset: _offset,
    last_offset: _lastOffset,
    count: _count,
    ...shown
  }: Record<string, unknown> = { ...entry }
  return shown
}
