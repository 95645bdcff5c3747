import { randomBytes } from 'node:crypto'
import { Readable } from 'node:stream'
import { describe, expect, it } from 'vitest'
import { ImitatedS3Server } from '../../../test/support/fakes/imitated-s3-server.ts'
import { type S3Request, s3Error } from '../../../test/support/fakes/s3-bucket.ts'
import { S3_HABITS, type S3Habits } from '../../../test/support/fakes/s3-habits.ts'
import { systemEnvironment } from '../../base/environment.ts'
import { EncryptedStore } from './encrypted-store.ts'
import type { ObjectContent } from './object-store.ts'
import { openObjectStore } from './open-store.ts'

const X = Buffer.from('x')
/** Needs a multipart upload. */
const LARGE = Buffer.alloc(17 * 1024 * 1024, 'large')
const CONTENTS: Readonly<Record<string, () => ObjectContent>> = {
  'a buffer': () => X,
  parts: () => [X, Buffer.alloc(0), X],
  'a short stream': () => Readable.from([X]),
  'a long stream': () => Readable.from([LARGE]),
}

async function setUp(habits: S3Habits = {}) {
  const s3 = await ImitatedS3Server.start(habits)
  const store = await openObjectStore(s3.url('p'), {}, systemEnvironment)
  await store.probe()
  s3.requests.length = 0
  return { s3, store }
}

const isFirstAttempt = ({ headers }: S3Request) => `${headers['amz-sdk-request']}`.includes('attempt=1;')
const isConditional = ({ headers }: S3Request) => 'if-none-match' in headers || 'if-match' in headers
const loseWrites = (request: S3Request) =>
  request.method !== 'GET' && isFirstAttempt(request) ? 'lose response' : undefined

describe.each(Object.entries(CONTENTS))('a write of %s', (_, content) => {
  it('succeeds if each first response is lost, also with encryption, and leaves no upload', async () => {
    const { s3, store } = await setUp({ hasOpaqueEtags: true })
    s3.intercept = loseWrites
    const encrypted = new EncryptedStore(store, Buffer.alloc(32), randomBytes)
    await store.put('a', content())
    await encrypted.put('b', content())
    const { bytes } = s3.bucket.objects.get('p/a')!
    expect(bytes.equals(await encrypted.get('b', 0, bytes.length + 1))).toBe(true)
    expect(s3.bucket.uploads.size).toBe(0)
  })

  it('succeeds if a proxy repeats each request, including those of the probe', async () => {
    const s3 = await ImitatedS3Server.start({ hasOpaqueEtags: true })
    s3.intercept = (request) => void s3.bucket.apply(request)
    const store = await openObjectStore(s3.url('p'), {}, systemEnvironment)
    await store.put('a', content())
    await (await store.lock('test', 0, () => {})).release()
    expect([s3.bucket.keys(), s3.bucket.uploads.size]).toEqual([['p/a'], 0])
  })

  it('fails if its retry meets other bytes of the same length', async () => {
    const { s3, store } = await setUp()
    await store.put('a', content())
    const { bytes } = s3.bucket.objects.get('p/a')!
    bytes[bytes.length >> 1] = 0
    s3.intercept = loseWrites
    await expect(store.put('a', content())).rejects.toMatchObject({ kind: 'exists' })
    expect(s3.bucket.uploads.size).toBe(0)
  })

  it.each([
    ['x-amz-checksum-crc32', /^content-md5|trailer/],
    ['content-md5', /checksum|trailer/],
  ])('carries %s if the store rejects %s', async (header, rejectedHeaders) => {
    const { s3, store } = await setUp({ requiresChecksum: true, rejectedHeaders })
    await store.put('a', content())
    const uploads = s3.requests.filter(({ method }) => method === 'PUT')
    expect(new Set(uploads.map(({ headers }) => header in headers))).toEqual(new Set([true]))
  })
})

it('sends parts with a CRC-32 instead of a SHA-256, and sends them again after a 503', async () => {
  const { s3, store } = await setUp()
  s3.intercept = (request) => (isFirstAttempt(request) ? s3Error(503, 'SlowDown') : undefined)
  await store.put('a', [Buffer.from('1234'), Buffer.from('56789')])
  const names = ['x-amz-content-sha256', 'x-amz-checksum-crc32', 'if-none-match']
  expect(s3.requests.map(({ body, headers }) => [`${body}`, ...names.map((name) => headers[name])])).toEqual(
    new Array(2).fill(['123456789', 'UNSIGNED-PAYLOAD', 'y/Q5Jg==', '*']),
  )
})

it.each([
  [412, 'PreconditionFailed', 'exists'],
  [409, 'ConditionalRequestConflict', 'locked'],
])('reports a write with status %i %s as %s', async (status, code, kind) => {
  const { s3, store } = await setUp()
  s3.intercept = ({ method }) => (method === 'PUT' ? s3Error(status, code) : undefined)
  await expect(store.put('a', [X])).rejects.toMatchObject({ kind })
})

it('repeats a replacement', async () => {
  const { s3, store } = await setUp()
  await store.put('a', X)
  s3.intercept = loseWrites
  await store.put('a', [X, X], undefined, await store.versionOf('a'))
  expect(`${await store.get('a', 0, 9)}`).toBe('xx')
})

it('succeeds if the first attempt is still in progress during the second', async () => {
  const { s3, store } = await setUp()
  s3.intercept = () => {
    if (s3.requests.length === 1) return s3Error(504, 'GatewayTimeout')
    if (s3.requests.length > 2) return undefined
    s3.bucket.apply(s3.requests[0]!)
    return s3Error(409, 'ConditionalRequestConflict')
  }
  await store.put('a', X)
  expect(s3.requests.map(({ method }) => method)).toEqual(['PUT', 'PUT', 'PUT', 'GET'])
})

it('does not blame another writer if it cannot read the object', async () => {
  const { s3, store } = await setUp()
  s3.intercept = (request) => (request.method === 'GET' ? s3Error(500, 'InternalError') : loseWrites(request))
  await expect(store.put('a', X)).rejects.toMatchObject({ kind: 'unavailable' })
})

it('keeps repeating requests after many lost responses', async () => {
  const { s3, store } = await setUp()
  s3.intercept = loseWrites
  await Promise.all(Array.from({ length: 60 }, (_, index) => store.put(`${index}`, X)))
  expect(s3.bucket.keys()).toHaveLength(60)
})

it.each([
  ['NotImplemented', s3Error(400, 'NotImplemented')],
  ['InvalidArgument', s3Error(400, 'InvalidArgument')],
  ['a bare 501', [501, '']],
] as const)('drops a condition that a store implements only for a PUT, after %s', async (_, reply) => {
  const { s3, store } = await setUp()
  s3.intercept = (request) => (request.method !== 'PUT' && isConditional(request) ? reply : undefined)
  const lock = await store.lock('test', 0, () => {})
  await store.put('a', Readable.from([LARGE]))
  await lock.release()
  expect(s3.bucket.keys()).toEqual(['p/a'])
})

it("acquires a lock despite a lost response, and does not delete the next holder's with a retry", async () => {
  const { s3, store } = await setUp(S3_HABITS.ceph)
  s3.intercept = loseWrites
  const lock = await store.lock('first', 0, () => {})
  s3.intercept = async (request) => {
    if (request.method !== 'DELETE' || !isFirstAttempt(request)) return undefined
    s3.bucket.apply(request)
    await store.put('lock', Buffer.from('second'))
    return s3Error(500, 'InternalError')
  }
  await lock.release()
  expect(`${await store.get('lock', 0, 9)}`).toBe('second')
})

it.each(['is cancelled while its source stalls', 'has a source that fails', 'has a part that is denied'])(
  'aborts a multipart upload that %s',
  async (fault) => {
    const { s3, store } = await setUp()
    const controller = new AbortController()
    let onPart = () => {}
    async function* source(): AsyncGenerator<Buffer> {
      const part = new Promise<void>((resolve) => {
        onPart = resolve
      })
      yield LARGE
      await part
      if (fault.includes('fails')) throw new Error('the source is gone')
      if (fault.includes('denied')) return
      controller.abort()
      await new Promise(() => {})
    }
    s3.intercept = ({ method, query }) => {
      if (query.has('partNumber')) onPart()
      // The upload must end without the help of a listing.
      const isDenied = method === 'GET' || (method === 'PUT' && fault.includes('denied'))
      return isDenied ? s3Error(403, 'AccessDenied') : undefined
    }
    await expect(store.put('a', source(), controller.signal)).rejects.toThrow(/aborted|is gone|AccessDenied/)
    expect(s3.requests.some(({ query }) => query.has('partNumber'))).toBe(true)
    expect([s3.bucket.uploads.size, s3.bucket.keys()]).toEqual([0, []])
  },
)

function startUploads(s3: ImitatedS3Server, keys: readonly string[]): void {
  const upload = { metadata: {}, checksumAlgorithm: undefined, initiated: new Date(0), parts: new Map() }
  for (const key of keys) s3.bucket.uploads.set(`id ${key}`, { key, ...upload })
}

it.each<[string, S3Habits]>([
  ['in small pages', { pageEntriesMax: 2 }],
  ['in a directory bucket', S3_HABITS.amazonExpress],
])('lists and aborts the uploads of one folder %s', async (_, habits) => {
  const { s3, store } = await setUp(habits)
  const names = [...'abcde'].map((name) => `packs/${name}`)
  startUploads(s3, [...names.map((name) => `p/${name}`), 'p/other/a', 'q/packs/a'])
  const uploads = await store.listUploads('packs/')
  expect(uploads.map(({ key }) => key).sort()).toEqual(names)
  for (const { abort } of uploads) await abort()
  expect([...s3.bucket.uploads.values()].map(({ key }) => key)).toEqual(['p/other/a', 'q/packs/a'])
})

it('finds its own uploads if a store lists only one key or all buckets, and accepts a denial of that', async () => {
  const { s3, store } = await setUp()
  startUploads(s3, ['p/packs/a', ...Array.from({ length: 900 }, (_, index) => `q/packs/${index}`)])
  const empty = '<ListMultipartUploadsResult><IsTruncated>false</IsTruncated></ListMultipartUploadsResult>'
  startUploads(s3, ['p/packs/of-another-bucket'])
  s3.intercept = ({ query }) =>
    (query.get('prefix') ?? 'p/packs/a') === 'p/packs/a' ? undefined : [200, empty]
  expect(await store.listUploads('packs/')).toMatchObject([{ key: 'packs/a' }])
  s3.intercept = ({ query }) => (query.has('prefix') ? [200, empty] : s3Error(403, 'AccessDenied'))
  expect(await store.listUploads('packs/')).toEqual([])
})
