/**
 * Decides whether a webhook without a `tenant` gets the records that have one. It does only if it asks for them: with
 * `all_tenants`, or with a filter condition on the tenant header. Otherwise it is stored with a last condition that
 * excludes those records. Every release enforces that condition, so it needs no feature level.
 */
import { isSameJson } from '../../../base/collections.ts'
import type { FieldsOf } from '../../../endpoint/json-schemas.ts'
import type { ResourceCondition } from '../../../model/broker/health-report.ts'
import { type RECORD_FILTER_FIELDS, TENANT_HEADER } from './filter-schemas.ts'

type Scope = FieldsOf<typeof RECORD_FILTER_FIELDS>

const NO_TENANT = { header: TENANT_HEADER, exists: false } as const

/** The warning of `millrace cluster health` about a webhook for which `isUnscoped` holds. */
export const UNSCOPED_CONDITION: ResourceCondition = {
  kind: 'webhook-all-tenants',
  type: 'webhook',
  label: 'webhooks that get the events of all tenants without having asked for them',
  nextStep: 'run `millrace webhook set NAME --no-all-tenants`, or confirm the scope with --all-tenants',
}

/**
 * Returns whether a definition gets the records of all tenants without asking for them. Only a release without
 * `all_tenants` has stored such definitions.
 */
export function isUnscoped({ tenant, all_tenants: isAll, filter = [] }: Scope): boolean {
  return tenant === undefined && isAll !== true && !filter.some(({ header }) => header === TENANT_HEADER)
}

/** Returns whether a stored definition excludes the records of all tenants. */
export function excludesTenants({ tenant, filter }: Scope): boolean {
  return tenant === undefined && isSameJson(filter?.at(-1), NO_TENANT)
}

/** Converts a client's definition to its stored form. An unscoped webhook stays so until a client sets its scope. */
export function toStoredScope<Definition extends Scope>(
  sent: Definition,
  previous: Scope | undefined,
): Definition {
  const { all_tenants: isAll, ...definition } = sent
  if (isAll === true) return sent
  const keepsScope = isAll === undefined && previous !== undefined && isUnscoped(previous)
  if (keepsScope || !isUnscoped(sent)) return definition as Definition
  const { filter = [], ...others } = definition
  // Definitions are compared as JSON text, so the field needs a fixed position.
  return { filter: [...filter, NO_TENANT], ...others } as unknown as Definition
}

/** Converts a stored definition to the form that clients see. */
export function toSentScope<Definition extends Scope>(stored: Definition): Definition {
  const { filter = [], ...definition } = stored
  if (filter.length > 0 && !excludesTenants(stored)) return stored
  return {
    ...definition,
    ...(filter.length > 1 && { filter: filter.slice(0, -1) }),
    ...(filter.length > 0 && { all_tenants: false }),
  } as unknown as Definition
}
