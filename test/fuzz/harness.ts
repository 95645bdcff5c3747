import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { defineHarness } from '../harness/define-harness.ts'
import { decimal, flag, integer, text } from '../harness/options.ts'
import { clockSeed } from '../harness/seeds.ts'
import { runCampaign } from './campaign.ts'
import { startCoverage } from './coverage.ts'

export const harness = defineHarness({
  options: {
    minutes: decimal('the duration', 1),
    seed: clockSeed,
    keep: text('the directory for failing inputs', join(tmpdir(), 'millrace-fuzz')),
    target: text('run only this target'),
    iteration: integer('with --target and --seed: run only this iteration'),
    untimed: flag('do not report slowness or memory growth (for shared machines)'),
    coverage: flag('count the blocks of src/ that were run (slower)'),
    outcomes: flag('print every outcome with its count'),
  },
  async run({ seed, iteration = null, ...options }) {
    const endMs = performance.now() + options.minutes * 60_000
    console.log(`seed ${seed}, findings go to ${options.keep}`)
    const coverage = options.coverage ? await startCoverage() : null
    const report = await runCampaign({
      seed,
      isDone: () => performance.now() >= endMs,
      findingsDirectory: options.keep,
      log: console.log,
      isTimed: !options.untimed,
      ...(options.target === undefined ? {} : { only: { target: options.target, iteration } }),
    })
    if (options.outcomes)
      for (const [outcome, count] of [...report.outcomes].sort()) console.log(`${count}\t${outcome}`)
    console.log(
      `${report.executions} executions with ${report.outcomes.size} outcomes; at most ` +
        `${Math.round(report.residentBytesMax / 1048576)} MiB resident, event loop delay at most ` +
        `${Math.round(report.delayMsMax)} ms`,
    )
    if (coverage !== null) for (const line of await coverage()) console.log(line)
    for (const { target, iteration: at, error } of report.findings)
      console.log(`${target} --iteration ${at}: ${error.split('\n')[0]}`)
    console.log(report.findings.length === 0 ? 'no findings' : `${report.findings.length} findings`)
    return report.findings.length === 0
  },
})
