import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { expect, it } from 'vitest'
import { ManualEnvironment } from '../../src/base/environment.ts'
import { silentLogger } from '../../src/base/logger.ts'
import { TimerService } from '../../src/state-machine/timers/timer-service.ts'

const COUNT = 1_000_000
const BYTES_MAX = 64
const HOUR_MS = 3_600_000

setFlagsFromString('--expose_gc')
const collectGarbage = runInNewContext('gc') as () => void

function usedBytes(): number {
  collectGarbage()
  // The first collection may leave array buffers unswept.
  collectGarbage()
  const { heapUsed, arrayBuffers } = process.memoryUsage()
  return heapUsed + arrayBuffers
}

it('stores a million timers in under 64 bytes each, and frees them after they fire', () => {
  const environment = new ManualEnvironment()
  const service = new TimerService({ environment, logger: silentLogger, blocks: null })
  let fired = 0
  const timerQueue = service.open({
    onDue: (ids) => {
      fired += ids.length
      return true
    },
    onLost: () => {},
  })
  const nowMs = environment.wallMs()
  const before = usedBytes()
  for (let id = 0; id < COUNT; id++) {
    const rangeMs = id % 2 === 0 ? HOUR_MS : 87_600 * HOUR_MS
    timerQueue.add(nowMs + ((id * 7919) % COUNT) * (rangeMs / COUNT), id)
  }
  expect(usedBytes() - before).toBeLessThan(COUNT * BYTES_MAX)
  expect(timerQueue.pending).toBe(COUNT)
  environment.advance(87_600 * HOUR_MS)
  timerQueue.start()
  environment.advance(0)
  expect(fired).toBe(COUNT)
  expect(usedBytes() - before).toBeLessThan(COUNT)
})
