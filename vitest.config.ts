import { readdirSync, readFileSync } from 'node:fs'
import { defineConfig, type TestProjectInlineConfiguration } from 'vitest/config'
import { BaseSequencer, type TestSpecification } from 'vitest/node'
import { CHROMIUM_MISSING, CHROMIUM_PATH } from './test/support/browser/chromium.ts'
import { COMPILED_SOURCES } from './test/support/runtime/compiled-sources.ts'

/* The path and the suffix of a test file select its tier. See "Tests" in CONTRIBUTING.md. */

const ALL = '{src,sdk/javascript/src,scripts,bench,test}/**'
const UNMARKED = '!(*.slow|*.isolated|*.nightly).test.ts'
const FAST = [
  `{src,sdk/javascript/src,scripts,bench}/**/${UNMARKED}`,
  `test/{harness,support,integration/scenario,integration/wire}/**/${UNMARKED}`,
  'test/interop/kafkajs.test.ts',
]
const ISOLATED = `${ALL}/*.isolated.test.ts`
const BROWSER = 'test/console/*.test.ts'
const PROCESSES = 'test/process/**/*.test.ts'
const NIGHTLY = `${ALL}/*.nightly.test.ts`

/** The client tests that the nightly tier repeats on clusters. `npx vitest run PATH` runs them only on one broker. */
const ANY_TOPOLOGY = readdirSync(new URL('test/interop', import.meta.url))
  .filter((name) => name.endsWith('.test.ts'))
  .map((name) => `test/interop/${name}`)
  .filter((path) =>
    /startTopology|MultiAuthBroker/.test(readFileSync(new URL(path, import.meta.url), 'utf8')),
  )
const TOPOLOGIES = process.argv.includes('--project') ? ['three-brokers', 'two-processes'] : []

/** The scripted recovery tests. They write too little to start the write-ahead log, so they run again with it. */
const RECOVERY = [
  'recovery/{recovery,corruption-across-restarts,lost-files.slow}',
  'log/{idle-logs,index-rebuild,log-replica.slow,log-retention-and-lookup,log-start,preallocation,transaction-index}',
  'compaction/{compaction-faults.slow,compaction-resource-exhaustion,read-for-repair}',
  'erasure/erase-records',
  'directory/data-directory',
].map((name) => `src/storage/${name}.test.ts`)

// Precompiling all sources takes a few seconds, which is only worthwhile for a whole tier.
const isPrecompiled = process.argv.includes('--project') && !process.argv.includes('--coverage')
const isBrowserSkipped = CHROMIUM_PATH === undefined && process.env['MILLRACE_REQUIRE_CLIENTS'] !== '1'
if (isBrowserSkipped && process.argv.includes('slow*'))
  console.warn(`Skipping the web console tests. ${CHROMIUM_MISSING}.`)

const TAGS = [{ name: 'gate', description: 'The tests of an SDK that .ci/run also runs without --full.' }]

/** Lets V8 collect garbage less often. */
const LARGE_HEAP = ['--min-semi-space-size=32', '--max-semi-space-size=32', '--initial-old-space-size=600']

/**
 * Modules are stateless, so test files can share a process. Reloading them took 40 % of the time. Inlining is
 * off, because most tests end before it pays: the optimizing compiler took 20 % of the CPU time.
 */
const SHARED_PROCESS = { isolate: false, execArgv: [...LARGE_HEAP, '--no-turbo-inlining'] }

/** The folders whose tests take longest. They start first, so that no core is idle at the end of a run. */
const LONGEST =
  /\/test\/(process\/(chaos|crash\/(jobs|rolling|backup|group))|simulation|fuzz|scale|sdk|console|interop|integration\/authorization)\//

class LongestFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const rank = ({ moduleId }: TestSpecification): number => (LONGEST.test(moduleId) ? 0 : 1)
    return (await super.sort(files)).sort((a, b) => rank(a) - rank(b))
  }
}

function project(name: string, test: TestProjectInlineConfiguration['test']): TestProjectInlineConfiguration {
  const setupFiles = ['test/support/runtime/recent-time-zone-data.ts', test?.setupFiles ?? []].flat()
  return {
    plugins: isPrecompiled ? [COMPILED_SOURCES] : [],
    test: {
      name,
      testTimeout: 240_000,
      hookTimeout: 300_000,
      maxConcurrency: 12,
      tags: TAGS,
      ...test,
      setupFiles,
    },
  }
}

export default defineConfig({
  test: {
    globalSetup: ['test/support/runtime/global-setup.ts'],
    // More workers than cores, because many tests wait for other processes.
    maxWorkers: 3,
    sequence: { sequencer: LongestFirst },
    coverage: {
      include: ['{src,sdk/javascript/src}/**/*.ts'],
      exclude: ['**/generated/**', 'src/console/**'],
      reporter: ['text-summary', 'html', 'json'],
      reportsDirectory: 'dist/coverage',
      reportOnFailure: true,
    },
    projects: [
      project('fast', {
        include: FAST,
        testTimeout: 60_000,
        hookTimeout: 60_000,
        ...SHARED_PROCESS,
      }),
      project('slow', {
        include: [`${ALL}/*.test.ts`],
        exclude: [...FAST, ISOLATED, NIGHTLY, BROWSER, PROCESSES],
        ...SHARED_PROCESS,
      }),
      project('slow-wal', {
        include: RECOVERY,
        env: { MILLRACE_TEST_WAL: '1' },
        setupFiles: ['test/support/runtime/expect-wal-use.ts'],
        ...SHARED_PROCESS,
      }),
      // Playwright enables async hooks, which would slow down every later test in a shared process.
      project('slow-browser', {
        include: isBrowserSkipped ? [] : [BROWSER],
        exclude: [NIGHTLY],
        ...SHARED_PROCESS,
      }),
      project('slow-isolated', { include: [ISOLATED] }),
      // These tests keep brokers under load until they finish, so more of them at once only add work.
      project('slow-process', {
        include: [PROCESSES],
        exclude: [ISOLATED, NIGHTLY],
        maxWorkers: 2,
        sequence: { groupOrder: 1 },
      }),
      project('nightly', { include: [NIGHTLY], exclude: isBrowserSkipped ? [BROWSER] : [] }),
      ...TOPOLOGIES.map((topology) =>
        project(`nightly-${topology}`, { include: ANY_TOPOLOGY, env: { MILLRACE_TEST_TOPOLOGY: topology } }),
      ),
    ],
  },
})
