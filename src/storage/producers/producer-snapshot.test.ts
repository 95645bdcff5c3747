import { describe, expect, it } from 'vitest'
import { producerSnapshotOf } from '../../../test/support/data/producer-snapshot.ts'
import { yieldingEnvironment } from '../../../test/support/fakes/yielding-environment.ts'
import { TimeSlice } from '../../base/time-slice.ts'
import { crc32c } from '../../protocol/crc32c.ts'
import { readProducerSnapshot, visitProducerSnapshot } from './producer-snapshot.ts'

const TIMES = { start: 1795502447535, second: 1795502447542, open: 1795502447550 }

/** A snapshot written by Kafka 4.3. KAFKA_ROWS lists its entries as printed by Kafka's dump tool. */
const KAFKA_FILE = Buffer.from(
  '0001ef8d367200000004' +
    '0000000000000071000000000004000000000000000800000000000001a20c491baf00000000ffffffffffffffff' +
    '0000000000000072000000000001000000000000001100000000000001a20c491bb600000000ffffffffffffffff' +
    '0000000000000073000000000001000000000000001400000001000001a20c491bbeffffffff0000000000000013' +
    '000000000000006f000000000007000000000000001000000006000001a20c491bafffffffffffffffffffffffff',
  'hex',
)
const KAFKA_ROWS: readonly (readonly [number, number, number, number, number, number, number])[] = [
  [113, 4, 8, 0, TIMES.start, 0, -1],
  [114, 1, 17, 0, TIMES.second, 0, -1],
  [115, 1, 20, 1, TIMES.open, -1, 19],
  [111, 7, 16, 6, TIMES.start, -1, -1],
]
const KAFKA_ENTRIES = KAFKA_ROWS.map(
  ([
    producerId,
    lastSequence,
    lastOffset,
    offsetDelta,
    timestampMs,
    coordinatorEpoch,
    transactionFirstOffset,
  ]) => ({
    producerId,
    producerEpoch: 0,
    lastSequence,
    lastOffset,
    offsetDelta,
    timestampMs,
    coordinatorEpoch,
    transactionFirstOffset,
  }),
)

describe('producer snapshot', () => {
  it('round-trips a Kafka snapshot byte for byte', () => {
    const entries = readProducerSnapshot(KAFKA_FILE)
    expect(entries).toEqual(KAFKA_ENTRIES)
    expect('error' in entries ? null : producerSnapshotOf(entries)).toEqual(KAFKA_FILE)
  })

  it('round-trips extreme field values and an empty snapshot', () => {
    const entry = {
      producerId: 2 ** 52,
      producerEpoch: 32767,
      lastSequence: 2 ** 31 - 1,
      lastOffset: 2 ** 52 + 1,
      offsetDelta: 2 ** 31 - 1,
      timestampMs: -1,
      coordinatorEpoch: 2 ** 31 - 1,
      transactionFirstOffset: 2 ** 52,
    }
    expect(readProducerSnapshot(producerSnapshotOf([entry]))).toEqual([entry])
    expect(readProducerSnapshot(producerSnapshotOf([]))).toEqual([])
  })

  it('detects every truncation and bit flip', () => {
    for (let end = 0; end < KAFKA_FILE.length; end++)
      expect(readProducerSnapshot(KAFKA_FILE.subarray(0, end))).toEqual({
        error: end < 10 ? 'truncated' : 'bad-crc',
      })
    for (let bit = 0; bit < KAFKA_FILE.length * 8; bit++) {
      const flipped = Buffer.from(KAFKA_FILE)
      flipped[bit >> 3]! ^= 1 << (bit & 7)
      expect(readProducerSnapshot(flipped)).toEqual({ error: bit < 16 ? 'bad-version' : 'bad-crc' })
    }
  })

  it('rejects invalid entries and counts even if the CRC matches', () => {
    const entry = { ...KAFKA_ENTRIES[0]!, producerId: -5 }
    expect(readProducerSnapshot(producerSnapshotOf([entry]))).toEqual({ error: 'bad-entry' })
    for (const count of [-1, 1, 2 ** 31 - 1]) {
      const file = producerSnapshotOf([])
      file.writeInt32BE(count, 6)
      file.writeUInt32BE(crc32c(file, 6, file.length), 2)
      expect(readProducerSnapshot(file)).toEqual({ error: 'bad-count' })
    }
  })

  it('rejects entries at or beyond the snapshot offset', () => {
    const last = KAFKA_ENTRIES[2]!.lastOffset
    expect(readProducerSnapshot(KAFKA_FILE, last + 1)).toHaveLength(4)
    expect(readProducerSnapshot(KAFKA_FILE, last)).toEqual({ error: 'bad-entry' })
    const open = { ...KAFKA_ENTRIES[0]!, lastOffset: -1, transactionFirstOffset: 30 }
    expect(readProducerSnapshot(producerSnapshotOf([open]), 31)).toHaveLength(1)
    expect(readProducerSnapshot(producerSnapshotOf([open]), 30)).toEqual({ error: 'bad-entry' })
  })

  it('yields to the event loop while reading', async () => {
    const environment = yieldingEnvironment()
    const entries = Array.from({ length: 5000 }, (_, producerId) => ({ ...KAFKA_ENTRIES[0]!, producerId }))
    let seen = 0
    const file = producerSnapshotOf(entries)
    const error = await new TimeSlice(environment).run(visitProducerSnapshot(file, 100, () => seen++))
    expect([error, seen]).toEqual([null, 5000])
    expect(environment.turns).toBeGreaterThan(3)
  })
})
