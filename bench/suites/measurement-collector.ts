import type { Row } from '../report/result.ts'
import type { Plan } from './suite.ts'

/** Collects measurements across runs, by contender and metric. */
export class Samples {
  readonly #values = new Map<string, number[]>()

  add(contender: string, metric: string, value: number): void {
    const key = `${contender}\n${metric}`
    const values = this.#values.get(key)
    if (values === undefined) this.#values.set(key, [value])
    else values.push(value)
  }

  /** Returns a metric's values in insertion order. */
  of(contender: string, metric: string): readonly number[] {
    return this.#values.get(`${contender}\n${metric}`) ?? []
  }

  /** Returns a metric's values for Millrace and for Kafka, as the columns of a table row. */
  compare({ ours, theirs }: Plan, metric: string): Pick<Row, 'ours' | 'theirs'> {
    return { ours: this.of(ours.name, metric), theirs: theirs === null ? [] : this.of(theirs.name, metric) }
  }
}
