import { expect, test } from 'vitest'
import { ManualEnvironment } from './environment.ts'
import { TimeSlice } from './time-slice.ts'

test('a time slice expires after a few milliseconds and restarts after yielding', async () => {
  const environment = new ManualEnvironment()
  const slice = new TimeSlice(environment)
  expect(slice.isExpired).toBe(false)
  environment.advance(10)
  expect(slice.isExpired).toBe(true)
  const next = slice.next()
  environment.advance(0)
  await next
  expect(slice.isExpired).toBe(false)
})
