import { integer, type Option } from './options.ts'

const PROGRESS_INTERVAL_MS = 60_000

export const seedOptions = (runs: number) => ({
  seed: integer('the first seed', 1),
  runs: integer('the number of seeds to run', runs),
})

export const clockSeed: Option<number> = integer(
  'the seed; if omitted, it comes from the clock',
  Date.now() % 1_000_000,
)

/** Prints a failure in the format that mutant mode reads. */
export function reportFinding(error: unknown, where: string): false {
  console.log(`FOUND ${String((error as Error).message ?? error).split('\n')[0]} (${where})`)
  console.log(error)
  return false
}

/**
 * Runs consecutive seeds, and resolves to whether all passed. `run` throws on a violation. It may return an
 * object of counters, which are summed for the summary. Prints its progress about once a minute, so that an
 * interrupted run can be continued with `--seed`.
 */
export async function runSeeds(
  options: { readonly seed: number; readonly runs: number; readonly continuesOnFailure?: boolean },
  run: (seed: number) => unknown,
): Promise<boolean> {
  const startedMs = performance.now()
  let reportedMs = startedMs
  const totals = new Map<string, number>()
  let failures = 0
  let seed = options.seed
  process.on('uncaughtExceptionMonitor', (error) => reportFinding(error, `uncaught, --seed ${seed}`))
  for (let done = 1; done <= options.runs; done++) {
    seed = options.seed + done - 1
    try {
      for (const [name, count] of Object.entries((await run(seed)) ?? {}))
        totals.set(name, (totals.get(name) ?? 0) + Number(count))
    } catch (error) {
      failures++
      reportFinding(error, `--seed ${seed}`)
      console.log(`to reproduce, add to the same command: --seed ${seed} --runs 1`)
      if (!options.continuesOnFailure) return false
    }
    if (performance.now() - reportedMs >= PROGRESS_INTERVAL_MS) {
      reportedMs = performance.now()
      console.log(`${done} of ${options.runs} runs, up to seed ${seed}`)
    }
  }
  const seconds = ((performance.now() - startedMs) / 1_000).toFixed(1)
  const counts = [...totals].map(([name, count]) => `${count} ${name}, `).join('')
  console.log(`${options.runs} runs in ${seconds} s: ${counts}${failures || 'no'} violations`)
  return failures === 0
}
