import {
  AMOUNT_MAX,
  DURATION_REQUIREMENT,
  parseLimitDurationMs,
} from '../../../base/rate/limit-definition.ts'
import { defineRoute, resourceAccess } from '../../../endpoint/define-route.ts'
import { failWith } from '../../../endpoint/http-problem.ts'
import { jsonResponse } from '../../../endpoint/http-route.ts'
import {
  arrayOf,
  duration,
  exactObject,
  integer,
  type JsonOf,
  NEXT_PAGE_SCHEMA,
  nonNegativeInteger,
  object,
  pageQuery,
  string,
} from '../../../endpoint/json-schemas.ts'
import { trimPage } from '../../../state-machine/service/requests/acl-filtered-pagination.ts'
import { submitToPartition } from '../local/send-checks.ts'
import { partitionOfLimitKey } from '../rules/key-partitioning.ts'
import type { LimitOverride } from '../rules/limit-override.ts'
import { LIMIT_KEY_LENGTH_MAX } from '../rules/limit-rule.ts'
import type { LimiterReply } from '../state/limiter-machine.ts'
import type { OverrideCommand } from '../state/override-commands.ts'
import { type DomainRequest, isPartitionedByKey, type Port, readAllPartitions } from './domain-requests.ts'
import { failOnError, limiterProblem, limitNotFound, unwrap } from './problems.ts'
import { LIMIT_DOMAIN_QUERY, LIMIT_NAME_PARAMETER } from './schemas.ts'

const KEY = string('The key whose rate limit is overridden, such as a customer ID.', {
  maxLength: LIMIT_KEY_LENGTH_MAX,
})
const AMOUNT = { minimum: 1, maximum: AMOUNT_MAX } as const
const SIZE_PROPERTIES = {
  limit: integer("The units that this key may use. It replaces the rate limit's `limit`.", AMOUNT),
  burst: integer(
    "The maximum burst of this key. Default: the rate limit's burst, changed in proportion to `limit`.",
    AMOUNT,
  ),
}

const DEFINITION_SCHEMA = exactObject('LimitOverrideDefinition', {
  description: 'A higher or lower rate limit for one key.',
  properties: {
    ...SIZE_PROPERTIES,
    expires_in: duration('The duration after which the override is deleted, such as `7d`. Default: never.'),
  },
  required: ['limit'],
})

const OPTIONAL_FIELDS = ['burst', 'expires_in'] as const

const CHANGES_SCHEMA = exactObject('LimitOverrideChanges', {
  description: 'The settings of an override to change. All others keep their values.',
  properties: {
    ...DEFINITION_SCHEMA.properties,
    unset: arrayOf({ type: 'string', enum: OPTIONAL_FIELDS }, 'The settings that return to their defaults.', {
      maxItems: 100,
    }),
  },
  required: ['limit'],
})

const OVERRIDE_SCHEMA = object('LimitOverride', {
  description: 'The override of a rate limit for one key.',
  properties: {
    key: KEY,
    ...SIZE_PROPERTIES,
    expires_at_ms: nonNegativeInteger(
      'When the override is deleted, in milliseconds since the Unix epoch. Omitted if it is permanent.',
    ),
  },
  required: ['key', 'limit'],
})

const PAGE_SCHEMA = object('LimitOverridePage', {
  description: 'One page of the overrides of a rate limit.',
  properties: {
    overrides: arrayOf(OVERRIDE_SCHEMA, 'The overrides, sorted by key.'),
    next: NEXT_PAGE_SCHEMA,
  },
})

const keyAccess = resourceAccess('limit', 'domain', {
  parameters: { ...LIMIT_NAME_PARAMETER, key: KEY },
  query: LIMIT_DOMAIN_QUERY,
})

const listLimitOverrides = defineRoute('GET', '/v1/limits/:name/overrides', {
  // Keys may contain personal data, such as names and addresses.
  requires: { operation: 'read', type: 'limit', nameParameter: 'domain' },
  parameters: LIMIT_NAME_PARAMETER,
  query: { ...LIMIT_DOMAIN_QUERY, ...pageQuery('keys') },
  responseSchemas: { 200: PAGE_SCHEMA },
  async handle(request, port: Port) {
    const { prefix, cursor: after, limit } = request.query
    const page = { prefix, after, limit: limit + 1 }
    const replies = await readAllPartitions(port, request, {
      kind: 'list-overrides',
      ...request.parameters,
      page,
    })
    if (!('overrides' in replies[0]!)) return limitNotFound(request.parameters.name)
    const overrides = replies.flatMap((reply) => ('overrides' in reply ? reply.overrides : []))
    overrides.sort((a, b) => (a.key < b.key ? -1 : 1))
    const { items, next } = trimPage(overrides, limit, ({ key }) => key)
    return jsonResponse(200, { overrides: items.map(overrideBody), next })
  },
})

const putLimitOverride = defineRoute('PUT', '/v1/limits/:name/overrides/:key', {
  ...keyAccess('alter'),
  body: DEFINITION_SCHEMA,
  responseSchemas: { 200: OVERRIDE_SCHEMA, 201: OVERRIDE_SCHEMA },
  handle: (request, port: Port) => save(port, request, []),
})

const patchLimitOverride = defineRoute('PATCH', '/v1/limits/:name/overrides/:key', {
  ...keyAccess('alter'),
  body: CHANGES_SCHEMA,
  responseSchemas: { 200: OVERRIDE_SCHEMA, 201: OVERRIDE_SCHEMA },
  handle: (request, port: Port) =>
    save(
      port,
      request,
      OPTIONAL_FIELDS.filter((field) => !request.body.unset?.includes(field)),
    ),
})

/** Saves an override. The `kept` fields have their stored values unless the request has them. */
async function save(
  port: Port,
  request: DomainRequest & {
    readonly parameters: { readonly name: string; readonly key: string }
    readonly body: JsonOf<typeof DEFINITION_SCHEMA>
  },
  kept: readonly (typeof OPTIONAL_FIELDS)[number][],
) {
  const { limit, burst, expires_in: duration } = request.body
  const { name, key } = request.parameters
  // Clients normalize such paths, so a request to delete the override would delete the limit.
  if (['', '.', '..'].includes(key))
    return limiterProblem('bad-request', 'the empty key and the keys "." and ".." cannot have an override')
  const durationMs = parseLimitDurationMs(duration)
  if (duration !== undefined && durationMs === null)
    return limiterProblem('bad-request', `expires_in must ${DURATION_REQUIREMENT}`)
  const command = { kind: 'set-override', name, key, limit, burst, durationMs, kept } as const
  const { overrides, isNew } = await submit(port, request, command)
  return jsonResponse(isNew ? 201 : 200, overrideBody(overrides[0]!))
}

const deleteLimitOverride = defineRoute('DELETE', '/v1/limits/:name/overrides/:key', {
  // Deleting an override can raise a key's limit, so it needs the same permission as saving one.
  ...keyAccess('alter'),
  responseSchemas: { 200: OVERRIDE_SCHEMA },
  async handle(request, port: Port) {
    const { overrides } = await submit(port, request, { kind: 'delete-override', ...request.parameters })
    return jsonResponse(200, overrideBody(overrides[0]!))
  },
})

/** The routes that list, save and delete the overrides of a rate limit, by operation ID. */
export const OVERRIDE_ROUTES = {
  listLimitOverrides,
  putLimitOverride,
  patchLimitOverride,
  deleteLimitOverride,
}

function overrideBody({ key, limit, burst, expiresAtMs }: LimitOverride) {
  return { key, limit, burst, expires_at_ms: expiresAtMs }
}

/** Submits a command to the partition that stores the usage of its key. */
async function submit(
  port: Port,
  request: DomainRequest,
  command: Extract<OverrideCommand, { key: string }>,
) {
  const { domain } = request.query
  if (await port.isUnused()) failWith(limitNotFound(command.name))
  const partition = (await isPartitionedByKey(port, domain))
    ? partitionOfLimitKey(domain, command.key, port.partitionCount)
    : port.partitionOf(domain)
  const reply = failOnError(unwrap(await submitToPartition(port, partition, { ...command, domain }, request)))
  return reply as Extract<LimiterReply, { overrides: unknown }>
}
