import { compilerSeconds, cpuSeconds } from '../process-stats.ts'
import type { RunningPeer } from '../systems/running-broker.ts'
import type { Plan } from './suite.ts'

/** A JVM counts as warm when its JIT compilers take less than this share of its CPU time. */
export const WARM_PERCENT_MAX = 5
const SMALL_REQUESTS = {
  perSecond: 5_000,
  count: 25_000,
  recordBytes: 200,
  fetchBytesMax: 400,
  secondsMax: 40,
}

/** Runs `work`. Resolves to its result, and to the share of the processes' CPU time that JVM compilers took. */
export async function withJitPercent<Result>(
  pids: readonly number[],
  work: () => Promise<Result>,
): Promise<{ readonly result: Result; readonly jitPercent: number }> {
  const total = (secondsOf: (pid: number) => number): number =>
    pids.reduce((sum, pid) => sum + secondsOf(pid), 0)
  const compilerBefore = total(compilerSeconds)
  const cpuBefore = total(cpuSeconds)
  const result = await work()
  const compiler = total(compilerSeconds) - compilerBefore
  return { result, jitPercent: compiler > 0 ? (100 * compiler) / (total(cpuSeconds) - cpuBefore) : 0 }
}

/**
 * Runs a row's load without recording it. For a JVM, repeats the load until the JVM is warm or `secondsMax` have
 * passed. V8 needs only one round.
 */
export async function warmUp(
  plan: Plan,
  pids: readonly number[],
  secondsMax: number,
  load: () => Promise<unknown>,
): Promise<void> {
  const endMs = performance.now() + secondsMax * plan.scale * 1000
  for (;;) {
    const { jitPercent } = await withJitPercent(pids, load)
    if (jitPercent > 0)
      plan.log(`  warm-up: the JIT compilers took ${jitPercent.toFixed(1)} % of the CPU time`)
    if (jitPercent < WARM_PERCENT_MAX || performance.now() > endMs) return
  }
}

/**
 * Warms up the code that runs once per request. A throughput load has too few requests to reach the thresholds of
 * the JIT compilers, so this sends many small ones with the same client.
 */
export async function warmUpRequests(
  plan: Plan,
  peer: RunningPeer,
  kind: 'produce' | 'consume',
): Promise<void> {
  const { perSecond, count, secondsMax, ...sizes } = SMALL_REQUESTS
  const load = {
    bootstrap: peer.bootstrap,
    topic: 'warm-up',
    recordCount: Math.ceil(count * plan.scale),
    ...sizes,
  }
  const produce = () => plan.load.latencies(load, perSecond)
  await peer.createTopic(load.topic, 1)
  if (kind === 'consume') await produce()
  await warmUp(plan, [peer.pid], secondsMax, kind === 'consume' ? () => plan.load.consume(load) : produce)
}
