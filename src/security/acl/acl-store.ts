import { getOrCreate } from '../../base/collections.ts'
import type { Environment } from '../../base/environment.ts'
import { PageCollector } from '../../base/page-collector.ts'
import { TimeSlice } from '../../base/time-slice.ts'
import type { ResourceType } from '../../model/security/access-control.ts'
import type { SecurityEntry, SecurityEntryChange, SecurityStore } from '../security-store.ts'
import {
  ACL_WILDCARD,
  type AclBinding,
  type AclOperation,
  type AclPermissionType,
  type AclSubject,
  aclEntryName,
  aclFieldName,
  aclIdOf,
  type PatternType,
  parseAclEntryName,
  parseAclFieldName,
  parseAclId,
} from './acl-binding.ts'

/** A filter for listing or deleting ACLs. A null field matches any value. */
export interface AclBindingFilter {
  readonly types: readonly ResourceType[]
  /**
   * How `name` is compared. `any` selects patterns of either type with exactly that name. `match` selects all
   * patterns that apply to a resource of that name.
   */
  readonly pattern: PatternType | 'any' | 'match'
  readonly name: string | null
  /** The principal, compared exactly: a filter for `User:alice` does not select the ACLs for `User:*`. */
  readonly principal: string | null
  readonly host: string | null
  readonly operation: AclOperation | null
  readonly permission: AclPermissionType | null
}

/** Lists, adds and deletes the ACLs in the cluster metadata. */
export class AclStore {
  readonly #store: SecurityStore
  readonly #environment: Environment

  constructor(store: SecurityStore, environment: Environment) {
    this.#store = store
    this.#environment = environment
  }

  /** Whether a client has added the ACL. A link's copy has a value, and adding it again takes it from the link. */
  has(acl: AclBinding): boolean {
    return this.#store.entries('rules').get(aclEntryName(acl))?.get(aclFieldName(acl)) === ''
  }

  /**
   * Returns the ACLs that match a filter, or null if there are more than `countMax`. Yields to the event loop
   * during the scan.
   */
  async find(filter: AclBindingFilter, countMax: number): Promise<readonly AclBinding[] | null> {
    const slice = new TimeSlice(this.#environment)
    const found: AclBinding[] = []
    for (const acls of this.#scan(filter)) {
      if (found.length + acls.length > countMax) return null
      found.push(...acls)
      if (slice.isExpired) await slice.next()
    }
    return found
  }

  /** Returns up to `limit` matching ACLs in ID order, starting after the ID `after`. */
  async page(filter: AclBindingFilter, after: string, limit: number): Promise<readonly AclBinding[]> {
    const slice = new TimeSlice(this.#environment)
    const ids = new PageCollector({ prefix: '', after, limit })
    for (const acls of this.#scan(filter)) {
      for (const acl of acls) ids.add(aclIdOf(acl))
      if (slice.isExpired) await slice.next()
    }
    return ids.sortedNames().flatMap((id) => parseAclId(id) ?? [])
  }

  /** Adds or deletes ACLs. Resolves to one result per ACL: null on success, or an error message. */
  async change(acls: readonly AclBinding[], isAdd: boolean): Promise<readonly (string | null)[]> {
    const changes = aclChanges(acls, isAdd)
    const errors = await this.#store.change(changes)
    const errorByEntry = new Map(changes.map(({ name }, index) => [name, errors[index] ?? null]))
    return acls.map((acl) => errorByEntry.get(aclEntryName(acl)) ?? null)
  }

  /** Yields the matching ACLs of each stored entry, or an empty array for an entry without matches. */
  *#scan(filter: AclBindingFilter): Generator<readonly AclBinding[]> {
    const { operation, permission } = filter
    for (const [name, entry] of this.#candidates(filter)) {
      const subject = parseAclEntryName(name)
      if (subject === null || !matchesFilter(subject, filter)) {
        yield []
        continue
      }
      yield Array.from(entry.keys(), parseAclFieldName)
        .filter((action) => action !== null)
        .filter((action) => operation === null || operation === action.operation)
        .filter((action) => permission === null || permission === action.permission)
        .map((action) => ({ ...subject, ...action }))
    }
  }

  /**
   * Returns the stored ACL entries to scan for a filter: at most one if the filter identifies an entry
   * exactly, otherwise all.
   */
  #candidates(filter: AclBindingFilter): Iterable<[string, SecurityEntry]> {
    const { types, pattern, name, principal, host } = filter
    const entries = this.#store.entries('rules')
    const [type, ...otherTypes] = types
    if (type === undefined) return []
    if (otherTypes.length > 0 || pattern === 'any' || pattern === 'match') return entries
    if (name === null || principal === null || host === null) return entries
    const entryName = aclEntryName({ type, pattern, principal, host, name })
    const entry = entries.get(entryName)
    return entry === undefined ? [] : [[entryName, entry]]
  }
}

/** Returns the changes to the stored entries that add or delete ACLs. */
export function aclChanges(acls: readonly AclBinding[], isAdd: boolean): readonly SecurityEntryChange[] {
  const fieldsByEntry = new Map<string, Map<string, string | null>>()
  for (const acl of acls)
    getOrCreate(fieldsByEntry, aclEntryName(acl), () => new Map()).set(aclFieldName(acl), isAdd ? '' : null)
  return Array.from(fieldsByEntry, ([name, fields]) => ({ table: 'rules', name, fields: [...fields] }))
}

function matchesFilter(
  subject: AclSubject,
  { types, pattern, name, principal, host }: AclBindingFilter,
): boolean {
  if (!types.includes(subject.type)) return false
  if (principal !== null && principal !== subject.principal) return false
  if (host !== null && host !== subject.host) return false
  if (pattern !== 'match') {
    if (pattern !== 'any' && pattern !== subject.pattern) return false
    return name === null || name === subject.name
  }
  if (name === null) return true
  return subject.pattern === 'prefixed'
    ? name.startsWith(subject.name)
    : subject.name === name || subject.name === ACL_WILDCARD
}
