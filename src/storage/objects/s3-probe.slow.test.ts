import { expect, it, vi } from 'vitest'
import { ImitatedS3Server } from '../../../test/support/fakes/imitated-s3-server.ts'
import { s3Error } from '../../../test/support/fakes/s3-bucket.ts'
import { S3_HABITS, type S3Habits } from '../../../test/support/fakes/s3-habits.ts'
import { ManualEnvironment, systemEnvironment } from '../../base/environment.ts'
import { listObjects, UnsupportedStoreError } from './object-store.ts'
import { openObjectStore } from './open-store.ts'

async function setUp(habits: S3Habits = {}) {
  const s3 = await ImitatedS3Server.start(habits)
  const open = () => openObjectStore(s3.url('p'), {}, systemEnvironment)
  return { s3, open, store: await open() }
}

/** Changes the ETag in the responses to one method. */
function changeEtags(s3: ImitatedS3Server, method: string, change: (etag: string) => string): void {
  s3.intercept = (request) => {
    const [status, body, headers] = s3.bucket.apply(request)
    const etag = headers?.['etag']
    return [
      status,
      body,
      etag && request.method === method ? { ...headers, etag: change(etag) } : { ...headers },
    ]
  }
}

it.each<[S3Habits, RegExp]>([
  [S3_HABITS.google, /If-None-Match \(it ignores/],
  [S3_HABITS.backblaze, /If-None-Match \(.*NotImplemented/],
  [{ ifMatch: 'ignored' }, /If-Match \(it ignores/],
  [S3_HABITS.swift, /If-Match \(.*NotImplemented/],
])('refuses to write to or lock a store with %j, and leaves nothing there', async (habits, reason) => {
  const { s3, store } = await setUp(habits)
  await expect(store.put('a', Buffer.from('x'))).rejects.toThrow(reason)
  await expect(store.lock('test', 0, () => {})).rejects.toThrow(UnsupportedStoreError)
  expect(s3.requests.filter(({ key }) => !key.startsWith('p/probes/'))).toEqual([])
  expect(s3.bucket.keys()).toEqual([])
})

it.each([
  ['', 'returns no ETag'],
  ['"other"', 'does not match its own ETag'],
])('refuses a store whose reads return the ETag %j', async (etag, reason) => {
  const { s3, store } = await setUp()
  changeEtags(s3, 'GET', () => etag)
  await expect(store.probe()).rejects.toThrow(reason)
})

it.each<[string, S3Habits, string?, ((etag: string) => string)?]>([
  ['unquoted', S3_HABITS.ceph],
  ['not an MD5', S3_HABITS.amazonObjectLock],
  ['weak', {}, 'GET', (etag) => `W/${etag}`],
  ['returned without quotes', {}, 'GET', (etag) => etag.slice(1, -1)],
  ['missing after a write', {}, 'PUT', () => ''],
])('replaces objects and releases locks if ETags are %s', async (_, habits, method, change) => {
  const { s3, store } = await setUp(habits)
  if (method && change) changeEtags(s3, method, change)
  await store.put('a', Buffer.from('1'))
  const version = await store.versionOf('a')
  await store.put('a', Buffer.from('2'), undefined, version)
  await expect(store.put('a', Buffer.from('3'), undefined, version)).rejects.toMatchObject({ kind: 'exists' })
  await (await store.lock('test', 0, () => {})).release()
  expect(s3.bucket.keys()).toEqual(['p/a'])
})

it('lets several processes probe at once, each only once', async () => {
  const { s3, open } = await setUp(S3_HABITS.amazonObjectLock)
  const stores = await Promise.all([open(), open(), open()])
  await Promise.all(stores.flatMap((store) => [store.probe(), store.probe()]))
  await Promise.all(stores.map((store) => store.probe()))
  expect(s3.bucket.noncurrentVersions).toHaveLength(2 * stores.length)
  expect(s3.bucket.keys()).toEqual([])
})

it.each([1, 2, 3, 4, 5, 6])('reaches the same verdict if response %i is lost', async (number) => {
  const { s3, store } = await setUp({ hasOpaqueEtags: true })
  s3.intercept = () => (s3.requests.length === number ? 'lose response' : undefined)
  await store.probe()
  expect(s3.requests.length).toBeGreaterThan(6)
  expect(s3.bucket.keys()).toEqual([])
})

it('probes a refused store only every 10 minutes', async () => {
  const s3 = await ImitatedS3Server.start(S3_HABITS.google)
  const environment = new ManualEnvironment()
  const store = await openObjectStore(s3.url('p'), {}, environment)
  for (let minute = 0; minute < 25; minute++, environment.advance(60_000))
    await expect(store.put('a', Buffer.from('x'))).rejects.toThrow(UnsupportedStoreError)
  expect(new Set(s3.requests.map(({ key }) => key)).size).toBe(3)
})

it('probes again after an outage', async () => {
  const { s3, store } = await setUp()
  vi.stubEnv('AWS_MAX_ATTEMPTS', '2')
  s3.intercept = ({ headers }) => (headers['if-match'] ? s3Error(500, 'InternalError') : undefined)
  await expect(store.probe()).rejects.toMatchObject({ kind: 'unavailable' })
  s3.intercept = () => undefined
  await store.probe()
})

it('needs no permission to delete, and none to write for a reader', async () => {
  const { s3, store, open } = await setUp()
  s3.intercept = ({ method }) => (method === 'DELETE' ? s3Error(403, 'AccessDenied') : undefined)
  await store.put('a/b', Buffer.from('x'))
  s3.intercept = ({ method }) => (method === 'GET' ? undefined : s3Error(403, 'AccessDenied'))
  const reader = await open()
  expect(await listObjects(reader, 'a/')).toHaveLength(1)
  expect(await reader.get('a/b', 0, 1)).toEqual(Buffer.from('x'))
  const error = await reader.probe().catch((failure: unknown) => failure)
  expect(error).toMatchObject({ kind: 'rejected', message: expect.stringContaining('AccessDenied') })
  expect(error).not.toBeInstanceOf(UnsupportedStoreError)
})
