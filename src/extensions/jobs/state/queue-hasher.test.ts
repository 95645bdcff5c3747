import { expect, it } from 'vitest'
import { QueueHasher } from './queue-hasher.ts'

it('gives thousands of different error messages different hashes', () => {
  const hasher = new QueueHasher('k'.repeat(32))
  const inLetters = (number: number) => String(number).replace(/\d/g, (digit) => 'mnopqrstuv'[Number(digit)]!)
  const hashes = Array.from({ length: 3_000 }, (_, index) => hasher.errorMessage('Error', inLetters(index)))
  expect(new Set(hashes).size).toBe(3_000)
})

const fingerprint = (message: string) => new QueueHasher('k'.repeat(32)).errorMessage('Error', message)
const LONG = 'the request to the provider was not successful. '.repeat(100)

it.each([
  ['provider responded with 503', 'provider responded with 402'],
  ['Error: got 503 from the provider.', 'Error: got 402 from the provider.'],
  ['SMTP said 550-5.1.1', 'SMTP said 550-5.7.1'],
  ['exit code 1', 'exit code 137'],
  ['SQLSTATE[40001]', 'SQLSTATE[23505]'],
  ['ORA-00060: failed', 'ORA-00001: failed'],
  ["(1213, 'failed')", "(1062, 'failed')"],
  [`${LONG.slice(0, 300)}timeout`, `${LONG.slice(0, 300)}declined`],
  [`${LONG}timeout`, `${LONG}declined`],
])('keeps the causes apart in pair %#', (one, other) => {
  expect(fingerprint(one)).not.toBe(fingerprint(other))
})

it.each([
  ['order 17 got 503', 'order 123456 got 503'],
  ['no user 3f2b8c1e-503a-4abc-8def-0123456789ab', 'no user deadbeef-0402-4000-a000-ffffffffffff'],
  ['timed out after 503 ms on 10.0.0.1:5432', 'timed out after 402 ms on 10.0.0.27:6432'],
  ['GET /orders/404 failed at 2026-12-24T12:00:00Z', 'GET /orders/500 failed at 2026-12-25T13:14:15Z'],
  [`order 1: ${LONG}`, `order 1000: ${LONG}`],
])('ignores the IDs and quantities in pair %#', (one, other) => {
  expect(fingerprint(one)).toBe(fingerprint(other))
})
