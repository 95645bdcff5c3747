import { expect, it } from 'vitest'
import { ManualEnvironment } from '../../../base/environment.ts'
import { SendTimeSlicer } from './send-time-slicer.ts'

it('spreads sending over several event loop iterations until all requests are sent', () => {
  const environment = new ManualEnvironment()
  const callbacks: (() => void)[] = []
  const slices = new SendTimeSlicer({
    wallMs: () => environment.wallMs(),
    monotonicMs: () => environment.monotonicMs(),
    setTimer: (delayMs, callback) => environment.setTimer(delayMs, callback),
    defer: (callback) => void callbacks.push(callback),
    randomBytes: (count) => environment.randomBytes(count),
    random: () => environment.random(),
  })
  let sentCount = 0
  const webhooks = Array.from({ length: 30 }, () => {
    let remaining = 3
    const webhook = {
      dispatch(): void {
        while (remaining > 0 && !slices.deferIfExpired(webhook)) {
          remaining--
          sentCount++
          environment.advance(0.5)
        }
      },
    }
    return webhook
  })
  for (const webhook of webhooks) webhook.dispatch()
  const counts = [sentCount]
  while (callbacks.length > 0) {
    for (const callback of callbacks.splice(0)) callback()
    counts.push(sentCount)
  }
  expect(sentCount).toBe(90)
  const perIteration = counts.map((count, index) => count - (counts[index - 1] ?? 0))
  expect(Math.max(...perIteration)).toBe(4)
})
