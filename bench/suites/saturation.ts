import { median } from '../../test/support/checkers/statistics.ts'
import { machineTicks } from '../process-stats.ts'
import type { Saturation } from '../report/result.ts'

/** A run includes the latency of its last operation, so even a load that is carried stays below 100 %. */
export const ACHIEVED_PERCENT_MIN = 90
export const IDLE_PERCENT_MIN = 5
/** The limit for how much the median latency of a run's last quarter exceeds that of its first quarter. */
const LATENCY_GROWTH_MS_MAX = 50
const IDLE_SAMPLE_MS = 250
const PROBE_SECONDS = 3
/** A second round keeps one disturbance of the machine from removing rows from a page. */
const PROBE_ROUNDS = 2

/** The outcome of a load with a fixed rate. */
export interface FixedRateRun {
  /** The time from the start of the first operation to the end of the last. */
  readonly seconds: number
  /** The latencies in chronological order. A load that limits its operations in flight may omit them. */
  readonly latenciesMs?: readonly number[]
  /** The number of operations that completed. Default: the number of latencies. */
  readonly count?: number
}

/** A run, and why it was saturated. `saturation` is null if it was not. */
export type Watched<Run = FixedRateRun> = Run & { readonly saturation: Saturation | null }

/** Returns why a run's latency measures a queue and not the server, or null if the load was carried. */
export function saturationOf(
  { seconds, latenciesMs = [], count = latenciesMs.length }: FixedRateRun,
  offeredPerSecond: number,
  idlePercent: number,
): Saturation | null {
  if (idlePercent < IDLE_PERCENT_MIN) return 'no idle CPU'
  if ((100 * count) / seconds < ACHIEVED_PERCENT_MIN * offeredPerSecond) return 'fell behind'
  const quarter = Math.ceil(latenciesMs.length / 4)
  const growthMs = median(latenciesMs.slice(-quarter)) - median(latenciesMs.slice(0, quarter))
  return growthMs > LATENCY_GROWTH_MS_MAX ? 'fell behind' : null
}

/**
 * Runs a load with a fixed rate, and checks it for saturation. The measured part must be the last step of `load`.
 * The idle CPU is the median of samples from that part, so the start and exit of a load generator do not count.
 */
export async function watchSaturation<Run extends FixedRateRun>(
  offeredPerSecond: number,
  load: () => Promise<Run>,
): Promise<Watched<Run>> {
  const idlePercents: number[] = []
  let before = machineTicks()
  const timer = setInterval(() => {
    const now = machineTicks()
    idlePercents.push((100 * (now.idle - before.idle)) / (now.total - before.total))
    before = now
  }, IDLE_SAMPLE_MS)
  const run = await load().finally(() => clearInterval(timer))
  const idlePercent = median(idlePercents.slice(-Math.ceil((1000 * run.seconds) / IDLE_SAMPLE_MS)))
  return { ...run, saturation: saturationOf(run, offeredPerSecond, idlePercent) }
}

/**
 * Runs a load briefly on one side after the other, until a side carries it. Resolves to null in that case, and
 * otherwise to the reasons for skipping the load. Warm up the sides first.
 */
export async function probeLoad<Side>(
  sides: readonly Side[],
  load: (side: Side, seconds: number) => Promise<Watched<object>>,
): Promise<Saturation[] | null> {
  const reasons = new Set<Saturation>()
  for (let round = 0; round < PROBE_ROUNDS; round++)
    for (const side of sides) {
      const { saturation } = await load(side, PROBE_SECONDS)
      if (saturation === null) return null
      reasons.add(saturation)
    }
  return [...reasons]
}
