import { defineConfig } from 'vitest/config'
import { BaseSequencer, type TestSpecification } from 'vitest/node'
import { COMPILED_SOURCES } from './test/support/compiled-sources.ts'

/**
 * The tests that look at their whole process: its open files, memory, timers and event loop. With them are two that run the tests of other files once
 * more, under other defaults: where modules are shared, those that had run before were left out.
 */
const OF_A_PROCESS = [
  'src/base/system-timers.test.ts',
  'src/broker/net/data-events.test.ts',
  'src/broker/net/encrypted.test.ts',
  'src/broker/net/listener.test.ts',
  'src/broker/net/sendfile.test.ts',
  'src/gateway/http/profile-routes.test.ts',
  'src/protocol/frame-splitter.test.ts',
  'src/protocol/records-check.test.ts',
  'src/storage/producers/taken-producers.test.ts',
  'test/embedded/embedded.test.ts',
  'test/fuzz/slice.test.ts',
  'test/hostile/hostile.test.ts',
  'test/scale/moments.test.ts',
]

/** Some rounds of the long runs, in which real processes are killed by the real clock: `npm run test:slices`, which `.ci/run` calls. */
const SLICES = [
  'test/chaos/chaos.test.ts',
  'test/crash/counters/counters.test.ts',
  'test/crash/drained/drained.test.ts',
  'test/crash/drill/drill.test.ts',
  'test/crash/exactly-once/copies.test.ts',
  'test/crash/limits/limits.test.ts',
  'test/crash/rolling/rolling.test.ts',
  'test/crash/system/system.test.ts',
]

/** The longest tests, by how their paths begin. */
const LONG = [
  'test/crash/',
  'test/faults/trials/',
  'test/interop/',
  'test/chaos/',
  'test/sim/',
  'test/wire/',
  'test/authorization/',
  'test/effects/',
  'test/deliveries/',
  'src/storage/compaction/compaction-faults.',
  'src/storage/recovery/fault-sweep.',
  'src/extensions/scheduler/fire-times.',
  'src/extensions/counters/decision-size.',
  'src/consumer/consumer.',
  'bin/commands/lost-brokers.',
  'test/broker/healing.',
  'test/embedded/',
]

/** Begins the longest tests first, so that no core has to wait for one of them at the end. */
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
  // Compiling all sources takes some seconds, which pays where all tests run.
  plugins: process.argv.includes('--project') ? [COMPILED_SOURCES] : [],
  test: {
    testTimeout: 60_000,
    hookTimeout: 60_000,
    globalSetup: ['test/support/clean-root.ts'],
    pool: 'forks',
    // More than two cores have: many tests wait for other programs.
    maxWorkers: 3,
    sequence: { sequencer: LongestFirst },
    projects: [
      {
        extends: true,
        test: {
          name: 'shared',
          include: ['{src,scripts,bench,bin,test}/**/*.test.ts'],
          exclude: [...OF_A_PROCESS, ...SLICES],
          // Modules keep no state, so files can share them: loading all of them for each file took two fifths of the time.
          isolate: false,
        },
      },
      { extends: true, test: { name: 'alone', include: OF_A_PROCESS } },
      { extends: true, test: { name: 'slices', include: SLICES } },
    ],
  },
})
