import assert from 'node:assert/strict'
import {
  documentedValues,
  find,
  type Labels,
  type Manifest,
  type RuleFile,
  readManifests,
  render,
} from '../manifests.ts'
import type { Cluster } from './cluster.ts'
import { awaitBrokers, eventually, exec, podsOf, shell } from './kubectl.ts'
import { currentValues, startPrometheus, valueHistory } from './prometheus.ts'

/* The steps that check the chart's alerts and docs/operations/autoscaling.md with a real Prometheus. */

function kedaQueries(file: string): string[] {
  const { triggers } = find<{ triggers: { metadata: Labels }[] }>(readManifests(file), 'ScaledObject').spec!
  assert.equal(triggers[0]!.metadata['ignoreNullValues'], 'false')
  return triggers.map(({ metadata }) => metadata['query']!)
}

/** Returns the query that the Prometheus Adapter sends for a HorizontalPodAutoscaler. */
function adapterQuery(name: string): string {
  type Autoscaler = {
    metrics: { external: { metric: { name: string; selector: { matchLabels: Labels } } } }[]
  }
  type Adapter = { rules: { external: { name: { as: string }; metricsQuery: string }[] } }
  const autoscaler = find<Autoscaler>(readManifests('autoscaling/hpa.yaml'), 'HorizontalPodAutoscaler', name)
  const { metric } = autoscaler.spec!.metrics[0]!.external
  const { rules } = readManifests('autoscaling/prometheus-adapter-values.yaml')[0] as unknown as Adapter
  const matchers = Object.entries(metric.selector.matchLabels).map(([label, value]) => `${label}="${value}"`)
  const rule = rules.external.find((one) => one.name.as === metric.name)!
  return rule.metricsQuery.replaceAll('<<.LabelMatchers>>', matchers.join())
}

const JOBS = [...kedaQueries('autoscaling/keda-jobs.yaml'), adapterQuery('email-worker')]
const [KEDA_LAG, FIRST_CONSUMER] = kedaQueries('autoscaling/keda-consumers.yaml') as [string, string]
const LAG = [KEDA_LAG, adapterQuery('billing')]
const firing = (alert: string): string[] => [`ALERTS{alertname="${alert}", alertstate="firing"}`]

const inBroker = (script: string) => exec('millrace-0', script)

async function expectValues(queries: readonly string[], values: readonly number[]): Promise<void> {
  for (const query of queries) await eventually<readonly number[]>(query, () => currentValues(query), values)
}

/** Returns the chart's alerts and the broker rules without their waiting times. */
function impatientRules(objects: readonly Manifest[]): RuleFile {
  const files = [objects, readManifests('autoscaling/broker-rules.yaml')]
  const groups = files.flatMap((one) => find<RuleFile>(one, 'PrometheusRule').spec!.groups)
  const hurry = ({ expr, ...rule }: { expr: string }) => ({
    ...rule,
    for: undefined,
    expr: expr.replace(/max by \(job\) \(millrace_backup_age_limit_seconds.*?\)/, '20'),
  })
  return { groups: groups.map((group) => ({ ...group, rules: group.rules.map(hurry) })) }
}

/** Starts Prometheus with the chart's ServiceMonitor and rules. The cluster has no Prometheus Operator. */
export async function scrape(): Promise<void> {
  const objects = await render(documentedValues('monitoring.yaml'))
  await startPrometheus(objects, impatientRules(objects))
  await expectValues(['up{job="default/millrace"}', 'millrace_encryption_enabled'], [1, 1, 1])
  await expectValues(
    ['count(instance:millrace_cpu:ratio > 0 < 2)', 'count(instance:millrace_disk:ratio > 0 < 1)'],
    [3],
  )
  await expectValues(firing('MillraceBackupMissing'), [1])
}

export async function scaleWorkers(): Promise<void> {
  await expectValues(JOBS, [])
  await inBroker('millrace queue set emails')
  await expectValues(JOBS, [0])
  await inBroker('seq 25 | millrace job enqueue emails; millrace job enqueue emails 0 --delay 1d')
  await expectValues(JOBS, [25])
  const worker = inBroker(
    `millrace job worker emails --count 1 --run 'until [ -e /tmp/done ]; do sleep 1; done'`,
  )
  await expectValues(['millrace_jobs{state="running"}'], [1])
  await expectValues(JOBS, [25])
  await inBroker('millrace queue pause emails')
  await expectValues(JOBS, [1])
  await inBroker('touch /tmp/done')
  await worker
  await expectValues(JOBS, [0])
  await inBroker('millrace queue resume emails')
  await expectValues(JOBS, [24])
}

export async function scaleConsumers(): Promise<void> {
  await inBroker('millrace topic create orders --partitions 3')
  await expectValues(['count(count by (partition) (millrace_partition_high_watermark{topic="orders"}))'], [3])
  await expectValues([FIRST_CONSUMER], [0])
  const produce = 'for partition in 0 1 2; do seq 10 | millrace produce orders --partition $partition; done'
  await inBroker(produce)
  // The group has never committed, and has no members.
  await expectValues(LAG, [])
  await expectValues([FIRST_CONSUMER], [1])
  await inBroker('millrace consume orders --group billing --exit-at-end')
  await expectValues([...LAG, FIRST_CONSUMER], [0])
  await inBroker(produce)
  await expectValues(LAG, [30])
  // Expired offsets have the same effect.
  await inBroker('millrace group delete billing')
  await expectValues(LAG, [])
  await expectValues([FIRST_CONSUMER], [1])
  // The partitions without a commit count in full.
  await inBroker('millrace group reset-offsets billing --topic orders:0 --to end --execute')
  await expectValues(LAG, [40])
}

/** Kills each broker in turn, and so the leaders of the queue, the group and each partition. */
export async function failOver(cluster: Cluster): Promise<void> {
  const startMs = Date.now()
  const expectTrueValues = () => Promise.all([expectValues(JOBS, [24]), expectValues(LAG, [40])])
  const whileKilled = async (ordinals: readonly number[], check: () => Promise<unknown>) => {
    const pods = (await podsOf('broker')).filter((_, ordinal) => ordinals.includes(ordinal))
    await cluster.withoutRestarts(pods, async () => {
      await Promise.all(pods.map((pod) => cluster.signal(pod, 'SIGKILL')))
      await check()
    })
    await expectValues(firing('MillraceDown'), [])
    await awaitBrokers()
  }
  for (const ordinal of [0, 1, 2])
    await whileKilled([ordinal], () => expectValues(firing('MillraceDown'), [1]).then(expectTrueValues))
  // Without a quorum, the values stay unknown for long enough that a scrape sees it.
  await whileKilled([1, 2], () => expectValues([...JOBS, ...LAG], []))
  await expectTrueValues()
  for (const [queries, value] of [
    [JOBS, 24],
    [LAG, 40],
  ] as const)
    for (const query of queries)
      assert.deepEqual(new Set(await valueHistory(query, startMs)), new Set([value, null]), query)
}

/** Stops the backup scheduler until its alert fires, and lets Kubernetes restart it. */
export async function interruptBackups(cluster: Cluster): Promise<void> {
  const expectBackups = async () => {
    await expectValues(['max(millrace_backup_age_seconds) < bool 60'], [1])
    await expectValues([...firing('MillraceBackupMissing'), ...firing('MillraceBackupOld')], [])
  }
  await expectBackups()
  const pod = (await podsOf('backup'))[0]!
  await cluster.withoutRestarts([pod], async () => {
    await cluster.signal(pod, 'SIGTERM')
    await expectValues(firing('MillraceBackupOld'), [1])
    await expectValues(firing('MillraceDown'), [])
  })
  await expectBackups()
  const exitCode = `kubectl get pod ${pod.metadata.name} -o 'jsonpath={..lastState.terminated.exitCode}'`
  await eventually('the exit code', () => shell(exitCode), '0')
}
