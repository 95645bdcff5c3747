import { getOrCreate } from '../../../base/collections.ts'
import type { Environment } from '../../../base/environment.ts'
import { TimeSlice } from '../../../base/time-slice.ts'
import { KAFKA_RESOURCE_TYPES } from '../../../model/security/access-control.ts'
import { type ApiError, apiError, invalidRequest } from '../../../protocol/error-codes.ts'
import type {
  CreateAclsRequestCreation,
  DeleteAclsRequestFilter,
  DeleteAclsResponseFilterResult,
  DescribeAclsRequest,
  DescribeAclsResponseResource,
} from '../../../protocol/generated/index.ts'
import { type AclBinding, validateAcl } from '../../../security/acl/acl-binding.ts'
import type { AclBindingFilter, AclStore } from '../../../security/acl/acl-store.ts'
import type { HandlersFor } from '../../net/handler.ts'
import {
  ACL_CODE_ANY,
  ACL_CODE_UNKNOWN,
  ACL_FILTER_PATTERN_CODES,
  ACL_OPERATION_CODES,
  ACL_PATTERN_CODES,
  ACL_PERMISSION_CODES,
  ACL_RESOURCE_CODES,
} from './acl-codes.ts'

/** The Kafka APIs that manage ACLs. */
export type AclApi = 'DescribeAcls' | 'CreateAcls' | 'DeleteAcls'

export interface AclPorts {
  /** The ACLs that this broker enforces, or null if no authorizer is configured. */
  readonly acls: AclStore | null
  readonly environment: Environment
}

/** The maximum number of ACLs that one request may create or delete. */
const CHANGES_MAX = 10_000

const SUCCESS = apiError('NONE', '')
/** In DeleteAcls, unlike the other two APIs, Kafka reports success with a null message. */
const DELETE_SUCCESS = apiError('NONE')
const DISABLED = apiError('SECURITY_DISABLED', 'No authorizer is configured on this broker')

/**
 * Creates the ACL handlers. They neither list nor accept ACLs for resource types that Kafka does not have.
 * Without an authorizer, they return SECURITY_DISABLED and change nothing, which tools tolerate.
 */
export function aclHandlers({ acls, environment }: AclPorts): HandlersFor<AclApi> {
  if (acls === null) return DISABLED_HANDLERS
  return {
    DescribeAcls: async (request) => {
      const filter = parseAclFilter(request)
      if ('errorCode' in filter) return { throttleTimeMs: 0, ...filter, resources: [] }
      const found = (await acls.find(filter, Number.POSITIVE_INFINITY)) ?? []
      return {
        throttleTimeMs: 0,
        ...SUCCESS,
        resources: await groupByResource(found, new TimeSlice(environment)),
      }
    },
    CreateAcls: async ({ creations }) => {
      const requested = await new TimeSlice(environment).map(creations, parseAclCreation)
      return { throttleTimeMs: 0, results: await createAcls(acls, requested) }
    },
    DeleteAcls: async ({ filters }) => {
      const filterResults = await deleteAcls(acls, filters, new TimeSlice(environment))
      return { throttleTimeMs: 0, filterResults }
    },
  }
}

const DISABLED_HANDLERS: HandlersFor<AclApi> = {
  DescribeAcls: () => ({ throttleTimeMs: 0, ...DISABLED, resources: [] }),
  CreateAcls: ({ creations }) => ({ throttleTimeMs: 0, results: creations.map(() => DISABLED) }),
  DeleteAcls: ({ filters }) => ({
    throttleTimeMs: 0,
    filterResults: filters.map(() => ({ ...DISABLED, matchingAcls: [] })),
  }),
}

/** Creates the requested ACLs that do not exist yet. Resolves to one outcome per entry. */
async function createAcls(
  acls: AclStore,
  requested: readonly (AclBinding | ApiError)[],
): Promise<ApiError[]> {
  const missing = requested.filter((entry) => !('errorCode' in entry || acls.has(entry))) as AclBinding[]
  if (missing.length > CHANGES_MAX) {
    const errorMessage = `A request can create at most ${CHANGES_MAX} ACLs`
    return requested.map(() => apiError('POLICY_VIOLATION', errorMessage))
  }
  const rejections = await acls.change(missing, true)
  const outcomes = new Map(missing.map((acl, index) => [acl, failureOf(rejections[index]) ?? SUCCESS]))
  return requested.map((entry) => ('errorCode' in entry ? entry : (outcomes.get(entry) ?? SUCCESS)))
}

/**
 * Deletes the ACLs that match each filter. A filter that would exceed the request's `CHANGES_MAX` deletes
 * nothing.
 */
async function deleteAcls(
  acls: AclStore,
  filters: readonly DeleteAclsRequestFilter[],
  timeSlice: TimeSlice,
): Promise<DeleteAclsResponseFilterResult[]> {
  let remaining = CHANGES_MAX
  const found: (readonly AclBinding[] | ApiError)[] = []
  for (const entry of filters) {
    const filter = parseAclFilter(entry)
    const matches = 'errorCode' in filter ? filter : await acls.find(filter, remaining)
    found.push(matches ?? invalidRequest(`A request can delete at most ${CHANGES_MAX} ACLs`))
    if (matches !== null && !('errorCode' in matches)) remaining -= matches.length
    if (timeSlice.isExpired) await timeSlice.next()
  }
  const rejections = await acls.change(
    found.flatMap((entry) => ('errorCode' in entry ? [] : entry)),
    false,
  )
  let index = 0
  return timeSlice.map(found, (entry) => {
    if ('errorCode' in entry) return { ...entry, matchingAcls: [] }
    const matchingAcls = entry.map((acl) => ({
      ...(failureOf(rejections[index++]) ?? DELETE_SUCCESS),
      ...patternOf(acl),
      ...entryOf(acl),
    }))
    return { ...DELETE_SUCCESS, matchingAcls }
  })
}

/**
 * Returns the retriable error for an ACL change that was rejected with this message, or null if the change
 * succeeded.
 */
function failureOf(rejection: string | null | undefined): ApiError | null {
  return rejection ? apiError('REQUEST_TIMED_OUT', rejection) : null
}

/** Groups ACLs by resource pattern for a DescribeAcls response. */
async function groupByResource(
  acls: readonly AclBinding[],
  timeSlice: TimeSlice,
): Promise<DescribeAclsResponseResource[]> {
  const resources = new Map<string, DescribeAclsResponseResource>()
  await timeSlice.map(acls, (acl) => {
    const key = `${acl.type}|${acl.pattern}|${acl.name}`
    getOrCreate(resources, key, () => ({ ...patternOf(acl), acls: [] })).acls.push(entryOf(acl))
  })
  return [...resources.values()]
}

function patternOf({ type, pattern, name }: AclBinding) {
  return {
    resourceType: ACL_RESOURCE_CODES.codeOf(type),
    resourceName: name,
    patternType: ACL_PATTERN_CODES.codeOf(pattern),
  }
}

function entryOf({ principal, host, operation, permission }: AclBinding) {
  return {
    principal,
    host,
    operation: ACL_OPERATION_CODES.codeOf(operation),
    permissionType: ACL_PERMISSION_CODES.codeOf(permission),
  }
}

/**
 * Converts a CreateAcls entry to an ACL, or returns an INVALID_REQUEST error. As in Kafka, any host and any
 * principal of the form TYPE:NAME are accepted.
 */
function parseAclCreation(creation: CreateAclsRequestCreation): AclBinding | ApiError {
  const { resourceName: name, principal, host } = creation
  const type = ACL_RESOURCE_CODES.valueOf(creation.resourceType)
  const pattern = ACL_PATTERN_CODES.valueOf(creation.resourcePatternType)
  const operation = ACL_OPERATION_CODES.valueOf(creation.operation)
  const permission = ACL_PERMISSION_CODES.valueOf(creation.permissionType)
  if (type === null) return invalidRequest(`Invalid ACL resource type ${creation.resourceType}`)
  if (pattern === null) return invalidRequest(`Invalid ACL pattern type ${creation.resourcePatternType}`)
  if (operation === null) return invalidRequest(`Invalid ACL operation ${creation.operation}`)
  if (permission === null) return invalidRequest(`Invalid ACL permission type ${creation.permissionType}`)
  const acl: AclBinding = { type, pattern, name, principal, host, operation, permission }
  const error = validateAcl(acl)
  return error === null ? acl : invalidRequest(error)
}

/**
 * Converts a request's ACL filter, or returns an error if a field is UNKNOWN. A filter with an out-of-range
 * code matches no ACL.
 */
function parseAclFilter(request: DescribeAclsRequest): AclBindingFilter | ApiError {
  const { resourceTypeFilter, patternTypeFilter, operation, permissionType } = request
  const codes = [resourceTypeFilter, patternTypeFilter, operation, permissionType]
  if (codes.includes(ACL_CODE_UNKNOWN))
    return invalidRequest(
      'An ACL filter must not have an UNKNOWN resource type, pattern type, operation or permission type',
    )
  const type = ACL_RESOURCE_CODES.valueOf(resourceTypeFilter)
  const pattern = ACL_FILTER_PATTERN_CODES.valueOf(patternTypeFilter)
  const operationName = ACL_OPERATION_CODES.valueOf(operation)
  const permission = ACL_PERMISSION_CODES.valueOf(permissionType)
  const hasOnlyKnownCodes =
    pattern !== null &&
    (operationName !== null || operation === ACL_CODE_ANY) &&
    (permission !== null || permissionType === ACL_CODE_ANY)
  const types = resourceTypeFilter === ACL_CODE_ANY ? KAFKA_RESOURCE_TYPES : type === null ? [] : [type]
  return {
    types: hasOnlyKnownCodes ? types : [],
    pattern: pattern ?? 'any',
    name: request.resourceNameFilter,
    principal: request.principalFilter,
    host: request.hostFilter,
    operation: operationName,
    permission,
  }
}
