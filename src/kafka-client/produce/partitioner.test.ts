import { describe, expect, it } from 'vitest'
import { ManualEnvironment } from '../../base/environment.ts'
import { murmur2, partitionOfKey, StickyPartitioner } from './partitioner.ts'

/**
 * Record keys with their expected murmur2 hash and partition. Computed with
 * org.apache.kafka.common.utils.Utils of kafka-clients 4.3.1, for 12 partitions.
 */
const VECTORS: readonly [text: string, hash: number, partition: number][] = [
  ['', 275646681, 9],
  ['a', -1563381124, 4],
  ['ab', 316155434, 2],
  ['abc', 479470107, 3],
  ['21', -973932308, 0],
  ['foobar', -790332482, 6],
  ['a-little-bit-long-string', -985981536, 8],
  ['a-little-bit-longer-string', -1486304829, 11],
  ['lkjh234lh9fiuh90y23oiuhsafujhadof229phr9h19h89h8', -58897971, 5],
  ['héé', 572444188, 4],
]

describe('key partitioning', () => {
  it.each(VECTORS)('matches the Java client for %j', (text, hash, partition) => {
    expect(murmur2(Buffer.from(text))).toBe(hash)
    expect(partitionOfKey(Buffer.from(text), 12)).toBe(partition)
  })

  it('matches the Java client for all byte values', () => {
    expect(murmur2(Uint8Array.from({ length: 256 }, (_, index) => index))).toBe(-1948347274)
  })
})

describe('sticky partitioning', () => {
  it('switches partition only when the batch is closed', () => {
    const sticky = new StickyPartitioner(new ManualEnvironment())
    for (let round = 0; round < 20; round++) {
      const first = sticky.partition('t', [0, 1, 2])
      expect(sticky.partition('t', [0, 1, 2])).toBe(first)
      sticky.onBatchClosed('t', first)
      expect(sticky.partition('t', [0, 1, 2])).not.toBe(first)
    }
  })

  it('leaves an unavailable partition and stays on the only available one', () => {
    const sticky = new StickyPartitioner(new ManualEnvironment())
    const first = sticky.partition('t', [0, 1])
    expect(sticky.partition('t', [1 - first])).toBe(1 - first)
    sticky.onBatchClosed('t', 1 - first)
    expect(sticky.partition('t', [1 - first])).toBe(1 - first)
  })

  it('tracks each topic separately', () => {
    const sticky = new StickyPartitioner(new ManualEnvironment())
    const first = sticky.partition('a', [0, 1, 2, 3])
    sticky.onBatchClosed('b', first)
    expect(sticky.partition('a', [0, 1, 2, 3])).toBe(first)
  })
})
