import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import type {
  AlterClientQuotasRequestEntry,
  AlterClientQuotasRequestEntryOp,
  DescribeClientQuotasRequestComponent,
} from '../../../protocol/generated/index.ts'
import { isQuotaKind, type QuotaEntity, type QuotaKind } from '../../net/quotas/quota-entity.ts'
import { quoted } from '../quoted.ts'

/** A refusal of a quota or a filter, in Kafka's words: its tools and their users know them. */
export interface QuotaFault {
  readonly errorCode: number
  readonly errorMessage: string
}

/** The number that a quota is: whole numbers with the largest one. */
interface NumberKind {
  readonly name: 'LONG' | 'INT' | 'DOUBLE'
  readonly max: number
}
const LONG: NumberKind = { name: 'LONG', max: 2 ** 63 }
const INT: NumberKind = { name: 'INT', max: 2 ** 31 - 1 }
const DOUBLE: NumberKind = { name: 'DOUBLE', max: Number.MAX_VALUE }

const OF_CLIENTS: ReadonlyMap<string, NumberKind> = new Map([
  ['producer_byte_rate', LONG],
  ['consumer_byte_rate', LONG],
  ['cluster_producer_byte_rate', LONG],
  ['cluster_consumer_byte_rate', LONG],
  ['request_percentage', DOUBLE],
  ['controller_mutation_rate', DOUBLE],
])
const OF_ADDRESSES: ReadonlyMap<string, NumberKind> = new Map([['connection_creation_rate', INT]])

/** The longest text of an entity, as names in the metadata may be. */
const ENTITY_LENGTH_MAX = 32_767
/** A whole number may be off by so much: it comes as a double. */
const FRACTION_MIN = 1e-6

export const MATCH = { exact: 0, default: 1, any: 2 } as const

/** The fault of a question for quotas, or null. */
export function filterFault(components: readonly DescribeClientQuotasRequestComponent[]): QuotaFault | null {
  const kinds = new Set<string>()
  for (const { entityType, matchType, match } of components) {
    if (entityType === '') return invalid('Invalid empty entity type.')
    if (kinds.has(entityType))
      return invalid(`Entity type ${quoted(entityType)} cannot appear more than once in the filter.`)
    if (!isQuotaKind(entityType)) {
      const errorMessage = `Unsupported entity type ${quoted(entityType)}`
      return { errorCode: ERROR_CODES.UNSUPPORTED_VERSION, errorMessage }
    }
    kinds.add(entityType)
    const fault = matchFault(matchType, match)
    if (fault !== null) return invalid(fault)
  }
  return kinds.has('ip') && kinds.size > 1
    ? invalid(
        'Invalid entity filter component combination. IP filter component should not be used with user or clientId filter component.',
      )
    : null
}

function matchFault(matchType: number, match: string | null): string | null {
  switch (matchType) {
    case MATCH.exact:
      return match === null ? 'Request specified MATCH_TYPE_EXACT, but set match string to null.' : null
    case MATCH.default:
      return match === null
        ? null
        : 'Request specified MATCH_TYPE_DEFAULT, but also specified a match string.'
    case MATCH.any:
      return match === null
        ? null
        : 'Request specified MATCH_TYPE_SPECIFIED, but also specified a match string.'
    default:
      return `Unknown match type ${matchType}`
  }
}

/** The clients that an entry names; of a kind that is named twice the last counts. */
export function entityOf({ entity }: AlterClientQuotasRequestEntry): QuotaEntity | QuotaFault {
  const named = new Map<QuotaKind, string | null>()
  for (const { entityType, entityName } of entity) {
    if (!isQuotaKind(entityType)) return invalid(`Unhandled client quota entity type: ${quoted(entityType)}`)
    if (entityName === '') return invalid(`Empty ${entityType} not supported`)
    named.set(entityType, entityName)
  }
  if (named.size === 0) return invalid('Invalid empty client quota entity')
  if (named.has('ip') && named.size > 1)
    return invalid('Invalid quota entity combination, IP entity shouldnot be combined with User or ClientId')
  let length = 0
  for (const name of named.values()) length += JSON.stringify(name).length
  return length > ENTITY_LENGTH_MAX / 2
    ? invalid('The user name or client id of the quota entity is too long')
    : named
}

/** The fault of a change of the quotas of `entity`, or null. To take one away is never wrong. */
export function opsFault(
  entity: QuotaEntity,
  ops: readonly AlterClientQuotasRequestEntryOp[],
): QuotaFault | null {
  const quotas = entity.has('ip') ? OF_ADDRESSES : OF_CLIENTS
  for (const { key, value, remove } of ops) {
    const fault = remove ? null : valueFault(key, value, quotas.get(key))
    if (fault !== null) return invalid(fault)
  }
  return null
}

function valueFault(key: string, value: number, kind: NumberKind | undefined): string | null {
  if (kind === undefined) return `Invalid configuration key ${quoted(key)}`
  if (!(value > 0)) return `Quota ${key} must be greater than 0`
  if (value > kind.max) {
    const article = kind.name === 'INT' ? 'an' : 'a'
    return `Proposed value for ${key} is too large for ${article} ${kind.name}.`
  }
  const isWhole = Math.abs(value - Math.round(value)) <= FRACTION_MIN
  return kind === DOUBLE || isWhole ? null : `${key} cannot be a fractional value.`
}

/** The fault of an entity that a request names twice, or one of whose quotas it names twice. */
export function duplicateFault(entity: QuotaEntity): QuotaFault {
  // In the order in which Java tells them.
  const kinds = (['ip', 'client-id', 'user'] as const).filter((kind) => entity.has(kind))
  const parts = kinds.map((kind) => `${kind}=${quoted(entity.get(kind) ?? 'null')}`)
  return invalid(`Ignoring duplicate entity ClientQuotaEntity(entries={${parts.join(', ')}})`)
}

export function invalid(errorMessage: string): QuotaFault {
  return { errorCode: ERROR_CODES.INVALID_REQUEST, errorMessage }
}
