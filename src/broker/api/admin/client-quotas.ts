import { findDuplicates } from '../../../base/collections.ts'
import { TimeSlice } from '../../../base/time-slice.ts'
import { type ApiError, apiError, ERROR_CODES, invalidRequest } from '../../../protocol/error-codes.ts'
import type {
  AlterClientQuotasRequestEntry,
  DescribeClientQuotasRequestComponent,
  DescribeClientQuotasResponseEntry,
} from '../../../protocol/generated/index.ts'
import type { ConfigAlteration } from '../../metadata/metadata-command.ts'
import type { Handler } from '../../net/handler.ts'
import { isIpAddress, type ResolveHost } from '../../net/host-connection-limits.ts'
import {
  decodeQuotaEntity,
  encodeQuotaEntity,
  isQuotaEntityType,
  type QuotaEntity,
} from '../../net/quotas/quota-entity.ts'
import { truncateForMessage } from '../truncate-for-message.ts'
import { submitValidAlterations } from './alter-configs.ts'
import {
  duplicateEntityError,
  parseRequestedQuotaEntity,
  QUOTA_MATCH_TYPE,
  validateQuotaFilter,
  validateQuotaOps,
} from './client-quota-validation.ts'
import type { AdminPorts } from './handler-dependencies.ts'

/** The maximum number of quota changes in one request. */
const CHANGES_MAX = 10_000
/** The maximum number of `ip` entities in one request that are host names and so need a DNS lookup. */
const HOST_NAMES_MAX = 100

/**
 * An AlterClientQuotas entry after validation: its entity, the entity serialized as `text`, and its error if
 * any.
 */
interface ValidatedEntry {
  readonly text: string
  readonly error: ApiError | null
  readonly entity: QuotaEntity
}

/** Handles DescribeClientQuotas (KIP-546). Quotas are stored in the cluster metadata. */
export function describeQuotasHandler({
  metadata,
  environment,
}: AdminPorts): Handler<'DescribeClientQuotas'> {
  return async ({ components, strict }) => {
    const error = validateQuotaFilter(components)
    if (error !== null) return { throttleTimeMs: 0, ...error, entries: null }
    const timeSlice = new TimeSlice(environment)
    const entries: DescribeClientQuotasResponseEntry[] = []
    for (const [text, quotas] of [...metadata.image.clientQuotas]) {
      if (timeSlice.isExpired) await timeSlice.next()
      const entity = decodeQuotaEntity(text)
      if (!matchesFilter(entity, components, strict)) continue
      entries.push({
        entity: Array.from(entity, ([entityType, entityName]) => ({ entityType, entityName })),
        values: Array.from(quotas, ([key, value]) => ({ key, value: Number(value) })),
      })
    }
    return { throttleTimeMs: 0, errorCode: ERROR_CODES.NONE, errorMessage: '', entries }
  }
}

/**
 * Returns whether a quota entity matches every filter component. With `strict`, it must have no other entity
 * types.
 */
function matchesFilter(
  entity: QuotaEntity,
  components: readonly DescribeClientQuotasRequestComponent[],
  strict: boolean,
): boolean {
  if (strict && entity.size !== components.length) return false
  return components.every(({ entityType, matchType, match }) => {
    const name = isQuotaEntityType(entityType) ? entity.get(entityType) : undefined
    if (name === undefined) return false
    return (
      matchType === QUOTA_MATCH_TYPE.any || name === (matchType === QUOTA_MATCH_TYPE.exact ? match : null)
    )
  })
}

/**
 * Handles AlterClientQuotas. The changes to each entity are atomic. An entity that appears twice is rejected.
 */
export function alterQuotasHandler(ports: AdminPorts): Handler<'AlterClientQuotas'> {
  return async ({ entries, validateOnly }) => {
    const results = await alterQuotas(ports, entries, validateOnly)
    return {
      throttleTimeMs: 0,
      entries: entries.map(({ entity }, position) => ({ ...results[position]!, entity })),
    }
  }
}

async function alterQuotas(
  { metadata, resolveHost, environment }: AdminPorts,
  entries: readonly AlterClientQuotasRequestEntry[],
  validateOnly: boolean,
): Promise<readonly ApiError[]> {
  const changeCount = entries.reduce((sum, { ops }) => sum + ops.length, 0)
  if (Math.max(changeCount, entries.length) > CHANGES_MAX) {
    const errorMessage = `A request can change at most ${CHANGES_MAX} quotas`
    return entries.map(() => apiError('POLICY_VIOLATION', errorMessage))
  }
  const timeSlice = new TimeSlice(environment)
  const validated = await timeSlice.map(entries.entries(), ([position, entry]) =>
    validateEntry(entry, position),
  )
  const duplicates = findDuplicates(validated.map(({ text }) => text))
  const results = validated.map(({ text, error, entity }) =>
    error === null && duplicates.has(text) ? duplicateEntityError(entity) : error,
  )
  let hostNameCount = 0
  for (const [position, { entity }] of validated.entries()) {
    const host = entity.get('ip') ?? null
    if (host === null || results[position] !== null) continue
    if (!isIpAddress(host)) hostNameCount++
    results[position] =
      hostNameCount > HOST_NAMES_MAX
        ? invalidRequest(
            `A request to change quotas can contain at most ${HOST_NAMES_MAX} host names; use IP addresses instead`,
          )
        : await validateHost(host, resolveHost)
  }
  return submitValidAlterations(results, (positions) => {
    const alterations = positions.map((position) =>
      alterationOf(validated[position]!.text, entries[position]!),
    )
    return metadata.submit({ kind: 'alter-configs', alterations, validateOnly })
  })
}

function validateEntry(entry: AlterClientQuotasRequestEntry, position: number): ValidatedEntry {
  const entity = parseRequestedQuotaEntity(entry)
  // An invalid entity is keyed by its position, so that it never counts as a duplicate.
  if ('errorCode' in entity) return { text: String(position), error: entity, entity: new Map() }
  const hasDuplicateKeys = findDuplicates(entry.ops.map(({ key }) => key)).size > 0
  const error = hasDuplicateKeys ? duplicateEntityError(entity) : validateQuotaOps(entity, entry.ops)
  return { text: encodeQuotaEntity(entity), error, entity }
}

/** Resolves to an error if `host` is neither an IP address nor a resolvable host name, or else to null. */
async function validateHost(host: string, resolveHost: ResolveHost): Promise<ApiError | null> {
  try {
    await resolveHost(host)
    return null
  } catch {
    return invalidRequest(`${truncateForMessage(host)} is not a valid IP or resolvable host.`)
  }
}

function alterationOf(name: string, { ops }: AlterClientQuotasRequestEntry): ConfigAlteration {
  return {
    resource: 'client-quota',
    name,
    replace: false,
    changes: ops.map(({ key, value, remove }) =>
      remove
        ? { name: key, operation: 'delete', value: null }
        : { name: key, operation: 'set', value: String(value) },
    ),
  }
}
