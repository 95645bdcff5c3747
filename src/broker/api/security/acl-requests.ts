import { KAFKA_RESOURCE_TYPES } from '../../../base/access.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import type { CreateAclsRequestCreation, DescribeAclsRequest } from '../../../protocol/generated/index.ts'
import { type AccessRule, ruleFault } from '../../../security/rules/access-rule.ts'
import type { RuleFilter } from '../../../security/rules/rule-book.ts'
import {
  ACL_OPERATIONS,
  ACL_PERMISSIONS,
  ANY,
  FILTER_PATTERNS,
  PATTERNS,
  RESOURCES,
  UNKNOWN,
} from './acl-codes.ts'

/** The part of an answer that says how it went. */
export interface AclOutcome {
  readonly errorCode: number
  readonly errorMessage: string | null
}

export function invalid(errorMessage: string): AclOutcome {
  return { errorCode: ERROR_CODES.INVALID_REQUEST, errorMessage }
}

/** The rule that a client wants to have, or what is wrong with it: as little as with Kafka, which takes any host and any principal. */
export function ruleOf(creation: CreateAclsRequestCreation): AccessRule | AclOutcome {
  const { resourceName: name, principal, host } = creation
  const type = RESOURCES.valueOf(creation.resourceType)
  const pattern = PATTERNS.valueOf(creation.resourcePatternType)
  const operation = ACL_OPERATIONS.valueOf(creation.operation)
  const permission = ACL_PERMISSIONS.valueOf(creation.permissionType)
  if (type === null) return invalid(`Invalid ACL resource type ${creation.resourceType}`)
  if (pattern === null) return invalid(`Invalid ACL pattern type ${creation.resourcePatternType}`)
  if (operation === null) return invalid(`Invalid ACL operation ${creation.operation}`)
  if (permission === null) return invalid(`Invalid ACL permission type ${creation.permissionType}`)
  const rule: AccessRule = { type, pattern, name, principal, host, operation, permission }
  const fault = ruleFault(rule)
  return fault === null ? rule : invalid(fault)
}

/** The filter of a client. One with a number that nobody knows means no rule at all. */
export function filterOf(request: DescribeAclsRequest): RuleFilter | AclOutcome {
  const { resourceTypeFilter, patternTypeFilter, operation, permissionType } = request
  const codes = [resourceTypeFilter, patternTypeFilter, operation, permissionType]
  if (codes.includes(UNKNOWN))
    return invalid(
      'An ACL filter must not have an UNKNOWN resource type, pattern type, operation or permission type',
    )
  const type = RESOURCES.valueOf(resourceTypeFilter)
  const pattern = FILTER_PATTERNS.valueOf(patternTypeFilter)
  const asked = ACL_OPERATIONS.valueOf(operation)
  const permission = ACL_PERMISSIONS.valueOf(permissionType)
  const isKnown =
    pattern !== null &&
    (asked !== null || operation === ANY) &&
    (permission !== null || permissionType === ANY)
  const types = resourceTypeFilter === ANY ? KAFKA_RESOURCE_TYPES : type === null ? [] : [type]
  return {
    types: isKnown ? types : [],
    pattern: pattern ?? 'any',
    name: request.resourceNameFilter,
    principal: request.principalFilter,
    host: request.hostFilter,
    operation: asked,
    permission,
  }
}
