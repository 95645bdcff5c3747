import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { parse } from 'yaml'
import { BACKUP_METRICS, STANDBY_METRICS } from '../../src/cli/backup/metrics-file.ts'
import { jobService } from '../../src/extensions/jobs/service.ts'
import { scheduler } from '../../src/extensions/scheduler/service.ts'
import { webhooks } from '../../src/extensions/webhooks/service.ts'
import { NetworkedCluster } from '../support/brokers/networked-cluster.ts'
import { seriesOf } from '../support/checkers/promql.ts'
import { runUnchecked } from '../support/runtime/child-process.ts'
import { testDirectory } from '../support/runtime/test-directory.ts'
import { MINUTES, type Samples, WRITTEN_SCENARIOS } from './alert-scenarios.ts'
import { CHART, lacksTools, TOOL_MS } from './manifests.ts'

const RULES_TEXT = readFileSync(join(CHART, 'prometheus-alerts.yml'), 'utf8')
const RULES = (
  parse(RULES_TEXT) as { groups: { rules: { alert: string; for?: string }[] }[] }
).groups.flatMap(({ rules }) => rules)
const SETTINGS = { 'http.listener': '127.0.0.1:0' }
const IDS = [1, 2, 3]

/** The alerts that must fire, and no others, if this many brokers have vanished from the targets of Prometheus. */
const OUTAGES = [
  [1, ['BrokerMissing', 'UnderReplicatedPartitions']],
  [2, ['BrokerMissing', 'NotReady', 'PartitionsLeaderless']],
  [3, ['ClusterMissing']],
] as const

/** Expects that exactly these alerts fire at some time in each scenario. */
async function expectFiring(
  alerts: readonly string[],
  scenarios: readonly Samples[],
  rules = RULES,
  minutes = MINUTES,
) {
  const tests = scenarios.map((samples) => ({
    name: JSON.stringify(samples).slice(0, 200),
    interval: '1m',
    input_series: Object.entries(samples).map(([series, values]) => ({ series, values })),
    promql_expr_test: [
      {
        expr: 'max by (alertname) (max_over_time(ALERTS{alertstate="firing"}[2d]))',
        eval_time: `${minutes}m`,
        exp_samples: alerts.map((name) => ({ labels: `{alertname="Millrace${name}"}`, value: 1 })),
      },
    ],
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

/** The values of the series that the rules use, at one time. */
type Snapshot = ReadonlyMap<string, string>

/** Holds each snapshot for some minutes. Backups run all the time. */
function extend(...phases: readonly (readonly [Snapshot, minutes: number])[]): Samples {
  const names = new Set(phases.flatMap(([snapshot]) => [...snapshot.keys()]))
  const valuesOf = (name: string) =>
    phases.flatMap(([snapshot, minutes]) => Array(minutes).fill(snapshot.get(name) ?? 'stale')).join(' ')
  return {
    ...Object.fromEntries(Array.from(names, (name) => [name, valuesOf(name)])),
    millrace_backup_last_timestamp_seconds: `1+60x${MINUTES}`,
  }
}

it('has a scenario for every alert', () => {
  const covered = new Set([
    'Down',
    ...Object.keys(WRITTEN_SCENARIOS),
    ...OUTAGES.flatMap(([, alerts]) => alerts),
  ])
  expect(Array.from(covered, (name) => `Millrace${name}`).sort()).toEqual(
    RULES.map(({ alert }) => alert).sort(),
  )
})

describe.skipIf(lacksTools('promtool'))('the alerts', () => {
  const cluster = new NetworkedCluster(scheduler, jobService, webhooks)
  const rollingRestart: Snapshot[] = []
  /** By the number of brokers that are gone. */
  const outages: Snapshot[] = []
  let known: ReturnType<typeof seriesOf>

  async function scrape(): Promise<Snapshot> {
    await cluster.pass(12_000)
    const snapshot = new Map<string, string>()
    for (const [id, { broker }] of cluster.running) {
      const text = `up 1\n${await (await cluster.done(fetch(`${broker.httpUrl}/metrics`))).text()}`
      // The memory and the open files are those of the test runner.
      for (const [, name, labels = '', value] of text.matchAll(/^(\w+)(?:\{(.*)\})? (\S+)$/gm))
        if (RULES_TEXT.includes(name!) && !name!.startsWith('process_'))
          snapshot.set(`${name}{job="millrace",instance="${id}",${labels}}`, value!)
    }
    return snapshot
  }

  beforeAll(async () => {
    await cluster.form('---', IDS, SETTINGS)
    await cluster.createAndWrite(1, 'orders', 3, 3)
    known = seriesOf(cluster.running.get(1)!.broker.broker.metrics!.families)
    rollingRestart.push(await scrape())
    for (const id of IDS) {
      await cluster.stop(id)
      rollingRestart.push(new Map(await scrape()).set(`up{job="millrace",instance="${id}",}`, '0'))
      await cluster.done(cluster.start(id, id, SETTINGS))
      rollingRestart.push(await scrape())
    }
    outages.push(rollingRestart.at(-1)!)
    for (const id of IDS) {
      await cluster.stop(id)
      outages.push(await scrape())
    }
  })
  afterAll(() => cluster.stop(...cluster.running.keys()))

  it('do not fire in a rolling restart, or in a healthy cluster', () =>
    expectFiring(
      [],
      [extend(...rollingRestart.map((snapshot) => [snapshot, 1] as const), [outages[0]!, MINUTES])],
    ))

  it('fire if a broker does not restart', () =>
    expectFiring(
      ['Down', ...OUTAGES[0][1]],
      [extend([rollingRestart[0]!, 5], [rollingRestart[1]!, MINUTES])],
    ))

  it.each(OUTAGES)('fire if %i of 3 brokers vanish', (count, alerts) =>
    expectFiring(alerts, [extend([outages[0]!, 5], [outages[count]!, MINUTES])]),
  )

  it.each(Object.entries(WRITTEN_SCENARIOS))('fire for %s', async (name, scenarios) => {
    for (const series of scenarios.flatMap(Object.keys)) {
      if (series in BACKUP_METRICS || series in STANDBY_METRICS) continue
      const labels = series.match(/\w+(?==)/g) ?? []
      expect(known.get(series.split('{')[0]!)?.labels, series).toEqual(
        expect.arrayContaining([...labels, 'job']),
      )
    }
    const rule = RULES.find(({ alert }) => alert === `Millrace${name}`)!
    await expectFiring([name], scenarios, [rule], rule.for === '24h' ? 1_500 : MINUTES)
  })
})
