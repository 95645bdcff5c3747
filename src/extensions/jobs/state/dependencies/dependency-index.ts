import { isFinished, isPinned, type Job } from '../job-row.ts'
import { allocateRows, read48, write48 } from '../row-fields.ts'
import { SortedRows } from '../sorted-rows.ts'

/** The numbers of a job and of the jobs that it depends on. */
export type JobDependencies = readonly [dependent: number, dependencies: readonly number[]]

/** The memory of one dependency: two rows, and its job's entries in the work lists. */
export const DEPENDENCY_BYTES = 100
/** Layout: two job numbers of 6 bytes. */
const PAIR = allocateRows(12)

/**
 * The dependencies between the jobs of one queue. A job keeps its dependencies until it completes or is removed,
 * so that it can be retried.
 */
export class DependencyIndex {
  readonly #byDependent = new SortedRows(PAIR.byteLength)
  readonly #byDependency = new SortedRows(PAIR.byteLength)
  /** The jobs that may have to start, end, be unpinned or lose their dependencies. */
  readonly unchecked = new Set<number>()
  /** The finished jobs whose dependents must be checked, each with the last dependent that was. */
  readonly finished = new Map<number, number>()
  /** The first dependency of each blocked job that may not have completed. */
  readonly #awaited = new Map<number, number>()
  size = 0

  get hasWork(): boolean {
    return this.unchecked.size + this.finished.size > 0
  }

  dependenciesOf(number: number, countMax = Number.POSITIVE_INFINITY): number[] {
    return this.size === 0 ? [] : this.#byDependent.range(pair(number, 0), 6, countMax, secondOf)
  }

  /** Returns up to `countMax` of a job's dependents that have a number above `after`. */
  dependentsOf(number: number, countMax: number, after = 0): number[] {
    return this.size === 0 ? [] : this.#byDependency.range(pair(number, after + 1), 6, countMax, secondOf)
  }

  /**
   * Returns whether a job has a dependency that has not completed. Each call continues where the last one
   * stopped, so a job's dependencies are read once, in whatever order they complete.
   */
  isWaiting(dependent: number, isCompleted: (dependency: number) => boolean): boolean {
    let isWaiting = false
    this.#byDependent.scan(pair(dependent, this.#awaited.get(dependent) ?? 0), 1, (rows, at) => {
      if (read48(rows, at) !== dependent) return false
      isWaiting = !isCompleted(secondOf(rows, at))
      if (isWaiting) this.#awaited.set(dependent, secondOf(rows, at))
      return !isWaiting
    })
    return isWaiting
  }

  hasDependents(number: number): boolean {
    return this.size > 0 && this.dependentsOf(number, 1).length > 0
  }

  /** Replaces the dependencies of a job. */
  set([dependent, dependencies]: JobDependencies): void {
    for (const dependency of this.dependenciesOf(dependent)) {
      this.#byDependent.delete(pair(dependent, dependency))
      this.#byDependency.delete(pair(dependency, dependent))
      this.size--
      if (!this.hasDependents(dependency)) this.unchecked.add(dependency)
    }
    for (const dependency of dependencies) {
      this.#byDependent.set(pair(dependent, dependency))
      this.#byDependency.set(pair(dependency, dependent))
      this.size++
    }
  }

  /** Updates the work lists for a job's new row. */
  onChanged(job: Job): void {
    const { number, stage } = job
    if (this.#awaited.size > 0) this.#awaited.delete(number)
    if (stage === 'blocked' || isPinned(stage)) this.unchecked.add(number)
    else if (this.size === 0) this.unchecked.delete(number)
    else if (isFinished(job)) {
      if (this.hasDependents(number)) this.finished.set(number, 0)
      if (this.dependenciesOf(number, 1).length > 0) this.unchecked.add(number)
      else this.unchecked.delete(number)
    }
  }
}

function pair(first: number, second: number): DataView {
  write48(PAIR, 0, first)
  write48(PAIR, 6, second)
  return PAIR
}

function secondOf(rows: DataView, at: number): number {
  return read48(rows, at + 6)
}
