import { describe, expect, it } from 'vitest'
import { countExpiredSegments } from './retention.ts'

const SEGMENTS = [
  { byteLength: 100, timestampMs: 1000, endOffset: 10 },
  { byteLength: 100, timestampMs: 3000, endOffset: 20 },
  { byteLength: 100, timestampMs: 2000, endOffset: 30 },
  { byteLength: 50, timestampMs: 4000, endOffset: 35 },
]

const UNLIMITED = { nowMs: 10_000, retentionMs: -1, retentionBytes: -1, highWatermark: 35 }

describe('countExpiredSegments', () => {
  it('expires nothing if there is no limit', () => {
    expect(countExpiredSegments(SEGMENTS, UNLIMITED)).toBe(0)
  })

  it('stops at the first segment whose newest record is within retention.ms', () => {
    expect(countExpiredSegments(SEGMENTS, { ...UNLIMITED, retentionMs: 7000 })).toBe(1)
    expect(countExpiredSegments(SEGMENTS, { ...UNLIMITED, retentionMs: 9000 })).toBe(0)
    expect(countExpiredSegments(SEGMENTS, { ...UNLIMITED, retentionMs: 6999 })).toBe(3)
    expect(countExpiredSegments(SEGMENTS, { ...UNLIMITED, retentionMs: 0 })).toBe(4)
  })

  it('keeps at least retention.bytes', () => {
    expect(countExpiredSegments(SEGMENTS, { ...UNLIMITED, retentionBytes: 250 })).toBe(1)
    expect(countExpiredSegments(SEGMENTS, { ...UNLIMITED, retentionBytes: 251 })).toBe(0)
    expect(countExpiredSegments(SEGMENTS, { ...UNLIMITED, retentionBytes: 0 })).toBe(4)
  })

  it('never expires a segment above the high watermark or an empty active segment', () => {
    expect(countExpiredSegments(SEGMENTS, { ...UNLIMITED, retentionMs: 0, highWatermark: 29 })).toBe(2)
    const withEmpty = [...SEGMENTS, { byteLength: 0, timestampMs: 0, endOffset: 35 }]
    expect(countExpiredSegments(withEmpty, { ...UNLIMITED, retentionMs: 0 })).toBe(4)
  })
})
