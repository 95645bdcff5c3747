import { runJson } from '../../test/support/runtime/child-process.ts'
import { freePorts } from '../../test/support/runtime/free-ports.ts'
import { builtFile } from '../../test/support/runtime/package-root.ts'
import type { CronOutcome, CronTask } from '../load/cron-main.ts'
import type { ArrivalsOutcome } from '../load/delivery-lateness-tracker.ts'
import type { SchedulesTask } from '../load/schedules-main.ts'
import type { Row, Section } from '../report/result.ts'
import { type InstallResult, installPackages } from '../systems/npm-packages.ts'
import { RunningPeer } from '../systems/running-broker.ts'
import { Samples } from './measurement-collector.ts'
import type { Plan, Suite, SuiteOutput } from './suite.ts'

const RUNS_MAX = 3
const SECONDS = 10
const TOPIC = 'runs'
/** All schedules of a workload fire together, once per second. */
const WORKLOADS = [
  { what: 'few', schedules: 100, atLeast: null },
  { what: 'many', schedules: 20_000, atLeast: 10_000 },
] as const
const EACH_SECOND = ['* * * * * *', '@every 1s']
/** Setup time before the first run: `LEAD_MS` for startup, plus `PUT_MS` per schedule. */
const LEAD_MS = 3_000
const PUT_MS = 0.5
const TIMEOUT_MS = 300_000

const LIBRARIES = { croner: '11.2.0', 'cron-parser': '5.10.7' }
const ZONE = 'Europe/Berlin'
const PATTERNS = ['*/5 * * * *', '0 9 * * MON-FRI', '30 4 1,15 * *']
const IMPOSSIBLE = '0 0 30 2 *'
const CRON_SECONDS = 1

/** Measures scheduler lateness and throughput, and the speed of cron evaluation. */
export const schedulesSuite: Suite = { name: 'schedules', title: 'Schedules', run: runSchedules }

async function runSchedules(plan: Plan): Promise<SuiteOutput> {
  const samples = new Samples()
  const libraries = await installPackages('cron', LIBRARIES)
  const notes = 'missing' in libraries ? [`Not measured here: ${libraries.missing}.`] : []
  if ('missing' in libraries) plan.log(`schedules: skipping the comparison: ${libraries.missing}`)
  for (let run = 0; run < Math.min(plan.runs, RUNS_MAX); run++) {
    for (const { what, schedules } of WORKLOADS) await measureRuns(plan, samples, what, schedules)
    await measurePatterns(plan, samples, libraries)
    plan.log(`  schedules: run ${run + 1}: ${Math.round(samples.of('ours', 'many').at(-1)!)} runs/s`)
  }
  return {
    sections: [
      runsSection(samples),
      patternsSection(samples, 'croner', notes),
      patternsSection(samples, 'cron-parser', notes),
    ],
  }
}

async function measureRuns(plan: Plan, samples: Samples, what: string, fullCount: number): Promise<void> {
  const schedules = Math.ceil(fullCount * plan.scale)
  const seconds = Math.ceil(SECONDS * plan.scale)
  const [http = 0] = await freePorts(1)
  const broker = await RunningPeer.start(plan.ours, plan.directory, { 'http.listener': `127.0.0.1:${http}` })
  try {
    await broker.createTopic(TOPIC, 1)
    const task: SchedulesTask = {
      bootstrap: broker.bootstrap,
      http,
      topic: TOPIC,
      schedules,
      patterns: EACH_SECOND,
      leadMs: LEAD_MS + schedules * PUT_MS,
      seconds,
    }
    const args = [builtFile('bench/load/schedules-main.js'), JSON.stringify(task)]
    const [outcome] = await runJson<ArrivalsOutcome>(process.execPath, args, { timeoutMs: TIMEOUT_MS })
    // The last runs are due one second before the period ends.
    samples.add('ours', what, (schedules * seconds) / Math.max(seconds, outcome!.seconds))
    samples.add('ours', `${what}, p50`, outcome!.p50Ms)
    samples.add('ours', `${what}, p99`, outcome!.p99Ms)
    samples.add('ours', `${what}, early`, outcome!.early)
  } finally {
    await broker.remove()
  }
}

/** Measures each cron implementation. Throws if they compute different occurrences. */
async function measurePatterns(plan: Plan, samples: Samples, libraries: InstallResult): Promise<void> {
  const [directory, parsers] =
    'missing' in libraries
      ? ['', ['ours'] as const]
      : [libraries.directory, ['ours', 'croner', 'cron-parser'] as const]
  for (const pattern of [...PATTERNS, IMPOSSIBLE]) {
    const sums = new Set<number>()
    for (const by of parsers) {
      const task: CronTask = { by, directory, pattern, zone: ZONE, seconds: CRON_SECONDS * plan.scale }
      const args = [builtFile('bench/load/cron-main.js'), JSON.stringify(task)]
      const [outcome] = await runJson<CronOutcome>(process.execPath, args, { timeoutMs: TIMEOUT_MS })
      sums.add(outcome!.sum)
      samples.add(by, pattern, pattern === IMPOSSIBLE ? outcome!.rejectionMs : outcome!.perSecond)
    }
    if (sums.size > 1) throw new Error(`${parsers.join(', ')} disagree on the occurrences of ${pattern}`)
  }
}

function runsSection(samples: Samples): Section {
  const rows = WORKLOADS.flatMap(({ what, schedules, atLeast }): Row[] => {
    const name = `${schedules.toLocaleString('en')} schedules`
    const row = (title: string, unit: string, figure: string): Row => ({
      what: `${name}, ${title}`,
      unit,
      ours: samples.of('ours', `${what}, ${figure}`),
    })
    return [
      {
        what: name,
        unit: 'runs/s',
        ours: samples.of('ours', what),
        ...(atLeast !== null && { bars: [{ of: 'value', atLeast }] }),
      },
      row('p50', 'ms', 'p50'),
      row('99 % within', 'ms', 'p99'),
      { ...row('fired early', 'runs', 'early'), bars: [{ of: 'value', atMost: 0 }] },
    ]
  })
  return {
    title: 'Runs',
    reference: null,
    rows,
    notes: [
      `${RUNS_MAX} runs. Each schedule runs once a second for ${SECONDS} s, half of them by \`${EACH_SECOND.join('`, half by `')}\`: all are due at the same moment, and ` +
        'the rate cannot exceed the schedule count. A run counts when a consumer on the same cores receives its record. Each ' +
        'arrived exactly once.',
    ],
  }
}

function patternsSection(
  samples: Samples,
  peer: 'croner' | 'cron-parser',
  notes: readonly string[],
): Section {
  const figures = (pattern: string) => ({
    ours: samples.of('ours', pattern),
    theirs: samples.of(peer, pattern),
  })
  const rows = PATTERNS.map(
    (pattern): Row => ({
      what: `\`${pattern}\``,
      unit: 'times/s',
      ...figures(pattern),
      bars: [{ of: 'value', atLeast: 100_000 }],
    }),
  )
  const impossibleRow: Row = {
    what: `time to detect that \`${IMPOSSIBLE}\` never fires`,
    unit: 'ms',
    ...figures(IMPOSSIBLE),
    bars: [{ of: 'value', atMost: 1 }],
  }
  return {
    title: `Cron evaluation vs. ${peer}`,
    reference: peer,
    rows: [...rows, impossibleRow],
    notes: [
      `Consecutive occurrences in ${ZONE}; both implementations agree. The last row is a p99 and includes parsing.`,
      ...notes,
    ],
  }
}
