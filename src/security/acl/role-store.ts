import type { Environment } from '../../base/environment.ts'
import { PageCollector, type PageRequest } from '../../base/page-collector.ts'
import { TimeSlice } from '../../base/time-slice.ts'
import { RESOURCE_TYPES } from '../../extensions/service-topics-and-configs.ts'
import { changeEntry, type SecurityStore } from '../security-store.ts'
import type { AclStore } from './acl-store.ts'
import {
  memberEntryName,
  parseMemberEntryName,
  parseRoleEntryName,
  principalOfRole,
  ROLE_EXISTS_FIELD,
  roleEntryName,
} from './role-entries.ts'

/** A role and the names of its members. */
interface Role {
  readonly name: string
  readonly members: readonly string[]
}

/**
 * Manages roles and their members in the cluster metadata. A role's permissions are the ACLs for the
 * principal `Role:NAME`.
 */
export class RoleStore {
  readonly #store: SecurityStore
  readonly #acls: AclStore
  readonly #environment: Environment

  constructor(store: SecurityStore, acls: AclStore, environment: Environment) {
    this.#store = store
    this.#acls = acls
    this.#environment = environment
  }

  has(role: string): boolean {
    return this.#store.entries('role').has(roleEntryName(role))
  }

  /** Returns one page of roles with their members, sorted by name. */
  async page(page: PageRequest): Promise<readonly Role[]> {
    const slice = new TimeSlice(this.#environment)
    const names = new PageCollector(page)
    for (const entryName of this.#store.entries('role').keys()) {
      const role = parseRoleEntryName(entryName)
      if (role !== null) names.add(role)
      if (slice.isExpired) await slice.next()
    }
    const members = new Map(names.sortedNames().map((name) => [name, [] as string[]]))
    for (const [entryName, entry] of this.#store.entries('role')) {
      const user = parseMemberEntryName(entryName)
      if (user !== null) for (const role of entry.keys()) members.get(role)?.push(user)
      if (slice.isExpired) await slice.next()
    }
    return Array.from(members, ([name, users]) => ({ name, members: users.sort() }))
  }

  /** Creates a role unless it exists. Resolves to null on success, or to an error message. */
  async create(role: string): Promise<string | null> {
    if (this.has(role)) return null
    // An earlier role of this name may have been granted to a user while it was being deleted.
    const revokeError = await this.#revokeFromAll(role)
    if (revokeError !== null) return revokeError
    return this.#setField(roleEntryName(role), ROLE_EXISTS_FIELD, '')
  }

  /** Grants a role to a user or revokes it. Resolves to null on success, or to an error message. */
  async setMembership(role: string, user: string, isMember: boolean): Promise<string | null> {
    return this.#setField(memberEntryName(user), role, isMember ? '' : null)
  }

  /**
   * Deletes a role. Its memberships and ACLs are deleted first, so that a new role with the same name
   * inherits nothing. Resolves to null on success, or to an error message.
   */
  async delete(role: string): Promise<string | null> {
    const revokeError = await this.#revokeFromAll(role)
    const acls = await this.#acls.find(aclFilterForPrincipal(principalOfRole(role)), Number.POSITIVE_INFINITY)
    const aclErrors = await this.#acls.change(acls ?? [], false)
    const error = [revokeError, ...aclErrors].find((result) => result !== null)
    if (error !== undefined) return error
    return this.#setField(roleEntryName(role), ROLE_EXISTS_FIELD, null)
  }

  #setField(name: string, field: string, value: string | null): Promise<string | null> {
    return changeEntry(this.#store, { table: 'role', name, fields: [[field, value]] })
  }

  /** Revokes a role from all of its members. Resolves to null on success, or to an error message. */
  async #revokeFromAll(role: string): Promise<string | null> {
    const slice = new TimeSlice(this.#environment)
    const members: string[] = []
    for (const [name, entry] of this.#store.entries('role')) {
      if (parseMemberEntryName(name) !== null && entry.has(role)) members.push(name)
      if (slice.isExpired) await slice.next()
    }
    const outcomes = await this.#store.change(
      members.map((name) => ({ table: 'role', name, fields: [[role, null]] })),
    )
    return outcomes.find((result) => result !== null) ?? null
  }
}

/** Returns the filter that matches all ACLs of a principal. */
export function aclFilterForPrincipal(principal: string) {
  return {
    types: RESOURCE_TYPES,
    pattern: 'any',
    name: null,
    principal,
    host: null,
    operation: null,
    permission: null,
  } as const
}
