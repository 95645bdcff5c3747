import protobuf from 'protobufjs'
import { describe, expect, it } from 'vitest'
import fc from '../../../../test/support/data/seeded-fast-check.ts'
import { encodeProtobuf } from '../../../base/protobuf.ts'
import { decodeRlsRequest, encodeRlsResponse, type RlsStatus } from './rls-messages.ts'

/** Envoy's message schemas for an independent protobuf library, including fields that the broker ignores. */
const { root } = protobuf.parse(`
  syntax = "proto3";
  message Request { string domain = 1; repeated Descriptor descriptors = 2; uint32 hits_addend = 3; fixed64 later = 9; }
  message Descriptor { repeated Entry entries = 1; Override limit = 2; UInt64Value hits_addend = 3; bool is_negative_hits = 4; }
  message Override { uint32 requests_per_unit = 1; uint32 unit = 2; }
  message Entry { string key = 1; string value = 2; }
  message Response { uint32 overall_code = 1; repeated Status statuses = 2; }
  message Status { uint32 code = 1; Limit current_limit = 2; uint32 limit_remaining = 3; Duration duration_until_reset = 4; }
  message Limit { uint32 requests_per_unit = 1; uint32 unit = 2; string name = 3; UInt32Value unit_multiplier = 4; }
  message UInt32Value { uint32 value = 1; }
  message UInt64Value { uint64 value = 1; }
  message Duration { int64 seconds = 1; int32 nanos = 2; }
`)

function requestOf(value: object): Buffer {
  return Buffer.from(root.lookupType('Request').encode(value).finish())
}

describe('Envoy RateLimitRequest decoding', () => {
  it('decodes all fields', () => {
    const entries = [
      { key: 'remote_address', value: '10.0.0.1' },
      { key: 'path', value: '/ä' },
    ]
    const limit = { requestsPerUnit: 5, unit: 1 }
    const descriptors = [
      { entries, limit },
      { entries: [{ key: 'generic_key' }], hitsAddend: { value: 700 }, isNegativeHits: true },
      { hitsAddend: {} },
    ]
    const message = requestOf({ domain: 'edge', descriptors, hitsAddend: 4_000_000_000, later: 7 })
    expect(decodeRlsRequest(message)).toEqual({
      domain: 'edge',
      descriptors: [
        {
          entries,
          hitsAddend: null,
          isNegativeHits: false,
          override: { requestsPerUnit: 5, unit: 'SECOND' },
        },
        { entries: [{ key: 'generic_key', value: '' }], hitsAddend: 700, isNegativeHits: true },
        { entries: [], hitsAddend: 0, isNegativeHits: false },
      ],
      hitsAddend: 4_000_000_000,
    })
    expect(decodeRlsRequest(Buffer.alloc(0))).toEqual({ domain: '', descriptors: [], hitsAddend: 0 })
  })

  it('returns null for a truncated or corrupt message', () => {
    const message = requestOf({ domain: 'e', descriptors: [{ entries: [{ key: 'a', value: 'b' }] }] })
    const truncated = Array.from(message, (_, length) => decodeRlsRequest(message.subarray(0, length)))
    expect(truncated.filter((request) => request !== null)).toEqual([
      { domain: '', descriptors: [], hitsAddend: 0 },
      { domain: 'e', descriptors: [], hitsAddend: 0 },
    ])
    // Corrupt the length of the value, the key and the entry.
    for (const offsetFromEnd of [4, 7, 10]) {
      const corrupt = Buffer.from(message)
      corrupt[message.length - offsetFromEnd + 1] = 0x70
      expect(decodeRlsRequest(corrupt)).toBeNull()
    }
  })

  it('treats a hits_addend with the wrong wire type as 0', () => {
    const hits = encodeProtobuf([[1, '-5']])
    const message = encodeProtobuf([
      [2, encodeProtobuf([[3, hits]])],
      [3, '-5'],
    ])
    expect(decodeRlsRequest(message)).toMatchObject({ hitsAddend: 0, descriptors: [{ hitsAddend: 0 }] })
  })

  it('does not throw on arbitrary bytes', () => {
    fc.assert(
      fc.property(fc.uint8Array({ maxLength: 60 }), (bytes) => {
        const request = decodeRlsRequest(Buffer.from(bytes))
        expect(request === null || request.descriptors.length <= 30).toBe(true)
      }),
    )
  })
})

it('encodes responses that an independent protobuf library can decode', () => {
  const status: RlsStatus = {
    code: 'OVER_LIMIT',
    limit: {
      name: 'login',
      requestsPerUnit: 300,
      window: { unit: 'MINUTE', multiplier: 10 },
      remaining: 0,
      resetMs: 61_250,
    },
  }
  const Response = root.lookupType('Response')
  const roundTrip = (...statuses: RlsStatus[]) =>
    Response.toObject(Response.decode(encodeRlsResponse(statuses)), { longs: Number })
  expect(roundTrip({ code: 'OK', limit: null }, status)).toEqual({
    overallCode: 2,
    statuses: [
      { code: 1 },
      {
        code: 2,
        currentLimit: { requestsPerUnit: 300, unit: 2, name: 'login', unitMultiplier: { value: 10 } },
        limitRemaining: 0,
        durationUntilReset: { seconds: 61, nanos: 250_000_000 },
      },
    ],
  })
  const windowless: RlsStatus = { code: 'OK', limit: { ...status.limit!, window: null, resetMs: null } }
  expect(roundTrip(windowless)).toEqual({
    overallCode: 1,
    statuses: [{ code: 1, currentLimit: { requestsPerUnit: 300, name: 'login' }, limitRemaining: 0 }],
  })
})
