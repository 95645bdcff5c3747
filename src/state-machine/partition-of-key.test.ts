import { expect, test } from 'vitest'
import { ROUTING_VECTORS } from '../../test/support/data/routing-vectors.ts'
import { javaStringHash, partitionOfKey } from './partition-of-key.ts'

test.each([
  ['co14197-a', 12],
  ['co14197-simple', 17],
  ['cp15148-st', 10],
])('maps %s to partition %d of 50, as Kafka 4.3.1 does', (groupId, partition) => {
  expect(partitionOfKey(groupId, 50)).toBe(partition)
})

test('wraps hashes at 32 bits as Java does, and maps Integer.MIN_VALUE to partition 0', () => {
  expect(javaStringHash('')).toBe(0)
  expect(javaStringHash('hello')).toBe(99162322)
  expect(javaStringHash('polygenelubricants')).toBe(-(2 ** 31))
  expect(partitionOfKey('polygenelubricants', 50)).toBe(0)
})

test('agrees with the test vectors of the SDKs', () => {
  const { counts, vectors } = ROUTING_VECTORS
  for (const { key, partitions } of vectors)
    expect(
      counts.map((count) => partitionOfKey(key, count)),
      key,
    ).toEqual(partitions)
})
