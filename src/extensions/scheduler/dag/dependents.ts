import { type Dependencies, dependenciesOf } from './dependencies.ts'

/** A schedule, as far as it depends on others. */
interface Dependent {
  readonly id: string
  readonly definition: { readonly depends_on?: Dependencies }
}

/** The most schedules that are looked at for a circle. */
const LOOKED_AT_MAX = 20_000
/** The most dependents that `find` tests, which takes a few milliseconds. */
const TESTED_MAX = 1_000

/** The schedules that depend on others, by those. */
export class Dependents {
  readonly #children = new Map<string, Set<string>>()

  /** A schedule is another one now. null: there was none, or is none any more. */
  replace(before: Dependent | null, after: Dependent | null): void {
    if (before?.definition.depends_on === after?.definition.depends_on) return
    for (const { id } of dependenciesOf(before?.definition.depends_on ?? {})) {
      const children = this.#children.get(id)!
      children.delete(before!.id)
      if (children.size === 0) this.#children.delete(id)
    }
    for (const { id } of dependenciesOf(after?.definition.depends_on ?? {})) {
      const children = this.#children.get(id) ?? new Set()
      this.#children.set(id, children.add(after!.id))
    }
  }

  has(id: string): boolean {
    return this.#children.has(id)
  }

  /** Returns a schedule that depends on this one and passes `test`. */
  find(id: string, test: (child: string) => boolean): string | undefined {
    let count = 0
    for (const child of this.#children.get(id) ?? []) {
      if (test(child)) return child
      if (++count === TESTED_MAX) break
    }
    return undefined
  }

  /** The first schedule behind `after` that depends on this one, by their names; undefined: there is none. */
  next(id: string, after: string): string | undefined {
    let next: string | undefined
    for (const child of this.#children.get(id) ?? [])
      if (child > after && (next === undefined || child < next)) next = child
    return next
  }
}

/** The reason why these schedules can't depend on what they do; null: they can. `find`: the others that there are. */
export function dependencyFault(
  changed: readonly Dependent[],
  find: (id: string) => Dependent | undefined,
): string | null {
  const own = new Map(changed.map((one) => [one.id, one]))
  const parentsOf = (id: string): string[] | undefined => {
    const dependent = own.get(id) ?? find(id)
    return dependent && dependenciesOf(dependent.definition.depends_on ?? {}).map((one) => one.id)
  }
  const seen = new Set<string>()
  for (const { id: first } of changed) {
    if (seen.has(first)) continue
    // The way from the first one, and what is still to be looked at of each on it.
    const way = [{ id: first, left: parentsOf(first)! }]
    const onWay = new Set([first])
    for (let last = way.at(-1); last !== undefined; last = way.at(-1)) {
      const next = last.left.pop()
      if (next === undefined) {
        seen.add(last.id)
        onWay.delete(last.id)
        way.pop()
        continue
      }
      if (onWay.has(next)) return cycleFault([...onWay].slice([...onWay].indexOf(next)), own)
      if (seen.has(next)) continue
      const left = parentsOf(next)
      // A stored schedule can have lost a dependency, which is not an error of this change.
      if (left === undefined && !own.has(last.id)) continue
      if (left === undefined) return `schedule ${last.id} depends on ${next}, which does not exist`
      if (seen.size + way.length > LOOKED_AT_MAX)
        return `schedule ${first} would have too many direct and indirect dependencies`
      way.push({ id: next, left })
      onWay.add(next)
    }
  }
  return null
}

/** Names only a changed schedule and its direct dependency, because the client may not be allowed to describe the others. */
function cycleFault(cycle: readonly string[], changed: ReadonlyMap<string, Dependent>): string {
  const at = cycle.findIndex((id) => changed.has(id))
  return `dependency cycle: schedule ${cycle[at]} would depend on itself through ${cycle[at + 1] ?? cycle[0]}`
}
