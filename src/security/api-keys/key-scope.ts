import type { ApiKeyScope, Operation, ResourceType, ScopeRule } from '../../model/security/access-control.ts'
import { ACL_WILDCARD } from '../acl/acl-binding.ts'
import { aclGrantOf, operationBitOf } from '../acl/principal-acls.ts'
import { requiresExactAcl } from '../protected-topics.ts'

/** The scope of an API key that has all of its owner's permissions. */
const UNRESTRICTED: ApiKeyScope = { rules: null, includes: () => true, includesAny: () => true }

/**
 * Builds an API key's scope from its rules, including implied operations (`read` implies `describe`). If
 * `rules` is null, the key has all of its owner's permissions.
 */
export function createApiKeyScope(rules: readonly ScopeRule[] | null): ApiKeyScope {
  if (rules === null) return UNRESTRICTED
  const grants = rules.map((rule) => ({
    ...rule,
    bits: aclGrantOf(new Map([[`allow|${rule.operation}`, '']])).allowed,
  }))
  const includes = (operation: Operation, type: ResourceType, name: string | null): boolean =>
    grants.some(
      (grant) =>
        grant.type === type &&
        (grant.bits & operationBitOf(operation)) !== 0 &&
        (name === null || matchesName(grant, name, requiresExactAcl(operation, type, name))),
    )
  return {
    rules,
    includes,
    includesAny: (operation, type) => includes(operation, type, null),
  }
}

function matchesName({ pattern, name: patternName }: ScopeRule, name: string, isExact: boolean): boolean {
  if (isExact) return pattern === 'literal' && patternName === name
  if (pattern === 'prefixed') return name.startsWith(patternName)
  return patternName === name || patternName === ACL_WILDCARD
}
