/** A performance target. A ratio is Millrace's median divided by the reference's, and a difference is ours minus theirs. */
export interface Target {
  readonly of: 'ratio' | 'difference' | 'value'
  readonly atLeast?: number
  readonly atMost?: number
}

/** Why a run with a fixed rate was saturated. */
export type Saturation = 'fell behind' | 'no idle CPU'

/** The values of one metric, with a value per run. */
export interface Figures {
  readonly ours: readonly number[]
  /** Values of the reference, if there is one. */
  readonly theirs?: readonly number[]
  /** Set if at least half of the side's runs were saturated. The row then has no ratio. */
  readonly isOursSaturated?: true
  readonly isTheirsSaturated?: true
  /** Set if the load was not run, because every side was saturated in a probe. */
  readonly skipReasons?: readonly Saturation[]
}

/** One metric in a table. `what` is its label, and `bars` are its targets. */
export interface Row extends Figures {
  readonly what: string
  readonly unit: string
  /** The share of Kafka's CPU time that its JIT compilers took in each run. */
  readonly jitPercent?: readonly number[]
  readonly bars?: readonly Target[]
}

/** Rows that are compared with the same reference. */
export interface Section {
  readonly title: string
  /** Column heading of the reference, or null if there is no comparison. */
  readonly reference: string | null
  readonly rows: readonly Row[]
  /** Methodology and caveats. */
  readonly notes: readonly string[]
}

/** One line of a chart: a cost for each size. */
export interface CurveSeries {
  readonly name: string
  readonly points: readonly { readonly x: number; readonly y: number }[]
}

/** A cost over a size, for a chart with a logarithmic x axis. */
export interface Curve {
  /** The name of the file: `bench-NAME.svg`, next to the full report. */
  readonly name: string
  readonly title: string
  readonly xTitle: string
  readonly yTitle: string
  /** Format of the x axis labels. */
  readonly xUnit: 'count' | 'bytes'
  readonly series: readonly CurveSeries[]
}

/** The results of one suite, stored as JSON. */
export interface SuiteResult {
  readonly suite: string
  readonly title: string
  readonly command: string
  readonly date: string
  readonly runs: number
  /** Below 1 for a smoke test, whose numbers are not meaningful. */
  readonly scale: number
  readonly seconds: number
  readonly facts: HostInfo
  readonly sections: readonly Section[]
  readonly curves: readonly Curve[]
}

/** The hardware and software that a benchmark ran on. */
export type HostInfo = readonly (readonly [name: string, value: string])[]
