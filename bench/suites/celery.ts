import { join } from 'node:path'
import { percentile } from '../../test/support/checkers/statistics.ts'
import { CELERY_PACKAGES } from '../../test/support/clients/client-versions.ts'
import { installPython } from '../../test/support/clients/python-environment.ts'
import { uniqueName } from '../../test/support/data/unique-names.ts'
import { runJson } from '../../test/support/runtime/child-process.ts'
import { freePorts } from '../../test/support/runtime/free-ports.ts'
import { packageRoot } from '../../test/support/runtime/package-root.ts'
import type { Row, Section, Target } from '../report/result.ts'
import { hasRedis, startRedis } from '../systems/rate-limiter-flexible.ts'
import { RunningPeer, settleDisk } from '../systems/running-broker.ts'
import { Samples } from './measurement-collector.ts'
import { probeLoad, type Watched, watchSaturation } from './saturation.ts'
import type { Plan, Suite, SuiteOutput } from './suite.ts'

/** Measures one Celery application with Millrace and with Redis as its broker. */
export const celerySuite: Suite = { name: 'celery', title: 'Celery', run: runCelery, isWithoutKafka: true }

interface Side {
  readonly name: 'Millrace' | 'Redis'
  readonly brokerUrl: string
  stop(): Promise<unknown>
}

/** The output of celery-load.py. The first three are tasks per second. */
interface Outcome {
  readonly publish: number
  readonly drain: number
  readonly together: number
  readonly latenciesMs: readonly number[]
  /** The duration of the load that measures the latencies. */
  readonly seconds: number
}

/** The number of tasks for each rate, and for the latency. */
const MEASURED = [1_000, 150]
/** The broker's CPU time per task falls for its first 5,000 tasks or so, while V8 optimizes the code. */
const WARM_UP = [3_000, 1]
/** The rate at which celery-load.py measures the latency. */
const LATENCY_TASKS_PER_SECOND = 50
const TIMEOUT_MS = 600_000

async function runCelery(plan: Plan): Promise<SuiteOutput> {
  const python = join(await installPython('bench', CELERY_PACKAGES), 'python')
  const samples = new Samples()
  const sides = [await startMillrace(plan)]
  try {
    if (!(await hasRedis())) plan.log('celery: Redis is not measured: redis-server is not installed')
    else if (plan.hasReferences) sides.push(await startDurableRedis(plan))
    const scaled = (counts: readonly number[]): number[] =>
      counts.map((count) => Math.ceil(count * plan.scale))
    for (const side of sides) await runLoad(plan, python, side, scaled(WARM_UP))
    const skipReasons = await probeLoad(sides, (side, seconds) =>
      runLoad(plan, python, side, [1, seconds * LATENCY_TASKS_PER_SECOND]),
    )
    if (skipReasons !== null) samples.skip(['p50', 'p99'], skipReasons)
    const taskCounts = scaled(skipReasons === null ? MEASURED : MEASURED.with(1, 1))
    for (let count = 0; count < plan.runs; count++) {
      for (const side of sides) {
        const { latenciesMs, saturation, publish, drain, together } = await runLoad(
          plan,
          python,
          side,
          taskCounts,
        )
        const rates = Object.entries({ publish, drain, together })
        const percentiles = { p50: percentile(latenciesMs, 0.5), p99: percentile(latenciesMs, 0.99) }
        const latencies = skipReasons === null ? Object.entries(percentiles) : []
        for (const [name, value] of rates) samples.add(side.name, name, value)
        for (const [name, value] of latencies) samples.add(side.name, name, value, saturation)
        const figures = [...rates, ...latencies]
        const summary = figures.map(([name, value]) => `${name} ${value.toFixed(1)}`).join(', ')
        plan.log(`  celery: ${side.name}: ${summary}`)
      }
      sides.reverse()
    }
  } finally {
    for (const side of sides) await side.stop()
  }
  return { sections: [sectionOf(samples)] }
}

async function runLoad(
  plan: Plan,
  python: string,
  side: Side,
  taskCounts: readonly number[],
): Promise<Watched<Outcome>> {
  await settleDisk()
  const args = [join(packageRoot, 'bench/load/celery-load.py'), ...taskCounts.map(String)]
  const environment = {
    CELERY_BROKER_URL: side.brokerUrl,
    TIMES_FILE: join(plan.directory, uniqueName('times')),
  }
  return await watchSaturation(LATENCY_TASKS_PER_SECOND, async () => {
    const [outcome] = await runJson<Outcome>(python, args, { environment, timeoutMs: TIMEOUT_MS })
    return outcome!
  })
}

async function startMillrace({ ours, directory }: Plan): Promise<Side> {
  const address = `127.0.0.1:${(await freePorts(1))[0]}`
  const broker = await RunningPeer.start(ours, directory, { 'http.listener': address })
  return { name: 'Millrace', brokerUrl: `http://${address}`, stop: () => broker.remove() }
}

async function startDurableRedis({ directory }: Plan): Promise<Side> {
  const { port, stop } = await startRedis(join(directory, uniqueName('redis')), 'always')
  return { name: 'Redis', brokerUrl: `redis://127.0.0.1:${port}/0`, stop }
}

function sectionOf(samples: Samples): Section {
  const row = (what: string, unit: string, metric: string, ...bars: Target[]): Row => {
    return { what, unit, ...samples.figures(metric, 'Millrace', 'Redis'), bars }
  }
  return {
    title: 'Prefork pool',
    reference: 'Redis, appendfsync always',
    rows: [
      row('published and finished', 'tasks/s', 'together', { of: 'ratio', atLeast: 0.8 }),
      row('published without a worker', 'tasks/s', 'publish'),
      row('finished from a backlog', 'tasks/s', 'drain'),
      row('publish to start, p50', 'ms', 'p50', { of: 'difference', atMost: 10 }),
      row('publish to start, p99', 'ms', 'p99'),
    ],
    notes: [
      'One process publishes tasks one at a time, and one worker with 4 child processes runs them. Celery has its ' +
        'default settings and no result backend. Latency is measured at 50 tasks per second.',
    ],
  }
}
