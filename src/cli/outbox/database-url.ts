import { existsSync, statSync } from 'node:fs'
import { isIP } from 'node:net'
import { homedir } from 'node:os'
import { join } from 'node:path'
import { type ConnectionOptions, checkServerIdentity, type PeerCertificate } from 'node:tls'
import pg from 'pg'
import pgpass from 'pgpass/lib/helper.js'
import { tryOrNull } from '../../base/errors.ts'
import { withPemLineBreaks } from '../../base/pem.ts'
import { nonBlankLines } from '../../base/text.ts'
import { formatHostAndPort, isLoopback } from '../../broker/options/host-and-port.ts'
import { usageError } from '../common/cli-error.ts'
import type { Io } from '../common/io/io.ts'
import { readSettingsFile } from '../common/io/read-file.ts'

/** A PostgreSQL database, which is reached with libpq's rules for TLS. The driver's own rules differ. */
export interface Database {
  /**
   * `host:port/database` after PG* variables and defaults are applied, and the tenant if the login names one. Never
   * has a role or password.
   */
  readonly address: string
  /** Whether the host is a loopback address, `localhost` or a Unix socket. */
  readonly isLocal: boolean
  /**
   * Opens a connection, with `config` (timeouts, fallback_application_name) merged in. The client already has
   * an 'error' listener that ignores errors. Rejects with the driver's error, leaving no socket open. Reads
   * certificate files on each call.
   */
  connect(config: pg.ClientConfig): Promise<pg.Client>
}

/** Returns a libpq parameter from the URL, or else from its PG* variable. */
type Setting = (name: string) => string | undefined

/** For each sslmode, whether the first attempt to connect uses TLS, and whether the fallback does. */
const ATTEMPTS = new Map([
  ['disable', [false]],
  ['allow', [false, true]],
  ['prefer', [true, false]],
  ['require', [true]],
  ['verify-ca', [true]],
  ['verify-full', [true]],
])
/** libpq parameters that select or authenticate the server, so that it would be unsafe to ignore them. */
const UNSUPPORTED =
  `service hostaddr gssencmode require_auth requirepeer requiressl sslcrldir sslcertmode sslsni
  sslnegotiation ssl_min_protocol_version ssl_max_protocol_version`.split(/\s+/)
/** Other TLS parameters are misspelled, or belong to another driver. */
const UNKNOWN_TLS = /^(?!ssl(mode|rootcert|crl|cert|key|password)$)(ssl|SSL)/
/** Values of unsupported parameters that require nothing more than the defaults do. */
const HARMLESS =
  `gssencmode=disable gssencmode=prefer requiressl=0 sslcertmode=allow sslsni=1 sslcompression=0
  sslnegotiation=postgres ssl_min_protocol_version=TLSv1.2 sslaccept=accept_invalid_certs`.split(/\s+/)
/** `URL` rejects an empty host and a list of hosts. An `@` in the path is the sign of a `/` in the password. */
const URL_PARTS =
  /^postgres(?:ql)?:\/\/(?:(?<user>[^:/?]*)(?::(?<password>[^/?]*))?@)?(?:\[(?<ipv6>[^\]/]+)\]|(?<host>[^:/?@[]*))(?::(?<port>\d*))?(?<more>,[^/?@]*)?(?:\/(?<dbname>[^?@]*))?(?:\?(?<query>.*))?$/
const MALFORMED =
  'set --database or DATABASE_URL to a URL such as postgres://user:password@host:5432/database, with special characters percent-encoded'
const SEVERAL_HOSTS =
  'several database hosts are not supported: use a DNS name that follows the primary, or a proxy such as HAProxy'
const NO_TLS = 'The server does not support SSL connections'

/**
 * Parses a libpq connection URL. Ignores the parameters of other tools, such as Prisma's `schema`.
 * @throws CliError for a URL that is missing, malformed or unsupported. No message repeats the URL or its password.
 */
export function parseDatabaseUrl(url: string, variables: Io['variables']): Database {
  const parameters = parametersOf(url)
  const setting: Setting = (name) => parameters.get(name) ?? variables[variableOf(name)]
  const invalid = (name: string, reason: string) =>
    usageError(`${parameters.has(name) ? `${name} in the database URL` : variableOf(name)} ${reason}`)
  for (const name of [...UNSUPPORTED, ...[...parameters.keys()].filter((key) => UNKNOWN_TLS.test(key))])
    if (setting(name) && !HARMLESS.includes(`${name}=${setting(name)}`))
      throw invalid(name, 'is not supported: remove it, and set sslmode and sslrootcert to configure TLS')

  const host = setting('host') || 'localhost'
  if (host.includes(',')) throw usageError(SEVERAL_HOSTS)
  const port = Number(setting('port') || 5432)
  if (!Number.isInteger(port) || port < 1 || port > 65_535) throw invalid('port', 'must be from 1 to 65535')
  const user = setting('user') || pg.defaults.user
  const database = setting('dbname') || user
  const usesSystemRoots = setting('sslrootcert') === 'system'
  const mode = setting('sslmode') ?? (usesSystemRoots ? 'verify-full' : 'prefer')
  if (!ATTEMPTS.has(mode)) throw invalid('sslmode', `must be one of ${[...ATTEMPTS.keys()].join(', ')}`)
  if (usesSystemRoots && mode !== 'verify-full')
    throw invalid('sslmode', 'must be verify-full with sslrootcert=system')
  const binding = setting('channel_binding') ?? 'prefer'
  if (!['disable', 'prefer', 'require'].includes(binding))
    throw invalid('channel_binding', 'must be one of disable, prefer, require')
  const isSocket = host.startsWith('/')

  const findPassword = () =>
    setting('password') || passwordFromFile({ host: isSocket ? 'localhost' : host, port, database, user })
  const password = async () =>
    findPassword() ||
    Promise.reject(
      new Error('the server requires a password: set it in the database URL, PGPASSWORD or ~/.pgpass'),
    )
  const startup = { application_name: setting('application_name'), options: setting('options') }

  async function connect(config: pg.ClientConfig): Promise<pg.Client> {
    const errors: Error[] = []
    for (const usesTls of isSocket ? [false] : ATTEMPTS.get(mode)!) {
      const ssl = usesTls && tlsOptions(mode, setting, variables['HOME'] || homedir())
      const result = await attempt(
        { ...config, ...startup, host, port, user, password, database, ssl },
        binding,
      )
      if (result instanceof pg.Client) return result
      errors.push(result.error)
      if (!result.mayFallBack) break
    }
    // Either attempt may have the cause, such as a wrong password, so the message includes both.
    const causes = errors.filter(({ message }) => message !== NO_TLS)
    const [first = errors[0]!, second] = causes
    if (second !== undefined && second.message !== first.message) first.message += `; ${second.message}`
    throw first
  }
  const tenant = tenantOf(user ?? '', tryOrNull(findPassword) ?? '', startup.options ?? '')
  const address = `${formatHostAndPort({ host, port })}/${database ?? ''}${tenant ? ` (tenant ${tenant})` : ''}`
  return { address, isLocal: isSocket || isLoopback(host), connect }
}

/**
 * Returns the project, branch or endpoint by which a shared pooler selects the server: from the options (Neon,
 * Supabase), a prefix of the password (Neon), or `ROLE.TENANT` (Supabase, PlanetScale). The suffixes `-pooler` and
 * `|NAME` only select a pool of the same server.
 */
function tenantOf(user: string, password: string, options: string): string | undefined {
  const match =
    /(?:^|\s|--)(?:endpoint|project|reference)=([\w-]+?)(?:-pooler)?(?![\w-])/.exec(options) ??
    /^(?:endpoint|project)=([\w-]+?)(?:-pooler)?[;$]/.exec(password) ??
    /\.([^.|]+)(?:\||$)/.exec(user)
  return match?.[1]
}

/** Returns the first matching password in ~/.pgpass. The driver's own lookup is deprecated, and prints a warning. */
function passwordFromFile(connection: Parameters<typeof pgpass.match>[0]): string | undefined {
  const path = pgpass.getFileName()
  const stats = tryOrNull(() => statSync(path))
  if (stats === null || !pgpass.usePgPass(stats, path)) return undefined
  return nonBlankLines(readSettingsFile(path))
    .map(({ text }) => pgpass.parseLine(text))
    .find((entry) => entry !== null && pgpass.match(connection, entry))?.password
}

function parametersOf(url: string): Map<string, string> {
  const groups = URL_PARTS.exec(url)?.groups
  if (groups === undefined) throw usageError(MALFORMED)
  const { query = '', more, ipv6, ...parts } = groups
  if (more !== undefined) throw usageError(SEVERAL_HOSTS)
  const pairs = Object.entries({ ...parts, host: ipv6 ?? parts['host'] }).filter(([, value]) => value)
  for (const pair of query.split('&').filter(Boolean)) {
    // In libpq, a later `ssl=true` would turn verification off.
    if (pair === 'ssl=true' && /(^|&)sslmode=verify/.test(query)) continue
    const [, name, value] = /^([^=@]+)=(.*)$/.exec(pair === 'ssl=true' ? 'sslmode=require' : pair) ?? []
    if (name === undefined) throw usageError(MALFORMED)
    pairs.push([name, value])
  }
  try {
    return new Map(pairs.map(([name, value]) => [decodeURIComponent(name), decodeURIComponent(value!)]))
  } catch {
    throw usageError(MALFORMED)
  }
}

function variableOf(name: string): string {
  const irregular = { dbname: 'database', application_name: 'appname' }[name]
  return `PG${(irregular ?? name).replaceAll('_', '').toUpperCase()}`
}

/** As in libpq, every mode verifies the certificate chain if the root certificate file exists. */
function tlsOptions(mode: string, setting: Setting, home: string): ConnectionOptions {
  const pathOf = (name: string, file: string) => setting(name) || join(home, '.postgresql', file)
  const readPem = (path: string) => withPemLineBreaks(readSettingsFile(path))
  const readIfExists = (path: string) => (existsSync(path) ? readPem(path) : undefined)
  const root = pathOf('sslrootcert', 'root.crt')
  const ca = root === 'system' ? undefined : readIfExists(root)
  const isVerified = root === 'system' || ca !== undefined
  if (!isVerified && mode.startsWith('verify'))
    throw new Error(
      `root certificate file ${root} does not exist: set sslrootcert to the CA's file, or to "system" for a public CA`,
    )
  const cert = readIfExists(pathOf('sslcert', 'postgresql.crt'))
  return {
    ca,
    // Node.js reads only the first revocation list of each entry.
    crl: readIfExists(pathOf('sslcrl', 'root.crl'))?.split(/(?<=END X509 CRL-----)(?=.*BEGIN)/s),
    cert,
    key: cert && readPem(pathOf('sslkey', 'postgresql.key')),
    passphrase: setting('sslpassword'),
    rejectUnauthorized: isVerified,
    checkServerIdentity: mode === 'verify-full' ? checkHost : () => undefined,
  }
}

/** Unlike Node.js, libpq also accepts an IP address as a DNS name, or as the CN if the certificate lists none. */
function checkHost(host: string, certificate: PeerCertificate): Error | undefined {
  const names = certificate.subjectaltname?.split(', ') ?? []
  const isCommonName =
    certificate.subject?.CN === host && !names.some((name) => name.startsWith('IP Address:'))
  if (isIP(host) && (isCommonName || names.includes(`DNS:${host}`))) return undefined
  return checkServerIdentity(host, certificate)
}

/** Connects once. As in libpq, only a failed TLS handshake or a rejected login allows the fallback. */
async function attempt(
  config: pg.ClientConfig,
  binding: string,
): Promise<pg.Client | { error: Error; mayFallBack: boolean }> {
  const enableChannelBinding = Boolean(config.ssl) && binding !== 'disable'
  const client = new pg.Client({ ...config, enableChannelBinding }).on('error', () => {})
  const { connection } = client
  const unbound = new Error(
    'channel_binding is require, but the server did not use SCRAM-SHA-256-PLUS over TLS',
  )
  const seen = new Set<string>()
  connection.once('connect', () => seen.add('connect'))
  // The driver only prefers channel binding. This listener runs before the driver can send the password.
  const onMessage = ({ name, mechanisms }: { name: string; mechanisms?: string[] }) => {
    seen.add(name)
    if (binding !== 'require' || !/^authentication(SASL|.*Password)$/.test(name)) return
    if (!enableChannelBinding || !mechanisms?.includes('SCRAM-SHA-256-PLUS'))
      connection.stream.destroy(unbound)
  }
  connection.on('message', onMessage)
  try {
    await client.connect()
    if (binding === 'require' && !seen.has('authenticationSASLFinal')) throw unbound
    connection.off('message', onMessage)
    return client
  } catch (thrown) {
    connection.stream.destroy()
    const error = thrown as Error
    const isLoginRejected = error instanceof pg.DatabaseError && !seen.has('authenticationOk')
    const hasTlsFailed = Boolean(config.ssl) && seen.size === 1 && error.message !== 'timeout expired'
    return { error, mayFallBack: isLoginRejected || hasTlsFailed }
  }
}
