import { Client, credentials, type ServiceError, status } from '@grpc/grpc-js'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { MemoryBroker } from '../../../../test/support/brokers/memory-broker.ts'
import { openApiFetch } from '../../../../test/support/clients/openapi-fetch.ts'
import { decodeProtobuf, encodeProtobuf } from '../../../base/protobuf.ts'
import { rateLimiterService } from '../service.ts'

const METHOD = '/envoy.service.ratelimit.v3.RateLimitService/ShouldRateLimit'
const LISTENERS = { 'http.listener': '127.0.0.1:0', 'rls.listener': '127.0.0.1:0' }

const checkedFetch = openApiFetch()
let broker: MemoryBroker
let client: Client
beforeAll(async () => {
  broker = await MemoryBroker.start(LISTENERS, { services: [rateLimiterService.clone()] })
  client = new Client(`127.0.0.1:${broker.broker.rls!.port}`, credentials.createInsecure())
  await createLimit('per-address', { limit: 2, window: '1h', match: { remote_address: '*' } })
  await createLimit('logins', { limit: 3, window: '10m', match: { remote_address: '*', path: '/login*' } })
})
afterAll(async () => {
  client.close()
  await broker.stop()
})

function send(method: string, path: string, body: object): Promise<Response> {
  const headers = { 'content-type': 'application/json' }
  return checkedFetch(`${broker.httpUrl}${path}`, { method, headers, body: JSON.stringify(body) })
}

async function createLimit(name: string, rule: object): Promise<void> {
  expect((await send('PUT', `/v1/limits/${name}?domain=edge`, rule)).status).toBe(201)
}

function call(message: Buffer, path = METHOD): Promise<Buffer | ServiceError> {
  const bytes = (buffer: Buffer) => buffer
  return new Promise((resolve) => {
    client.makeUnaryRequest(path, bytes, bytes, message, (error, response) => resolve(error ?? response!))
  })
}

type Descriptor = Readonly<Record<string, string>>

/** Encodes a RateLimitRequest as protobuf. */
function requestOf(domain: string, descriptors: readonly Descriptor[], hits = 0): Buffer {
  const messages = descriptors.map((descriptor) => {
    const entries = Object.entries(descriptor).map(([key, value]) =>
      encodeProtobuf([
        [1, key],
        [2, value],
      ]),
    )
    return encodeProtobuf(entries.map((entry) => [1, entry]))
  })
  return encodeProtobuf([[1, domain], ...messages.map((message) => [2, message] as const), [3, hits]])
}

/** Sends a request and returns the overall code, followed by the code of each descriptor. */
async function codesOf(...args: Parameters<typeof requestOf>): Promise<readonly unknown[]> {
  const response = await call(requestOf(...args))
  if (!Buffer.isBuffer(response)) throw response
  return decodeProtobuf(response, 100)!.map(({ value }) =>
    Buffer.isBuffer(value) ? decodeProtobuf(value, 10)![0]!.value : value,
  )
}

const OK = 1
const OVER_LIMIT = 2

describe("Envoy's rate limit service over gRPC", () => {
  it('charges each descriptor to the limits that it matches', async () => {
    const ann = { remote_address: '10.0.0.1' }
    const ben = { remote_address: '10.0.0.2' }
    expect(await codesOf('edge', [ann])).toEqual([OK, OK])
    expect(await codesOf('edge', [ann, ben])).toEqual([OK, OK, OK])
    expect(await codesOf('edge', [ann, ben])).toEqual([OVER_LIMIT, OVER_LIMIT, OK])
    expect(await codesOf('edge', [{ generic_key: 'x' }, {}])).toEqual([OK, OK, OK])
    expect(await codesOf('other', [ann])).toEqual([OK, OK])
  })

  it('charges hits_addend', async () => {
    const cat = { remote_address: '10.0.0.3' }
    expect(await codesOf('edge', [cat], 3)).toEqual([OVER_LIMIT, OVER_LIMIT])
    expect(await codesOf('edge', [cat], 2)).toEqual([OK, OK])
    expect(await codesOf('edge', [cat], 1)).toEqual([OVER_LIMIT, OVER_LIMIT])
  })

  it('distinguishes long values and ignores keys that no limit can match', async () => {
    const long = { remote_address: `a${'b'.repeat(5_000)}`, __proto: 'x', ':path': '/' }
    expect(await codesOf('edge', [long], 2)).toEqual([OK, OK])
    expect(await codesOf('edge', [long])).toEqual([OVER_LIMIT, OVER_LIMIT])
    expect(await codesOf('edge', [{ ...long, remote_address: `${long.remote_address}c` }])).toEqual([OK, OK])
  })

  it.each([
    [
      Buffer.from('no protobuf'),
      status.INVALID_ARGUMENT,
      'the gRPC message is not a valid Envoy RateLimitRequest',
    ],
    [requestOf('', [{ a: 'b' }]), status.INVALID_ARGUMENT, 'domain must have'],
    [
      requestOf('edge', []),
      status.INVALID_ARGUMENT,
      'the rate limit request must contain 1 to 100 descriptors',
    ],
    [
      requestOf('edge', Array(101).fill({ a: 'b' })),
      status.INVALID_ARGUMENT,
      'the rate limit request must contain 1 to 100',
    ],
    [requestOf('edge', [{ a: 'b' }], 2 ** 32 - 1), status.INVALID_ARGUMENT, 'hits_addend must be at most'],
    [requestOf('edge', [{ a: 'b'.repeat(1_100_000) }]), status.RESOURCE_EXHAUSTED, ''],
  ])('rejects an invalid request and keeps serving: %#', async (message, code, details) => {
    expect(await call(message)).toMatchObject({ code, details: expect.stringContaining(details) })
    expect(await codesOf('edge', [{}])).toEqual([OK, OK])
  })

  it('returns UNIMPLEMENTED for other methods', async () => {
    expect(await call(Buffer.alloc(0), `${METHOD}s`)).toMatchObject({ code: status.UNIMPLEMENTED })
  })

  it('listens only if rls.listener is set, and fails to start if the port is in use', async () => {
    const other = await MemoryBroker.start()
    expect(other.broker.rls).toBeNull()
    await other.stop()
    const portInUse = { 'rls.listener': `127.0.0.1:${broker.broker.rls!.port}` }
    await expect(MemoryBroker.start(portInUse)).rejects.toMatchObject({ code: 'EADDRINUSE' })
  })
})

describe("Envoy's rate limit service over JSON", () => {
  it("uses Envoy's field names and returns 429 when over the limit", async () => {
    const entries = [
      { key: 'remote_address', value: '10.0.0.4' },
      { key: 'path', value: '/login/' },
    ]
    const request = (body: object) => send('POST', '/json', { domain: 'edge', ...body })
    const first = await request({ descriptors: [{ entries }], hitsAddend: '2' })
    expect(first.status).toBe(200)
    const currentLimit = { requestsPerUnit: 2, unit: 'HOUR', name: 'per-address' }
    const resets = expect.stringMatching(/^[\d.]+s$/)
    expect(await first.json()).toEqual({
      overallCode: 'OK',
      statuses: [{ code: 'OK', currentLimit, limitRemaining: 0, durationUntilReset: resets }],
    })
    const second = await request({ descriptors: [{ entries }, { entries: [] }], hits_addend: 1 })
    expect(second.status).toBe(429)
    expect(await second.json()).toMatchObject({
      overallCode: 'OVER_LIMIT',
      statuses: [{ code: 'OVER_LIMIT', currentLimit }, { code: 'OK' }],
    })
  })

  it("charges a descriptor's hitsAddend regardless of the remaining quota", async () => {
    await createLimit('tokens', {
      limit: 100,
      window: '1h',
      algorithm: 'fixed_window',
      match: { model: '*' },
    })
    const entries = [{ key: 'model', value: 'm' }]
    const statusOf = async (overrides: object) =>
      (
        await send('POST', '/json', {
          domain: 'edge',
          descriptors: [{ entries, ...overrides }],
          hitsAddend: 9,
        })
      ).status
    expect(await statusOf({ hitsAddend: 0 })).toBe(200)
    expect(await statusOf({ hitsAddend: '500' })).toBe(429)
    expect(await statusOf({ hits_addend: 0 })).toBe(429)
    expect(await statusOf({ hitsAddend: 450, isNegativeHits: true })).toBe(200)
    expect(await statusOf({ hitsAddend: 0 })).toBe(200)
    expect(await statusOf({ hitsAddend: 2e9 })).toBe(400)
  })

  it.each([
    [{}, 'domain must have'],
    [{ domain: 'edge' }, 'the rate limit request must contain 1 to 100 descriptors'],
    [{ domain: 'edge', descriptors: [{ entries: [{ key: 1 }] }] }, 'must be of type string'],
    [{ domain: 'edge', descriptors: [{}], hitsAddend: -1 }, 'must be >= 0'],
    [{ domain: 'edge', descriptors: [{}], hitsAddend: 'many' }, 'must match pattern'],
    [{ domain: 'edge', descriptor: [] }, "unknown field 'descriptor'"],
    [[], 'must be of type object'],
  ])('rejects an invalid request: %j', async (body, detail) => {
    const response = await send('POST', '/json', body)
    expect(response.status).toBe(400)
    expect(await response.json()).toMatchObject({ detail: expect.stringContaining(detail) })
  })
})
