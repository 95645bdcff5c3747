import { expect, it } from 'vitest'
import { tryOrNull } from '../../../../src/base/errors.ts'
import { readDurationMs } from '../../../../src/base/units.ts'
import { validateRequest } from './validation.ts'

const validateJob = (body: unknown) => () =>
  validateRequest('post /v1/queues/{queue}/jobs', { path: { queue: 'a' }, body })

it.each([
  [[], 'the request must have the type object; got []'],
  [null, 'the request must have the type object; got null'],
  [{ priority: 'a' }, 'the request must have payload'],
  [{ payload: 1, priority: 0.5 }, 'priority must have the type integer; got 0.5'],
  [{ payload: 1, group: '' }, 'group must have a length of at least 1; got ""'],
  [{ payload: 1, depends_on: {} }, 'dependsOn must have the type array; got {}'],
  [{ payload: 1, depends_on: [1] }, 'an item of dependsOn must have the type string; got 1'],
])('reports the field and the rule that %j breaks', (body, message) => {
  expect(validateJob(body)).toThrow(message)
})

it.each([[null], [[]], [{}], ['a'], [0.5]])('accepts %j for a field without a type', (payload) => {
  expect(validateJob({ payload, priority: 1 })).not.toThrow()
})

it.each([
  '90s',
  ' 1H 30M',
  '1.5 h',
  '5 min',
  '7D',
  'PT1H30M',
  'P1W',
  '1M',
  '1,5h',
  '30',
  '1 minute',
  'long',
  '',
])('accepts the duration %j if a broker does', (window) => {
  const request = { path: { name: 'a' }, body: { limit: 1, window } }
  const isAccepted = tryOrNull(() => validateRequest('put /v1/limits/{name}', request)) !== null
  expect(isAccepted).toBe(readDurationMs(window) !== null)
})
