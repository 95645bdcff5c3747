/** A violated guarantee. */
export interface Violation<Rule extends string = string> {
  readonly rule: Rule
  readonly detail: string
}

const LISTED_PER_RULE_MAX = 10

/** Collects a checker's violations. Keeps the first few of each rule and counts the rest. */
export class Violations<Rule extends string> {
  readonly #listed: Violation<Rule>[] = []
  readonly #counts = new Map<Rule, number>()

  readonly report = (rule: Rule, detail: string): void => {
    const count = (this.#counts.get(rule) ?? 0) + 1
    this.#counts.set(rule, count)
    if (count <= LISTED_PER_RULE_MAX) this.#listed.push({ rule, detail })
  }

  list(): Violation<Rule>[] {
    const all = [...this.#listed]
    for (const [rule, count] of this.#counts) {
      if (count > LISTED_PER_RULE_MAX) all.push({ rule, detail: `and ${count - LISTED_PER_RULE_MAX} more` })
    }
    return all
  }
}
