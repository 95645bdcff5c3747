import protobuf from 'protobufjs'
import { describe, expect, it } from 'vitest'
import fc from '../../../../test/support/property.ts'
import { protobufMessage } from '../../../base/protobuf.ts'
import { type RlsStatus, readRlsRequest, rlsResponse } from './rls-messages.ts'

/** Envoy's messages with some fields that are of no use here, read and written by code that is not ours. */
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

describe("Envoy's request", () => {
  it('is read with all its fields', () => {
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
    expect(readRlsRequest(message)).toEqual({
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
    expect(readRlsRequest(Buffer.alloc(0))).toEqual({ domain: '', descriptors: [], hitsAddend: 0 })
  })

  it('is none where a part of it is none', () => {
    const message = requestOf({ domain: 'e', descriptors: [{ entries: [{ key: 'a', value: 'b' }] }] })
    const cut = Array.from(message, (_, length) => readRlsRequest(message.subarray(0, length)))
    expect(cut.filter((request) => request !== null)).toEqual([
      { domain: '', descriptors: [], hitsAddend: 0 },
      { domain: 'e', descriptors: [], hitsAddend: 0 },
    ])
    // The length of the value, of the key, and of the entry.
    for (const place of [4, 7, 10]) {
      const wrong = Buffer.from(message)
      wrong[message.length - place + 1] = 0x70
      expect(readRlsRequest(wrong)).toBeNull()
    }
  })

  it('has whole hits, whatever it says', () => {
    const hits = protobufMessage([[1, '-5']])
    const message = protobufMessage([
      [2, protobufMessage([[3, hits]])],
      [3, '-5'],
    ])
    expect(readRlsRequest(message)).toMatchObject({ hitsAddend: 0, descriptors: [{ hitsAddend: 0 }] })
  })

  it('may be any bytes', () => {
    fc.assert(
      fc.property(fc.uint8Array({ maxLength: 60 }), (bytes) => {
        const request = readRlsRequest(Buffer.from(bytes))
        expect(request === null || request.descriptors.length <= 30).toBe(true)
      }),
    )
  })
})

it('Envoy reads the answer', () => {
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
  const answerOf = (...statuses: RlsStatus[]) =>
    Response.toObject(Response.decode(rlsResponse(statuses)), { longs: Number })
  expect(answerOf({ code: 'OK', limit: null }, status)).toEqual({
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
  const endless: RlsStatus = { code: 'OK', limit: { ...status.limit!, window: null, resetMs: null } }
  expect(answerOf(endless)).toEqual({
    overallCode: 1,
    statuses: [{ code: 1, currentLimit: { requestsPerUnit: 300, name: 'login' }, limitRemaining: 0 }],
  })
})
