import assert from 'node:assert/strict'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { type BrokerProcess, startBroker } from '../../test/support/brokers/broker-process.ts'
import { SlowLink } from '../../test/support/brokers/slow-link.ts'
import { percentile } from '../../test/support/checkers/statistics.ts'
import { uniqueName } from '../../test/support/data/unique-names.ts'
import { freePorts } from '../../test/support/runtime/free-ports.ts'
import { sleep } from '../../test/support/runtime/wait.ts'
import type { Latencies } from '../load/load-generator.ts'
import type { Row } from '../report/result.ts'
import { Samples } from './measurement-collector.ts'
import { type Watched, watchSaturation } from './saturation.ts'
import type { Plan, Suite, SuiteOutput } from './suite.ts'

const ROUND_TRIP_MS = 100
const DURATION_MS = 20_000
const WARM_UP_MS = 2_000
/** The counters that change in both regions during the measurement, 10 times per second. */
const BUSY_COUNTERS = 200
const CHECKS_PER_SECOND = 200
const MODES = ['leased', 'eventual', 'strict'] as const

/** Measures counters and rate limits between two single-broker clusters that are 100 ms apart. */
export const regionsSuite: Suite = {
  name: 'regions',
  title: 'Counters and rate limits across regions',
  run: runRegions,
}

/** Sends a request to one cluster's HTTP API, and resolves to the response body. */
type Call = (method: string, path: string, body?: unknown) => Promise<{ value?: string; uniques?: number }>

async function runRegions(plan: Plan): Promise<SuiteOutput> {
  const samples = new Samples()
  const rows = new Map<string, Omit<Row, 'ours'>>()
  const record = (run: Watched, what: string, unit: string, value: number, atMost?: number) => {
    samples.add('ours', what, value, run.saturation)
    rows.set(what, { what, unit, ...(atMost !== undefined && { bars: [{ of: 'value', atMost }] }) })
    plan.log(`  regions: ${what}: ${value.toFixed(1)} ${unit}`)
  }
  const durationMs = Math.max(2_000, DURATION_MS * plan.scale)
  for (let run = 0; run < plan.runs; run++)
    await withRegions(plan, async (home, other) => {
      await convergenceTimes(home, other, WARM_UP_MS, 'warm')
      const probes = await convergenceTimes(home, other, durationMs, 'measured')
      record(probes, 'Counter convergence, p50', 'ms', percentile(probes.latenciesMs, 0.5))
      record(probes, 'Counter convergence, p99', 'ms', percentile(probes.latenciesMs, 0.99), 1_000)
      for (const mode of MODES) {
        await home('PUT', `limits/${mode}?domain=global`, { limit: 1_000, window: '1s', mode })
        await checkLatencies(other, mode, WARM_UP_MS)
        const checks = await checkLatencies(other, mode, durationMs)
        const latencies = checks.latenciesMs
        const slowPercent = (100 * latencies.filter((ms) => ms >= ROUND_TRIP_MS).length) / latencies.length
        record(checks, `Check in ${mode} mode, p99`, 'ms', percentile(latencies, 0.99))
        record(
          checks,
          `Checks in ${mode} mode that took a round trip`,
          '%',
          slowPercent,
          mode === 'strict' ? undefined : 1,
        )
      }
    })
  const notes = [
    `A TCP proxy adds ${ROUND_TRIP_MS} ms of round trip. Convergence lasts from the acknowledgement of an increment and ` +
      `of a distinct element until the other region returns both, while ${BUSY_COUNTERS} other counters change in both ` +
      `regions. The region that is not the home checks one key ${CHECKS_PER_SECOND} times per second.`,
  ]
  const measured = [...rows.values()].map((row) => ({ ...row, ...samples.figures(row.what, 'ours') }))
  return { sections: [{ title: 'Two regions', reference: null, rows: measured, notes }] }
}

async function withRegions(plan: Plan, work: (home: Call, other: Call) => Promise<void>): Promise<void> {
  const directory = join(plan.directory, uniqueName('regions'))
  const ports = await freePorts(2)
  const proxies = await Promise.all(ports.map((port) => SlowLink.open(port, ROUND_TRIP_MS)))
  const brokers: BrokerProcess[] = []
  try {
    for (const port of ports) {
      const settings = { 'http.listener': `127.0.0.1:${port}` }
      brokers.push(await startBroker({ dataDirectory: join(directory, String(port)), settings }))
    }
    const [home, other] = ports.map(callerOf) as [Call, Call]
    const linkTo = (index: number, limits: readonly string[]) => ({
      bootstrap: [brokers[index]!.bootstrap],
      services: { urls: [`http://127.0.0.1:${proxies[index]!.port}`], counters: ['web'], limits },
    })
    await home('PUT', 'links/other', linkTo(1, []))
    await other('PUT', 'links/home', linkTo(0, ['global']))
    await work(home, other)
  } finally {
    for (const proxy of proxies) proxy.close()
    for (const broker of brokers) await broker.kill()
    await rm(directory, { recursive: true, force: true })
  }
}

function callerOf(port: number): Call {
  return async (method, path, body) => {
    const content = body !== undefined && {
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify(body),
    }
    const response = await fetch(`http://127.0.0.1:${port}/v1/${path}`, { method, ...content })
    const text = await response.text()
    assert.ok(response.ok || (method === 'GET' && response.status === 404), `${path}: ${text}`)
    return JSON.parse(text)
  }
}

/** Starts `work` at a fixed rate, without waiting for earlier calls. */
async function atRate<Result>(
  perSecond: number,
  durationMs: number,
  work: (index: number) => Promise<Result>,
): Promise<Result[]> {
  const startMs = performance.now()
  const results: Promise<Result>[] = []
  for (let index = 0; index < (perSecond * durationMs) / 1_000; index++) {
    await sleep(startMs + (index * 1_000) / perSecond - performance.now())
    results.push(work(index))
    // `Promise.all` reports the failure later.
    results.at(-1)!.catch(() => {})
  }
  return Promise.all(results)
}

/** Like `atRate` for calls that resolve to a latency, but also checks the run for saturation. */
function latenciesAtRate(
  perSecond: number,
  durationMs: number,
  work: (index: number) => Promise<number>,
): Promise<Watched<Latencies>> {
  return watchSaturation(perSecond, async () => {
    const startMs = performance.now()
    const latenciesMs = await atRate(perSecond, durationMs, work)
    return { latenciesMs, seconds: (performance.now() - startMs) / 1_000 }
  })
}

async function convergenceTimes(
  first: Call,
  second: Call,
  durationMs: number,
  prefix: string,
): Promise<Watched<Latencies>> {
  const busy = Array.from({ length: BUSY_COUNTERS }, (_, index) => ({ name: `busy-${index}` }))
  const load = atRate(20, durationMs, (index) => (index % 2 ? first : second)('POST', 'counters/web', busy))
  const probes = latenciesAtRate(10, durationMs, async (index) => {
    const [from, to] = index % 2 ? [first, second] : [second, first]
    const name = `${prefix}-${index}`
    await Promise.all([
      from('POST', 'counters/web', { name }),
      from('POST', `counters/web/${name}/uniques`, ['ann']),
    ])
    const startMs = performance.now()
    const hasArrived = async () =>
      (await to('GET', `counters/web/${name}`)).value === '1' &&
      (await to('GET', `counters/web/${name}/uniques`)).uniques === 1
    while (!(await hasArrived())) {
      assert.ok(performance.now() - startMs < 30_000, `counter ${name} did not converge`)
      await sleep(20)
    }
    return performance.now() - startMs
  })
  return (await Promise.all([probes, load]))[0]
}

function checkLatencies(call: Call, name: string, durationMs: number): Promise<Watched<Latencies>> {
  return latenciesAtRate(CHECKS_PER_SECOND, durationMs, async () => {
    const startMs = performance.now()
    await call('POST', 'limit-checks?domain=global', { name, key: 'ann' })
    return performance.now() - startMs
  })
}
