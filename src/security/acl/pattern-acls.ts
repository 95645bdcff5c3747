import { ACL_WILDCARD, type PatternType } from './acl-binding.ts'
import { ACL_PRESENT, type AclGrant, PrincipalAcls } from './principal-acls.ts'

const USER_PREFIX = 'User:'
export const WILDCARD_PRINCIPAL = `${USER_PREFIX}${ACL_WILDCARD}`

export function principalOfUser(user: string): string {
  return `${USER_PREFIX}${user}`
}

/** All ACLs of one resource pattern, indexed by principal. */
export class PatternAcls {
  readonly pattern: PatternType
  readonly name: string
  #wildcardAcls: PrincipalAcls | null = null
  /**
   * The first user with ACLs on this resource pattern. Most patterns have a single user, so this field avoids
   * allocating a map.
   */
  #firstUser: string | null = null
  #firstUserAcls: PrincipalAcls | null = null
  #users: Map<string, PrincipalAcls> | null = null
  /** The ACLs of roles and of unsupported principal types, by full principal name. */
  #otherPrincipals: Map<string, PrincipalAcls> | null = null

  constructor(pattern: PatternType, name: string) {
    this.pattern = pattern
    this.name = name
  }

  get isEmpty(): boolean {
    return (
      this.#wildcardAcls === null &&
      this.#firstUser === null &&
      this.#users === null &&
      this.#otherPrincipals === null
    )
  }

  forPrincipal(principal: string): PrincipalAcls | null {
    if (principal === WILDCARD_PRINCIPAL) return this.#wildcardAcls
    if (!principal.startsWith(USER_PREFIX)) return this.#otherPrincipals?.get(principal) ?? null
    return this.#forUser(principal.slice(USER_PREFIX.length))
  }

  /**
   * Replaces a principal's ACLs for one host, or removes them if `grant` is null. Returns whether the
   * principal still has ACLs on this pattern.
   */
  set(principal: string, host: string, grant: AclGrant | null): boolean {
    const existing = this.forPrincipal(principal)
    const acls = existing ?? new PrincipalAcls()
    acls.set(host, grant)
    const hasAcls = !acls.isEmpty
    if (hasAcls !== (existing !== null)) this.#put(principal, hasAcls ? acls : null)
    return hasAcls
  }

  /**
   * Evaluates this pattern's ACLs for a user and its roles (such as `Role:writer`). Returns a combination of
   * the `ACL_*` result flags.
   */
  evaluate(user: string, roles: readonly string[] | null, host: string, operationBit: number): number {
    let result = ACL_PRESENT
    if (this.#wildcardAcls !== null) result |= this.#wildcardAcls.evaluate(host, operationBit)
    const userAcls = this.#forUser(user)
    if (userAcls !== null) result |= userAcls.evaluate(host, operationBit)
    if (this.#otherPrincipals === null || roles === null) return result
    for (const role of roles) {
      const acls = this.#otherPrincipals.get(role)
      if (acls !== undefined) result |= acls.evaluate(host, operationBit)
    }
    return result
  }

  #forUser(user: string): PrincipalAcls | null {
    if (user === this.#firstUser) return this.#firstUserAcls
    return this.#users === null ? null : (this.#users.get(user) ?? null)
  }

  #put(principal: string, acls: PrincipalAcls | null): void {
    if (principal === WILDCARD_PRINCIPAL) this.#wildcardAcls = acls
    else if (!principal.startsWith(USER_PREFIX))
      this.#otherPrincipals = updateMap(this.#otherPrincipals, principal, acls)
    else {
      const user = principal.slice(USER_PREFIX.length)
      const isFirst = this.#firstUser === null ? acls !== null : this.#firstUser === user
      if (isFirst) {
        this.#firstUser = acls === null ? null : user
        this.#firstUserAcls = acls
      } else this.#users = updateMap(this.#users, user, acls)
    }
  }
}

/** Sets or deletes a key in a lazily allocated map. Returns the map, or null if it is now empty. */
function updateMap(
  map: Map<string, PrincipalAcls> | null,
  key: string,
  acls: PrincipalAcls | null,
): Map<string, PrincipalAcls> | null {
  const values = map ?? new Map<string, PrincipalAcls>()
  if (acls === null) values.delete(key)
  else values.set(key, acls)
  return values.size === 0 ? null : values
}
