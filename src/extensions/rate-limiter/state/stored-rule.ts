import type { LimitRule } from '../rules/limit-rule.ts'

/** A rule as the log stores it. The public field `replaces` is stored under the key `instead_of`. */
export type StoredRule = Omit<LimitRule, 'replaces'> & { readonly instead_of?: readonly string[] }

/** Converts a rule to its stored form. */
export function toStoredRule(rule: LimitRule): StoredRule {
  return renameKey(rule, 'replaces', 'instead_of') as StoredRule
}

/** Converts a stored rule to its public form. */
export function fromStoredRule(stored: StoredRule): LimitRule {
  return renameKey(stored, 'instead_of', 'replaces') as LimitRule
}

/** Renames a property and preserves the key order, because the ETag of a rule depends on that order. */
function renameKey(object: object, from: string, to: string): object {
  if (!(from in object)) return object
  return Object.fromEntries(Object.entries(object).map(([key, value]) => [key === from ? to : key, value]))
}
