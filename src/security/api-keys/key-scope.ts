import type { Operation, ResourceType, Scope } from '../../base/access.ts'
import type { ScopeRule } from '../../base/owner.ts'
import { ALL_NAMES } from '../rules/access-rule.ts'
import { needsExactName } from '../rules/protected-access.ts'
import { bitOf, grantOf } from '../rules/rights.ts'

/** The scope of an API key that has all rights of its owner. */
const WHOLE: Scope = { includes: () => true, includesAny: () => true }

/** The scope that rules describe, with the operations that others imply; null: all that the owner may do. */
export function scopeOf(rules: readonly ScopeRule[] | null): Scope {
  if (rules === null) return WHOLE
  const grants = rules.map((rule) => ({
    ...rule,
    bits: grantOf(new Map([[`allow|${rule.operation}`, '']])).allowed,
  }))
  const includes = (operation: Operation, type: ResourceType, name: string | null): boolean =>
    grants.some(
      (grant) =>
        grant.type === type &&
        (grant.bits & bitOf(operation)) !== 0 &&
        (name === null || isOf(grant, name, needsExactName(operation, type, name))),
    )
  return {
    includes,
    includesAny: (operation, type) => includes(operation, type, null),
  }
}

function isOf({ pattern, name: patternName }: ScopeRule, name: string, isExact: boolean): boolean {
  if (isExact) return pattern === 'literal' && patternName === name
  if (pattern === 'prefixed') return name.startsWith(patternName)
  return patternName === name || patternName === ALL_NAMES
}
