import { parseRfc3339 } from '../../base/rfc3339.ts'
import { defineRoute } from '../../endpoint/define-route.ts'
import { failWith } from '../../endpoint/http-problem.ts'
import { jsonResponse } from '../../endpoint/http-route.ts'
import {
  arrayOf,
  boolean,
  CURSOR_SCHEMA,
  enumOf,
  integer,
  NEXT_PAGE_SCHEMA,
  nonNegativeInteger,
  object,
  pageLimit,
  string,
} from '../../endpoint/json-schemas.ts'
import { readAuditPage, summarizeAuditRecord } from '../../kafka-client/search/audit-events.ts'
import { AUDIT_TOPIC } from '../../model/security/audit-topic.ts'
import { gatewayProblemResponse } from '../http/problem.ts'
import type { AdminContext } from './admin-route.ts'
import { scannerOf } from './records/record-search.ts'

const KINDS = ['login', 'change', 'access', 'lost'] as const

const EVENT = object('AuditEvent', {
  description: 'One record of the audit log.',
  properties: {
    offset: nonNegativeInteger('The offset of the record in the `__audit` topic.'),
    time: string('When the broker recorded the event (RFC 3339).'),
    event: enumOf(KINDS, 'The kind of event. `lost` reports that a broker dropped events.'),
    summary: string('The event in one line, as `millrace audit` prints it.'),
    broker: integer('The ID of the broker that recorded the event.'),
    user: string('The user, or `ANONYMOUS`.'),
    host: string('The IP address of the client.'),
    listener: string('The listener that the client connected to.'),
    allowed: boolean('Whether the request was allowed.'),
    mechanism: string('For `login`: the authentication mechanism.'),
    reason: string('For `login`: why it failed.'),
    api: string('For `change`: the request type.'),
    names: arrayOf({ type: 'string' }, 'For `change`: the resource names.'),
    errors: arrayOf({ type: 'string' }, 'For `change`: the errors in the response.'),
    operation: string('For `access`: the ACL operation.'),
    type: string('For `access`: the resource type.'),
    name: string('For `access`: the resource name.'),
    repeats: nonNegativeInteger('The number of further identical events.'),
    sample_rate: nonNegativeInteger('N, if one in N such events is recorded.'),
    count: nonNegativeInteger('For `lost`: the number of dropped events.'),
  },
  required: ['offset', 'time', 'event', 'summary'],
})

const listAuditEvents = defineRoute('GET', '/v1/audit-events', {
  summary: 'Search the audit log',
  description:
    'Returns logins, changes and authorization decisions, newest first. Requires `read` in an ACL that names the topic `__audit`. One request scans about 32 MiB or 1 s, so a page can be empty: continue until `next` is null. `lost` events pass every filter except the time range.',
  example: {
    response: {
      events: [
        {
          offset: 41,
          time: '2026-01-31T12:00:07.000Z',
          event: 'access',
          summary: 'write topic orders',
          user: 'alice',
          host: '10.0.0.7',
          allowed: false,
          operation: 'write',
          type: 'topic',
          name: 'orders',
        },
      ],
      next: null,
    },
  },
  requires: 'authentication',
  extraPermissions: () => [{ operation: 'read', type: 'topic', name: AUDIT_TOPIC } as const],
  query: {
    user: string('Return only the events of this user.', { maxLength: 1_000 }),
    event: enumOf(KINDS, 'Return only events of this kind.'),
    allowed: boolean('Return only allowed requests, or only denied requests and failed logins.'),
    since: string('An RFC 3339 time. The first event at or after it is the oldest to return.', {
      maxLength: 64,
    }),
    until: string('An RFC 3339 time. Return only what precedes the first event at or after it.', {
      maxLength: 64,
    }),
    cursor: { ...CURSOR_SCHEMA, pattern: '^\\d{0,15}$' },
    limit: pageLimit('The maximum number of events per page.'),
  },
  responseSchemas: {
    200: object('AuditEventPage', {
      description: 'One page of audit events.',
      properties: { events: arrayOf(EVENT, 'The events, newest first.'), next: NEXT_PAGE_SCHEMA },
    }),
  },
  async handle(request, { cluster }: AdminContext) {
    const { query } = request
    const range = { sinceMs: parseTime('since', query.since), untilMs: parseTime('until', query.until) }
    const { events, next } = await readAuditPage(cluster, scannerOf(cluster, request), { ...query, ...range })
    return jsonResponse(200, {
      events: events.map((event) => ({ ...event, summary: summarizeAuditRecord(event) })),
      next,
    })
  },
})

function parseTime(parameter: string, text: string | undefined): number | null {
  if (text === undefined) return null
  const detail = `invalid ${parameter} '${text}': use an RFC 3339 time, such as 2026-01-31T12:00:00Z`
  return parseRfc3339(text) ?? failWith(gatewayProblemResponse('bad-request', detail))
}

export const AUDIT_ROUTES = { listAuditEvents }
