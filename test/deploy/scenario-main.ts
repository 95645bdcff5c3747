import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { runInNamespace } from '../process/chaos/linux-namespaces.ts'
import { commandsIn } from '../process/procedures/documented-commands.ts'
import { testDirectory } from '../support/runtime/test-directory.ts'
import { sleep } from '../support/runtime/wait.ts'
import {
  documentedValues,
  find,
  type Labels,
  type Manifest,
  type RuleFile,
  readManifests,
  render,
  TOOL_MS,
} from './manifests.ts'
import { Prometheus } from './prometheus.ts'
import { type Pod, SimulatedNode, type Workload } from './simulated-node.ts'

/* Follows docs/operations/kubernetes.md and autoscaling.md with real brokers. Pod logs go to stderr. */

const claim = (name: string) => ({ name, persistentVolumeClaim: { claimName: name } })
const ENCRYPTION = documentedValues('encryption.yaml') as Record<
  'extraVolumes' | 'extraVolumeMounts',
  object[]
> & { config: object }
const KEYS = { volumes: ENCRYPTION.extraVolumes, mounts: ENCRYPTION.extraVolumeMounts }
/** Directories stand in for the S3 buckets. */
const VALUES = {
  config: { ...ENCRYPTION.config, 'remote.storage.url': '/archive', 'log.retention.bytes': 10_000_000_000 },
  configSecret: 'millrace-keys',
  extraVolumes: [...KEYS.volumes, claim('archive')],
  extraVolumeMounts: [...KEYS.mounts, { name: 'archive', mountPath: '/archive' }],
  backup: {
    repository: '/backups/first',
    every: '3s',
    extraEnv: [{ name: 'MILLRACE_BACKUP_KEY_FILE', value: '/etc/millrace-keys/backup.key' }],
    extraVolumes: [...KEYS.volumes, claim('backups')],
    extraVolumeMounts: [...KEYS.mounts, { name: 'backups', mountPath: '/backups' }],
  },
  ...documentedValues('monitoring.yaml'),
}
const KEYS_SECRET: Manifest = {
  kind: 'Secret',
  metadata: { name: 'millrace-keys' },
  data: {
    ...Object.fromEntries(
      ['data', 'archive', 'backup'].map((name) => [`${name}.key`, btoa(randomBytes(32).toString('base64'))]),
    ),
    'broker.properties': btoa('delegation.token.secret.key=a-$ecret\n'),
  },
}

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

async function eventually<Value>(what: string, read: () => Promise<Value>, expected: Value): Promise<void> {
  const deadlineMs = performance.now() + TOOL_MS
  for (let value = await read(); !isDeepStrictEqual(value, expected); value = await read()) {
    if (performance.now() > deadlineMs) assert.deepEqual(value, expected, `${what}: ${JSON.stringify(value)}`)
    await sleep(250)
  }
}

/** The objects and broker pods of one Helm release. */
class Release {
  readonly brokers: Pod[] = []
  readonly #node: SimulatedNode
  objects: readonly Manifest[]

  constructor(node: SimulatedNode, objects: readonly Manifest[]) {
    this.#node = node
    this.objects = objects
  }

  start(kind: string, ordinal = 0): Pod {
    return this.#node.start(this.objects, find<Workload>(this.objects, kind), ordinal)
  }

  async startBrokers(...ordinals: readonly number[]): Promise<void> {
    for (const ordinal of ordinals) this.brokers[ordinal] = this.start('StatefulSet', ordinal)
    for (const pod of this.brokers)
      await eventually(`${pod.name} is ready`, () => pod.passes('readinessProbe'), true)
    await this.exec(`millrace cluster health --brokers ${this.brokers.length} --wait 2m`)
  }

  async runJob(): Promise<void> {
    assert.equal((await this.start('Job').children[0]!.exited).code, 0)
  }

  exec(script: string): Promise<string> {
    return this.brokers[0]!.exec(script)
  }

  /** Like `helm upgrade`, keeps the Secrets. */
  upgrade(objects: readonly Manifest[]): void {
    this.objects = [...this.objects.filter(({ kind }) => kind === 'Secret'), ...objects]
  }

  async stop(): Promise<void> {
    await Promise.all(this.brokers.map((pod) => pod.stop('SIGKILL')))
  }
}

type Expect = (queries: readonly string[], values: readonly number[]) => Promise<void>

async function install(release: Release): Promise<void> {
  const first = release.start('StatefulSet')
  release.brokers.push(first)
  await eventually('a broker that waits for its peers is live', () => first.passes('livenessProbe'), true)
  assert.equal(await first.passes('readinessProbe'), false)
  await Promise.all([release.runJob(), release.startBrokers(1, 2)])
  assert.match(await release.exec('millrace broker list'), /zone-0.*zone-1.*zone-2/s)
  const as = (user: string, password: string, command: string) =>
    release.exec(`sed "s|username=.*|username=${user}|; s|password=.*|password=${password}|" $MILLRACE_COMMAND_CONFIG > /tmp/user
      millrace --command-config /tmp/user ${command} 2>&1 || true`)
  assert.match(await as('admin', 'wrong', 'topic list'), /authentication|password/i)
  for (const user of ['metrics', 'backup'])
    assert.match(
      await as(user, `$(cat /etc/millrace-auth/${user}-password)`, 'topic create other'),
      /authoriz|denied|permission/i,
    )
  await release.exec(`cd /tmp; millrace user create billing --files billing
    millrace acl add User:billing --allow read,write --topic 'orders*'
    millrace --command-config billing/client.properties topic list
    millrace token create`)
}

async function scaleWorkers(release: Release, expectValues: Expect): Promise<void> {
  await expectValues(JOBS, [])
  await release.exec('millrace queue set emails')
  await expectValues(JOBS, [0])
  await release.exec('seq 25 | millrace job enqueue emails; millrace job enqueue emails 0 --delay 1d')
  await expectValues(JOBS, [25])
  const worker = release.exec(
    `millrace job worker emails --count 1 --run 'until [ -e /tmp/done ]; do sleep 1; done'`,
  )
  await expectValues(['millrace_jobs{state="running"}'], [1])
  await expectValues(JOBS, [25])
  await release.exec('millrace queue pause emails')
  await expectValues(JOBS, [1])
  await release.exec('touch /tmp/done')
  await worker
  await expectValues(JOBS, [0])
  await release.exec('millrace queue resume emails')
  await expectValues(JOBS, [24])
}

async function scaleConsumers(release: Release, expectValues: Expect): Promise<void> {
  await release.exec('millrace topic create orders --partitions 3')
  await expectValues(['count(count by (partition) (millrace_partition_high_watermark{topic="orders"}))'], [3])
  await expectValues([FIRST_CONSUMER], [0])
  const produce = 'for partition in 0 1 2; do seq 10 | millrace produce orders --partition $partition; done'
  await release.exec(produce)
  // The group has never committed, and has no members.
  await expectValues(LAG, [])
  await expectValues([FIRST_CONSUMER], [1])
  await release.exec('millrace consume orders --group billing --exit-at-end')
  await expectValues([...LAG, FIRST_CONSUMER], [0])
  await release.exec(produce)
  await expectValues(LAG, [30])
  // Expired offsets have the same effect.
  await release.exec('millrace group delete billing')
  await expectValues(LAG, [])
  await expectValues([FIRST_CONSUMER], [1])
  // The partitions without a commit count in full.
  await release.exec('millrace group reset-offsets billing --topic orders:0 --to end --execute')
  await expectValues(LAG, [40])
}

/** Kills each broker in turn, and so the leaders of the queue, the group and each partition. */
async function failOver(release: Release, prometheus: Prometheus, expectValues: Expect): Promise<void> {
  const startMs = Date.now()
  const expectTrueValues = () => Promise.all([expectValues(JOBS, [24]), expectValues(LAG, [40])])
  for (const ordinal of [0, 1, 2]) {
    await release.brokers[ordinal]!.stop('SIGKILL')
    await expectValues(firing('MillraceDown'), [1])
    await expectTrueValues()
    await release.startBrokers(ordinal)
    await expectValues(firing('MillraceDown'), [])
  }
  // Without a quorum, the values stay unknown for long enough that a scrape sees it.
  await Promise.all([1, 2].map((ordinal) => release.brokers[ordinal]!.stop('SIGKILL')))
  await expectValues([...JOBS, ...LAG], [])
  await release.startBrokers(1, 2)
  await expectTrueValues()
  for (const [queries, value] of [
    [JOBS, 24],
    [LAG, 40],
  ] as const)
    for (const query of queries)
      assert.deepEqual(new Set(await prometheus.history(query, startMs)), new Set([value, null]), query)
}

async function scaleBrokers(release: Release): Promise<void> {
  const podOf = () => find<Workload>(release.objects, 'StatefulSet').spec!.template
  const before = podOf()
  release.upgrade(await render({ ...VALUES, replicas: 4 }))
  assert.deepEqual(podOf(), before, 'scaling restarts no broker')
  await release.startBrokers(3)
  await eventually(
    'broker 4 has a replica',
    async () => /\d,4|4,\d/.test(await release.exec('millrace partition describe orders')),
    true,
  )
  await release.exec('millrace broker decommission 4 --wait 2m')
  release.upgrade(await render({ ...VALUES, decommissioned: [4] }))
  assert.equal(await release.brokers.pop()!.stop('SIGTERM'), 0)
  await release.exec('millrace cluster health --brokers 3 --wait 2m')
}

async function restore(node: SimulatedNode, old: Release): Promise<void> {
  const { restore, ...documented } = documentedValues('restore.yaml')
  const values = { ...VALUES, ...documented, backup: { ...VALUES.backup, repository: '/backups/second' } }
  const release = new Release(node, old.objects)
  release.upgrade(
    await render({ ...values, restore: { ...restore, repository: '/backups/first' } }, 'restored'),
  )
  await release.runJob()
  release.upgrade(await render(values, 'restored'))
  await Promise.all([release.runJob(), release.startBrokers(0, 1, 2)])
  assert.equal(await release.exec('millrace consume orders --exit-at-end | wc -l'), '60\n')
  const backup = release.start('Deployment')
  await backup.children[0]!.waitFor('stderr', /created backup/, TOOL_MS)
  await Promise.all([backup.stop('SIGKILL'), backup.stop('SIGKILL', 1), release.stop()])
}

/** Replaces the volume of a pod that runs two processes. */
async function replaceDisk(): Promise<boolean> {
  const directory = testDirectory()
  const release = new Release(new SimulatedNode(directory), await render({ config: { processes: 2 } }))
  await release.startBrokers(0, 1, 2)
  await release.exec('millrace topic create orders --partitions 6; seq 60 | millrace produce orders')
  const commands = commandsIn('kubernetes.md', 'Replace a disk')
  const [, , , claimName] = commands('delete pvc').split(' ')
  const ordinal = Number(commands('delete pod').at(-1))
  await release.brokers[ordinal]!.stop('SIGTERM')
  rmSync(join(directory, claimName!), { recursive: true })
  const pod = release.start('StatefulSet', ordinal)
  const inPod = (part: string) => release.exec(commands(part).replace('kubectl exec millrace-0 -- ', ''))
  await inPod('replace 3')
  await pod.children[0]!.waitFor('stderr', /broker replace 1003/, TOOL_MS)
  assert.deepEqual([await pod.passes('livenessProbe'), await pod.passes('readinessProbe')], [true, false])
  await inPod('replace 1003')
  await inPod('cluster health')
  await eventually(`${pod.name} is ready`, () => pod.passes('readinessProbe'), true)
  await release.brokers[1]!.stop('SIGKILL')
  assert.equal(await pod.exec('millrace consume orders --exit-at-end | wc -l'), '60\n')
  console.log('passed')
  return true
}

/** Returns the chart's alerts and the broker rules without their waiting times. */
function impatientRules(objects: readonly Manifest[]): RuleFile {
  const files = [objects, readManifests('autoscaling/broker-rules.yaml')]
  const groups = files.flatMap((one) => find<RuleFile>(one, 'PrometheusRule').spec!.groups)
  const hurry = ({ expr, ...rule }: { expr: string }) => ({
    ...rule,
    for: undefined,
    expr: expr.replace('+ 1800', ''),
  })
  return { groups: groups.map((group) => ({ ...group, rules: group.rules.map(hurry) })) }
}

async function step(name: string, work: () => Promise<unknown>): Promise<void> {
  console.log(`${new Date().toISOString()} ${name}`)
  await work()
}

async function main(): Promise<boolean> {
  const directory = testDirectory()
  const node = new SimulatedNode(directory)
  const release = new Release(node, [KEYS_SECRET, ...(await render(VALUES))])
  await step('install', () => install(release))
  const prometheus = new Prometheus(release.objects, directory)
  prometheus.discover(release.brokers)
  const server = await prometheus.start(impatientRules(release.objects))
  const expectValues: Expect = async (queries, values) => {
    for (const query of queries)
      await eventually<readonly number[]>(query, () => prometheus.values(query), values)
  }
  await step('scrape', async () => {
    await expectValues(['up{job="default/millrace"}', 'millrace_encryption_enabled'], [1, 1, 1])
    await expectValues(
      ['count(instance:millrace_cpu:ratio > 0 < 2)', 'count(instance:millrace_disk:ratio > 0 < 1)'],
      [3],
    )
  })
  await step('scale workers', () => scaleWorkers(release, expectValues))
  await step('scale consumers', () => scaleConsumers(release, expectValues))
  await step('fail over', () => failOver(release, prometheus, expectValues))
  await step('back up', async () => {
    await expectValues(firing('MillraceBackupMissing'), [1])
    const backup = release.start('Deployment')
    prometheus.discover([...release.brokers, backup])
    assert.equal(
      await backup.exec('ls /etc/millrace-auth /etc/millrace-tls | grep -v -e / -e ^$'),
      'backup-password\nca.crt\n',
    )
    await expectValues(['millrace_backup_last_timestamp_seconds > bool 0'], [1])
    await expectValues([...firing('MillraceBackupMissing'), ...firing('MillraceBackupOld')], [])
    assert.equal(await backup.stop('SIGTERM'), 0)
    await expectValues(firing('MillraceBackupOld'), [1])
    assert.equal(await backup.stop('SIGTERM', 1), 0)
    await expectValues(firing('MillraceBackupMissing'), [1])
    await expectValues(firing('MillraceDown'), [])
  })
  await server.kill('SIGKILL')
  await step('scale brokers', () => scaleBrokers(release))
  await release.stop()
  await step('restore', () => restore(node, release))
  await step('plain manifests', async () => {
    for (const ordinal of [0, 1, 2]) rmSync(join(directory, `data-millrace-${ordinal}`), { recursive: true })
    const plain = new Release(node, readManifests('kubernetes.yaml'))
    await plain.startBrokers(0, 1, 2)
    await plain.exec('millrace queue set emails; echo one | millrace produce orders')
    await plain.stop()
  })
  console.log('passed')
  return true
}

process.exit((await runInNamespace(process.argv[2] === 'replace-disk' ? replaceDisk : main)) ? 0 : 1)
