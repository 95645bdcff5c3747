import { describe, expect, it } from 'vitest'
import fc from '../../../test/support/data/seeded-fast-check.ts'
import type { Uuid } from '../../base/uuid.ts'
import type { CoalescedHeartbeat } from './coalesced-heartbeat.ts'
import {
  decodeHeartbeat,
  decodeHeartbeatResponse,
  encodeHeartbeat,
  encodeHeartbeatResponse,
} from './heartbeat-codec.ts'

const count = fc.nat()
const commit = fc.record({ term: count, minor: count, offset: fc.maxSafeNat() }, { noNullPrototype: true })
const name = fc.string({ minLength: 1, maxLength: 50 })
const topicId = fc.string({ minLength: 16, maxLength: 16 }).map((text) => text as Uuid)
const heartbeats: fc.Arbitrary<CoalescedHeartbeat> = fc.record(
  {
    sequence: count,
    isReset: fc.boolean(),
    announced: fc.array(
      fc.record(
        {
          handle: count,
          topicId,
          partition: count,
          from: name,
          to: name,
          term: count,
          commit,
          startOffset: count,
        },
        { noNullPrototype: true },
      ),
    ),
    updated: fc.array(fc.record({ handle: count, commit, startOffset: count }, { noNullPrototype: true })),
    ended: fc.array(count),
    groupCount: count,
    intervalMs: fc.constantFrom(100, 500, Number.POSITIVE_INFINITY),
  },
  { noNullPrototype: true },
)

/** Replaces the element of the nested arrays that `path` selects. Indexes wrap around. */
function setAtPath(fields: unknown[], path: readonly number[], value: unknown): void {
  const [first = 0, ...rest] = path
  const index = first % Math.max(1, fields.length)
  const inner = fields[index]
  if (Array.isArray(inner) && rest.length > 0) setAtPath(inner, rest, value)
  else fields[index] = value
}

describe('coalesced heartbeat codec', () => {
  it('round-trips heartbeats and responses', () => {
    fc.assert(
      fc.property(heartbeats, (heartbeat) => {
        expect(decodeHeartbeat(encodeHeartbeat(heartbeat))).toEqual(heartbeat)
      }),
    )
    const reply = { sequence: 3, notFollowing: [1, 2], needsReset: true }
    expect(decodeHeartbeatResponse(encodeHeartbeatResponse(reply))).toEqual(reply)
  })

  it('decodes a mutated heartbeat as null or as another valid heartbeat', () => {
    const path = fc.array(count, { minLength: 1, maxLength: 2 })
    fc.assert(
      fc.property(heartbeats, path, fc.anything(), (heartbeat, indexes, value) => {
        const fields = structuredClone(encodeHeartbeat(heartbeat))
        setAtPath(fields, indexes, value)
        const decoded = decodeHeartbeat(fields)
        if (decoded !== null) expect(decodeHeartbeat(encodeHeartbeat(decoded))).toEqual(decoded)
      }),
    )
  })

  it('returns null for arbitrary values', () => {
    fc.assert(
      fc.property(fc.anything(), (value) => {
        expect(decodeHeartbeat(value)).toBeNull()
        expect(decodeHeartbeatResponse(value)).toBeNull()
      }),
    )
    expect(decodeHeartbeat([1, 0, 0, [1, 2], [], [], 100])).toBeNull()
    expect(decodeHeartbeatResponse([1, 0, [-1]])).toBeNull()
  })
})
