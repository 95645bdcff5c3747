import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { type AddressInfo, createServer, type Socket } from 'node:net'
import { buffer } from 'node:stream/consumers'
import { expect, it, onTestFinished, vi } from 'vitest'
import { testDirectory } from '../../../test/support/runtime/test-directory.ts'
import { EXIT_USAGE } from '../common/cli-error.ts'
import { parseDatabaseUrl } from './database-url.ts'

const BASE = 'postgres://app:secret@db/shop'
const VARIABLES = { PGHOST: 'other', PGPORT: '6432', PGDATABASE: 'stock' }

it.for([
  [BASE, {}, 'db:5432/shop', false],
  ['postgresql://app:p@ss#@localhost:1/my%20shop', VARIABLES, 'localhost:1/my shop', true],
  ['postgres://', VARIABLES, 'other:6432/stock', false],
  ['postgres://app:a,b@/shop', {}, 'localhost:5432/shop', true],
  ['postgres://[::1]:7/shop', {}, '[::1]:7/shop', true],
  ['postgres://%2Frun%2Fpostgresql/shop', {}, '/run/postgresql:5432/shop', true],
  ['postgres://localhost/shop?host=db&port=7&dbname=a+b&user=a@b', {}, 'db:7/a+b', false],
  [`${BASE}?gssencmode=disable&sslrootcert=system`, { PGSSLSNI: '1' }, 'db:5432/shop', false],
] as const)('resolves %s with %o', ([url, variables, address, isLocal]) => {
  expect(parseDatabaseUrl(url, variables)).toMatchObject({ address, isLocal })
})

it.for([
  ['postgres.one:secret@db/shop', {}],
  ['jane.doe.one:other@db/shop', {}],
  ['app.one%7Cbouncer@db/shop', {}],
  ['db/shop', { PGUSER: 'app.one' }],
  ['app@db/shop?options=reference%3Done', {}],
  ['jane.doe@db/shop?options=-c%20jit%3Doff%20endpoint%3Done-pooler', {}],
  ['app@db/shop', { PGOPTIONS: 'project=one -c jit=off' }],
  ['app:endpoint=one;secret@db/shop', {}],
  ['app@db/shop', { PGPASSWORD: 'endpoint=one-pooler$secret;secret' }],
] as const)('finds the tenant of a shared pooler in %s with %o', ([rest, variables]) => {
  expect(parseDatabaseUrl(`postgres://${rest}`, variables).address).toBe('db:5432/shop (tenant one)')
})

it.for(['app:endpoint=secret@db/shop', 'app:a.secret@db/shop?options=-c%20my.project%3Done'])(
  'finds no tenant in %s',
  (rest) => expect(parseDatabaseUrl(`postgres://${rest}`, {}).address).toBe('db:5432/shop'),
)

it('finds the tenant in the password file', () => {
  const path = `${testDirectory()}/pgpass`
  writeFileSync(path, 'db:*:*:*:endpoint=ep-calm-1;secret\n', { mode: 0o600 })
  vi.stubEnv('PGPASSFILE', path)
  onTestFinished(() => void vi.unstubAllEnvs())
  expect(parseDatabaseUrl('postgres://app@db/shop', {}).address).toBe('db:5432/shop (tenant ep-calm-1)')
})

it.for([
  ['', {}, /^set --database/],
  ['mysql://app:secret@db/shop', {}, /^set --database/],
  ['postgres://app:secret%@db/shop', {}, /percent-encoded/],
  ['postgres://app:1/secret@db/shop', {}, /percent-encoded/],
  ['postgres://app:1?secret@db/shop?a=b', {}, /percent-encoded/],
  ['postgres://app:secret', {}, /^set --database/],
  ['postgres://app:secret@db:65536', {}, /^port in the database URL must be/],
  ['postgres://app:secret@a:5432,b:5432/shop', {}, /^several.*DNS name.*proxy/],
  ['postgres://app:secret@[::1],[::2]/shop', {}, /^several/],
  ['postgres://app:secret@a,b/shop', {}, /^several/],
  [`${BASE}?host=a,b&port=1,2`, {}, /^several/],
  ['postgres:///shop', { PGHOST: 'a,b' }, /^several/],
  [`${BASE}?sslmode=no-verify`, {}, /^sslmode in the database URL must be one of disable, allow/],
  [`${BASE}?sslmode=`, {}, /^sslmode/],
  [BASE, { PGSSLMODE: 'on' }, /^PGSSLMODE must be/],
  [`${BASE}?sslmode=require&sslrootcert=system`, {}, /must be verify-full/],
  [`${BASE}?channel_binding=on`, {}, /^channel_binding/],
  [`${BASE}?gssencmode=require`, {}, /^gssencmode .* not supported/],
  [`${BASE}?sslMode=verify-full`, {}, /^sslMode .* not supported/],
  [`${BASE}?sslaccept=strict`, {}, /^sslaccept .* not supported/],
  [`${BASE}?ssl=1`, {}, /^ssl .* not supported/],
  [BASE, { PGREQUIREAUTH: 'scram-sha-256' }, /^PGREQUIREAUTH is not supported/],
] as const)('rejects %s with %o', ([url, variables, message]) => {
  const parse = () => parseDatabaseUrl(url, variables)
  expect(parse).toThrow(message)
  expect(parse).toThrow(
    expect.objectContaining({ exitCode: EXIT_USAGE, message: expect.not.stringContaining('secret') }),
  )
})

/** Fails to connect to a server that sends `response`. Returns what the client sent before closing each socket. */
async function sentTo(response: string, query: string, error: RegExp, connectionTimeoutMillis = 0) {
  const received: Promise<Buffer>[] = []
  const server = createServer((socket: Socket) => {
    socket.write(response)
    received.push(buffer(socket))
    // Hang up after a password message.
    socket.on('data', (data: Buffer) => data.includes('p\0\0\0') && socket.end())
  }).listen(0, '127.0.0.1')
  onTestFinished(() => void server.close())
  await once(server, 'listening')
  const url = `postgres://app:secret@127.0.0.1:${(server.address() as AddressInfo).port}/shop?${query}`
  await expect(parseDatabaseUrl(url, {}).connect({ connectionTimeoutMillis })).rejects.toThrow(error)
  return (await Promise.all(received)).map(String)
}
const PASSWORD_REQUEST = 'R\0\0\0\x08\0\0\0\x03'

it('sends neither the password nor the parameters of other tools to a server without channel binding', async () => {
  const query = 'sslmode=disable&channel_binding=require&schema=a&pgbouncer=true&statement_timeout=1'
  const [sent] = await sentTo(PASSWORD_REQUEST, query, /^channel_binding is require/)
  expect(sent!.slice(8)).toBe('user\0app\0database\0shop\0client_encoding\0UTF8\0\0')
})

it('closes the socket if it has no password', async () => {
  expect(await sentTo(PASSWORD_REQUEST, 'sslmode=allow&password=', /PGPASSWORD/)).toHaveLength(1)
})

it('sends the first matching password of a password file that Notepad has saved', async () => {
  const path = `${testDirectory()}/pgpass`
  writeFileSync(path, '\ufeff127.0.0.1:*:shop:app:first\r\n\r\n*:*:*:*:second\r\n', { mode: 0o600 })
  vi.stubEnv('PGPASSFILE', path)
  onTestFinished(() => void vi.unstubAllEnvs())
  const [sent] = await sentTo(PASSWORD_REQUEST, 'sslmode=disable&password=', /terminated/)
  expect(sent).toContain('first\0')
})

it('does not fall back to plaintext after a timeout', async () => {
  expect((await sentTo('', 'sslmode=prefer', /timeout/, 50)).length).toBeLessThan(2)
})
