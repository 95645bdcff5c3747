import { uuidToString } from '../../../base/uuid.ts'
import { AUDIT_TOPIC } from '../../../model/security/audit-topic.ts'
import type { ApiName, RequestOf, ResponseOf } from '../../../protocol/api.ts'
import { ERROR_CODES, errorName } from '../../../protocol/error-codes.ts'
import { truncateAuditNames } from '../../../security/audit/audit-event.ts'
import type { AuditLog } from '../../../security/audit/audit-log.ts'
import type { Guard, RequestContext } from '../../net/handler.ts'
import { ACL_OPERATION_CODES, ACL_PERMISSION_CODES, ACL_RESOURCE_CODES } from './acl-codes.ts'

/** Returns human-readable names of the resources that a request changes, for the audit log. */
type NamesOf<A extends ApiName> = (request: RequestOf<A>) => readonly (string | null)[]
type AnyGuard = Guard<ApiName>

const topicNames = ({ topics }: { readonly topics: readonly { readonly name: string }[] }): string[] =>
  topics.map(({ name }) => name)

const shareOffsetNames = ({ groupId, topics }: RequestOf<'DeleteShareGroupOffsets'>): string[] => [
  groupId,
  ...topics.map(({ topicName }) => topicName),
]

type ConfigApi = 'AlterConfigs' | 'IncrementalAlterConfigs'

const TOPIC_RESOURCE_TYPE = 2
const DELETE_OPERATION = 1

/**
 * Returns the names of the changed configs without their values, which may be passwords. A resource without
 * configs is listed by itself, because AlterConfigs then resets it.
 */
const configNames = ({ resources }: RequestOf<ConfigApi>): string[] =>
  resources.flatMap(({ resourceName, configs }) =>
    configs.length === 0 ? [resourceName] : configs.map(({ name }) => `${resourceName}: ${name}`),
  )

/**
 * The APIs that are recorded in the audit log: those that change state, other than by producing records or
 * committing offsets.
 */
const AUDITED_APIS: { readonly [A in ApiName]?: NamesOf<A> } = {
  CreateTopics: topicNames,
  DeleteTopics: ({ topics, topicNames: names }) => [
    ...names,
    ...topics.map(({ name, topicId }) => name ?? uuidToString(topicId)),
  ],
  CreatePartitions: topicNames,
  DeleteRecords: topicNames,
  AlterConfigs: configNames,
  IncrementalAlterConfigs: configNames,
  CreateAcls: ({ creations }) =>
    creations.map(({ principal, permissionType, operation, resourceType, resourceName }) =>
      [
        principal,
        ACL_PERMISSION_CODES.valueOf(permissionType),
        ACL_OPERATION_CODES.valueOf(operation),
        ACL_RESOURCE_CODES.valueOf(resourceType),
        resourceName,
      ].join(' '),
    ),
  DeleteAcls: ({ filters }) =>
    filters.map(
      ({ principalFilter, resourceNameFilter }) => `${principalFilter ?? '*'} ${resourceNameFilter ?? '*'}`,
    ),
  AlterUserScramCredentials: ({ deletions, upsertions }) => [
    ...new Set(deletions.map(({ name }) => `-${name}`)),
    ...new Set(upsertions.map(({ name }) => name)),
  ],
  AlterClientQuotas: ({ entries }) =>
    entries.map(({ entity }) =>
      entity.map(({ entityType, entityName }) => `${entityType} ${entityName ?? '<default>'}`).join(' '),
    ),
  CreateDelegationToken: ({ ownerPrincipalName }) => (ownerPrincipalName ? [ownerPrincipalName] : []),
  RenewDelegationToken: () => [],
  ExpireDelegationToken: () => [],
  DeleteGroups: ({ groupsNames }) => groupsNames,
  OffsetDelete: ({ groupId }) => [groupId],
  AlterShareGroupOffsets: shareOffsetNames,
  DeleteShareGroupOffsets: shareOffsetNames,
  UpdateFeatures: ({ featureUpdates }) => featureUpdates.map(({ feature }) => feature),
  UnregisterBroker: ({ brokerId }) => [String(brokerId)],
  AlterPartitionReassignments: topicNames,
  ElectLeaders: ({ topicPartitions }) => (topicPartitions ?? []).map(({ topic }) => topic),
}

/** The error codes that mean that the client was denied permission. */
const ACCESS_DENIED_CODES: ReadonlySet<number> = new Set([
  ERROR_CODES.TOPIC_AUTHORIZATION_FAILED,
  ERROR_CODES.GROUP_AUTHORIZATION_FAILED,
  ERROR_CODES.CLUSTER_AUTHORIZATION_FAILED,
  ERROR_CODES.DELEGATION_TOKEN_AUTHORIZATION_FAILED,
  ERROR_CODES.DELEGATION_TOKEN_REQUEST_NOT_ALLOWED,
  ERROR_CODES.DELEGATION_TOKEN_OWNER_MISMATCH,
])

/**
 * Wraps the per-API authorization guards so that every administrative change and its outcome is written to
 * the audit log. `guards` is null if there are no authorization checks.
 */
export function withChangeAuditing<Guards extends object>(guards: Guards | null, audit: AuditLog): Guards {
  const auditingGuards: { [A in ApiName]?: AnyGuard } = { ...guards }
  for (const [api, namesOf] of Object.entries(AUDITED_APIS) as [ApiName, NamesOf<ApiName>][]) {
    const guard: AnyGuard = auditingGuards[api] ?? ((request, context, handler) => handler(request, context))
    auditingGuards[api] = async (request, context, handler) => {
      // Reads the names first, because the handler may modify the request.
      const names = namesOf(request)
      const response = await guard(request, context, handler)
      const codes = collectErrorCodes(response, new Set())
      // A request that only validates changes nothing, but its denial is recorded.
      const isDryRun = 'validateOnly' in request && request.validateOnly === true
      if (!isDryRun || isDenied(codes)) auditChange(audit, context, api, names, codes)
      if (api === 'AlterConfigs' || api === 'IncrementalAlterConfigs')
        recordAuditTopicChange(
          audit,
          context,
          request as RequestOf<ConfigApi>,
          response as ResponseOf<ConfigApi>,
        )
      return response
    }
  }
  return auditingGuards as Guards
}

/**
 * Records a config change to the audit topic as a separate event, so that the rest of a large request cannot
 * hide it.
 */
function recordAuditTopicChange(
  audit: AuditLog,
  { connection }: RequestContext,
  { resources, validateOnly }: RequestOf<ConfigApi>,
  { responses }: ResponseOf<ConfigApi>,
): void {
  const isAuditTopic = (entry: { readonly resourceType: number; readonly resourceName: string }): boolean =>
    entry.resourceType === TOPIC_RESOURCE_TYPE && entry.resourceName === AUDIT_TOPIC
  const resource = resources.find(isAuditTopic)
  if (resource === undefined || validateOnly) return
  const errorCode = responses.find(isAuditTopic)?.errorCode
  // A request that timed out may still take effect.
  if (errorCode !== ERROR_CODES.NONE && errorCode !== ERROR_CODES.REQUEST_TIMED_OUT) return
  const changes = resource.configs.map((config) => {
    const isDeleted = 'configOperation' in config && config.configOperation === DELETE_OPERATION
    return `${config.name}=${isDeleted ? '(default)' : config.value}`
  })
  audit.recordAuditConfigChange(connection, changes)
}

function isDenied(codes: ReadonlySet<number>): boolean {
  return [...codes].some((code) => ACCESS_DENIED_CODES.has(code))
}

function auditChange(
  audit: AuditLog,
  { connection }: RequestContext,
  api: string,
  names: readonly (string | null)[],
  codes: ReadonlySet<number>,
): void {
  const allowed = !isDenied(codes)
  const displayNames = truncateAuditNames(names.map((name) => name ?? '?'))
  const event = { event: 'change', api, allowed, names: displayNames } as const
  const auditEvent = codes.size === 0 ? event : { ...event, errors: [...codes].map(errorName) }
  // Denials are deduplicated, because a denied client can retry without limit.
  if (allowed) audit.record(connection, auditEvent)
  else audit.recordDeduplicated(connection, auditEvent)
}

/**
 * Adds every nonzero error code in a response to `codes`, recursively. Skips `configs` lists, which can be
 * long and have no error codes.
 */
function collectErrorCodes(value: unknown, codes: Set<number>): ReadonlySet<number> {
  if (value === null || typeof value !== 'object' || Buffer.isBuffer(value)) return codes
  if (Array.isArray(value)) for (const element of value) collectErrorCodes(element, codes)
  else
    for (const [name, inner] of Object.entries(value))
      if (name === 'errorCode') {
        if (inner !== ERROR_CODES.NONE) codes.add(inner as number)
      } else if (name !== 'configs') collectErrorCodes(inner, codes)
  return codes
}
