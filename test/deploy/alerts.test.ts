import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { STANDBY_METRICS } from '../../src/cli/backup/metrics-file.ts'
import { jobService } from '../../src/extensions/jobs/service.ts'
import { rateLimiterService } from '../../src/extensions/rate-limiter/service.ts'
import { scheduler } from '../../src/extensions/scheduler/service.ts'
import { webhooks } from '../../src/extensions/webhooks/service.ts'
import { NetworkedCluster } from '../support/brokers/networked-cluster.ts'
import { numberedRow } from '../support/checkers/outbox-effects.ts'
import { seriesOf } from '../support/checkers/promql.ts'
import { findPostgres } from '../support/clients/external-clients.ts'
import { createOutbox, eventually, logged, OutboxBroker } from '../support/fixtures/outbox-fixture.ts'
import { run } from '../support/runtime/child-process.ts'
import { Postgres } from '../support/runtime/postgres.ts'
import { FAILURES } from './alert-failures.ts'
import {
  expectFiring,
  expectTimeline,
  extend,
  RULES,
  RULES_PATH,
  type Snapshot,
  snapshotOf,
} from './alert-rules.ts'
import { MINUTES, type Samples, TIMELINES, WRITTEN_SCENARIOS } from './alert-scenarios.ts'
import { lacksTools, TOOL_MS } from './manifests.ts'

const SETTINGS = { 'http.listener': '127.0.0.1:0' }
const IDS = [1, 2, 3]

/** The alerts that must fire, and no others, if this many brokers have vanished from the targets of Prometheus. */
const OUTAGES = [
  [1, ['BrokerMissing', 'UnderReplicatedPartitions']],
  [2, ['BrokerMissing', 'NotReady', 'PartitionsLeaderless']],
  [3, ['ClusterMissing']],
] as const

const RECORDED = [
  'Down',
  'OutboxRowOld',
  ...OUTAGES.flatMap(([, alerts]) => alerts),
  ...FAILURES.flatMap(({ alerts }) => alerts),
]
const CRITICAL = RULES.filter(({ labels }) => labels.severity === 'critical')

const nameOf = ({ alert }: { alert: string }) => alert.replace('Millrace', '')

it('has a scenario for every alert', () => {
  const fired = TIMELINES.filter(({ firing }) => Object.values(firing).some((count) => count > 0))
  const covered = new Set([...RECORDED, ...Object.keys(WRITTEN_SCENARIOS), ...fired.map(nameOf)])
  expect([...covered].sort()).toEqual(RULES.map(nameOf).sort())
})

it('has a real failure for every critical alert', () => {
  expect(CRITICAL.map(nameOf).filter((name) => !RECORDED.includes(name))).toEqual([])
})

it.skipIf(lacksTools('promtool')).each(FAILURES)('alerts fire if $name', async ({ alerts, record }) => {
  const rules = RULES.filter((rule) => CRITICAL.includes(rule) || alerts.includes(nameOf(rule)))
  await expectFiring(alerts, [await record()], rules)
})

it.skipIf(lacksTools('promtool') || findPostgres().missing)(
  'alerts fire if an outbox fails',
  async (context) => {
    const postgres = await Postgres.start({ fsync: 'off' })
    context.onTestFinished(() => postgres.stop())
    const broker = await OutboxBroker.create(context)
    const { startRelay, insert, sql } = await createOutbox(context, postgres, broker.http)
    const relay = startRelay()
    const scrape = (pattern: RegExp, instance = 1) =>
      eventually(async () => {
        const { text } = await broker.running.broker.metrics!.scrape()
        expect(text).toMatch(pattern)
        return snapshotOf(text, instance)
      })
    const healthy = await scrape(/^millrace_outbox_oldest_row_age_seconds\S+ 0$/m)
    await insert([{ ...numberedRow('job', 0), body: [] }])
    await logged(relay, /is invalid/)
    await sql("UPDATE millrace.outbox SET created_at = now() - interval '1000 s'")
    const stuck = await scrape(/^millrace_outbox_oldest_row_age_seconds\S+ 1\d{3}/m)
    await sql('DELETE FROM millrace.outbox')
    const newLeader = await scrape(/^millrace_outbox_oldest_row_age_seconds\S+ 0$/m, 2)
    await postgres.stop()
    await scrape(/^millrace_outbox_relay_stopped\S+ 1$/m)
    broker.clock.skewMs += 120_000
    const cutOff = await scrape(/^millrace_outbox_relay_stopped\S+ 1$/m)
    await relay.kill('SIGKILL')
    broker.clock.skewMs += 120_000
    const dead = await scrape(/^millrace_outbox_relay_stopped\S+ 0$/m)

    const rules = RULES.filter((rule) => nameOf(rule).startsWith('Outbox'))
    const lasting = (snapshot: Snapshot) => extend([healthy, 5], [snapshot, MINUTES])
    const brief = (snapshot: Snapshot) => extend([healthy, 5], [snapshot, 2], [newLeader, MINUTES])
    await expectFiring([], [lasting(healthy), brief(cutOff), brief(dead), brief(stuck)], rules)
    await expectFiring(['OutboxRowOld'], [lasting(stuck)], rules)
    await expectFiring(['OutboxNoContact', 'OutboxRelayStopped'], [lasting(cutOff)], rules)
    await expectFiring(['OutboxNoContact'], [lasting(dead)], rules)
  },
)

describe.skipIf(lacksTools('promtool'))('the alerts', () => {
  const cluster = new NetworkedCluster(scheduler, jobService, webhooks, rateLimiterService)
  const rollingRestart: Snapshot[] = []
  /** By the number of brokers that are gone. */
  const outages: Snapshot[] = []
  let known: ReturnType<typeof seriesOf>

  async function scrape(): Promise<Snapshot> {
    await cluster.pass(12_000)
    const snapshot = new Map<string, number>()
    for (const [id, { broker }] of cluster.running) {
      const text = await (await cluster.done(fetch(`${broker.httpUrl}/metrics`))).text()
      for (const [series, value] of snapshotOf(text, id)) snapshot.set(series, value)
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
      rollingRestart.push(new Map(await scrape()).set(`up{job="millrace",instance="${id}",}`, 0))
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

  function expectKnownSeries(scenarios: readonly Samples[]): void {
    for (const series of scenarios.flatMap(Object.keys)) {
      const name = series.split('{')[0]!
      if (name in STANDBY_METRICS) continue
      const labels = series.match(/\w+(?==)/g) ?? []
      expect(known.get(name)?.labels, series).toEqual(expect.arrayContaining([...labels, 'job']))
    }
  }

  it.each(Object.entries(WRITTEN_SCENARIOS))('fire for %s', async (name, scenarios) => {
    expectKnownSeries(scenarios)
    await expectFiring(
      [name],
      scenarios,
      RULES.filter((rule) => nameOf(rule) === name),
    )
  })

  it.each(TIMELINES)('start and end $alert on time', async (timeline) => {
    expectKnownSeries([timeline.samples])
    await expectTimeline(timeline)
  })

  it('pass the linter of promtool', () =>
    run('promtool', ['check', 'rules', '--lint-fatal', RULES_PATH], { timeoutMs: TOOL_MS }))
})
