import { parser } from '@prometheus-io/lezer-promql'
import type { MetricFamily } from '../../../src/broker/metrics/metric-family.ts'

/** The labels that Prometheus, or the shared address of several processes, adds to every series. */
const TARGET_LABELS = ['job', 'instance', 'process']
/** Series that Prometheus generates itself. */
const BUILT_IN_SERIES: ReadonlyMap<string, Series> = new Map([
  ['up', { labels: TARGET_LABELS, isCounter: false }],
])
/** `last_over_time` reads the first samples of a series, which the others miss. */
const COUNTER_FUNCTIONS = new Set(['rate', 'increase', 'irate', 'resets', 'last_over_time'])
const SUFFIXES = ['bucket', 'sum', 'count']

interface Series {
  readonly labels: readonly string[]
  readonly isCounter: boolean
}

/** Returns the series that these metric families export, by name. */
export function seriesOf(families: readonly MetricFamily[]): ReadonlyMap<string, Series> {
  const all = new Map(BUILT_IN_SERIES)
  for (const { name, type, labels } of families) {
    const known = [...labels, ...TARGET_LABELS]
    if (type !== 'histogram') all.set(name, { labels: known, isCounter: type === 'counter' })
    else
      for (const suffix of SUFFIXES)
        all.set(`${name}_${suffix}`, {
          labels: suffix === 'bucket' ? [...known, 'le'] : known,
          isCounter: true,
        })
  }
  return all
}

/** `label` of `series` is compared with `value` for equality. */
interface Comparison {
  readonly series: string
  readonly label: string
  readonly value: string
}

/** The series that a query uses, and any errors in the query. */
export interface QueryReport {
  readonly errors: readonly string[]
  readonly series: readonly string[]
  readonly comparisons: readonly Comparison[]
}

type Node = ReturnType<typeof parser.parse>['topNode']

/** Parses a PromQL query, and validates its series and label names against `known`. */
export function checkQuery(text: string, known: ReadonlyMap<string, Series>): QueryReport {
  const errors: string[] = []
  const series: string[] = []
  const comparisons: Comparison[] = []
  const grouped: string[] = []
  const textOf = ({ from, to }: Node): string => text.slice(from, to)
  parser.parse(text).iterate({
    // biome-ignore lint/complexity/noExcessiveCognitiveComplexity: listed in complexity-exemptions.ts
    enter({ node, type }) {
      if (type.isError) errors.push(`no PromQL at ${node.from}: ${text.slice(node.from, node.from + 20)}`)
      else if (type.name === 'GroupingLabels') grouped.push(...node.getChildren('LabelName').map(textOf))
      else if (type.name === 'VectorSelector') {
        const name = textOf(node.getChild('Identifier')!)
        series.push(name)
        const found = known.get(name)
        if (found === undefined) errors.push(`there is no series ${name}`)
        else if (found.isCounter && !isInCounterFunction(node, textOf))
          errors.push(`${name} is a counter, not counted over a time`)
        const matchers = node.getChild('LabelMatchers')?.getChildren('UnquotedLabelMatcher') ?? []
        for (const matcher of matchers) {
          const label = textOf(matcher.getChild('LabelName')!)
          if (found !== undefined && !found.labels.includes(label))
            errors.push(`${name} has no label ${label}`)
          const operator = textOf(matcher.getChild('MatchOp')!)
          const value = textOf(matcher.getChild('StringLiteral')!).slice(1, -1)
          if (operator === '=' || operator === '!=') comparisons.push({ series: name, label, value })
        }
      }
    },
  })
  const labels = new Set(series.flatMap((name) => known.get(name)?.labels ?? []))
  for (const label of grouped) if (!labels.has(label)) errors.push(`nothing here has the label ${label}`)
  return { errors, series, comparisons }
}

/** Whether the selector is inside a function that handles counter resets. */
function isInCounterFunction(selector: Node, textOf: (node: Node) => string): boolean {
  if (selector.parent?.name !== 'MatrixSelector') return false
  for (let node: Node | null = selector; node !== null; node = node.parent) {
    if (node.name !== 'FunctionCall') continue
    return COUNTER_FUNCTIONS.has(textOf(node.getChild('FunctionIdentifier')!))
  }
  return false
}
