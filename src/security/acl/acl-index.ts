import { ACL_WILDCARD, type PatternType } from './acl-binding.ts'
import { PatternAcls, principalOfUser, WILDCARD_PRINCIPAL } from './pattern-acls.ts'
import { extendPrefixHash, PrefixTable } from './prefix-table.ts'
import { ACL_ALLOWED, ACL_DENIED, ACL_NONE, type AclGrant } from './principal-acls.ts'

/** A user's role principals, such as `Role:writer`, or null if the user has none. */
type Roles = readonly string[] | null

/** The ACLs of one resource type, indexed by resource name and by principal. */
export class AclIndex {
  readonly #literals = new Map<string, PatternAcls>()
  /** The ACLs for the resource name `*`. They are also in `#literals`. */
  #wildcard: PatternAcls | null = null
  readonly #prefixes = new PrefixTable<PatternAcls>()
  readonly #patternsByPrincipal = new Map<string, Set<PatternAcls>>()

  /** Replaces the ACLs for one resource pattern, principal and host, or removes them if `grant` is null. */
  set(pattern: PatternType, name: string, principal: string, host: string, grant: AclGrant | null): void {
    const isPrefix = pattern === 'prefixed'
    const existing = (isPrefix ? this.#prefixes : this.#literals).get(name) ?? null
    const acls = existing ?? new PatternAcls(pattern, name)
    const hasAcls = acls.set(principal, host, grant)
    if (acls.isEmpty === (existing !== null)) {
      const value = acls.isEmpty ? null : acls
      if (isPrefix) this.#prefixes.set(name, value)
      else if (value === null) this.#literals.delete(name)
      else this.#literals.set(name, value)
      if (!isPrefix && name === ACL_WILDCARD) this.#wildcard = value
    }
    const patterns = this.#patternsByPrincipal.get(principal) ?? new Set()
    if (hasAcls) patterns.add(acls)
    else patterns.delete(acls)
    if (patterns.size === 0) this.#patternsByPrincipal.delete(principal)
    else this.#patternsByPrincipal.set(principal, patterns)
  }

  /**
   * Evaluates all ACLs that apply to a resource, and returns their combined `ACL_*` result flags. Stops at
   * the first deny.
   */
  evaluate(name: string, user: string, roles: Roles, host: string, operationBit: number): number {
    const result = this.evaluateExact(name, user, roles, host, operationBit)
    return (result & ACL_DENIED) !== 0
      ? result
      : result | this.#evaluateWildcardAndPrefixes(name, user, roles, host, operationBit)
  }

  /** Returns the patterns that apply to a resource and have ACLs, the most specific first. */
  patternsOf(name: string): readonly PatternAcls[] {
    const lengths = [...this.#prefixes.lengths].filter((length) => length <= name.length).reverse()
    const prefixes = lengths.map((length) => this.#prefixes.get(name.slice(0, length)))
    return [this.#literals.get(name), ...prefixes, this.#wildcard].flatMap((acls) => acls ?? [])
  }

  /** Evaluates only the ACLs with exactly this resource name, and returns their `ACL_*` result flags. */
  evaluateExact(name: string, user: string, roles: Roles, host: string, operationBit: number): number {
    const acls = name === ACL_WILDCARD ? undefined : this.#literals.get(name)
    return acls === undefined ? ACL_NONE : acls.evaluate(user, roles, host, operationBit)
  }

  /**
   * Evaluates the wildcard and prefixed ACLs that apply to a resource, and returns their `ACL_*` result
   * flags.
   */
  #evaluateWildcardAndPrefixes(
    name: string,
    user: string,
    roles: Roles,
    host: string,
    operationBit: number,
  ): number {
    let result = this.#wildcard === null ? ACL_NONE : this.#wildcard.evaluate(user, roles, host, operationBit)
    let hash = 0
    let hashedLength = 0
    for (const length of this.#prefixes.lengths) {
      if (length > name.length || (result & ACL_DENIED) !== 0) break
      hash = extendPrefixHash(hash, name, hashedLength, length)
      hashedLength = length
      const acls = this.#prefixes.find(name, length, hash)
      if (acls !== null) result |= acls.evaluate(user, roles, host, operationBit)
    }
    return result
  }

  /** Returns whether an ACL denies the operation to the user on any resource. */
  deniesAny(user: string, roles: Roles, host: string, operationBit: number): boolean {
    for (const principal of [WILDCARD_PRINCIPAL, principalOfUser(user), ...(roles ?? [])])
      for (const acls of this.#patternsByPrincipal.get(principal) ?? [])
        if ((acls.forPrincipal(principal)!.evaluate(host, operationBit) & ACL_DENIED) !== 0) return true
    return false
  }

  get isEmpty(): boolean {
    return this.#patternsByPrincipal.size === 0
  }

  /**
   * Returns whether the operation is allowed on at least one resource name, whether or not that resource
   * exists. `isAllowedIfNoAcl` decides for names without ACLs.
   */
  allowsAny(
    user: string,
    roles: Roles,
    host: string,
    operationBit: number,
    isAllowedIfNoAcl: boolean,
  ): boolean {
    // There is always some name to which only the wildcard ACLs apply.
    const wildcardResult = this.#evaluateWildcardAndPrefixes('', user, roles, host, operationBit)
    if ((wildcardResult & ACL_DENIED) !== 0) return false
    if (wildcardResult === ACL_NONE ? isAllowedIfNoAcl : (wildcardResult & ACL_ALLOWED) !== 0) return true
    for (const principal of [WILDCARD_PRINCIPAL, principalOfUser(user), ...(roles ?? [])])
      for (const acls of this.#patternsByPrincipal.get(principal) ?? []) {
        if ((acls.forPrincipal(principal)!.evaluate(host, operationBit) & ACL_ALLOWED) === 0) continue
        // A prefix always covers names that have no literal ACL, so literal denies can be ignored.
        const result =
          acls.pattern === 'prefixed'
            ? this.#evaluateWildcardAndPrefixes(acls.name, user, roles, host, operationBit)
            : this.evaluate(acls.name, user, roles, host, operationBit)
        if ((result & ACL_DENIED) === 0) return true
      }
    return false
  }
}
