import { join } from 'node:path'
import { uniqueName } from '../../test/support/data/unique-names.ts'
import { runJson, startChild } from '../../test/support/runtime/child-process.ts'
import { freePorts } from '../../test/support/runtime/free-ports.ts'
import { builtFile } from '../../test/support/runtime/package-root.ts'
import type { MiddlewareApp } from '../load/middleware-app-main.ts'
import { cpuSeconds } from '../process-stats.ts'
import type { Section } from '../report/result.ts'
import { hasRedis, startRedis } from '../systems/rate-limiter-flexible.ts'
import { RunningPeer } from '../systems/running-broker.ts'
import { Samples } from './measurement-collector.ts'
import type { Plan, Suite, SuiteOutput } from './suite.ts'

const SECONDS = 5
const CONNECTIONS = 64
const FEW_CONNECTIONS = 10
const TIMEOUT_MS = 60_000
const OURS = 'Millrace'
const REDIS_MODES = [
  { name: 'Redis without persistence', fsync: 'off' },
  { name: 'Redis with appendfsync always', fsync: 'always' },
] as const

/** Compares the SDK's Express middleware with express-rate-limit on Redis. */
export const middlewareSuite: Suite = {
  name: 'middleware',
  title: 'Rate limit middleware',
  run: runMiddleware,
}

interface RunningApp {
  readonly name: string
  readonly port: number
  readonly pid: number
}

async function runMiddleware(plan: Plan): Promise<SuiteOutput> {
  const samples = new Samples()
  const apps: RunningApp[] = []
  const cleanups: (() => Promise<unknown>)[] = []
  const startApp = async (name: string, store: MiddlewareApp['store'], storePort: number): Promise<void> => {
    const [port = 0] = await freePorts(1)
    const args = [builtFile('bench/load/middleware-app-main.js'), JSON.stringify({ port, store, storePort })]
    const { child } = await startChild(process.execPath, args, { pattern: /listening/, withinMs: TIMEOUT_MS })
    cleanups.unshift(() => child.kill('SIGKILL'))
    apps.push({ name, port, pid: child.process.pid! })
  }
  try {
    const [port = 0] = await freePorts(1)
    const broker = await RunningPeer.start(plan.ours, plan.directory, {
      'http.listener': `127.0.0.1:${port}`,
    })
    cleanups.unshift(() => broker.remove())
    await startApp(OURS, 'millrace', port)
    const modes = (await hasRedis()) ? REDIS_MODES : []
    if (modes.length === 0) plan.log('middleware: not compared: redis-server is not installed')
    for (const { name, fsync } of modes) {
      const redis = await startRedis(join(plan.directory, uniqueName('redis')), fsync)
      cleanups.unshift(() => redis.stop())
      await startApp(name, 'redis', redis.port)
    }
    // Warms up the JIT compiler of each process.
    for (const app of apps) await sendLoad(plan, app, FEW_CONNECTIONS)
    for (let run = 0; run < plan.runs; run++, apps.reverse())
      for (const app of apps) await measure(plan, app, samples)
  } finally {
    for (const cleanup of cleanups) await cleanup()
  }
  return { sections: REDIS_MODES.map(({ name }) => sectionOf(samples, name)) }
}

async function sendLoad(plan: Plan, { port }: RunningApp, connectionCount: number) {
  type Outcome = Record<'responsesPerSecond' | 'p99Ms' | 'requestCount', number>
  const args = [builtFile('bench/load/middleware-load-main.js'), port, connectionCount, SECONDS * plan.scale]
  return (await runJson<Outcome>(process.execPath, args.map(String), { timeoutMs: TIMEOUT_MS }))[0]!
}

async function measure(plan: Plan, app: RunningApp, samples: Samples): Promise<void> {
  const cpuBefore = cpuSeconds(app.pid)
  const { responsesPerSecond, p99Ms, requestCount } = await sendLoad(plan, app, CONNECTIONS)
  samples.add(app.name, 'rate', responsesPerSecond)
  samples.add(app.name, 'p99', p99Ms)
  samples.add(app.name, 'cpu', ((cpuSeconds(app.pid) - cpuBefore) / requestCount) * 1e6)
  samples.add(app.name, 'few', (await sendLoad(plan, app, FEW_CONNECTIONS)).responsesPerSecond)
  plan.log(`  middleware: ${app.name}: ${Math.round(responsesPerSecond)} requests/s`)
}

function sectionOf(samples: Samples, redis: string): Section {
  const figures = (metric: string) => ({ ours: samples.of(OURS, metric), theirs: samples.of(redis, metric) })
  const bars = [{ of: 'ratio', atLeast: 1 }] as const
  return {
    title: `Express, compared with ${redis}`,
    reference: 'express-rate-limit',
    rows: [
      { what: `${CONNECTIONS} connections`, unit: 'requests/s', ...figures('rate'), bars },
      { what: '99 % within', unit: 'ms', ...figures('p99') },
      { what: "the application's CPU time per request", unit: 'µs', ...figures('cpu') },
      { what: `${FEW_CONNECTIONS} connections`, unit: 'requests/s', ...figures('few'), bars },
    ],
    notes: [
      'Both applications check a fixed window on the server for every request, and send two RateLimit headers. ' +
        'The reference uses rate-limit-redis and ioredis. Millrace persists usage once per second.',
    ],
  }
}
