import type { Figures, Saturation } from '../report/result.ts'
import type { Plan } from './suite.ts'

/** Collects measurements across runs, by contender and metric. */
export class Samples {
  readonly #values = new Map<string, number[]>()
  readonly #saturatedRunCounts = new Map<string, number>()
  readonly #skipReasons = new Map<string, readonly Saturation[]>()

  /** Records the value of one run. For a load with a fixed rate, pass the run's `saturation`. */
  add(contender: string, metric: string, value: number, saturation: Saturation | null = null): void {
    const key = keyOf(contender, metric)
    const values = this.#values.get(key)
    if (values === undefined) this.#values.set(key, [value])
    else values.push(value)
    if (saturation !== null) this.#saturatedRunCounts.set(key, (this.#saturatedRunCounts.get(key) ?? 0) + 1)
  }

  /** Records that the load of `metrics` was not run, with the reasons from `probeLoad`. */
  skip(metrics: readonly string[], reasons: readonly Saturation[]): void {
    for (const metric of metrics) this.#skipReasons.set(metric, reasons)
  }

  /** Returns a metric's values in insertion order. */
  of(contender: string, metric: string): readonly number[] {
    return this.#values.get(keyOf(contender, metric)) ?? []
  }

  /** Returns a metric's values for Millrace and for Kafka, as the columns of a table row. */
  compare({ ours, theirs }: Plan, metric: string): Figures {
    return this.figures(metric, ours.name, theirs?.name)
  }

  /** Returns a metric's values for one or two contenders, as the columns of a table row with their marks. */
  figures(metric: string, ours: string, theirs = ''): Figures {
    const skipReasons = this.#skipReasons.get(metric)
    return {
      ours: this.of(ours, metric),
      theirs: this.of(theirs, metric),
      ...(this.#isSaturated(ours, metric) && { isOursSaturated: true }),
      ...(this.#isSaturated(theirs, metric) && { isTheirsSaturated: true }),
      ...(skipReasons !== undefined && { skipReasons }),
    }
  }

  /** Tables show the median, which a minority of saturated runs does not decide. */
  #isSaturated(contender: string, metric: string): boolean {
    const count = this.#saturatedRunCounts.get(keyOf(contender, metric))
    return count !== undefined && 2 * count >= this.of(contender, metric).length
  }
}

function keyOf(contender: string, metric: string): string {
  return `${contender}\n${metric}`
}
