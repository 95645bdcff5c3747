import { ALL_NAMES, type PatternType } from './access-rule.ts'
import { EVERYBODY, PatternRules, principalOfUser } from './pattern-rules.ts'
import { hashOn, PrefixTable } from './prefix-table.ts'
import { ALLOWED, DENIED, type Grant, SILENT } from './rights.ts'

/** The rules for one type of resources, found by the name of a resource and by whom they are about. */
export class TypeRules {
  readonly #literals = new Map<string, PatternRules>()
  /** The ones for all resources, which are among the literals too. */
  #forAll: PatternRules | null = null
  readonly #prefixes = new PrefixTable<PatternRules>()
  readonly #ofPrincipals = new Map<string, Set<PatternRules>>()

  /** Replaces what is said of a principal at a host for one pattern. */
  set(pattern: PatternType, name: string, principal: string, host: string, grant: Grant | null): void {
    const isPrefix = pattern === 'prefixed'
    const known = (isPrefix ? this.#prefixes : this.#literals).get(name) ?? null
    const rules = known ?? new PatternRules(pattern, name)
    const isNamed = rules.set(principal, host, grant)
    if (rules.isEmpty === (known !== null)) {
      const value = rules.isEmpty ? null : rules
      if (isPrefix) this.#prefixes.set(name, value)
      else if (value === null) this.#literals.delete(name)
      else this.#literals.set(name, value)
      if (!isPrefix && name === ALL_NAMES) this.#forAll = value
    }
    const patterns = this.#ofPrincipals.get(principal) ?? new Set()
    if (isNamed) patterns.add(rules)
    else patterns.delete(rules)
    if (patterns.size === 0) this.#ofPrincipals.delete(principal)
    else this.#ofPrincipals.set(principal, patterns)
  }

  /** The verdict of all rules that hold for a resource: the sum of theirs, or as much of it as has a `DENIED`. */
  verdict(name: string, user: string, roles: readonly string[] | null, host: string, bit: number): number {
    const verdict = this.exactVerdict(name, user, roles, host, bit)
    return (verdict & DENIED) !== 0 ? verdict : verdict | this.#widerVerdict(name, user, roles, host, bit)
  }

  /** The verdict of the rules that name exactly this resource. */
  exactVerdict(
    name: string,
    user: string,
    roles: readonly string[] | null,
    host: string,
    bit: number,
  ): number {
    const own = name === ALL_NAMES ? undefined : this.#literals.get(name)
    return own === undefined ? SILENT : own.verdict(user, roles, host, bit)
  }

  /** The same of the rules for more than this one resource: for all, and for beginnings of its name. */
  #widerVerdict(
    name: string,
    user: string,
    roles: readonly string[] | null,
    host: string,
    bit: number,
  ): number {
    let verdict = this.#forAll === null ? SILENT : this.#forAll.verdict(user, roles, host, bit)
    let hash = 0
    let hashed = 0
    for (const length of this.#prefixes.lengths) {
      if (length > name.length || (verdict & DENIED) !== 0) break
      hash = hashOn(hash, name, hashed, length)
      hashed = length
      const rules = this.#prefixes.find(name, length, hash)
      if (rules !== null) verdict |= rules.verdict(user, roles, host, bit)
    }
    return verdict
  }

  /** Whether there is a resource, or could be one, for which it is allowed. One that no rule names `isOpen` or not. */
  allowsAny(
    user: string,
    roles: readonly string[] | null,
    host: string,
    bit: number,
    isOpen: boolean,
  ): boolean {
    // There is always a name for which there are no rules but those for all names.
    const verdictOfAll = this.#widerVerdict('', user, roles, host, bit)
    if ((verdictOfAll & DENIED) !== 0) return false
    if (verdictOfAll === SILENT ? isOpen : (verdictOfAll & ALLOWED) !== 0) return true
    for (const principal of [EVERYBODY, principalOfUser(user), ...(roles ?? [])])
      for (const rules of this.#ofPrincipals.get(principal) ?? []) {
        if ((rules.of(principal)!.verdict(host, bit) & ALLOWED) === 0) continue
        // Behind a prefix there are names without rules of their own.
        const verdict =
          rules.pattern === 'prefixed'
            ? this.#widerVerdict(rules.name, user, roles, host, bit)
            : this.verdict(rules.name, user, roles, host, bit)
        if ((verdict & DENIED) === 0) return true
      }
    return false
  }
}
