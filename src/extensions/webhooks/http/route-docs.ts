import type { HttpRoute } from '../../../endpoint/http-route.ts'

type RouteDocs = Pick<HttpRoute, 'summary' | 'description' | 'responses' | 'example'>

const parameters = { id: 'shop' }
const EXAMPLE_TIME = '2026-12-24T18:00:00.000Z'
const SECRET = 'whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw'
const DEFINITION = {
  url: 'https://example.com/hooks/orders',
  topics: ['orders'],
  event_types: ['order.*'],
  ordering: 'key',
}
const NEW_STATE = {
  status: 'active',
  reason: null,
  since: null,
  failing_since: null,
  throttled_until: null,
  missing_topics: [],
  lag: null,
  breaker: null,
  in_flight: 0,
  waiting: 0,
  delivered: 0,
  failed: 0,
  dead: 0,
}
const STATE = { ...NEW_STATE, breaker: 'closed', delivered: 1204, failed: 3 }
const WEBHOOK = { id: 'shop', ...DEFINITION, secrets: [{ ends_with: 'LaSw', until: null }], state: STATE }
const CREATED = { ...WEBHOOK, secret: SECRET, state: NEW_STATE }
const LINK = { id: '8d1f0c6e5b7a4c2d9e3f1a0b6c5d4e7f', tenant: 'acme', expires_at: EXAMPLE_TIME }
const ATTEMPT = {
  id: '5120',
  type: 'attempt',
  webhook: 'shop',
  message: 'msg_5Y7xb2VtsWjNzbLzFLeGUD_0_H_1',
  topic: 'orders',
  partition: 0,
  offset: 17,
  attempt: 1,
  state: 'failed',
  status: 500,
  response: 'Internal Server Error',
  at: EXAMPLE_TIME,
  duration_ms: 12.4,
  next: '2026-12-24T18:00:01.050Z',
}

/** The text and examples of the API reference, by operation ID. */
export const WEBHOOK_ROUTE_DOCS = {
  listWebhooks: {
    summary: 'List webhooks',
    description:
      'Returns one page of webhooks, sorted by name. Includes only webhooks on which you have the `describe` permission.',
    example: { response: { webhooks: [WEBHOOK], next: null } },
  },
  putWebhooks: {
    summary: 'Create or replace several webhooks',
    description:
      'Saves up to 200 webhooks. The batch is not atomic, so check the `status` of each result. Requires the `alter` permission on each webhook, `read` on its topics, and `write` on its `dead_letter` topic if you set one.',
    example: {
      request: { webhooks: [{ id: 'shop', ...DEFINITION }] },
      response: { webhooks: [{ id: 'shop', status: 201, webhook: CREATED }] },
    },
  },
  getWebhook: {
    summary: 'Get a webhook',
    description:
      'Returns the definition, delivery status and lag of a webhook. Signing secrets and the TLS private key are not returned.',
    example: { parameters, response: { ...WEBHOOK, state: { ...STATE, lag: 0 } } },
  },
  putWebhook: {
    summary: 'Create or replace a webhook',
    description:
      'Delivers the records of the given topics to a URL, at least once. Replacing a webhook keeps its position in each topic, and keeps its secret unless you send a new one. You also need the `read` permission on the topics, and `write` on the `dead_letter` topic if you set one.',
    responses: {
      200: 'The webhook was replaced.',
      201: 'The webhook was created. Save its signing secret (`secret`), because it is not returned again.',
    },
    example: { parameters, request: DEFINITION, response: CREATED },
  },
  patchWebhook: {
    summary: 'Create a webhook, or change some of its settings',
    description:
      'Settings that you omit keep their values. If the origin of the URL changes, you must send or unset the stored `headers` and `tls`. A new webhook needs `url` and `topics`, and only its response has the signing secret.',
    responses: { 200: 'The webhook existed.', 201: 'The webhook was created.' },
    example: { parameters, request: DEFINITION, response: CREATED },
  },
  deleteWebhook: {
    summary: 'Delete a webhook',
    description:
      "Stops the webhook's deliveries and discards its pending retries. The source and dead-letter topics are kept.",
    responses: { 200: 'The webhook was deleted. The body shows its last state.' },
    example: { parameters, response: WEBHOOK },
  },
  pauseWebhook: {
    summary: 'Pause a webhook',
    description: 'Stops sending requests until you resume the webhook. New records wait in their topics.',
    responses: { 200: 'The webhook is paused.' },
    example: {
      parameters,
      response: { ...WEBHOOK, state: { ...STATE, status: 'paused', reason: 'paused', since: EXAMPLE_TIME } },
    },
  },
  resumeWebhook: {
    summary: 'Resume a webhook',
    description:
      'Restarts delivery for a paused or disabled webhook. It continues where it stopped, so it also delivers the records that arrived in the meantime. Also ends a pause that the receiver has requested.',
    responses: { 200: 'The webhook is active.' },
    example: { parameters, response: WEBHOOK },
  },
  rotateWebhookSecret: {
    summary: 'Rotate the signing secret of a webhook',
    description:
      'Sets a new signing secret for a webhook. During the grace period, requests carry signatures from both the new and the previous secrets, so that receivers can switch without downtime.',
    responses: {
      200: "The webhook's signing secret was rotated. Save `secret`, because it is not returned again.",
    },
    example: {
      parameters,
      request: { grace_ms: 3_600_000 },
      response: {
        ...WEBHOOK,
        secret: SECRET,
        secrets: [...WEBHOOK.secrets, { ends_with: 'O1xE', until: EXAMPLE_TIME }],
      },
    },
  },
  testWebhook: {
    summary: 'Send a test event to a webhook',
    description:
      "Sends one signed test request to the webhook's receiver and returns its response, even if the webhook is paused. The request is not retried or logged as a delivery attempt, and it does not affect the webhook's state.",
    example: {
      parameters,
      request: { event_type: 'order.paid', body: { type: 'order.paid', data: { order: 17 } } },
      response: {
        message: 'test_5f1c0a9be2d34c7788a1f0d2',
        state: 'delivered',
        status: 200,
        response: 'ok',
        duration_ms: 12.4,
      },
    },
  },
  replayWebhook: {
    summary: 'Replay records to a webhook',
    description:
      'Delivers records to a webhook again with their original message IDs. Select them by time, offset range, failure status or message ID. Only records that are still in their source topic can be replayed.',
    example: { parameters, request: { status: 'failed' }, response: { offsets: 17 } },
  },
  listWebhookAttempts: {
    summary: 'List webhook delivery attempts',
    description:
      'Returns the delivery attempts of a webhook, newest first. The list also includes events for the circuit breaker, records deleted before delivery, and automatic disabling.',
    example: { parameters, response: { attempts: [ATTEMPT], next: null } },
  },
  getWebhookAttempt: {
    summary: 'Get a delivery attempt with its request',
    description:
      'Returns one delivery attempt of a webhook, and the request that it sent. The request is rebuilt from the source record, so you also need the `read` permission on its topic.',
    example: {
      parameters: { ...parameters, attempt: ATTEMPT.id },
      response: {
        attempt: ATTEMPT,
        request: { headers: { 'webhook-id': ATTEMPT.message }, body: '{"order":17}', is_truncated: false },
      },
    },
  },
  listTenantAttempts: {
    summary: 'List the delivery attempts of a tenant',
    description:
      'Returns the delivery attempts of all current webhooks of a tenant, newest first. Omits the webhooks on which an ACL denies you `read`.',
    example: {
      parameters: { tenant: 'acme' },
      response: { attempts: [{ ...ATTEMPT, tenant: 'acme' }], next: null },
    },
  },
  createPortalLink: {
    summary: 'Create a portal link for a tenant',
    description:
      "Returns a short-lived link with which a tenant manages its webhooks and reads its delivery attempts. The tenant's new webhooks act with your permissions, so you also need `read` on the topics, and `write` on their dead-letter and status topics.",
    example: {
      parameters: { tenant: 'acme' },
      request: { event_types: ['invoice.paid', 'invoice.voided'] },
      response: { ...LINK, url: 'https://webhooks.example.com/#token=acme~kq3VbXh0pM2cR8uZ' },
    },
  },
  listPortalLinks: {
    summary: 'List the portal links of a tenant',
    description: 'Returns the portal links of a tenant that have not expired, without their tokens.',
    example: { parameters: { tenant: 'acme' }, response: { links: [LINK] } },
  },
  revokePortalLinks: {
    summary: 'Revoke all portal links of a tenant',
    description: "Ends all portal sessions of a tenant at once. The tenant's webhooks continue to deliver.",
    responses: { 200: 'The links that were revoked.' },
    example: { parameters: { tenant: 'acme' }, response: { links: [LINK] } },
  },
  revokePortalLink: {
    summary: 'Revoke a portal link',
    description: 'Ends the portal session of one link at once.',
    responses: { 200: 'The link was revoked.' },
    example: { parameters: { tenant: 'acme', link: LINK.id }, response: LINK },
  },
} satisfies Readonly<Record<string, RouteDocs>>
