import { existsSync } from 'node:fs'
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { parseArgs } from 'node:util'
import { packageRoot } from '../test/support/runtime/package-root.ts'
import { collectHostInfo } from './host-info.ts'
import { kafkajsLoad } from './load/kafkajs.ts'
import type { LoadGenerator } from './load/load-generator.ts'
import { rdkafkaPerformance } from './load/rdkafka-performance.ts'
import { holdMemory } from './memory-ballast.ts'
import { chartSvg } from './report/chart.ts'
import { COMPARISONS, comparisonSvg, withComparisonTable } from './report/comparison.ts'
import { benchmarkPage, chartFile, partsByHeading } from './report/markdown-report.ts'
import { countTargets } from './report/performance-targets.ts'
import type { SuiteResult } from './report/result.ts'
import { ResultStore } from './report/result-store.ts'
import { sectionCells, textTable } from './report/table.ts'
import { archiveSuite } from './suites/archive.ts'
import { clusterSuite } from './suites/cluster.ts'
import { codecsSuite } from './suites/compression.ts'
import { consumeSuite } from './suites/consume.ts'
import { consumerGroupsSuite } from './suites/consumer-groups.ts'
import { countersSuite } from './suites/counters.ts'
import { delayedSuite } from './suites/delayed-records.ts'
import { encryptionSuite } from './suites/encryption.ts'
import { erasureSuite } from './suites/erasure.ts'
import { groupsSuite } from './suites/groups.ts'
import { limitSuite } from './suites/hardware-ceiling.ts'
import { jobBacklogSuite, jobsSuite } from './suites/jobs.ts'
import { keyspaceSuite } from './suites/keyspace.ts'
import { keyspaceFailoverSuite } from './suites/keyspace-failover.ts'
import { latencySuite } from './suites/latency.ts'
import { linksSuite } from './suites/links.ts'
import { locksSuite } from './suites/locks.ts'
import { middlewareSuite } from './suites/middleware.ts'
import { produceSuite } from './suites/produce.ts'
import { quotasSuite } from './suites/quotas.ts'
import { rateLimitsSuite } from './suites/rate-limits.ts'
import { movesSuite } from './suites/reassignments.ts'
import { recordsSuite } from './suites/record-validation.ts'
import { recoverySuite } from './suites/recovery.ts'
import { regionsSuite } from './suites/regions.ts'
import { schedulesSuite } from './suites/schedules.ts'
import { securitySuite } from './suites/security.ts'
import { serviceScalingSuite } from './suites/service-scaling.ts'
import { shareGroupsSuite } from './suites/share-groups.ts'
import { smallRequestsSuite } from './suites/small-requests.ts'
import { standbySuite } from './suites/standby.ts'
import { sizeSuite } from './suites/startup-and-memory.ts'
import { servicesSuite } from './suites/state-machine-throughput.ts'
import type { Plan, Suite } from './suites/suite.ts'
import { flatSuite } from './suites/throughput-scaling.ts'
import { webhookTenantsSuite } from './suites/webhook-tenants.ts'
import { webhooksSuite } from './suites/webhooks.ts'
import type { Contender } from './systems/broker-under-test.ts'
import { benchCache, kafka, prepareKafka } from './systems/kafka.ts'
import { prepareRdkafkaPerformance } from './systems/librdkafka.ts'
import { millrace } from './systems/millrace.ts'

const SUITES: readonly Suite[] = [
  produceSuite,
  consumeSuite,
  latencySuite,
  sizeSuite,
  flatSuite,
  recoverySuite,
  standbySuite,
  archiveSuite,
  erasureSuite,
  groupsSuite,
  consumerGroupsSuite,
  shareGroupsSuite,
  limitSuite,
  smallRequestsSuite,
  codecsSuite,
  recordsSuite,
  servicesSuite,
  rateLimitsSuite,
  countersSuite,
  keyspaceSuite,
  keyspaceFailoverSuite,
  linksSuite,
  regionsSuite,
  locksSuite,
  middlewareSuite,
  quotasSuite,
  delayedSuite,
  webhooksSuite,
  webhookTenantsSuite,
  schedulesSuite,
  jobsSuite,
  serviceScalingSuite,
  jobBacklogSuite,
  clusterSuite,
  movesSuite,
  securitySuite,
  encryptionSuite,
]
const NAMES = SUITES.map(({ name }) => name)

const USAGE = `npm run bench -- [options]
  --only SUITES    run only these suites: ${NAMES.join(',')} (default: all)
  --runs N         number of runs for each broker (default: 5)
  --scale F        below 1, run a shorter smoke test whose figures are not meaningful (default: 1)
  --directory DIR  parent of the brokers' data directories (default: the system's temporary directory)
  --results DIR    directory for the results, one file per suite (default: ~/.cache/millrace-bench/results)
  --hold-memory G  allocate G GiB during the run, so that a virtual machine reuses pages that it already has
  --without-kafka  measure only Millrace
  --tables         print the stored results without measuring
  --write          update the Kafka comparison tables and charts in docs/benchmarks.md from the stored results
  --page FILE      write a full report of the stored results to FILE, with our internal targets
`

const { values } = parseArgs({
  options: {
    only: { type: 'string', default: NAMES.join(',') },
    runs: { type: 'string', default: '5' },
    scale: { type: 'string', default: '1' },
    directory: { type: 'string', default: tmpdir() },
    results: { type: 'string' },
    'hold-memory': { type: 'string', default: '0' },
    'without-kafka': { type: 'boolean', default: false },
    tables: { type: 'boolean', default: false },
    write: { type: 'boolean', default: false },
    page: { type: 'string' },
    help: { type: 'boolean', default: false },
  },
})

async function main(args: readonly string[]): Promise<void> {
  const scale = Number(values.scale)
  const store = new ResultStore(values.results ?? join(benchCache, scale < 1 ? 'trials' : 'results'))
  if (!values.tables) await measure(store, chosenSuites(), scale, args)
  const results = await store.load(NAMES)
  if (values.tables) for (const result of results) printTables(result)
  const { all, met, unknown } = countTargets(results)
  console.log(`the stored results meet ${met} of ${all} internal targets; ${unknown} could not be measured`)
  if (values.page !== undefined) await writePage(values.page, results)
  if (values.write) await updateDocs(results)
}

async function updateDocs(results: readonly SuiteResult[]): Promise<void> {
  if (results.some((result) => result.scale < 1))
    throw new Error('results measured with --scale below 1 cannot be published: use --page FILE')
  const path = join(packageRoot, 'docs/benchmarks.md')
  let page = await readFile(path, 'utf8')
  for (const comparison of COMPARISONS) page = withComparisonTable(page, comparison, results)
  await writeFile(path, page)
  for (const comparison of COMPARISONS)
    await writeFile(
      join(packageRoot, `docs/images/${comparison.name}.svg`),
      comparisonSvg(comparison, results),
    )
}

function chosenSuites(): Suite[] {
  return values.only.split(',').map((name) => {
    const suite = SUITES.find((candidate) => candidate.name === name)
    if (suite === undefined) throw new Error(`unknown suite ${name}: expected one of ${NAMES.join(', ')}`)
    return suite
  })
}

/** Runs the suites in sequence. A failed suite is reported and does not stop the others. */
async function measure(
  store: ResultStore,
  suites: readonly Suite[],
  scale: number,
  args: readonly string[],
): Promise<void> {
  const load = await chooseLoad()
  const kafkaContender = values['without-kafka'] ? null : await chooseKafka()
  const directory = await mkdtemp(join(values.directory, 'millrace-bench-'))
  const plan: Plan = {
    runs: Number(values.runs),
    scale,
    load,
    ours: millrace(),
    kafka: kafkaContender,
    directory,
    log: console.error,
  }
  const held = await holdMemory(Number(values['hold-memory']))
  try {
    const facts = await collectHostInfo(load.name, directory)
    for (const { name, title, run } of suites) {
      const startMs = performance.now()
      try {
        const { sections, curves = [] } = await run(plan)
        const result: SuiteResult = {
          suite: name,
          title,
          command: ['npm run bench --', ...args].join(' '),
          date: new Date().toISOString().slice(0, 10),
          runs: plan.runs,
          scale,
          seconds: (performance.now() - startMs) / 1000,
          facts,
          sections,
          curves,
        }
        await store.save(result)
        printTables(result)
      } catch (error) {
        process.exitCode = 1
        console.error(`${name} failed: ${error instanceof Error ? error.stack : String(error)}`)
      }
    }
  } finally {
    await held.end()
    await rm(directory, { recursive: true, force: true })
  }
}

async function chooseLoad(): Promise<LoadGenerator> {
  const prepared = await prepareRdkafkaPerformance()
  if ('program' in prepared) return rdkafkaPerformance(prepared.program)
  console.error(`falling back to kafkajs, which cannot saturate the brokers: ${prepared.missing}`)
  return kafkajsLoad()
}

async function chooseKafka(): Promise<Contender | null> {
  const missing = await prepareKafka()
  if (missing === null) return kafka()
  console.error(`skipping Kafka: ${missing}`)
  return null
}

function printTables(result: SuiteResult): void {
  console.log(`\n${result.title}, ${result.runs} runs, ${Math.round(result.seconds)} s`)
  for (const section of result.sections)
    console.log(`\n${section.title}\n${textTable(sectionCells(section))}`)
  console.log('')
}

async function writePage(page: string, results: readonly SuiteResult[]): Promise<void> {
  const explanations = join(packageRoot, 'bench/where-the-time-goes.md')
  const parts = existsSync(explanations) ? partsByHeading(await readFile(explanations, 'utf8')) : new Map()
  for (const curve of results.flatMap(({ curves }) => curves))
    await writeFile(join(dirname(page), chartFile(curve)), chartSvg(curve))
  await writeFile(page, benchmarkPage(results, parts))
}

if (values.help) console.log(USAGE)
else await main(process.argv.slice(2))
