import type { Reporter, TestModule } from 'vitest/node'

const LISTED_COUNT = 20

/** Vitest reporter that prints the slowest files and the slowest tests of a run. */
export default class SlowestTestsReporter implements Reporter {
  onTestRunEnd(files: readonly TestModule[]): void {
    printSlowest(
      'files',
      files.map((file) => ({ name: file.relativeModuleId, ms: file.diagnostic().duration })),
    )
    printSlowest(
      'tests',
      files
        .flatMap((file) => [...file.children.allTests()])
        .map((test) => ({
          name: `${test.module.relativeModuleId} > ${test.name}`,
          ms: test.diagnostic()?.duration ?? 0,
        })),
    )
  }
}

function printSlowest(kind: string, items: readonly { name: string; ms: number }[]): void {
  console.log(`\nSlowest ${kind}:`)
  for (const { name, ms } of items.toSorted((a, b) => b.ms - a.ms).slice(0, LISTED_COUNT))
    console.log(`${(ms / 1000).toFixed(1).padStart(7)} s  ${name}`)
}
