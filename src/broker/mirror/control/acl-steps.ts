import { assert } from '../../../base/assert.ts'
import { getOrCreate } from '../../../base/collections.ts'
import type { Steps } from '../../../base/time-slice.ts'
import { aclEntryName, aclFieldName, aclIdOf } from '../../../security/acl/acl-binding.ts'
import { memberEntryName, ROLE_EXISTS_FIELD, roleEntryName } from '../../../security/acl/role-entries.ts'
import type { SecurityEntry } from '../../../security/security-store.ts'
import type { AclPlanner, RolePlan, TargetPlan } from './acl-plan.ts'
import { aclOf, isAllow, isAmong, isDeny, type Rule, withoutLimitedAllows } from './acl-rules.ts'

/**
 * The steps that store the plans of a round, in order, with their tables and their names in the audit log.
 *
 * The metadata can reject any change, and the controller can fail after any of them. The steps therefore first restrict,
 * then change the roles, and only then grant. Wherever they end, each user has at most the old or the new permissions.
 */
export const ACL_STEPS = [
  { step: 'add-denies', table: 'rules', api: 'CreateAcls' },
  { step: 'remove-allows', table: 'rules', api: 'DeleteAcls' },
  { step: 'create-roles', table: 'role', api: 'createRole' },
  { step: 'change-members', table: 'role', api: 'changeRoleMembers' },
  { step: 'delete-roles', table: 'role', api: 'deleteRole' },
  // The deny rules of an incomplete role have turned out to be missing too.
  { step: 'remove-allows', table: 'rules', api: 'DeleteAcls' },
  { step: 'add-allows', table: 'rules', api: 'CreateAcls' },
  { step: 'remove-denies', table: 'rules', api: 'DeleteAcls' },
] as const
type AclStep = (typeof ACL_STEPS)[number]['step']

/** One field of a security table to set, or to delete if `value` is null. `label` is its name in the audit log. */
export interface FieldChange {
  readonly entry: string
  readonly field: string
  readonly value: string | null
  readonly label: string
  /** The rule of a plan, or the principal of a role, that is not in force if the metadata rejects the change. */
  readonly rule?: readonly [TargetPlan, Rule]
  readonly role?: string
}

/** Decides the changes of each of `ACL_STEPS` from the plans and from what earlier steps failed to store. It has no I/O. */
export class AclUpdate {
  /** The deny rules that are not in force, because the metadata has rejected them or their role's members. */
  readonly missingDenies = new Map<TargetPlan, Rule[]>()
  /** The principals of the roles that lack a member, or could not be created. */
  readonly #incompleteRoles = new Set<string>()
  readonly #plans: readonly TargetPlan[]
  readonly #roles: ReadonlyMap<string, RolePlan>
  readonly #local: AclPlanner['local']
  /** The principals that an ACL names after this round. The link's other roles are deleted. */
  readonly #named: Set<string>
  readonly #marker: string
  #stepIndex = 0

  /** @param marker see `markerOf` */
  constructor(plans: readonly TargetPlan[], { roles, local }: AclPlanner, marker: string) {
    this.#plans = plans
    this.#roles = roles
    this.#local = local
    this.#marker = marker
    // The ACLs of a promoted topic and those that a user has added keep their roles too.
    this.#named = new Set(local.otherPrincipals)
    const replaced = new Set(plans.map(({ current }) => current))
    for (const rules of [...local.copies.topic.values(), ...plans.map(({ wanted }) => wanted)])
      if (!replaced.has(rules)) for (const { principal } of rules) this.#named.add(principal)
  }

  /** @param stored the table of ACLs, with the changes of the earlier steps */
  *changesOf(step: AclStep, stored: ReadonlyMap<string, SecurityEntry>): Steps<FieldChange[]> {
    assert(step === ACL_STEPS[this.#stepIndex]?.step, `the ACL step ${step} is out of order`)
    const changes: FieldChange[] = []
    for (const [principal, role] of this.#roles) {
      for (const change of this.#roleChanges(step, principal, role)) changes.push(change)
      yield
    }
    const [from, value] = step.startsWith('add') ? [undefined, this.#marker] : [this.#marker, null]
    for (const plan of this.#plans) {
      for (const rule of this.#rulesOf(step, plan)) {
        const acl = aclOf(plan.type, plan.name, rule)
        const change = { entry: aclEntryName(acl), field: aclFieldName(acl), value, label: aclIdOf(acl) }
        // The link never takes or deletes an ACL that a user has added.
        if (stored.get(change.entry)?.get(change.field) === from)
          changes.push({ ...change, rule: [plan, rule] })
      }
      yield
    }
    return changes
  }

  /** Ends the current step. Returns false if a permission could not be revoked, after which no further step is safe. */
  endStep(step: AclStep, rejected: readonly FieldChange[]): boolean {
    if (step !== 'delete-roles' && rejected.some(({ value }) => value === null)) return false
    const addMissing = (plan: TargetPlan, deny: Rule) =>
      getOrCreate(this.missingDenies, plan, () => []).push(deny)
    for (const { rule, role } of rejected) {
      if (role !== undefined) this.#incompleteRoles.add(role)
      if (rule !== undefined && isDeny(rule[1])) addMissing(...rule)
    }
    if (step === 'change-members' && this.#incompleteRoles.size > 0)
      for (const plan of this.#plans)
        for (const rule of plan.wanted)
          if (isDeny(rule) && this.#incompleteRoles.has(rule.principal)) addMissing(plan, rule)
    this.#stepIndex++
    return true
  }

  #rulesOf(step: AclStep, plan: TargetPlan): readonly Rule[] {
    const allows = () => withoutLimitedAllows(plan.wanted.filter(isAllow), this.missingDenies.get(plan) ?? [])
    if (step === 'add-denies') return plan.wanted.filter(isDeny)
    if (step === 'remove-allows') return without(plan.current.filter(isAllow), allows())
    if (step === 'add-allows')
      return allows().filter(({ principal }) => !this.#incompleteRoles.has(principal))
    // An old deny rule stays while the one that replaces it is missing.
    if (step !== 'remove-denies' || this.missingDenies.has(plan)) return []
    return without(plan.current.filter(isDeny), plan.wanted)
  }

  #roleChanges(step: AclStep, role: string, { name, current, wanted }: RolePlan): FieldChange[] {
    const isNamed = this.#named.has(role)
    const exists = this.#local.roles.has(name)
    const existence = { role, entry: roleEntryName(name), field: ROLE_EXISTS_FIELD, label: name }
    if (step === 'create-roles' && isNamed && !exists) return [{ ...existence, value: this.#marker }]
    if (step === 'delete-roles' && !isNamed && exists) return [{ ...existence, value: null }]
    if (step !== 'change-members') return []
    const before = new Set(current)
    const after = new Set(isNamed && !this.#incompleteRoles.has(role) ? wanted : [])
    // The roles of a user are one entry, so the user never has a new allowing role without a new denying one.
    return [...before, ...after].flatMap((user) => {
      if (before.has(user) === after.has(user)) return []
      const label = `${after.has(user) ? 'grant' : 'revoke'} ${name} ${user}`
      return { role, entry: memberEntryName(user), field: name, value: after.has(user) ? '' : null, label }
    })
  }
}

function without(rules: readonly Rule[], others: readonly Rule[]): Rule[] {
  const isOther = isAmong(others)
  return rules.filter((rule) => !isOther(rule))
}
