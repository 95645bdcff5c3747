import { uuidToString } from '../../../base/uuid.ts'
import type { ApiName, RequestOf, ResponseOf } from '../../../protocol/api.ts'
import { AUDIT_TOPIC } from '../../../protocol/audit-topic.ts'
import { ERROR_CODES, errorName } from '../../../protocol/error-codes.ts'
import { shownNames } from '../../../security/audit/audit-event.ts'
import type { AuditLog } from '../../../security/audit/audit-log.ts'
import type { Guard, RequestContext } from '../../net/handler.ts'
import { ACL_OPERATIONS, ACL_PERMISSIONS, RESOURCES } from './acl-codes.ts'

/** The names of what a request changes, for people to read. */
type NamesOf<A extends ApiName> = (request: RequestOf<A>) => readonly (string | null)[]
type AnyGuard = Guard<ApiName>

const topicNames = ({ topics }: { readonly topics: readonly { readonly name: string }[] }): string[] =>
  topics.map(({ name }) => name)

type ConfigApi = 'AlterConfigs' | 'IncrementalAlterConfigs'

const TOPIC = 2
const DELETE_OPERATION = 1

/** Configs by the names alone: a value may be a password. AlterConfigs without configs resets a resource. */
const configNames = ({ resources }: RequestOf<ConfigApi>): string[] =>
  resources.flatMap(({ resourceName, configs }) =>
    configs.length === 0 ? [resourceName] : configs.map(({ name }) => `${resourceName}: ${name}`),
  )

/** The APIs that change something beside records and the offsets of groups. */
const CHANGES: { readonly [A in ApiName]?: NamesOf<A> } = {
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
        ACL_PERMISSIONS.valueOf(permissionType),
        ACL_OPERATIONS.valueOf(operation),
        RESOURCES.valueOf(resourceType),
        resourceName,
      ].join(' '),
    ),
  DeleteAcls: ({ filters }) =>
    filters.map(
      ({ principalFilter, resourceNameFilter }) => `${principalFilter ?? '*'} ${resourceNameFilter ?? '*'}`,
    ),
  AlterUserScramCredentials: ({ deletions, upsertions }) => [
    ...deletions.map(({ name }) => `-${name}`),
    ...upsertions.map(({ name }) => name),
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
  UpdateFeatures: ({ featureUpdates }) => featureUpdates.map(({ feature }) => feature),
  UnregisterBroker: ({ brokerId }) => [String(brokerId)],
  AlterPartitionReassignments: topicNames,
  ElectLeaders: ({ topicPartitions }) => (topicPartitions ?? []).map(({ topic }) => topic),
}

/** The errors that say that somebody lacks a right. */
const REFUSALS: ReadonlySet<number> = new Set([
  ERROR_CODES.TOPIC_AUTHORIZATION_FAILED,
  ERROR_CODES.GROUP_AUTHORIZATION_FAILED,
  ERROR_CODES.CLUSTER_AUTHORIZATION_FAILED,
  ERROR_CODES.DELEGATION_TOKEN_AUTHORIZATION_FAILED,
  ERROR_CODES.DELEGATION_TOKEN_REQUEST_NOT_ALLOWED,
  ERROR_CODES.DELEGATION_TOKEN_OWNER_MISMATCH,
])

/** The guards (null: there are none) with those around them that note each change and how it ended. */
export function notingChanges<Guards extends object>(guards: Guards | null, audit: AuditLog): Guards {
  const noting: { [A in ApiName]?: AnyGuard } = { ...guards }
  for (const [api, namesOf] of Object.entries(CHANGES) as [ApiName, NamesOf<ApiName>][]) {
    const guard: AnyGuard = noting[api] ?? ((request, context, handler) => handler(request, context))
    noting[api] = async (request, context, handler) => {
      // Before the handler has it, which may change it.
      const names = namesOf(request)
      const answer = await guard(request, context, handler)
      note(audit, context, api, names, codesIn(answer, new Set()))
      if (api === 'AlterConfigs' || api === 'IncrementalAlterConfigs')
        noteAuditConfigs(audit, context, request as RequestOf<ConfigApi>, answer as ResponseOf<ConfigApi>)
      return answer
    }
  }
  return noting as Guards
}

/** A change to the audit topic gets an event of its own, so that the rest of a large request cannot hide it. */
function noteAuditConfigs(
  audit: AuditLog,
  { connection }: RequestContext,
  { resources, validateOnly }: RequestOf<ConfigApi>,
  { responses }: ResponseOf<ConfigApi>,
): void {
  const isAudit = (one: { readonly resourceType: number; readonly resourceName: string }): boolean =>
    one.resourceType === TOPIC && one.resourceName === AUDIT_TOPIC
  const resource = resources.find(isAudit)
  if (resource === undefined || validateOnly) return
  const errorCode = responses.find(isAudit)?.errorCode
  // A request that timed out may still take effect.
  if (errorCode !== ERROR_CODES.NONE && errorCode !== ERROR_CODES.REQUEST_TIMED_OUT) return
  const changes = resource.configs.map((config) => {
    const isDeleted = 'configOperation' in config && config.configOperation === DELETE_OPERATION
    return `${config.name}=${isDeleted ? '(default)' : config.value}`
  })
  audit.noteOwnConfigs(connection, changes)
}

function note(
  audit: AuditLog,
  { connection }: RequestContext,
  api: string,
  names: readonly (string | null)[],
  codes: ReadonlySet<number>,
): void {
  const allowed = ![...codes].some((code) => REFUSALS.has(code))
  const shown = shownNames(names.map((name) => name ?? '?'))
  const event = { event: 'change', api, allowed, names: shown } as const
  const noted = codes.size === 0 ? event : { ...event, errors: [...codes].map(errorName) }
  // Who is refused may try as often as it likes.
  if (allowed) audit.note(connection, noted)
  else audit.noteOnce(connection, noted)
}

/** The error codes anywhere in an answer but among configs, of which there may be many and which have none. */
function codesIn(value: unknown, codes: Set<number>): ReadonlySet<number> {
  if (value === null || typeof value !== 'object' || Buffer.isBuffer(value)) return codes
  if (Array.isArray(value)) for (const element of value) codesIn(element, codes)
  else
    for (const [name, inner] of Object.entries(value))
      if (name === 'errorCode') {
        if (inner !== ERROR_CODES.NONE) codes.add(inner as number)
      } else if (name !== 'configs') codesIn(inner, codes)
  return codes
}
