import { readFileSync } from 'node:fs'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { monitorEventLoopDelay } from 'node:perf_hooks'
import { type Environment, systemEnvironment } from '../../src/base/environment.ts'
import { silentLogger } from '../../src/base/logger.ts'
import { TIMER_BLOCK_BYTES } from '../../src/state-machine/timers/timer-block-store.ts'
import type { TimerQueueHandle } from '../../src/state-machine/timers/timer-queue.ts'
import { TimerService } from '../../src/state-machine/timers/timer-service.ts'
import { nodeFileSystem } from '../../src/storage/files/node-file-system.ts'
import { SpillFile } from '../../src/storage/files/spill-file.ts'
import { defineHarness } from '../harness/define-harness.ts'
import { integer } from '../harness/options.ts'
import { liveBytes } from './heap-usage.ts'

const HOUR_MS = 3_600_000

/** The main thread's CPU time, which excludes other processes and garbage collector threads. */
function cpuMs(): number {
  return Number(readFileSync('/proc/self/schedstat', 'latin1').split(' ')[0]) / 1e6
}

type Setup = { readonly path: string; readonly count: number }

async function measure(
  { path, count }: Setup,
  name: string,
  dueMsOf: (index: number) => number,
  stepMs: number,
): Promise<void> {
  let aheadMs = 0
  let longestMs = 0
  const environment: Environment = {
    ...systemEnvironment,
    wallMs: () => Date.now() + aheadMs,
    setTimer: (delayMs, callback) =>
      systemEnvironment.setTimer(delayMs, () => {
        const before = cpuMs()
        callback()
        // Promise continuations count as part of the same step.
        queueMicrotask(() =>
          queueMicrotask(() => {
            longestMs = Math.max(longestMs, cpuMs() - before)
          }),
        )
      }),
  }
  const blocks = openSpillFile(path)
  const service = new TimerService({ environment, logger: silentLogger, blocks })
  let fired = 0
  let resolveAllFired = (): void => {}
  const allFired = new Promise<void>((resolve) => {
    resolveAllFired = resolve
  })
  const timerQueue: TimerQueueHandle = service.open({
    onDue: (ids) => {
      fired += ids.length
      if (fired > count) resolveAllFired()
      return true
    },
    onLost: () => console.log(`${name}: lost`),
  })
  timerQueue.start()
  const before = liveBytes()
  const startMs = performance.now()
  const nowMs = Date.now()
  for (let index = 0; index < count; index++) timerQueue.add(nowMs + dueMsOf(index), index)
  const addMs = performance.now() - startMs
  const bytes = (liveBytes() - before) / count
  const delays = monitorEventLoopDelay({ resolution: 1 })
  await new Promise((resolve) => setTimeout(resolve, 100))
  delays.enable()
  await new Promise((resolve) => setTimeout(resolve, 2000))
  const bytesLater = (liveBytes() - before) / count
  await new Promise((resolve) => setTimeout(resolve, 100))
  delays.reset()
  aheadMs = stepMs
  // Without a due timer, the service could take a minute to detect the clock change.
  timerQueue.add(0, count)
  const fireStartMs = performance.now()
  // Timers do not keep the process alive.
  const alive = setInterval(() => {}, 1000)
  await allFired
  clearInterval(alive)
  console.log(
    `${name}: added in ${addMs.toFixed(0)} ms; ${bytes.toFixed(1)} bytes each, ${bytesLater.toFixed(1)} after 2 s; ` +
      `fired in ${(performance.now() - fireStartMs).toFixed(0)} ms; longest step ${longestMs.toFixed(1)} ms of CPU time, ` +
      `longest event loop delay ${(delays.max / 1e6).toFixed(1)} ms`,
  )
  timerQueue.close()
  await service.close()
}

function openSpillFile(path: string): SpillFile {
  return new SpillFile({
    fileSystem: nodeFileSystem,
    path,
    blockBytes: TIMER_BLOCK_BYTES,
    logger: silentLogger,
  })
}

export const harness = defineHarness({
  details: 'Advances the wall clock to fire distant timers. Requires Linux and takes about a minute.',
  options: { count: integer('the number of timers', 1_000_000) },
  async run({ count }) {
    const directory = await mkdtemp(join(tmpdir(), 'millrace-timers-'))
    const setup = { path: join(directory, 'timers'), count }
    await measure(setup, 'in the same millisecond, in an hour', () => HOUR_MS, HOUR_MS)
    await measure(setup, 'over ten minutes', (index) => 10_000 + ((index * 7919) % 600_000), HOUR_MS)
    await measure(setup, 'in the same millisecond, in 30 days', () => 720 * HOUR_MS, 720 * HOUR_MS)
    await measure(
      setup,
      'within an hour, in 30 days',
      (index) => 720 * HOUR_MS + ((index * 7919) % HOUR_MS),
      722 * HOUR_MS,
    )
    await measure(
      setup,
      'over a year',
      (index) => HOUR_MS + ((index * 7919) % count) * ((8760 * HOUR_MS) / count),
      9000 * HOUR_MS,
    )
    await rm(directory, { recursive: true, force: true })
  },
})
