import { createHash } from 'node:crypto'
import { sumBy } from '../../../base/collections.ts'
import { defineRoute, type UnboundRoute } from '../../../endpoint/define-route.ts'
import { type HttpRequest, type HttpRoute, jsonResponse } from '../../../endpoint/http-route.ts'
import { boolean, exactObject, type JsonOf } from '../../../endpoint/json-schemas.ts'
import { formatEtag, matchesEtag } from '../../../endpoint/version-condition.ts'
import type { PortalApi } from '../../../state-machine/service/define-service.ts'
import { mapCredentials, mapLogin, REDACTED, webhookOrigin } from '../credentials.ts'
import { TENANT_WEBHOOKS_MAX, WEBHOOK_FIELDS, type WebhookDefinition } from '../definition.ts'
import type { AttemptLogEntry } from '../http/attempt-log.ts'
import { getAttempt, listAttempts, rebuildRequest, requireOwnerAccess } from '../http/delivery-operations.ts'
import {
  ATTEMPT_PARAMETERS,
  ATTEMPTS_QUERY,
  WEBHOOK_REPLAY_SCHEMA,
  WEBHOOK_TEST_REQUEST_SCHEMA,
} from '../http/delivery-schemas.ts'
import { badRequest, stateOf, WebhookError } from '../http/problems.ts'
import { rotateSecret, saveWebhook } from '../http/put-webhook.ts'
import { Replay } from '../http/replay.ts'
import { needsAttemptSearch } from '../http/resolve-replays.ts'
import { sendTestEvent } from '../http/send-test-event.ts'
import { EVENT_TYPES_SCHEMA } from '../http/tenant-schemas.ts'
import type { WebhookFacade } from '../http/webhook-facade.ts'
import { formatTime, missedJson } from '../http/webhook-json.ts'
import { SECRET_ROTATION_SCHEMA, WEBHOOK_ID_PARAMETER, WEBHOOK_ID_SCHEMA } from '../http/webhook-schemas.ts'
import { publicKeyOf } from '../message/signatures.ts'
import type { Webhook, WebhookState } from '../state/commands.ts'
import { webhookStatus } from '../state/webhook-store.ts'
import { ATTEMPT_TOKEN_PATTERN, AttemptTokens } from './attempt-tokens.ts'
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
    remove_credentials: boolean(
      'Confirms that a URL with another origin removes the custom headers and TLS settings.',
    ),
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
    handle: (_, { link, webhooks }: TenantSession) =>
      jsonResponse(200, {
        tenant: link.template.tenant,
        expires_at: new Date(link.expiresMs).toISOString(),
        event_types: link.eventTypes,
        endpoints_max: TENANT_WEBHOOKS_MAX,
        now_ms: Math.floor(webhooks.components.environment.wallMs()),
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
      const id = newEndpointId(session, request)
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
    isVersioned: true,
    body: ENDPOINT_SCHEMA,
    longPolls: true,
    async handle(request, session: TenantSession) {
      const { webhooks, scope, recheck } = session
      const { id, owner, version, definition } = webhooks.decrypt(
        (await session.get(request.parameters.id)).webhook,
      )
      const input = withTenantFields(definition, request.body)
      // The application's credentials must not reach a server that the tenant chooses.
      const { headers: _headers, tls: _tls, ...withoutCredentials } = input
      const isSameOrigin = webhookOrigin(input) === webhookOrigin(definition)
      if (!isSameOrigin && hasCredentials(definition) && !request.body.remove_credentials)
        throw badRequest(
          "this endpoint's custom headers and TLS settings cannot move to another scheme, host or port: set remove_credentials to continue without them",
        )
      const kept = isSameOrigin ? input : withoutCredentials
      const options = { owner, condition: conditionOf(request, version), recheck, ...scope }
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
      const replay = new Replay(webhooks, state)
      await session.search(() => replay.resolve(request.body))
      const { replays } = replay
      if (replay.hasNoEffect) return jsonResponse(200, { offsets: 0 })
      session.quotas.spend(
        scope.asTenant,
        'replayed',
        sumBy(replays, ({ offsets }) => offsets.length),
      )
      await session.recheck()
      return jsonResponse(200, { offsets: await replay.submit(request, scope) })
    },
  }),
  defineRoute('GET', '/api/attempts', {
    ...TENANT_ROUTE,
    query: {
      ...ATTEMPTS_QUERY,
      limit: { ...ATTEMPTS_QUERY.limit, maximum: PAGE_ATTEMPTS_MAX },
      cursor: { ...ATTEMPTS_QUERY.cursor, pattern: `^(${ATTEMPT_TOKEN_PATTERN})?$` },
      endpoint: WEBHOOK_ID_SCHEMA,
    },
    async handle(request, session: TenantSession) {
      const { endpoint } = request.query
      const states = endpoint === undefined ? await session.list(request) : [await session.get(endpoint)]
      const selected = states.map(({ webhook }) => webhook)
      const tokens = new AttemptTokens(session)
      const cursor = request.query.cursor && tokens.offsetOf(request.query.cursor)
      const { attempts, next } = await session.search(() =>
        listAttempts(session.webhooks, selected, { ...request.query, cursor }),
      )
      return jsonResponse(200, {
        attempts: attempts.map((entry) => attemptJson(entry, tokens)),
        next: next && tokens.tokenOf(next),
      })
    },
  }),
  defineRoute('GET', '/api/endpoints/:id/attempts/:attempt', {
    ...TENANT_ROUTE,
    parameters: {
      ...ATTEMPT_PARAMETERS,
      attempt: { ...ATTEMPT_PARAMETERS.attempt, pattern: `^${ATTEMPT_TOKEN_PATTERN}$` },
    },
    async handle({ parameters }, session: TenantSession) {
      const state = await session.get(parameters.id)
      const tokens = new AttemptTokens(session)
      const attempt = await getAttempt(session.webhooks, state.webhook, tokens.offsetOf(parameters.attempt))
      const request = await session.search(() => rebuildRequest(session.webhooks, state, attempt))
      return jsonResponse(200, { attempt: attemptJson(attempt, tokens), request })
    },
  }),
]

function commandRoute(method: HttpRoute['method'], suffix: string, kind: 'delete' | 'pause' | 'resume') {
  return defineRoute(method, `/api/endpoints/:id${suffix}`, {
    ...ENDPOINT_ROUTE,
    isVersioned: kind === 'delete',
    async handle(request, session: TenantSession) {
      const { id, version } = (await session.get(request.parameters.id)).webhook
      const condition = kind === 'delete' && { condition: conditionOf(request, version) }
      const state = stateOf(
        await session.webhooks.submit({ kind, id, ...condition, ...session.scope }, request),
      )
      return jsonResponse(200, endpointJson(state, session))
    },
  })
}

/**
 * Requires the `version` that the handler has read. A stale If-Match is left to the state machine, which first
 * recognizes a retry.
 */
function conditionOf({ headers }: HttpRequest, version: string) {
  const match = headers?.['if-match'] ?? '*'
  return { match: matchesEtag(match, version) ? formatEtag(version) : match }
}

/**
 * Returns a new webhook name in the partition of the tenant's links, which can then count the tenant's webhooks.
 * A retry gets the same name, because an Idempotency-Key is scoped to one webhook.
 */
function newEndpointId({ webhooks, link }: TenantSession, { idempotency }: HttpRequest): string {
  const partition = webhooks.port.partitionOf(link.template.tenant)
  const seed = idempotency?.key ?? webhooks.components.environment.randomBytes(ID_BYTES).toString('hex')
  for (let count = 0; ; count++) {
    const id = `ep_${createHash('sha256').update(`${link.id} ${seed} ${count}`).digest().toString('hex', 0, ID_BYTES)}`
    if (webhooks.port.partitionOf(id) === partition) return id
  }
}

function hasCredentials({ headers = {}, tls }: WebhookDefinition): boolean {
  return tls !== undefined || Object.keys(headers).length > 0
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
    version: formatEtag(webhook.version),
    url: mapLogin(definition.url, () => REDACTED),
    has_credentials: hasCredentials(definition),
    description: definition.description ?? '',
    event_types: definition.event_types ?? [],
    status: webhookStatus(webhook, isBlocked),
    reason: pause?.reason ?? (isBlocked ? 'unavailable' : null),
    failing_since: formatTime(failingSinceMs),
    throttled_until: formatTime(status?.throttledUntilMs ?? null),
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
function attemptJson(entry: AttemptLogEntry, tokens: AttemptTokens): object {
  const {
    dead_letter: _deadLetter,
    topic: _topic,
    partition: _partition,
    offset: _offset,
    last_offset: _lastOffset,
    count: _count,
    ...shown
  }: Record<string, unknown> = { ...entry }
  return { ...shown, id: tokens.tokenOf(entry.id) }
}
