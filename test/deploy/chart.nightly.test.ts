import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { run } from '../support/runtime/child-process.ts'
import { testDirectory } from '../support/runtime/test-directory.ts'
import { expectTimeline } from './alert-rules.ts'
import { TIMELINES } from './alert-scenarios.ts'
import {
  CHART,
  documentedValues,
  find,
  lacksTools,
  type RuleFile,
  readManifests,
  render,
  TOOL_MS,
} from './manifests.ts'

const chartRules = async (): Promise<RuleFile> =>
  find<RuleFile>(await render(documentedValues('monitoring.yaml')), 'PrometheusRule').spec!

async function testRules(alerts: object, tests: object): Promise<void> {
  const directory = testDirectory()
  const capacity = readManifests('autoscaling/broker-rules.yaml')[0]!.spec
  for (const [name, content] of Object.entries({ alerts, capacity, tests }))
    writeFileSync(join(directory, `${name}.yml`), JSON.stringify(content))
  const options = { directory, timeoutMs: TOOL_MS }
  await run('promtool', ['check', 'rules', '--lint-fatal', 'alerts.yml', 'capacity.yml'], options)
  await run('promtool', ['test', 'rules', 'tests.yml'], options)
}

describe.skipIf(lacksTools('helm', 'promtool'))('the Helm chart', () => {
  it('passes helm lint, and renders deploy/kubernetes.yaml', async () => {
    await run('helm', ['lint', '--strict', CHART], { timeoutMs: TOOL_MS })
    const rendered = await render({ tls: { enabled: false }, auth: { enabled: false } })
    expect(readManifests('kubernetes.yaml')).toEqual(expect.arrayContaining(rendered))
  })

  it.each([
    [{ replica: 5 }, /replica.* not allowed/],
    [{ replicas: 2 }, /use 1, or at least 3/],
    [{ fullnameOverride: 'a.b' }, /set fullnameOverride/],
    [{ tls: { enabled: false } }, /passwords would be sent unencrypted/],
    [{ tls: { existingSecret: 'a', certManager: { issuerRef: { name: 'b' } } } }, /remove one/],
    [{ config: { 'node.id': 1 } }, /node.id, which the chart sets/],
    [{ config: { num: { partitions: 3 } } }, /config.num/],
    [{ config: { 'super.users': 'User:administrator' } }, /without User:admin/],
    [{ config: { 'sasl.enabled.mechanisms': 'OAUTHBEARER' } }, /without PLAIN/],
    [{ backup: { repository: '/tmp/backups' } }, /is on no volume/],
    [{ config: { 'remote.storage.url': '/tmp/archive' } }, /is on no volume: add one to extraVolumes/],
    [{ config: { processes: 'auto' } }, /not a positive number/],
    [{ replicas: 4, decommissioned: [1004] }, /remove the ID from the list/],
    [{ backup: { repository: 's3://a' }, restore: { repository: 's3://a' } }, /a new backup.repository/],
    [{ replicas: 4, decommissioned: [4] }, /remove the ID from the list/],
    [{ monitoring: { prometheusRule: { enabled: true, disabledAlerts: ['Down'] } } }, /unknown alerts: Down/],
  ])('rejects the values %j', async (values, message) => {
    await expect(render(values)).rejects.toThrow(message)
  })

  it('opens the client ports of every process in its NetworkPolicy, and the peer ports only to brokers', async () => {
    const values = { config: { processes: 2 }, service: { extraPorts: [{ name: 'redis', port: 6379 }] } }
    const rendered = await render({ ...documentedValues('network-policy.yaml'), ...values })
    expect(find(rendered, 'NetworkPolicy').spec).toMatchObject({
      ingress: [
        { from: [{ podSelector: { matchLabels: { 'app.kubernetes.io/component': 'broker' } } }] },
        { from: { length: 3 }, ports: [9092, 9644, 9093, 9645, 9094, 9646, 6379].map((port) => ({ port })) },
      ],
    })
  })

  it('restricts every metric in its alerts to the release', async () => {
    for (const { expr } of (await chartRules()).groups.flatMap(({ rules }) => rules))
      for (const [selector] of expr.matchAll(/\b(millrace_\w+|up)\b.{0,30}/g))
        expect(selector).toMatch(/^\w+\{job=~?"default\/millrace/)
  })

  it('has alerts for backups, erasure and encryption that fire', async () => {
    const rules = (await chartRules()).groups.flatMap((group) => group.rules)
    // The chart runs no standby.
    for (const timeline of TIMELINES.filter(({ alert }) => !alert.startsWith('Standby'))) {
      const samples = Object.entries(timeline.samples).map(([series, values]) => {
        const [name, labels = '}'] = series.split('{')
        return [`${name}{job="default/millrace",${labels}`, values]
      })
      await expectTimeline({ ...timeline, samples: Object.fromEntries(samples) }, rules)
    }
  })

  it('has an example that reports when to add or remove a broker', async () => {
    const cases = [
      { cpu: [0.9, 0.8, 0.6], disk: 0.1, alert: 'MillraceAddBroker' },
      { cpu: [0.1, 0.1, 0.1], disk: 0.8, alert: 'MillraceAddBroker' },
      { cpu: [0.2, 0.2, 0.2, 0.2], disk: 0.3, alert: 'MillraceRemoveBroker' },
      { cpu: [0.9, 0.1, 0.1], disk: 0.1 },
      { cpu: [0.1, 0.1, 0.1], disk: 0.1 },
      { cpu: [0.35, 0.35, 0.35, 0.35], disk: 0.1 },
      { cpu: [0.1, 0.1, 0.1, 0.1], disk: 0.4 },
      { cpu: [0.1, 0.1, 0.1, 0.1, null], disk: 0.1 },
    ]
    const tests = cases.map(({ cpu, disk, alert }) => ({
      interval: '2m',
      input_series: cpu.flatMap((busy, index) => {
        const series =
          busy === null
            ? { up: 0 }
            : {
                up: 1,
                millrace_event_loop_active_seconds_total: `0+${busy * 120}`,
                millrace_disk_free_bytes: 1 - disk,
                millrace_disk_size_bytes: 1,
              }
        return Object.entries(series).map(([name, values]) => ({
          series: `${name}{job="a", instance="${index}"}`,
          values: `${values}x800`,
        }))
      }),
      promql_expr_test: [
        {
          eval_time: '25h',
          expr: 'count by (alertname) (ALERTS{alertstate="firing"})',
          exp_samples: alert ? [{ labels: `{alertname="${alert}"}`, value: 1 }] : [],
        },
      ],
    }))
    await testRules(await chartRules(), { rule_files: ['capacity.yml'], evaluation_interval: '4m', tests })
  })
})
