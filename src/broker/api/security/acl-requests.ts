import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import type { CreateAclsRequestCreation, DescribeAclsRequest } from '../../../protocol/generated/index.ts'
import { type AclBinding, validateAcl } from '../../../security/acl/acl-binding.ts'
import type { AclBindingFilter } from '../../../security/acl/acl-store.ts'
import { KAFKA_RESOURCE_TYPES } from '../../../security/model/access-control.ts'
import {
  ACL_CODE_ANY,
  ACL_CODE_UNKNOWN,
  ACL_FILTER_PATTERN_CODES,
  ACL_OPERATION_CODES,
  ACL_PATTERN_CODES,
  ACL_PERMISSION_CODES,
  ACL_RESOURCE_CODES,
} from './acl-codes.ts'

/** The error code and message of one result in an ACL response. */
export interface AclOutcome {
  readonly errorCode: number
  readonly errorMessage: string | null
}

export function invalidAclRequest(errorMessage: string): AclOutcome {
  return { errorCode: ERROR_CODES.INVALID_REQUEST, errorMessage }
}

/**
 * Converts a CreateAcls entry to an ACL, or returns an INVALID_REQUEST error. As in Kafka, any host and any
 * principal of the form TYPE:NAME are accepted.
 */
export function parseAclCreation(creation: CreateAclsRequestCreation): AclBinding | AclOutcome {
  const { resourceName: name, principal, host } = creation
  const type = ACL_RESOURCE_CODES.valueOf(creation.resourceType)
  const pattern = ACL_PATTERN_CODES.valueOf(creation.resourcePatternType)
  const operation = ACL_OPERATION_CODES.valueOf(creation.operation)
  const permission = ACL_PERMISSION_CODES.valueOf(creation.permissionType)
  if (type === null) return invalidAclRequest(`Invalid ACL resource type ${creation.resourceType}`)
  if (pattern === null) return invalidAclRequest(`Invalid ACL pattern type ${creation.resourcePatternType}`)
  if (operation === null) return invalidAclRequest(`Invalid ACL operation ${creation.operation}`)
  if (permission === null) return invalidAclRequest(`Invalid ACL permission type ${creation.permissionType}`)
  const acl: AclBinding = { type, pattern, name, principal, host, operation, permission }
  const error = validateAcl(acl)
  return error === null ? acl : invalidAclRequest(error)
}

/**
 * Converts a request's ACL filter, or returns an error if a field is UNKNOWN. A filter with an out-of-range
 * code matches no ACL.
 */
export function parseAclFilter(request: DescribeAclsRequest): AclBindingFilter | AclOutcome {
  const { resourceTypeFilter, patternTypeFilter, operation, permissionType } = request
  const codes = [resourceTypeFilter, patternTypeFilter, operation, permissionType]
  if (codes.includes(ACL_CODE_UNKNOWN))
    return invalidAclRequest(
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
