import { expect, it, onTestFinished, vi } from 'vitest'
import { BufferPool, TRIM_INTERVAL_MS } from '../base/buffer-pool.ts'
import { ManualEnvironment, systemEnvironment } from '../base/environment.ts'
import { EmbeddedBroker } from './embedded-broker.ts'

it('drops unused pooled buffers until it is closed', async () => {
  const clock = new ManualEnvironment()
  const setTimer = systemEnvironment.setTimer.bind(systemEnvironment)
  const spy = vi
    .spyOn(systemEnvironment, 'setTimer')
    .mockImplementation((ms, run) => (ms === TRIM_INTERVAL_MS ? clock.setTimer(ms, run) : setTimer(ms, run)))
  onTestFinished(() => spy.mockRestore())
  const idleBytesAfterTwoIntervals = (): number => {
    const pool = new BufferPool(65_536)
    pool.release(pool.acquire(65_536))
    clock.advance(2 * TRIM_INTERVAL_MS)
    return pool.idleBytes
  }

  const broker = await EmbeddedBroker.start()
  onTestFinished(() => broker.close())
  expect(idleBytesAfterTwoIntervals()).toBe(0)
  await broker.close()
  expect(idleBytesAfterTwoIntervals()).toBe(65_536)
})
