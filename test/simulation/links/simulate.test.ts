import { expect, it } from 'vitest'
import { simulate } from './simulate.ts'

it('mirrors, promotes, fails back and fails over while brokers of both clusters fail', async () => {
  expect(await simulate(1, 6_000)).toMatch(/^[0-9a-f]+$/)
})
