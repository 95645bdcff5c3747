import { describe, expect, test } from 'vitest'
import { batchOf } from '../../../test/support/clients/kafka-request-helpers.ts'
import fc from '../../../test/support/data/seeded-fast-check.ts'
import type { Uuid } from '../../base/uuid.ts'
import type { BatchesEntry, RaftEntry, RaftMessage } from '../../raft/messages.ts'
import type { Mark } from '../../raft/model/term-marks.ts'
import { FrameError, packr } from './frame.ts'
import { FrameReader } from './frame-reader.ts'
import { FrameWriter } from './frame-writer.ts'
import { decodeRaftMessage, encodeRaftMessage } from './raft-codec.ts'

const group = { topicId: 'ü0123456789abcd\xff' as Uuid, partition: 3 }
const envelope = { from: '1.dir.1', to: '2.dir.7', term: 9 }
const position = { term: 8, minor: 1, offset: 100 }

/** Returns an entry of `count` consecutive single-record batches, starting at offset `from`. */
function batches(from: number, count: number): BatchesEntry {
  const bytes = Array.from({ length: count }, (_, index) =>
    batchOf([`value ${index}`], { baseOffset: from + index }),
  )
  return { type: 'batches', from, to: from + count, bytes: Buffer.concat(bytes) }
}

function roundTrip(message: RaftMessage): ReturnType<typeof decodeRaftMessage> {
  const { fields, bytes } = encodeRaftMessage(group, message)
  return decodeRaftMessage(packr.unpack(packr.pack(fields)), Buffer.concat(bytes))
}

const name = fc.string({ minLength: 1, maxLength: 30 })
const offset = fc.maxSafeNat()
const anyPosition = fc.record({ term: fc.integer({ min: -1, max: 2 ** 31 - 1 }), minor: fc.nat(), offset })
const mark: fc.Arbitrary<Mark> = fc.record({
  term: fc.integer({ min: -1, max: 2 ** 31 - 1 }),
  minor: fc.nat(),
  startOffset: fc.nat(),
  voters: fc.array(name, { maxLength: 5 }),
  oldVoters: fc.option(fc.array(name, { maxLength: 5 })),
})
const entry: fc.Arbitrary<RaftEntry> = fc.oneof(
  mark.map((value) => ({ type: 'mark' as const, mark: value })),
  fc
    .tuple(fc.nat(), fc.nat({ max: 3 }))
    .map(([from, count]) => ({ ...batches(from, count), to: from + count + 1 })),
)
const anyEnvelope = { from: name, to: name, term: fc.nat() }
const anyBoolean = fc.boolean()

function kind<Type extends RaftMessage['type']>(
  type: Type,
): { type: fc.Arbitrary<Type>; from: typeof name; to: typeof name; term: fc.Arbitrary<number> } {
  return { type: fc.constant(type), ...anyEnvelope }
}

const anyMessage: fc.Arbitrary<RaftMessage> = fc.oneof(
  fc.record({
    ...kind('vote-request'),
    isPreVote: anyBoolean,
    hasAllCommitted: anyBoolean,
    isInEveryQuorum: anyBoolean,
    position: anyPosition,
  }),
  fc.record({ ...kind('vote-reply'), isPreVote: anyBoolean, isGranted: anyBoolean, position: anyPosition }),
  fc.record({
    ...kind('append'),
    previous: anyPosition,
    entries: fc.array(entry, { maxLength: 4 }),
    commit: anyPosition,
    startOffset: offset,
  }),
  fc.record({ ...kind('heartbeat'), commit: anyPosition, startOffset: offset }),
  fc.record({ ...kind('append-ack'), position: anyPosition }),
  fc.record({ ...kind('append-reject'), hint: fc.option(anyPosition) }),
  fc
    .record({ ...kind('reset'), mark, behind: fc.nat() })
    .map(({ behind, ...reset }) => ({ ...reset, startOffset: reset.mark.startOffset + behind })),
  fc.record({ ...kind('data-loss'), position: anyPosition }),
  fc.record(kind('timeout-now')),
  fc.record(kind('stale-term')),
)

describe('Raft message codec', () => {
  test('round-trips any message', () => {
    fc.assert(
      fc.property(anyMessage, (message) => {
        expect(roundTrip(message)).toEqual({ group, message })
      }),
      { numRuns: 1000 },
    )
  })

  test('passes batches as raw bytes without copying', () => {
    const first = batches(100, 2)
    const second = batches(102, 1)
    const newMark = { term: 9, minor: 0, startOffset: 102, voters: ['1', '2'], oldVoters: null }
    const entries: RaftEntry[] = [first, { type: 'mark', mark: newMark }, second]
    const message: RaftMessage = {
      type: 'append',
      ...envelope,
      previous: position,
      entries,
      commit: position,
      startOffset: 0,
    }
    const { fields, bytes } = encodeRaftMessage(group, message)
    expect(bytes).toEqual([first.bytes, second.bytes])
    expect(bytes[0]).toBe(first.bytes)
    const raw = Buffer.concat(bytes)
    const decoded = decodeRaftMessage(fields, raw)!.message
    const [decodedEntry] = decoded.type === 'append' ? decoded.entries : []
    expect(decodedEntry).toEqual(first)
    raw.fill(0)
    expect(decodedEntry?.type === 'batches' && decodedEntry.bytes.every((byte) => byte === 0)).toBe(true)
  })

  test('accepts an entry that starts in the middle of a batch', () => {
    const bytes = batchOf(['a', 'b', 'c'], { baseOffset: 100 })
    const entries = [{ type: 'batches' as const, from: 102, to: 103, bytes }]
    const message: RaftMessage = {
      type: 'append',
      ...envelope,
      previous: position,
      entries,
      commit: position,
      startOffset: 0,
    }
    expect(roundTrip(message)?.message).toEqual(message)
  })

  test.each<[string, (entry: BatchesEntry) => BatchesEntry]>([
    ['precede the offset range', (entry) => ({ ...entry, from: 101 })],
    ['exceed the offset range', (entry) => ({ ...entry, to: 101 })],
    ['are truncated', (entry) => ({ ...entry, bytes: entry.bytes.subarray(0, -1) })],
    [
      'are out of order',
      (entry) => ({ ...entry, bytes: Buffer.concat([batches(101, 1).bytes, batches(100, 1).bytes]) }),
    ],
    [
      'overlap',
      (entry) => {
        const overlapping = [
          batchOf(['a', 'b'], { baseOffset: 99 }),
          batchOf(['b', 'c'], { baseOffset: 100 }),
        ]
        return { ...entry, bytes: Buffer.concat(overlapping) }
      },
    ],
    [
      'are corrupt',
      (entry) => ({ ...entry, bytes: Buffer.from(entry.bytes).fill(7, entry.bytes.length - 1) }),
    ],
  ])('rejects a message whose batches %s', (_label, change) => {
    const good = batches(100, 2)
    const append = {
      type: 'append',
      ...envelope,
      previous: position,
      commit: position,
      startOffset: 0,
    } as const
    expect(roundTrip({ ...append, entries: [good] })).not.toBeNull()
    expect(roundTrip({ ...append, entries: [change(good)] })).toBeNull()
  })

  test('rejects fields of the wrong type or out of range', () => {
    const wrong = [
      undefined,
      null,
      -2,
      1.5,
      2 ** 60,
      'x'.repeat(300),
      '',
      [],
      {},
      Number.NaN,
      Buffer.alloc(1),
    ]
    const append: RaftMessage = {
      type: 'append',
      ...envelope,
      previous: position,
      entries: [],
      commit: position,
      startOffset: 0,
    }
    const { fields } = encodeRaftMessage(group, append)
    for (let index = 0; index < fields.length; index++)
      for (const value of wrong) {
        const isEmptyList = index === fields.length - 1 && Array.isArray(value)
        if (!isEmptyList) expect(decodeRaftMessage(fields.with(index, value), Buffer.alloc(0))).toBeNull()
      }
    expect(decodeRaftMessage(fields, Buffer.alloc(1))).toBeNull()
  })
})

describe('decoding untrusted input', () => {
  /** Asserts that the input is either rejected or decodes to a message that round-trips. */
  function expectWellFormed(fields: readonly unknown[], bytes: Buffer): void {
    const decoded = decodeRaftMessage(fields, bytes)
    if (decoded !== null) expect(roundTrip(decoded.message)?.message).toEqual(decoded.message)
  }

  test('returns a valid message or null for arbitrary input, and never throws', () => {
    const anyFields = fc.array(fc.oneof(fc.anything(), fc.nat({ max: 12 }), fc.constant(group.topicId)))
    fc.assert(
      fc.property(anyFields, fc.uint8Array(), (fields, bytes) =>
        expectWellFormed(fields, Buffer.from(bytes)),
      ),
      {
        numRuns: 3000,
      },
    )
  })

  test('yields a valid message, null or a frame error for a corrupt frame', () => {
    const changes = fc.array(fc.tuple(fc.nat(), fc.integer({ min: 1, max: 255 })), { maxLength: 3 })
    fc.assert(
      fc.property(anyMessage, changes, fc.nat({ max: 20 }), (message, flips, truncatedBytes) => {
        const writer = new FrameWriter()
        const { fields, bytes } = encodeRaftMessage(group, message)
        writer.add(16, packr.pack(fields), bytes, null)
        const stream = Buffer.concat(writer.take().pieces)
        for (const [at, bits] of flips) stream[at % stream.length]! ^= bits
        const reader = new FrameReader(100_000)
        const length = truncatedBytes % 4 === 0 ? stream.length - truncatedBytes : stream.length
        reader.filled(stream.copy(reader.target(), 0, 0, length))
        try {
          const frame = reader.next()
          if (frame !== null) expectWellFormed(frame.fields, frame.bytes)
        } catch (error) {
          expect(error).toBeInstanceOf(FrameError)
        }
      }),
      { numRuns: 5000 },
    )
  })
})
