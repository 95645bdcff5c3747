import { expect, it } from 'vitest'
import { StoreError } from '../../storage/objects/object-store.ts'
import { RejectionTimer } from './rejection-timer.ts'

const REJECTED = new StoreError('rejected', 'access denied')
const UNAVAILABLE = new StoreError('unavailable', 'no route')

it.each([
  ['rejections', [REJECTED, REJECTED, REJECTED], true],
  ['rejections around a success', [REJECTED, null, REJECTED], false],
  ['an outage', [UNAVAILABLE, UNAVAILABLE, UNAVAILABLE], false],
  ['a rejection after an outage', [UNAVAILABLE, UNAVAILABLE, REJECTED], false],
])('decides after 20 s of %s', (_, errors, isFinal) => {
  const timer = new RejectionTimer()
  expect(errors.map((error, index) => timer.isFinal(error, index * 10_000))).toEqual([false, false, isFinal])
})
