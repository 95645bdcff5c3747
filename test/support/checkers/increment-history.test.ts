import { expect, it } from 'vitest'
import { findIncrementViolation, type IncrementOperation } from './increment-history.ts'

const operation =
  (kind: IncrementOperation['kind']) =>
  (value: number | null, sentMs: number, completedMs = sentMs + 1) => ({ kind, value, sentMs, completedMs })
const increment = operation('increment')
const read = operation('read')

it.each(
  Object.entries({
    'concurrent operations in any order': [increment(2, 0, 9), increment(1, 1, 8), read(0, 2), read(1, 4)],
    'an unknown increment that takes effect late': [increment(null, 0), read(0, 5), increment(2, 10)],
    'an unknown increment that never takes effect': [increment(null, 0), increment(1, 5)],
  }),
)('accepts %s', (_name, history) => {
  expect(findIncrementViolation(history)).toBeNull()
})

it.each(
  Object.entries({
    'a lost increment': [increment(1, 0, 9), increment(1, 5)],
    'an increment that ran twice': [increment(null, 0), read(null, 0), read(2, 5)],
    'a stale read': [increment(1, 0), read(0, 5)],
    'a read of a write that was undone': [increment(null, 0), read(1, 5), read(0, 10)],
    'a read of a future write': [read(1, 0), increment(null, 5)],
    'reordered increments': [increment(2, 0), increment(1, 5)],
    'a value that is not a number': [read(Number.NaN, 0)],
  }),
)('rejects %s', (_name, history) => {
  expect(findIncrementViolation(history)).toContain('not linearizable')
})
