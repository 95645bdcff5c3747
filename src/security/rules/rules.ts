import {
  type Authorizer,
  BROKER,
  type Caller,
  CLUSTER_NAME,
  type Operation,
  RESOURCE_TYPES,
  type ResourceType,
} from '../../base/access.ts'
import type { AccessStore, AccessTable } from '../access-store.ts'
import { subjectOf } from './access-rule.ts'
import { needsExactName } from './protected-access.ts'
import { ALLOWED, bitOf, DENIED, grantOf, SILENT } from './rights.ts'
import { memberOf, rolesOf } from './role-entries.ts'
import { TypeRules } from './type-rules.ts'

export interface RulesOptions {
  /** Users who may do everything, by name. */
  readonly superUsers: ReadonlySet<string>
  /** Whether everybody may do everything to a resource for which there is no rule at all. */
  readonly isOpen: boolean
}

/**
 * The authorizer that goes by the rules in the metadata, as Kafka's StandardAuthorizer does: a rule that denies is stronger than any that
 * allows, and what no rule allows is denied. Beside its users it knows roles. It keeps an index of the rules, which follows each change,
 * so that a question costs the same however many there are.
 */
export class Rules implements Authorizer {
  readonly #store: AccessStore
  readonly #options: RulesOptions
  readonly #byType = Object.fromEntries(
    RESOURCE_TYPES.map((type) => [type, new TypeRules()]),
  ) as unknown as Readonly<Record<ResourceType, TypeRules>>
  /** Whole principals, as `Role:writer`, by the name of a user. */
  readonly #roles = new Map<string, readonly string[]>()

  constructor(store: AccessStore, options: RulesOptions) {
    this.#store = store
    this.#options = options
    for (const table of ['rules', 'role'] as const)
      for (const name of store.entries(table).keys()) this.#follow(table, name)
    store.subscribe((table, name) => this.#follow(table, name))
  }

  allows(caller: Caller, operation: Operation, type: ResourceType, name: string): boolean {
    const { principal, clientHost } = caller
    if (principal === BROKER) return true
    const { name: user, scope } = principal
    if (scope !== null && !scope.includes(operation, type, name)) return false
    if (this.#options.superUsers.has(user)) return true
    const roles = this.#roles.get(user) ?? null
    const verdict = this.#byType[type].verdict(name, user, roles, clientHost, bitOf(operation))
    if (needsExactName(operation, type, name) && !this.#reachesProtectedTopic(caller, operation, name))
      return false
    if (verdict === SILENT) return this.#options.isOpen
    return (verdict & (ALLOWED | DENIED)) === ALLOWED
  }

  /** Backups read every topic through `*`. They need `cluster-action`, which already gives access to the metadata log. */
  #reachesProtectedTopic(caller: Caller, operation: Operation, topic: string): boolean {
    const user = caller.principal.name
    const roles = this.#roles.get(user) ?? null
    const verdict = this.#byType.topic.exactVerdict(topic, user, roles, caller.clientHost, bitOf(operation))
    if ((verdict & ALLOWED) !== 0) return true
    return operation === 'read' && this.allows(caller, 'cluster-action', 'cluster', CLUSTER_NAME)
  }

  allowsAny({ principal, clientHost }: Caller, operation: Operation, type: ResourceType): boolean {
    if (principal === BROKER) return true
    const { name: user, scope } = principal
    if (scope !== null && !scope.includesAny(operation, type)) return false
    if (this.#options.superUsers.has(user)) return true
    const roles = this.#roles.get(user) ?? null
    return this.#byType[type].allowsAny(user, roles, clientHost, bitOf(operation), this.#options.isOpen)
  }

  #follow(table: AccessTable, name: string): void {
    const entry = this.#store.entries(table).get(name)
    if (table === 'rules') {
      const subject = subjectOf(name)
      if (subject === null) return
      const { type, pattern, principal, host } = subject
      const grant = entry === undefined ? null : grantOf(entry)
      this.#byType[type].set(pattern, subject.name, principal, host, grant)
    } else if (table === 'role') {
      const user = memberOf(name)
      if (user === null) return
      if (entry === undefined) this.#roles.delete(user)
      else this.#roles.set(user, rolesOf(entry))
    }
  }
}

/** The names of the users of Kafka's option `super.users`, which is a list as `User:alice;User:CN=bob,O=x`. */
export function superUsersOf(text: string): ReadonlySet<string> {
  const principals = text.split(';').map((principal) => principal.trim())
  return new Set(principals.filter((principal) => principal.startsWith('User:')).map((user) => user.slice(5)))
}
