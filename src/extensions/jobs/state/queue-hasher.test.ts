import { expect, it } from 'vitest'
import { QueueHasher } from './queue-hasher.ts'

it('gives thousands of different error messages different hashes', () => {
  const hasher = new QueueHasher('k'.repeat(32))
  const inLetters = (number: number) => String(number).replace(/\d/g, (digit) => 'mnopqrstuv'[Number(digit)]!)
  const hashes = Array.from({ length: 3_000 }, (_, index) => hasher.errorMessage('Error', inLetters(index)))
  expect(new Set(hashes).size).toBe(3_000)
})
