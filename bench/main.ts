import { existsSync } from 'node:fs'
import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { dirname, join, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { packageRoot } from '../test/support/runtime/package-root.ts'
import { BASELINE_HEADINGS, type BaselineRow, compareWithBaseline, REGRESSION_PERCENT } from './baseline.ts'
import { collectHostInfo, measuredCommit } from './host-info.ts'
import { kafkajsLoad } from './load/kafkajs.ts'
import type { LoadGenerator } from './load/load-generator.ts'
import { rdkafkaPerformance } from './load/rdkafka-performance.ts'
import { holdMemory } from './memory-ballast.ts'
import { chartSvg } from './report/chart.ts'
import { comparedRows } from './report/comparison.ts'
import { benchmarkPage, chartFile, partsByHeading } from './report/markdown-report.ts'
import { countTargets } from './report/performance-targets.ts'
import { checkSameConditions, publishedFiles } from './report/published-page.ts'
import { COMPARISONS, PAGES, PUBLISHED_SUITES, suitesOf } from './report/published-rows.ts'
import type { SuiteResult } from './report/result.ts'
import { ResultStore } from './report/result-store.ts'
import { sectionCells, textTable } from './report/table.ts'
import { archiveSuite } from './suites/archive.ts'
import { celerySuite } from './suites/celery.ts'
import { cliRecordsSuite } from './suites/cli-records.ts'
import { clusterSuite } from './suites/cluster.ts'
import { codecsSuite } from './suites/compression.ts'
import { consumeSuite } from './suites/consume.ts'
import { consumerGroupsSuite } from './suites/consumer-groups.ts'
import { countersSuite } from './suites/counters.ts'
import { delayedSuite } from './suites/delayed-records.ts'
import { encryptionSuite } from './suites/encryption.ts'
import { erasureSuite } from './suites/erasure.ts'
import { everydayServicesSuite, everydaySuite } from './suites/everyday.ts'
import { firstRequestSuite } from './suites/first-request.ts'
import { groupsSuite } from './suites/groups.ts'
import { limitSuite } from './suites/hardware-ceiling.ts'
import { jobBacklogSuite, jobsSuite } from './suites/jobs.ts'
import { keyspaceSuite } from './suites/keyspace.ts'
import { keyspaceFailoverSuite } from './suites/keyspace-failover.ts'
import { latencySuite } from './suites/latency.ts'
import { linksSuite } from './suites/links.ts'
import { listsSuite } from './suites/lists.ts'
import { locksSuite } from './suites/locks.ts'
import { middlewareSuite } from './suites/middleware.ts'
import { outboxSuite } from './suites/outbox.ts'
import { produceSuite } from './suites/produce.ts'
import { quotasSuite } from './suites/quotas.ts'
import { rateLimitsSuite } from './suites/rate-limits.ts'
import { movesSuite } from './suites/reassignments.ts'
import { recordsSuite } from './suites/record-validation.ts'
import { recoverySuite } from './suites/recovery.ts'
import { redisCommandsSuite } from './suites/redis-commands.ts'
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
  everydaySuite,
  everydayServicesSuite,
  sizeSuite,
  firstRequestSuite,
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
  redisCommandsSuite,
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
  celerySuite,
  outboxSuite,
  serviceScalingSuite,
  jobBacklogSuite,
  listsSuite,
  cliRecordsSuite,
  clusterSuite,
  movesSuite,
  securitySuite,
  encryptionSuite,
]
const NAMES = SUITES.map(({ name }) => name)

/** The first requests need the default ports, and they and Celery need this build's routes, which a baseline may lack. */
const BASELINE_SUITES = PUBLISHED_SUITES.filter(
  (name) => name !== firstRequestSuite.name && name !== celerySuite.name,
)

const USAGE = `npm run bench -- [options]
  --publish        measure the rows of docs/benchmarks*.md, and rewrite those pages and their charts; resumes an
                   interrupted run of the same commit
  --restart        with --publish, discard the stored results of the chosen suites first
  --baseline DIR   measure those rows on this build and on the built working tree in DIR, and list regressions
  --only SUITES    run only these suites: ${NAMES.join(',')}
  --runs N         number of runs for each side (default: 5, or 3 with --publish and --baseline)
  --scale F        multiply the workloads; below 1, --publish writes its page beside the results (default: 1, or
                   0.4 with --baseline)
  --directory DIR  parent of the brokers' data directories (default: the system's temporary directory)
  --results DIR    directory for the results, one file per suite (default: in ~/.cache/millrace-bench)
  --hold-memory G  allocate G GiB during the run, so that a virtual machine reuses pages that it already has
  --without-kafka  do not measure Kafka
  --tables         print the stored results without measuring
  --page FILE      write a full report of the stored results to FILE, with our internal targets
`

const { values } = parseArgs({
  options: {
    publish: { type: 'boolean', default: false },
    restart: { type: 'boolean', default: false },
    baseline: { type: 'string' },
    only: { type: 'string' },
    runs: { type: 'string' },
    scale: { type: 'string' },
    directory: { type: 'string', default: tmpdir() },
    results: { type: 'string' },
    'hold-memory': { type: 'string', default: '0' },
    'without-kafka': { type: 'boolean', default: false },
    tables: { type: 'boolean', default: false },
    page: { type: 'string' },
    help: { type: 'boolean', default: false },
  },
})

async function main(): Promise<void> {
  const hasBaseline = values.baseline !== undefined
  const isPublishedOnly = values.publish || hasBaseline
  const usesKafka = chosenSuites(NAMES).some(({ isWithoutKafka }) => !isWithoutKafka)
  const isKafkaMeasured = usesKafka && !values['without-kafka'] && !values.tables && !hasBaseline
  const plan: Plan = {
    runs: Number(values.runs ?? (isPublishedOnly ? 3 : 5)),
    scale: Number(values.scale ?? (hasBaseline ? 0.4 : 1)),
    load: usesKafka ? await chooseLoad() : kafkajsLoad(),
    ours: millrace(),
    theirs: isKafkaMeasured ? await chooseKafka() : null,
    isPublishedOnly,
    hasReferences: !hasBaseline,
    directory: await mkdtemp(join(values.directory, 'millrace-bench-')),
    log: console.error,
  }
  const held = await holdMemory(Number(values['hold-memory']))
  try {
    if (hasBaseline) await findRegressions(plan, resolve(values.baseline!))
    else await (values.publish ? publish(plan, usesKafka) : report(plan))
  } finally {
    await held.end()
    await rm(plan.directory, { recursive: true, force: true })
  }
}

async function report(plan: Plan): Promise<void> {
  const store = new ResultStore(values.results ?? join(benchCache, plan.scale < 1 ? 'trials' : 'results'))
  if (!values.tables) await measure(plan, chosenSuites(NAMES), store)
  const results = await store.load(NAMES)
  if (values.tables) for (const result of results) printTables(result)
  const { all, met, unknown } = countTargets(results)
  console.log(`the stored results meet ${met} of ${all} internal targets; ${unknown} could not be measured`)
  if (values.page !== undefined) await writePage(values.page, results)
}

/** Measures the published suites that have no stored result yet, and then writes the page and its charts. */
async function publish(plan: Plan, usesKafka: boolean): Promise<void> {
  const isTrial = plan.scale < 1
  const { commit, isModified } = await measuredCommit()
  if (!isTrial && (commit === null || isModified))
    throw new Error('published results must belong to a commit: commit your changes first')
  if (!isTrial && usesKafka && (plan.theirs === null || plan.load.name !== 'rdkafka_performance'))
    throw new Error('published results need Kafka and rdkafka_performance')
  const directory = values.results ?? join(benchCache, `${isTrial ? 'trial' : 'published'}-${commit}`)
  const store = new ResultStore(directory)
  const suites = chosenSuites(PUBLISHED_SUITES)
  if (values.restart) await store.delete(suites.map(({ name }) => name))
  const stored = await store.load(PUBLISHED_SUITES)
  checkSameConditions({ ...plan, facts: await collectHostInfo(plan.load.name, plan.directory) }, stored)
  await measure(
    plan,
    suites.filter(({ name }) => !stored.some(({ suite }) => suite === name)),
    store,
  )
  for (const page of PAGES) {
    const names = suitesOf(page.comparisons)
    const results = await store.load(names)
    if (results.length === 0) continue
    const isSubset = values.only !== undefined && results.length < names.length
    const target = isTrial || isSubset ? directory : join(packageRoot, 'docs')
    await mkdir(join(target, 'images'), { recursive: true })
    for (const [path, text] of publishedFiles(page, results)) await writeFile(join(target, path), text)
    console.log(`wrote ${join(target, page.file)} from ${results.length} of ${names.length} suites`)
  }
}

async function findRegressions(plan: Plan, root: string): Promise<void> {
  const rows: BaselineRow[] = []
  const print = (shown: readonly BaselineRow[]): void =>
    console.log(`\n${textTable([BASELINE_HEADINGS, ...shown.map(({ cells }) => cells)])}\n`)
  await forEachSuite(chosenSuites(BASELINE_SUITES), async (suite) => {
    const measured = await compareWithBaseline(plan, suite, millrace('baseline', root))
    rows.push(...measured)
    print(measured)
  })
  const regressions = rows.filter(({ isRegression }) => isRegression)
  console.log(
    `${regressions.length} of ${rows.length} rows are more than ${REGRESSION_PERCENT} % worse than in ${root}`,
  )
  if (regressions.length > 0) print(regressions)
}

function chosenSuites(defaults: readonly string[]): Suite[] {
  return (values.only?.split(',') ?? defaults).map((name) => {
    const suite = SUITES.find((candidate) => candidate.name === name)
    if (suite === undefined) throw new Error(`unknown suite ${name}: expected one of ${NAMES.join(', ')}`)
    return suite
  })
}

/** Runs the suites in sequence. A failed suite is reported and does not stop the others. */
async function forEachSuite(suites: readonly Suite[], work: (suite: Suite) => Promise<void>): Promise<void> {
  for (const suite of suites)
    await work(suite).catch((error: unknown) => {
      process.exitCode = 1
      console.error(`${suite.name} failed: ${error instanceof Error ? error.stack : String(error)}`)
    })
}

async function measure(plan: Plan, suites: readonly Suite[], store: ResultStore): Promise<void> {
  const facts = await collectHostInfo(plan.load.name, plan.directory)
  await forEachSuite(suites, async ({ name, title, run }) => {
    const startMs = performance.now()
    const { sections, curves = [] } = await run(plan)
    const result: SuiteResult = {
      suite: name,
      title,
      command: ['npm run bench --', ...process.argv.slice(2)].join(' '),
      date: new Date().toISOString().slice(0, 10),
      runs: plan.runs,
      scale: plan.scale,
      seconds: (performance.now() - startMs) / 1000,
      facts,
      sections,
      curves,
    }
    printTables(result)
    // An incomplete result is not stored, so that the next run repeats its suite.
    if (values.publish) for (const comparison of COMPARISONS) comparedRows(comparison, [result])
    await store.save(result)
  })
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
  for (const section of result.sections) {
    const rows = section.rows.filter(
      ({ ours, skipReasons }) => !values.publish || ours.some(Number.isFinite) || skipReasons !== undefined,
    )
    if (rows.length > 0) console.log(`\n${section.title}\n${textTable(sectionCells({ ...section, rows }))}`)
  }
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
else await main()
