import { readFileSync } from 'node:fs'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { parse } from 'yaml'
import type { MetricFamily } from '../../../src/broker/metrics/metric-family.ts'
import { STANDBY_METRICS } from '../../../src/cli/backup/metrics-file.ts'
import { jobService } from '../../../src/extensions/jobs/service.ts'
import { JOB_STATES } from '../../../src/extensions/jobs/state/job-commands.ts'
import { rateLimiterService } from '../../../src/extensions/rate-limiter/service.ts'
import { relayService } from '../../../src/extensions/relay/service.ts'
import { scheduler } from '../../../src/extensions/scheduler/service.ts'
import { webhooks } from '../../../src/extensions/webhooks/service.ts'
import { ATTEMPT_STATES } from '../../../src/extensions/webhooks/worker/attempt-record.ts'
import { API_TABLE } from '../../../src/protocol/api.ts'
import { ERROR_CODES } from '../../../src/protocol/error-codes.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { checkCommandSyntax } from '../../support/browser/check-command-syntax.ts'
import { checkQuery, type QueryReport, seriesOf } from '../../support/checkers/promql.ts'

interface Rule {
  readonly alert: string
  readonly expr: string
  readonly labels: Readonly<Record<string, string>>
  readonly annotations: Readonly<Record<string, string>>
}

interface Panel {
  readonly id: number
  readonly type: string
  readonly title: string
  readonly gridPos: { readonly x: number; readonly y: number; readonly w: number; readonly h: number }
  readonly targets?: readonly { readonly expr: string; readonly legendFormat: string }[]
}

interface Dashboard {
  readonly panels: readonly Panel[]
  readonly templating: { readonly list: readonly { readonly query: string }[] }
  readonly annotations: { readonly list: readonly { readonly expr: string }[] }
}

const read = (name: string): string => readFileSync(new URL(`../../../docs/${name}`, import.meta.url), 'utf8')
const { groups } = parse(read('../deploy/helm/millrace/prometheus-alerts.yml')) as {
  readonly groups: readonly { readonly name: string; readonly rules: readonly Rule[] }[]
}
const rules = groups.flatMap((group) => group.rules)
const dashboard = JSON.parse(read('operations/grafana-dashboard.json')) as Dashboard
const panels = dashboard.panels.filter(({ type }) => type !== 'row')

/** Fills in the variables of a query as Grafana does. */
const interpolate = (expr: string): string => expr.replaceAll('$__rate_interval', '5m')

/** The allowed values of labels that have a fixed set of values. */
const LABEL_VALUES: Readonly<Record<string, readonly string[]>> = {
  file: ['log', 'journal', 'other'],
  api: Object.keys(API_TABLE),
  error: Object.keys(ERROR_CODES),
  state: ['serving', ...JOB_STATES, ...ATTEMPT_STATES, 'starting', 'unavailable', 'diverged', 'overtaken'],
  queue: ['__other'],
  status: ['active', 'paused', 'disabled'],
  job: ['millrace'],
  result: ['accepted', 'rejected'],
}

let broker: MemoryBroker
let families: readonly MetricFamily[]
beforeAll(async () => {
  broker = await MemoryBroker.start(
    { 'http.listener': '127.0.0.1:0' },
    {
      services: [scheduler, jobService, webhooks, relayService, rateLimiterService].map((each) =>
        each.clone(),
      ),
    },
  )
  const ofCommands = Object.entries(STANDBY_METRICS).map(
    ([name, help]): MetricFamily => ({ name, help, type: 'gauge', labels: [], read: () => [] }),
  )
  families = [...broker.broker.metrics!.families, ...ofCommands]
})
afterAll(() => broker.stop())

function check(expr: string): QueryReport {
  const report = checkQuery(interpolate(expr), seriesOf(families))
  expect(report.errors, expr).toEqual([])
  expect(report.series.length, expr).toBeGreaterThan(0)
  for (const { label, value } of report.comparisons) expect(LABEL_VALUES[label] ?? [], expr).toContain(value)
  return report
}

describe('prometheus-alerts.yml', () => {
  it.each(rules.map((rule) => [rule.alert, rule] as const))('%s queries existing metrics', (_name, rule) => {
    check(rule.expr)
    expect(rule.alert).toMatch(/^Millrace[A-Z]\w+$/)
    expect(['critical', 'warning']).toContain(rule.labels['severity'])
    expect(rule.annotations['summary']).not.toBe('')
    expect(rule.annotations['description']).toMatch(/\.$/)
  })

  it.each(rules.map((rule) => [rule.alert, rule] as const))(
    '%s references only labels that its query returns',
    (_name, rule) => {
      const known = new Set(check(rule.expr).series.flatMap((name) => seriesOf(families).get(name)!.labels))
      const text = Object.values(rule.annotations).join(' ')
      for (const [, label] of text.matchAll(/\$labels\.(\w+)/g)) {
        expect([...known]).toContain(label)
        // An aggregation drops the labels that it does not list.
        if (/\bby \(/.test(rule.expr))
          expect(rule.expr).toMatch(new RegExp(`\\([^()]*\\b${label}\\b[^()]*\\)`))
      }
    },
  )

  it('has every alert listed in docs/operations/monitoring.md', () => {
    const documented = [...read('operations/monitoring.md').matchAll(/`(Millrace[A-Z]\w+)`/g)].map(
      ([, name]) => name,
    )
    expect(documented.sort()).toEqual(rules.map(({ alert }) => alert).sort())
  })

  it('has runbooks whose commands parse, and whose links exist', async () => {
    const text = rules.map(({ annotations }) => annotations['description']).join('\n')
    expect(text).not.toMatch(/[^`]millrace /)
    const commands = new Set(text.replace(/\{\{.*?\}\}/g, 'name').match(/millrace [^`]+/g))
    await checkCommandSyntax([...commands].join('\n'))
    for (const [, page, anchor] of text.matchAll(/docs\/(\S+\.md)#([\w-]+)/g))
      expect(read(page!).toLowerCase().replaceAll(' ', '-')).toContain(`#-${anchor}\n`)
  })

  it('has unique alert names', () => {
    expect(new Set(rules.map(({ alert }) => alert)).size).toBe(rules.length)
  })
})

describe('docs/operations/grafana-dashboard.json', () => {
  it.each(panels.map((panel) => [panel.title, panel] as const))(
    '%s queries existing metrics',
    (_title, panel) => {
      expect(panel.targets!.length).toBeGreaterThan(0)
      for (const { expr, legendFormat } of panel.targets!) {
        const { series } = check(expr)
        expect(expr).toMatch(/instance=~"\$instance"/)
        const labels = series.flatMap((name) => seriesOf(families).get(name)!.labels)
        for (const [, label] of legendFormat.matchAll(/\{\{(\w+)\}\}/g)) expect(labels).toContain(label)
      }
    },
  )

  it('queries existing metrics in its variables and annotations', () => {
    for (const { expr } of dashboard.annotations.list) check(expr)
    const queries = dashboard.templating.list.map(({ query }) => query).filter((query) => query.includes('('))
    expect(queries).toEqual(['label_values(millrace_build_info, instance)'])
    expect(families.map(({ name }) => name)).toContain('millrace_build_info')
  })

  it('has panels that fit the grid and do not overlap', () => {
    const occupied = new Set<string>()
    for (const { gridPos } of dashboard.panels) {
      expect(gridPos.x + gridPos.w).toBeLessThanOrEqual(24)
      for (let x = gridPos.x; x < gridPos.x + gridPos.w; x++)
        for (let y = gridPos.y; y < gridPos.y + gridPos.h; y++) {
          expect(occupied.has(`${x}/${y}`)).toBe(false)
          occupied.add(`${x}/${y}`)
        }
    }
    expect(new Set(dashboard.panels.map(({ id }) => id)).size).toBe(dashboard.panels.length)
  })
})

describe('the PromQL checker rejects', () => {
  it.each([
    ['rate(millrace_requests_totl[5m])', 'there is no series millrace_requests_totl'],
    ['rate(millrace_requests_total{file="log"}[5m])', 'millrace_requests_total has no label file'],
    ['sum by (topic) (rate(millrace_requests_total[5m]))', 'nothing here has the label topic'],
    ['millrace_requests_total > 1', 'millrace_requests_total is a counter, not counted over a time'],
    ['deriv(millrace_requests_total[5m])', 'millrace_requests_total is a counter, not counted over a time'],
    [
      'rate(millrace_disk_sync_duration_seconds[5m])',
      'there is no series millrace_disk_sync_duration_seconds',
    ],
    ['sum by (job (millrace_disk_full)', 'no PromQL at 12'],
  ])('%s', (expr, error) => {
    expect(checkQuery(expr, seriesOf(families)).errors.join()).toContain(error)
  })
})
