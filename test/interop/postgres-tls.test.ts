import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { parseDatabaseUrl } from '../../src/cli/outbox/database-url.ts'
import { issueCertificate } from '../../src/cli/security/certificates.ts'
import { findPostgres } from '../support/clients/external-clients.ts'
import { tlsMaterial } from '../support/data/tls-material.ts'
import { run, runUnchecked } from '../support/runtime/child-process.ts'
import { Postgres, postgresProgram } from '../support/runtime/postgres.ts'
import { testDirectory } from '../support/runtime/test-directory.ts'

const MODES = ['disable', 'allow', 'prefer', 'require', 'verify-ca', 'verify-full']
const USES_TLS = 'SELECT ssl FROM pg_stat_ssl WHERE pid = pg_backend_pid()'
/** The user selects whether TLS is optional, required or forbidden. The certificate lacks 127.0.0.2. */
const HBA = `local all all trust
host all postgres all trust
hostssl all required all trust
hostnossl all forbidden all trust
hostssl all scram all scram-sha-256
host all cleartext all password
hostssl all alice all cert
`
const ROLES = ['required', 'forbidden', 'scram', 'cleartext', 'alice']

const test = it.skipIf(findPostgres().missing)
const files = testDirectory()
const file = (name: string) => join(files, name)
let material: Awaited<ReturnType<typeof tlsMaterial>>
let plain: Postgres
let secure: Postgres

beforeAll(async () => {
  if (findPostgres().missing) return
  material = await tlsMaterial()
  const { authority, server, alice } = material
  mkdirSync(file('home/.postgresql'), { recursive: true })
  const wrong = (await tlsMaterial()).authority.certificate
  for (const [name, content] of Object.entries({
    right: authority.certificate,
    wrong,
    empty: '',
    index: '',
    'ca.key': authority.key,
    'ca.conf':
      '[ca]\ndefault_ca=ca\ndatabase=index\ncertificate=right\nprivate_key=ca.key\ndefault_md=sha256\ndefault_crl_days=1',
    'server.crt': server.certificate,
    'alice.crt': alice.certificate,
    'alice.key': alice.key,
    'home/.postgresql/root.crt': wrong,
    'home/.postgresql/postgresql.crt': alice.certificate,
    'home/.postgresql/postgresql.key': alice.key,
  }))
    writeFileSync(file(name), content, { mode: 0o600 })
  for (const command of [
    'ca -config ca.conf -gencrl -out valid.crl',
    'ca -config ca.conf -revoke server.crt',
    'ca -config ca.conf -gencrl -out revoked.crl',
    'pkey -in alice.key -aes128 -passout pass:phrase -out encrypted.key',
  ])
    await run('openssl', command.split(' '), { directory: files })
  plain = await Postgres.start({ listen_addresses: '127.0.0.1,127.0.0.2', unix_socket_directories: '.' })
  secure = await startWithTls(server)
  const client = await secure.connect()
  for (const role of ROLES) await client.query(`CREATE ROLE ${role} LOGIN PASSWORD 'p+/'`)
  await client.end()
})
afterAll(() => Promise.all([plain?.stop(), secure?.stop()]))

function startWithTls({ certificate, key }: typeof material.server): Promise<Postgres> {
  return Postgres.start(
    { ssl: 'on', ssl_ca_file: 'ca.crt', listen_addresses: '127.0.0.1,127.0.0.2' },
    {
      'server.crt': certificate,
      'server.key': key,
      'ca.crt': material.authority.certificate,
      'pg_hba.conf': HBA,
    },
  )
}

const urlOf = (server: Postgres, user: string, query: string, host = '127.0.0.1') =>
  `postgres://${user}@${host}:${server.port}/postgres?${query.replaceAll('~', files)}`

async function connect(url: string, variables: Record<string, string> = {}): Promise<string> {
  const client = await parseDatabaseUrl(url, { HOME: files, ...variables }).connect({})
  const { rows } = await client.query(USES_TLS).finally(() => client.end())
  return rows[0].ssl ? 'tls' : 'plain'
}

/** Checks that psql has the same outcome, and returns it. */
async function outcomeOf(url: string, variables: Record<string, string> = {}): Promise<string> {
  const environment = { HOME: files, ...variables }
  const [ours, psql] = await Promise.all([
    connect(url, variables).catch(() => 'failed'),
    runUnchecked(postgresProgram('psql'), ['-XAtwc', USES_TLS, url], { environment }),
  ])
  expect.soft(ours, `${url} ${psql.stderr}`).toBe({ t: 'tls', f: 'plain' }[psql.stdout.trim()] ?? 'failed')
  return ours
}

test.for([
  ['off', 'postgres', ['failed', 'plain']],
  ['optional', 'postgres', ['failed', 'plain', 'tls']],
  ['required', 'required', ['failed', 'tls']],
  ['forbidden', 'forbidden', ['failed', 'plain']],
] as const)('agrees with psql in each mode if TLS is %s', async ([setup, user, expected]) => {
  const server = setup === 'off' ? plain : secure
  const outcomes: string[] = []
  for (const mode of MODES) {
    const urls = ['', '&sslrootcert=~/right', '&sslrootcert=~/wrong'].flatMap((root) =>
      ['127.0.0.1', '127.0.0.2'].map((host) => urlOf(server, user, `sslmode=${mode}${root}`, host)),
    )
    outcomes.push(...(await Promise.all(urls.map((url) => outcomeOf(url)))))
  }
  expect(new Set(outcomes)).toEqual(new Set(expected))
})

test.for<[string, string, string, Record<string, string>?]>([
  ['postgres', '', 'tls'],
  ['forbidden', '', 'plain'],
  ['forbidden', 'ssl=true', 'failed'],
  ['postgres', 'ssl=true', 'tls', { PGSSLMODE: 'disable' }],
  ['postgres', '', 'plain', { PGSSLMODE: 'disable' }],
  ['postgres', 'host=localhost', 'tls', { PGSSLMODE: 'verify-full', PGSSLROOTCERT: file('right') }],
  ['postgres', 'sslmode=require', 'failed', { HOME: file('home') }],
  ['postgres', 'sslmode=require&sslrootcert=~/missing', 'tls'],
  ['postgres', 'sslmode=require&sslrootcert=~/empty', 'failed'],
  ['postgres', 'sslmode=verify-full&sslrootcert=system', 'failed'],
  ['postgres', 'sslmode=verify-ca&sslrootcert=~/right&sslcrl=~/valid.crl', 'tls'],
  ['postgres', 'sslmode=verify-ca&sslrootcert=~/right&sslcrl=~/revoked.crl', 'failed'],
  ['alice', '', 'failed'],
  ['alice', 'sslcert=~/alice.crt&sslkey=~/alice.key', 'tls'],
  ['alice', 'sslcert=~/alice.crt&sslkey=~/encrypted.key&sslpassword=phrase', 'tls'],
  ['alice', '', 'tls', { PGSSLCERT: file('alice.crt'), PGSSLKEY: file('alice.key') }],
  ['alice', 'sslrootcert=~/right', 'tls', { HOME: file('home') }],
  ['scram:p+%2F', 'sslmode=require&channel_binding=require', 'tls'],
  ['scram', 'channel_binding=disable', 'tls', { PGPASSWORD: 'p+/' }],
  ['cleartext', 'password=p+/', 'tls'],
  ['cleartext', 'password=p+/&channel_binding=require', 'failed'],
  ['postgres', '', 'failed', { PGCHANNELBINDING: 'require' }],
])('agrees with psql as %s with "%s": %s', async ([user, query, expected, variables]) => {
  expect(await outcomeOf(urlOf(secure, user, query), variables)).toBe(expected)
})

test('agrees with psql on a certificate that has an IP address only as its common name', async (context) => {
  const validity = { notBefore: new Date(0), notAfter: new Date('2100-01-01') }
  const spec = { name: '127.0.0.1', hosts: ['db.example.com'], ...validity }
  const server = await startWithTls(await issueCertificate(material.authority, spec))
  context.onTestFinished(() => server.stop())
  const outcomes = ['127.0.0.1', '127.0.0.2', 'localhost'].map((host) =>
    outcomeOf(urlOf(server, 'postgres', 'sslmode=verify-full&sslrootcert=~/right', host)),
  )
  expect(await Promise.all(outcomes)).toEqual(['tls', 'failed', 'failed'])
})

test('ignores sslmode on a Unix socket, as psql does', async () => {
  const client = await plain.connect()
  const { rows } = await client.query('SHOW data_directory').finally(() => client.end())
  const url = urlOf(plain, 'postgres', `host=${rows[0].data_directory}&sslmode=verify-full`)
  expect(await outcomeOf(url)).toBe('plain')
})

test('reports the cause of a failure, whichever attempt has it', async () => {
  for (const mode of ['allow', 'prefer']) {
    const wrongPassword = connect(urlOf(secure, 'scram:wrong', `sslmode=${mode}`))
    await expect(wrongPassword).rejects.toThrow('password authentication failed')
    const noDatabase = connect(urlOf(plain, 'postgres', `sslmode=${mode}&dbname=none`))
    await expect(noDatabase).rejects.toMatchObject({
      code: '3D000',
      message: 'database "none" does not exist',
    })
  }
  await expect(connect(urlOf(plain, 'postgres', 'sslmode=require'))).rejects.toThrow('does not support SSL')
})

test('does not let ssl=true turn verification off', async () => {
  const url = urlOf(secure, 'postgres', 'sslmode=verify-full&ssl=true&sslrootcert=~/right', '127.0.0.2')
  await expect(connect(url)).rejects.toMatchObject({ code: 'ERR_TLS_CERT_ALTNAME_INVALID' })
})

test('reads a replaced root certificate on the next connection', async () => {
  const database = parseDatabaseUrl(urlOf(secure, 'postgres', 'sslmode=verify-ca&sslrootcert=~/later'), {})
  await expect(database.connect({})).rejects.toThrow(`${file('later')} does not exist`)
  writeFileSync(file('later'), material.authority.certificate)
  await (await database.connect({})).end()
})
