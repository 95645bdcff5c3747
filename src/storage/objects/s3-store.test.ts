import { once } from 'node:events'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { inspect } from 'node:util'
import { expect, it, onTestFinished, vi } from 'vitest'
import { systemEnvironment } from '../../base/environment.ts'
import { listObjects } from './object-store.ts'
import { S3Store } from './s3-store.ts'

const TOKEN = 'SessionToken0123'.repeat(8)

type Handler = (request: IncomingMessage, response: ServerResponse) => unknown

async function storeWith(handler: Handler): Promise<S3Store> {
  vi.stubEnv('AWS_ACCESS_KEY_ID', 'id')
  vi.stubEnv('AWS_SECRET_ACCESS_KEY', 'secret')
  vi.stubEnv('AWS_SESSION_TOKEN', TOKEN)
  const server = createServer({ keepAliveTimeout: 0 }, handler).listen(0, '127.0.0.1')
  await once(server, 'listening')
  onTestFinished(() => {
    vi.unstubAllEnvs()
    server.close().closeAllConnections()
  })
  const endpoint = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  return new S3Store({ bucket: 'b', prefix: 'p/', endpoint, region: undefined }, systemEnvironment)
}

const replying = (status: number, body: string, headers = {}) =>
  storeWith((_, response) => response.writeHead(status, headers).end(body))

function sendForever(response: ServerResponse): void {
  const write = () => response.write(Buffer.alloc(65_536, ' '))
  response.on('drain', write)
  write()
}

it.each([
  ['the whole object', 200, 'abcdef', { 'content-length': 6 }],
  ['a whole object of the requested size', 200, 'abc', { 'content-length': 3 }],
  ['another range', 206, 'abc', { 'content-range': 'bytes 0-2/6' }],
  ['a shorter range', 206, 'bc', { 'content-range': 'bytes 1-2/6' }],
  ['too many bytes', 206, 'bcde', { 'content-range': 'bytes 1-3/6' }],
])('fails a read that returns %s', async (_, status, body, headers) => {
  const store = await replying(status, body, headers)
  await expect(store.get('a', 1, 3)).rejects.toMatchObject({ kind: 'unavailable' })
})

it('repeats a download that breaks off', async () => {
  let count = 0
  const store = await storeWith((_, response) => {
    response.writeHead(206, { 'content-range': 'bytes 1-3/6', 'content-length': 3 })
    if (++count < 3) response.write('x', () => response.socket!.end())
    else response.end('bcd')
  })
  expect([`${await store.get('a', 1, 3)}`, count]).toEqual(['bcd', 3])
})

it.each<[string, number, (store: S3Store) => Promise<unknown>]>([
  ['range', 206, (store) => store.get('a', 0, 3)],
  ['error', 403, (store) => store.get('a', 0, 3)],
  ['listing', 200, (store) => listObjects(store, '')],
])('stops reading an endless %s', async (_, status, use) => {
  const store = await storeWith((_, response) =>
    sendForever(response.writeHead(status, { 'content-range': 'bytes 0-2/6' })),
  )
  await expect(use(store)).rejects.toMatchObject({ kind: 'unavailable' })
})

const listing = (content: string) => `<ListBucketResult>${content}</ListBucketResult>`
const MORE = '<IsTruncated>true</IsTruncated><NextContinuationToken>t</NextContinuationToken>'

it('lists all pages, and decodes the keys', async () => {
  const entry = (key: string) => `<Contents><Key>p/${key}</Key><ETag>e</ETag><Size>7</Size></Contents>`
  const store = await storeWith(({ url }, response) => {
    const last = `<IsTruncated>false</IsTruncated>${entry('ü')}`
    response.end(
      listing(url!.includes('token=t') ? last : `${entry('a&amp;&#34;&#x27;')}${entry('b')}${MORE}`),
    )
  })
  expect(await listObjects(store, '')).toEqual([`a&"'`, 'b', 'ü'].map((key) => ({ key, byteLength: 7 })))
})

it.each(['', '<html>Sign in</html>', listing('<IsTruncated>true</IsTruncated>'), listing(MORE)])(
  'does not take %j for a complete listing',
  async (body) => {
    await expect(listObjects(await replying(200, body), '')).rejects.toMatchObject({ kind: 'unavailable' })
  },
)

it('hides credentials that the server quotes in an error', async () => {
  const store = await storeWith(({ headers }, response) => {
    const message = `${headers['x-amz-security-token']} ${headers.authorization}`
    response.writeHead(403).end(`<Error><Code>AccessDenied</Code><Message>${message}</Message></Error>`)
  })
  const text = inspect(await store.get('a', 0, 1).catch((error: unknown) => error), { depth: 9 })
  expect(text).toContain('AccessDenied')
  expect(text).not.toMatch(/SessionToken|Credential=|Signature=/)
})

it('cancels a download that has stalled, and closes idle connections', async () => {
  const controller = new AbortController()
  const closed: Promise<unknown>[] = []
  const store = await storeWith(({ method, socket }, response) => {
    closed.push(new Promise((resolve) => socket.once('close', resolve)))
    if (method === 'DELETE') return response.writeHead(404).end()
    return response.writeHead(206, { 'content-range': 'bytes 0-2/6' }).write('a', () => controller.abort())
  })
  await expect(store.get('a', 0, 3, controller.signal)).rejects.toMatchObject({ kind: 'unavailable' })
  await store.delete('a')
  store.close()
  await Promise.all(closed)
})
