import { sortInBackground } from '../../base/background-scan.ts'
import { getOrCreate, partitionPoint } from '../../base/collections.ts'
import type { Environment } from '../../base/environment.ts'
import { compareStrings } from '../../base/page-collector.ts'
import { TimeSlice } from '../../base/time-slice.ts'
import type { ResourceType } from '../../model/security/access-control.ts'
import type { SecurityEntryChange, SecurityStore } from '../security-store.ts'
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
  /** The sorted names of the stored entries. Undefined until the first page, and null after a change. */
  #sortedNames: Promise<string[]> | null | undefined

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
    for (const name of this.#exactNames(filter) ?? this.#store.entries('rules').keys()) {
      const acls = this.#matchingAcls(name, filter)
      if (found.length + acls.length > countMax) return null
      found.push(...acls)
      if (slice.isExpired) await slice.next()
    }
    return found
  }

  /** Returns up to `limit` matching ACLs in the order of their entries, starting after the ID `after`. */
  async page(filter: AclBindingFilter, after: string, limit: number): Promise<readonly AclBinding[]> {
    if (this.#sortedNames === undefined)
      this.#store.subscribe((table) => {
        if (table === 'rules') this.#sortedNames = null
      })
    this.#sortedNames ??= sortInBackground(this.#environment, [...this.#store.entries('rules').keys()])
    const names = this.#exactNames(filter) ?? (await this.#sortedNames)
    const last = parseAclId(after)
    const lastName = last === null ? after : aclEntryName(last)
    const slice = new TimeSlice(this.#environment)
    const found: AclBinding[] = []
    for (
      let index = partitionPoint(names, (name) => name < lastName);
      index < names.length && found.length < limit;
      index++
    ) {
      const acls = this.#matchingAcls(names[index]!, filter).sort((a, b) =>
        compareStrings(aclIdOf(a), aclIdOf(b)),
      )
      found.push(...acls.filter((acl) => names[index] !== lastName || aclIdOf(acl) > after))
      if (slice.isExpired) await slice.next()
    }
    return found.slice(0, limit)
  }

  /** Adds or deletes ACLs. Resolves to one result per ACL: null on success, or an error message. */
  async change(acls: readonly AclBinding[], isAdd: boolean): Promise<readonly (string | null)[]> {
    const changes = aclChanges(acls, isAdd)
    const errors = await this.#store.change(changes)
    const errorByEntry = new Map(changes.map(({ name }, index) => [name, errors[index] ?? null]))
    return acls.map((acl) => errorByEntry.get(aclEntryName(acl)) ?? null)
  }

  /** Returns the ACLs of one stored entry that match a filter. */
  #matchingAcls(name: string, filter: AclBindingFilter): AclBinding[] {
    const { operation, permission } = filter
    const subject = parseAclEntryName(name)
    if (subject === null || !matchesFilter(subject, filter)) return []
    return Array.from(this.#store.entries('rules').get(name)?.keys() ?? [], parseAclFieldName)
      .filter((action) => action !== null)
      .filter((action) => operation === null || operation === action.operation)
      .filter((action) => permission === null || permission === action.permission)
      .map((action) => ({ ...subject, ...action }))
  }

  /** Returns the name of the entry that a filter identifies, if any, or null if all entries must be scanned. */
  #exactNames({ types, pattern, name, principal, host }: AclBindingFilter): string[] | null {
    const [type, ...otherTypes] = types
    if (type === undefined) return []
    if (otherTypes.length > 0 || pattern === 'any' || pattern === 'match') return null
    if (name === null || principal === null || host === null) return null
    return [aclEntryName({ type, pattern, principal, host, name })]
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
