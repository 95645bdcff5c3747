import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'vitest'
import { parse } from 'yaml'
import { runUnchecked } from '../support/runtime/child-process.ts'
import { testDirectory } from '../support/runtime/test-directory.ts'
import { MINUTES, type Samples, type Timeline } from './alert-scenarios.ts'
import { CHART, TOOL_MS } from './manifests.ts'

interface Rule {
  readonly alert: string
  readonly expr: string
  readonly labels: { readonly severity: string }
}

export const RULES_PATH = join(CHART, 'prometheus-alerts.yml')
export const RULES = (
  parse(readFileSync(RULES_PATH, 'utf8')) as { groups: { rules: Rule[] }[] }
).groups.flatMap(({ rules }) => rules)

async function testRules(
  rules: readonly object[],
  scenarios: readonly Samples[],
  queries: readonly object[],
) {
  const tests = scenarios.map((samples) => ({
    name: JSON.stringify(samples).slice(0, 200),
    interval: '1m',
    input_series: Object.entries(samples).map(([series, values]) => ({ series, values })),
    promql_expr_test: queries,
  }))
  const directory = testDirectory()
  writeFileSync(join(directory, 'rules.yml'), JSON.stringify({ groups: [{ name: 'all', rules }] }))
  writeFileSync(join(directory, 'tests.yml'), JSON.stringify({ rule_files: ['rules.yml'], tests }))
  const { code, stdout, stderr } = await runUnchecked('promtool', ['test', 'rules', 'tests.yml'], {
    directory,
    timeoutMs: TOOL_MS,
  })
  expect(code, stdout + stderr).toBe(0)
}

/** Expects that exactly these alerts fire at some time in each scenario. */
export function expectFiring(alerts: readonly string[], scenarios: readonly Samples[], rules = RULES) {
  return testRules(rules, scenarios, [
    {
      expr: 'max by (alertname) (max_over_time(ALERTS{alertstate="firing"}[2d]))',
      eval_time: `${MINUTES}m`,
      exp_samples: alerts.map((name) => ({ labels: `{alertname="Millrace${name}"}`, value: 1 })),
    },
  ])
}

/** Expects that an alert fires, and does not fire, at the times of a timeline. */
export function expectTimeline(
  { alert, samples, firing }: Timeline,
  rules: readonly { alert?: string }[] = RULES,
) {
  const queries = Object.entries(firing).map(([minute, value]) => ({
    expr: 'count(ALERTS{alertstate="firing"}) or vector(0)',
    eval_time: `${minute}m`,
    exp_samples: [{ labels: '{}', value }],
  }))
  return testRules(
    rules.filter((rule) => rule.alert === `Millrace${alert}`),
    [samples],
    queries,
  )
}

/** The values of the series that the rules use, at one time. */
export type Snapshot = ReadonlyMap<string, number>

const USED_NAMES = new Set(RULES.flatMap(({ expr }) => expr.match(/\w+/g)!))

/** Parses the metrics of one target, and adds the labels that Prometheus would add. Omits backups unless `hasBackups`. */
export function snapshotOf(
  text: string,
  instance: number | string,
  job = 'millrace',
  hasBackups = false,
): Snapshot {
  const snapshot = new Map<string, number>()
  // The memory and the open files are those of the test runner.
  for (const [, name, labels = '', value] of `up 1\n${text}`.matchAll(/^(\w+)(?:\{(.*)\})? (\S+)$/gm))
    if (
      USED_NAMES.has(name!) &&
      !name!.startsWith('process_') &&
      (hasBackups || !name!.startsWith('millrace_backup'))
    )
      snapshot.set(
        `${name}{job="${job}",instance="${instance}",${labels}}`,
        Number(value!.replace('Inf', 'Infinity')),
      )
  return snapshot
}

/** Holds each snapshot for some minutes. */
export function extend(...phases: readonly (readonly [Snapshot, minutes: number])[]): Samples {
  const names = [...new Set(phases.flatMap(([snapshot]) => [...snapshot.keys()]))]
  const valuesOf = (name: string) =>
    phases
      .flatMap(([snapshot, minutes]) => Array(minutes).fill(snapshot.get(name) ?? 'stale'))
      .join(' ')
      .replaceAll('Infinity', 'Inf')
  return Object.fromEntries(names.map((name) => [name, valuesOf(name)]))
}
