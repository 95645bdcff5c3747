import { readdirSync, readFileSync } from 'node:fs'
import { defineConfig } from 'vitest/config'
import { BaseSequencer, type TestSpecification } from 'vitest/node'
import { CHROMIUM_MISSING, CHROMIUM_PATH } from './test/support/browser/chromium.ts'
import { COMPILED_SOURCES } from './test/support/runtime/compiled-sources.ts'

/**
 * Tests that need their own process. They inspect its open files, memory, timers or event loop, or they
 * import another test file to run it with different defaults.
 */
const ISOLATED = [
  'src/base/high-churn-set.test.ts',
  'src/base/system-timers.test.ts',
  'src/broker/net/connection-data-events.test.ts',
  'src/broker/net/connection-over-tls.test.ts',
  'src/broker/net/kafka-listener.test.ts',
  'src/broker/net/file-region-sender.test.ts',
  'src/gateway/http/profile-routes.test.ts',
  'src/protocol/frame-splitter.test.ts',
  'src/protocol/records-validation.test.ts',
  'src/storage/producers/pending-producer-snapshot.test.ts',
  'test/integration/embedded/embedded.test.ts',
  'test/scale/timers.test.ts',
]

/**
 * The tests of `npm run test:slow`, longest first: runs of the harnesses, exhaustive sweeps, and clients that
 * need a Java compiler. CI runs them, but `npm test` does not.
 */
const SLOW = [
  'test/simulation/storage/trials/trials.test.ts',
  'test/process/crash/backup-restore/backup-restore.test.ts',
  'test/process/crash/limits/limits.test.ts',
  'test/integration/authorization/endpoints/kafka-parity.test.ts',
  'test/integration/authorization/endpoints/matrix.test.ts',
  'test/process/crash/service/word-count.test.ts',
  'test/process/chaos/chaos.test.ts',
  'test/interop/generated-clients.test.ts',
  'test/process/crash/exactly-once/exactly-once.test.ts',
  'src/storage/compaction/compaction-faults.test.ts',
  'test/process/crash/counters/counters.test.ts',
  'test/process/crash/rolling/rolling.test.ts',
  'src/storage/recovery/fault-sweep.test.ts',
  'test/fuzz/smoke.test.ts',
  'test/process/crash/drain/drain.test.ts',
  'test/interop/client-library-security.test.ts',
  'test/process/chaos/full-disks.test.ts',
  'test/process/crash/kill.test.ts',
  'test/simulation/cluster/simulate.test.ts',
  'test/simulation/webhooks/deliveries.test.ts',
  'test/simulation/effects/effects.test.ts',
  'test/simulation/raft/raft.test.ts',
  'test/simulation/raft/heartbeats/heartbeats.test.ts',
  'test/simulation/schedules/cron-oracle.test.ts',
  'test/process/hostile/hostile.test.ts',
]

/**
 * Path prefixes of the tests that start first, in this order, so that no core is idle at the end of a run.
 */
const LONG = [
  ...SLOW,
  'test/sdk/',
  'test/integration/embedded/',
  'test/interop/',
  'src/extensions/scheduler/state/fire-times.',
  'src/extensions/counters/state/decision-size.',
  'src/kafka-client/retries/consumer.',
  'src/cli/cluster/lost-brokers.',
  'test/integration/',
]

/** The tests under src/ that use neither a whole broker, another process nor random inputs. */
const UNIT = readdirSync(new URL('src', import.meta.url), { recursive: true })
  .map((name) => `src/${name}`)
  .filter(
    (path) => path.endsWith('.test.ts') && ![...ISOLATED, ...LONG].some((start) => path.startsWith(start)),
  )
  .filter(
    (path) =>
      !/support\/(brokers\/|runtime\/child|fixtures\/(delay-topic|webhook)-fixture|data\/(seeded-fast-check|seeded-random|random-bits))/.test(
        readFileSync(new URL(path, import.meta.url), 'utf8'),
      ),
  )

/** The tests of `npm run test:sdk`, which install the Python and Java SDKs with pip and Maven. */
const SDK = ['test/sdk/python.test.ts', 'test/sdk/java.test.ts']

/** The tests of the web console, which need Chromium. */
const BROWSER = ['test/console/*.test.ts']
const isBrowserSkipped = CHROMIUM_PATH === undefined && process.env['MILLRACE_REQUIRE_CLIENTS'] !== '1'
if (isBrowserSkipped && process.argv.includes('browser'))
  console.warn(`Skipping the web console tests. ${CHROMIUM_MISSING}.`)

/** Lets V8 collect garbage less often. */
const LARGE_HEAP = ['--min-semi-space-size=32', '--max-semi-space-size=32', '--initial-old-space-size=600']

/**
 * Modules are stateless, so test files can share a process. Reloading them took 40 % of the time. Inlining is
 * off, because most tests end before it pays: the optimizing compiler took 20 % of the CPU time.
 */
const SHARED_PROCESS = { isolate: false, execArgv: [...LARGE_HEAP, '--no-turbo-inlining'] }

class LongestFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const rank = ({ moduleId, project }: TestSpecification): number =>
      project.name === 'alone'
        ? -1
        : [...LONG, ''].findIndex((start) => moduleId.startsWith(`${this.ctx.config.root}/${start}`))
    return (await super.sort(files)).sort((a, b) => rank(a) - rank(b))
  }
}

export default defineConfig({
  // Precompiling all sources takes a few seconds, which is only worthwhile for a full run.
  plugins:
    process.argv.includes('--project') && !process.argv.includes('--coverage') ? [COMPILED_SOURCES] : [],
  test: {
    testTimeout: 60_000,
    hookTimeout: 60_000,
    globalSetup: ['test/support/runtime/stray-files-check.ts'],
    pool: 'forks',
    // More workers than cores, because many tests wait for other processes.
    maxWorkers: 3,
    sequence: { sequencer: LongestFirst },
    coverage: {
      include: ['src/**/*.ts'],
      exclude: ['**/generated/**'],
      reporter: ['text-summary', 'html'],
      reportsDirectory: 'dist/coverage',
      reportOnFailure: true,
    },
    projects: [
      {
        extends: true,
        test: {
          name: 'shared',
          include: ['{src,sdk/javascript/src,scripts,bench,test}/**/*.test.ts'],
          exclude: [...UNIT, ...ISOLATED, ...SLOW, ...SDK, ...BROWSER],
          ...SHARED_PROCESS,
        },
      },
      { extends: true, test: { name: 'unit', include: UNIT, ...SHARED_PROCESS } },
      { extends: true, test: { name: 'alone', include: ISOLATED } },
      {
        extends: true,
        test: {
          name: 'browser',
          include: isBrowserSkipped ? [] : BROWSER,
          testTimeout: 180_000,
          ...SHARED_PROCESS,
        },
      },
      {
        extends: true,
        test: { name: 'sdk', include: SDK, maxConcurrency: 12, testTimeout: 120_000, hookTimeout: 300_000 },
      },
      { extends: true, test: { name: 'slow', include: SLOW, testTimeout: 240_000, execArgv: LARGE_HEAP } },
    ],
  },
})
