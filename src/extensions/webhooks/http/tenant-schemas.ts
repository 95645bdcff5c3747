import { arrayOf, exactObject, integer, OWNER_SCHEMA, string } from '../../../endpoint/json-schemas.ts'
import { WEBHOOK_FIELDS, WEBHOOK_TOPIC_SCHEMA } from '../definition.ts'
import { TENANT_SCHEMA } from '../filter/filter-schemas.ts'
import { PORTAL_MODES } from '../message/settings.ts'

const HOUR_MS = 3_600_000

export const TENANT_PARAMETER = { tenant: TENANT_SCHEMA } as const
export const LINK_PARAMETERS = {
  ...TENANT_PARAMETER,
  link: string('The `id` of the portal link.', { pattern: '^[0-9a-f]{32}$' }),
} as const

/** The event types that the portal offers, or that a tenant subscribes to. */
export const EVENT_TYPES_SCHEMA = {
  type: 'array',
  items: { type: 'string', minLength: 1, maxLength: 100 },
  maxItems: 200,
} as const

const {
  body,
  ordering,
  concurrency,
  rate_limit,
  timeout_ms,
  retry,
  dead_letter,
  status_topic,
  disable_after_ms,
} = WEBHOOK_FIELDS

export const NEW_PORTAL_LINK_SCHEMA = exactObject('NewPortalLink', {
  description: 'The settings of a link to the webhook portal.',
  properties: {
    topics: arrayOf(
      WEBHOOK_TOPIC_SCHEMA,
      "The topics that hold your events. The tenant's new webhooks read them, and the portal shows only webhooks that read no other topics. Default: `webhook-events`.",
      { minItems: 1, maxItems: 10 },
    ),
    event_types: {
      ...EVENT_TYPES_SCHEMA,
      description:
        'The event types that the portal offers to the tenant. This is not a restriction: a tenant can subscribe to all of its events. Default: the tenant types them in.',
    },
    ttl_ms: integer('How long the portal link is valid, in milliseconds. Default: 1 hour.', {
      minimum: 1_000,
      maximum: 24 * HOUR_MS,
      default: HOUR_MS,
    }),
    endpoint_settings: exactObject('PortalEndpointSettings', {
      description: 'The delivery settings of the webhooks that the tenant creates with this portal link.',
      properties: {
        mode: { ...WEBHOOK_FIELDS.mode, enum: PORTAL_MODES },
        body,
        ordering,
        concurrency,
        rate_limit,
        timeout_ms,
        retry,
        dead_letter,
        status_topic,
        disable_after_ms,
      },
      required: [],
    }),
  },
  required: [],
})

export const PORTAL_LINK_SCHEMA = exactObject('PortalLink', {
  description: 'A link with which one tenant manages its webhooks in a browser.',
  properties: {
    id: string('The ID with which you revoke the portal link. It is not secret.'),
    tenant: TENANT_SCHEMA,
    url: string(
      'The portal link. It contains a secret token, so only the response that creates it includes it.',
    ),
    expires_at: string('When the portal link expires.'),
    owner: {
      ...OWNER_SCHEMA,
      description: 'The user who created the portal link. Omitted without authentication.',
    },
  },
  required: ['id', 'tenant', 'expires_at'],
})

export const CREATED_PORTAL_LINK_SCHEMA = exactObject('CreatedPortalLink', {
  description: 'A new portal link. Give `url` only to a signed-in user of that tenant.',
  properties: PORTAL_LINK_SCHEMA.properties,
  required: ['id', 'tenant', 'url', 'expires_at'],
})

export const PORTAL_LINKS_SCHEMA = exactObject('PortalLinks', {
  description: 'The portal links of a tenant.',
  properties: { links: arrayOf(PORTAL_LINK_SCHEMA, 'The portal links, oldest first.') },
})
