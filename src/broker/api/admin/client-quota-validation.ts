import { type ApiError, apiError, invalidRequest } from '../../../protocol/error-codes.ts'
import type {
  AlterClientQuotasRequestEntry,
  AlterClientQuotasRequestEntryOp,
  DescribeClientQuotasRequestComponent,
} from '../../../protocol/generated/index.ts'
import { isQuotaEntityType, type QuotaEntity, type QuotaEntityType } from '../../net/quotas/quota-entity.ts'
import { truncateForMessage } from '../truncate-for-message.ts'

// Error messages use Kafka's wording, which its tools and their users know.

/** The Java numeric type of a quota value, with the maximum of that type. */
interface NumberType {
  readonly name: 'LONG' | 'INT' | 'DOUBLE'
  readonly max: number
}
const LONG: NumberType = { name: 'LONG', max: 2 ** 63 }
const INT: NumberType = { name: 'INT', max: 2 ** 31 - 1 }
const DOUBLE: NumberType = { name: 'DOUBLE', max: Number.MAX_VALUE }

const CLIENT_QUOTA_TYPES: ReadonlyMap<string, NumberType> = new Map([
  ['producer_byte_rate', LONG],
  ['consumer_byte_rate', LONG],
  ['cluster_producer_byte_rate', LONG],
  ['cluster_consumer_byte_rate', LONG],
  ['request_percentage', DOUBLE],
  ['controller_mutation_rate', DOUBLE],
])
const IP_QUOTA_TYPES: ReadonlyMap<string, NumberType> = new Map([['connection_creation_rate', INT]])

/** The maximum length of a serialized quota entity, which is the limit for names in the cluster metadata. */
const ENTITY_LENGTH_MAX = 32_767
/** The rounding error allowed in an integer quota, because the protocol sends every quota as a double. */
const INTEGER_TOLERANCE = 1e-6

export const QUOTA_MATCH_TYPE = { exact: 0, default: 1, any: 2 } as const

/** Returns the error in a DescribeClientQuotas filter, or null if the filter is valid. */
export function validateQuotaFilter(
  components: readonly DescribeClientQuotasRequestComponent[],
): ApiError | null {
  const kinds = new Set<string>()
  for (const { entityType, matchType, match } of components) {
    if (entityType === '') return invalidRequest('Invalid empty entity type.')
    if (kinds.has(entityType))
      return invalidRequest(
        `Entity type ${truncateForMessage(entityType)} cannot appear more than once in the filter.`,
      )
    if (!isQuotaEntityType(entityType))
      return apiError('UNSUPPORTED_VERSION', `Unsupported entity type ${truncateForMessage(entityType)}`)
    kinds.add(entityType)
    const error = validateMatch(matchType, match)
    if (error !== null) return invalidRequest(error)
  }
  return kinds.has('ip') && kinds.size > 1
    ? invalidRequest(
        'Invalid entity filter component combination. IP filter component should not be used with user or clientId filter component.',
      )
    : null
}

function validateMatch(matchType: number, match: string | null): string | null {
  switch (matchType) {
    case QUOTA_MATCH_TYPE.exact:
      return match === null ? 'Request specified MATCH_TYPE_EXACT, but set match string to null.' : null
    case QUOTA_MATCH_TYPE.default:
      return match === null
        ? null
        : 'Request specified MATCH_TYPE_DEFAULT, but also specified a match string.'
    case QUOTA_MATCH_TYPE.any:
      return match === null
        ? null
        : 'Request specified MATCH_TYPE_SPECIFIED, but also specified a match string.'
    default:
      return `Unknown match type ${matchType}`
  }
}

/**
 * Returns the entity (user, client ID or IP address) of an AlterClientQuotas entry, or an error if it is
 * invalid. If an entity type is repeated, the last name wins.
 */
export function parseRequestedQuotaEntity({ entity }: AlterClientQuotasRequestEntry): QuotaEntity | ApiError {
  const namesByKind = new Map<QuotaEntityType, string | null>()
  for (const { entityType, entityName } of entity) {
    if (!isQuotaEntityType(entityType))
      return invalidRequest(`Unhandled client quota entity type: ${truncateForMessage(entityType)}`)
    if (entityName === '') return invalidRequest(`Empty ${entityType} not supported`)
    namesByKind.set(entityType, entityName)
  }
  if (namesByKind.size === 0) return invalidRequest('Invalid empty client quota entity')
  if (namesByKind.has('ip') && namesByKind.size > 1)
    return invalidRequest(
      'Invalid quota entity combination, IP entity shouldnot be combined with User or ClientId',
    )
  let length = 0
  for (const name of namesByKind.values()) length += JSON.stringify(name).length
  return length > ENTITY_LENGTH_MAX / 2
    ? invalidRequest('The user name or client id of the quota entity is too long')
    : namesByKind
}

/**
 * Returns the first error in the quota changes for `entity`, or null if all are valid. Removing a quota is
 * always valid.
 */
export function validateQuotaOps(
  entity: QuotaEntity,
  ops: readonly AlterClientQuotasRequestEntryOp[],
): ApiError | null {
  const user = entity.get('user')
  if (user?.startsWith('User:') && ops.some(({ remove }) => !remove))
    return invalidRequest(`A quota for ${truncateForMessage(user)} would never apply: omit the User: prefix`)
  const quotas = entity.has('ip') ? IP_QUOTA_TYPES : CLIENT_QUOTA_TYPES
  for (const { key, value, remove } of ops) {
    const error = remove ? null : validateValue(key, value, quotas.get(key))
    if (error !== null) return invalidRequest(error)
  }
  return null
}

function validateValue(key: string, value: number, kind: NumberType | undefined): string | null {
  if (kind === undefined) return `Invalid configuration key ${truncateForMessage(key)}`
  if (!(value > 0)) return `Quota ${key} must be greater than 0`
  if (value > kind.max) {
    const article = kind.name === 'INT' ? 'an' : 'a'
    return `Proposed value for ${key} is too large for ${article} ${kind.name}.`
  }
  const isInteger = Math.abs(value - Math.round(value)) <= INTEGER_TOLERANCE
  return kind === DOUBLE || isInteger ? null : `${key} cannot be a fractional value.`
}

/** Returns the error for an entity that appears twice in a request, or that has the same quota key twice. */
export function duplicateEntityError(entity: QuotaEntity): ApiError {
  // The order in which Kafka's Java code prints the entity types.
  const kinds = (['ip', 'client-id', 'user'] as const).filter((kind) => entity.has(kind))
  const parts = kinds.map((kind) => `${kind}=${truncateForMessage(entity.get(kind) ?? 'null')}`)
  return invalidRequest(`Ignoring duplicate entity ClientQuotaEntity(entries={${parts.join(', ')}})`)
}
