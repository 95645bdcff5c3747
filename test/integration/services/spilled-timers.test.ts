import { expect, it } from 'vitest'
import { silentLogger } from '../../../src/base/logger.ts'
import { TIMER_BLOCK_BYTES } from '../../../src/state-machine/timers/timer-block-store.ts'
import type { TimerQueueHandle } from '../../../src/state-machine/timers/timer-queue.ts'
import { TimerService } from '../../../src/state-machine/timers/timer-service.ts'
import { type DiskFault, MemoryFileSystem } from '../../../src/storage/files/memory-file-system.ts'
import { SpillFile } from '../../../src/storage/files/spill-file.ts'
import fc from '../../support/data/seeded-fast-check.ts'
import { SteppedEnvironment } from '../../support/fakes/timer-store-and-clock.ts'

const COUNT = 10_000
const HOUR_MS = 3_600_000
const STEP_MS = HOUR_MS / 6

it('spilled timers fire exactly once and never early under disk faults', async () => {
  const fault = fc.constantFrom<DiskFault | null>(null, null, null, null, null, 'io', 'no-space', 'short')
  await fc.assert(
    fc.asyncProperty(fc.array(fault, { minLength: 1, maxLength: 40 }), async (faults) => {
      const environment = new SteppedEnvironment()
      const fileSystem = new MemoryFileSystem()
      await fileSystem.makeDirectory('/data')
      fileSystem.onOperation = ({ index }) => faults[index % faults.length]!
      const blocks = new SpillFile({
        fileSystem,
        path: '/data/.timer-spill',
        blockBytes: TIMER_BLOCK_BYTES,
        logger: silentLogger,
      })
      const service = new TimerService({ environment, logger: silentLogger, blocks })
      const startMs = environment.wallMs()
      const waiting = new Map<number, number>()
      /** IDs of timers that fired early or twice. */
      const misfired: number[] = []
      const timerQueue: TimerQueueHandle = service.open({
        onDue: (ids) => {
          for (const id of ids) {
            if (!(waiting.get(id)! <= environment.wallMs())) misfired.push(id)
            waiting.delete(id)
          }
          return true
        },
        onLost: () => {
          for (const [id, dueMs] of waiting) timerQueue.add(dueMs, id)
        },
      })
      timerQueue.start()
      for (let id = 0; id < COUNT; id++) {
        const dueMs = startMs + (id % 3) * 2 * HOUR_MS + (id % 1000)
        waiting.set(id, dueMs)
        timerQueue.add(dueMs, id)
      }
      for (let passedMs = 0; passedMs < 4 * HOUR_MS + 2 * STEP_MS; passedMs += STEP_MS) {
        environment.advance(STEP_MS)
        await new Promise((resolve) => setImmediate(resolve))
      }
      expect([waiting.size, timerQueue.pending, misfired]).toEqual([0, 0, []])
      await service.close()
      fileSystem.onOperation = null
      expect((await fileSystem.list('/data')).filter((name) => name !== '.timer-spill')).toEqual([])
    }),
    { numRuns: 20 },
  )
})
