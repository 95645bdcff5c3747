import { readdirSync, readFileSync } from 'node:fs'
import { defineConfig } from 'vitest/config'
import { BaseSequencer, type TestSpecification } from 'vitest/node'
import { COMPILED_SOURCES } from './test/support/runtime/compiled-sources.ts'

/**
 * Tests that need their own process. They inspect its open files, memory, timers or event loop, or they
 * import another test file to run it with different defaults.
 */
const ISOLATED = [
  'src/base/system-timers.test.ts',
  'src/broker/net/data-events.test.ts',
  'src/broker/net/encrypted.test.ts',
  'src/broker/net/kafka-listener.test.ts',
  'src/broker/net/file-region-sender.test.ts',
  'src/gateway/http/profile-routes.test.ts',
  'src/protocol/frame-splitter.test.ts',
  'src/protocol/records-validation.test.ts',
  'src/storage/producers/pending-producer-snapshot.test.ts',
  'test/integration/embedded/embedded.test.ts',
  'test/fuzz/smoke.test.ts',
  'test/process/hostile/hostile.test.ts',
  'test/scale/timers.test.ts',
]

/** Short runs of the harnesses that kill real processes: `npm run test:slices`. */
const SLICES = [
  'test/process/chaos/chaos.test.ts',
  'test/process/crash/counters/counters.test.ts',
  'test/process/crash/drain/drain.test.ts',
  'test/process/crash/backup-restore/backup-restore.test.ts',
  'test/process/crash/exactly-once/exactly-once.test.ts',
  'test/process/crash/limits/limits.test.ts',
  'test/process/crash/rolling/rolling.test.ts',
  'test/process/crash/service/word-count.test.ts',
]

/** Path prefixes of the slowest tests. */
const LONG = [
  'test/process/crash/',
  'test/simulation/storage/trials/',
  'test/interop/',
  'test/process/chaos/',
  'test/simulation/cluster/',
  'test/integration/wire/',
  'test/integration/authorization/',
  'test/simulation/effects/',
  'test/simulation/webhooks/',
  'src/storage/compaction/compaction-faults.',
  'src/storage/recovery/fault-sweep.',
  'src/extensions/scheduler/state/fire-times.',
  'src/extensions/counters/state/decision-size.',
  'src/sdk/consumer/consumer.',
  'src/cli/cluster/lost-brokers.',
  'test/integration/broker/corruption-repair.',
  'test/integration/embedded/',
]

/** The tests under src/ that start neither a whole broker nor another process, except the slowest. */
const UNIT = readdirSync(new URL('src', import.meta.url), { recursive: true })
  .map((name) => `src/${name}`)
  .filter(
    (path) => path.endsWith('.test.ts') && ![...ISOLATED, ...LONG].some((start) => path.startsWith(start)),
  )
  .filter(
    (path) =>
      !/support\/(brokers\/|runtime\/child)/.test(readFileSync(new URL(path, import.meta.url), 'utf8')),
  )

/** Starts the slowest tests first, so that no core is idle at the end of a run. */
class LongestFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const isLong = ({ moduleId }: TestSpecification): boolean =>
      LONG.some((start) => moduleId.startsWith(`${this.ctx.config.root}/${start}`))
    const sorted = await super.sort(files)
    const alone = sorted.filter(({ project }) => project.name === 'alone')
    const shared = sorted.filter((file) => !alone.includes(file))
    return [...alone, ...shared.filter(isLong), ...shared.filter((file) => !isLong(file))]
  }
}

export default defineConfig({
  // Precompiling all sources takes a few seconds, which is only worthwhile for a full run.
  plugins:
    process.argv.includes('--project') && !process.argv.includes('--coverage') ? [COMPILED_SOURCES] : [],
  test: {
    testTimeout: 60_000,
    hookTimeout: 60_000,
    globalSetup: ['test/support/runtime/clean-root.ts'],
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
          include: ['{src,scripts,bench,test}/**/*.test.ts'],
          exclude: [...UNIT, ...ISOLATED, ...SLICES],
          // Modules are stateless, so test files can share them. Reloading them took 40 % of the time.
          isolate: false,
        },
      },
      { extends: true, test: { name: 'unit', include: UNIT, isolate: false } },
      { extends: true, test: { name: 'alone', include: ISOLATED } },
      { extends: true, test: { name: 'slices', include: SLICES } },
    ],
  },
})
