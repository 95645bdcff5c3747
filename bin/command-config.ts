import { readFileSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import { fileURLToPath } from 'node:url'
import { jaasOptions } from '../src/base/jaas-options.ts'
import { OptionsError } from '../src/base/options.ts'
import { propertiesOf } from '../src/broker/options/properties.ts'
import type { ClientSecurity, PasswordLogin, SaslOptions, TlsOptions } from '../src/client/client-security.ts'
import { unknownSettings } from './client-settings.ts'
import { CliError, EXIT_USAGE } from './exit-code.ts'
import type { Io } from './io.ts'
import { keyStoreOf, trustStoreOf } from './key-stores.ts'

/** The variable that names the file; the option `--command-config` sets it, for programs that a command runs too. */
export const COMMAND_CONFIG = 'MILLRACE_COMMAND_CONFIG'
/** The same of `--bootstrap`: the brokers to begin with. */
export const BOOTSTRAP = 'MILLRACE_BOOTSTRAP'

/** The settings of a file of client properties that count here. */
export interface CommandConfig {
  readonly security: ClientSecurity
  /** `bootstrap.servers` */
  readonly bootstrap?: string
  /** `http.url`: where the broker serves HTTP. */
  readonly http?: string
  /** `http.api.key`: goes over HTTP in the place of user and password. */
  readonly apiKey?: string
}

const PROTOCOLS = ['PLAINTEXT', 'SSL', 'SASL_PLAINTEXT', 'SASL_SSL']
const MECHANISMS = ['PLAIN', 'SCRAM-SHA-256', 'SCRAM-SHA-512', 'OAUTHBEARER']

/** The commands that were told what is odd about their settings, which they ask for at each connection. */
const told = new WeakSet<Io>()

/** The settings by which commands talk to a broker; none where no file is named. Notes names that mean nothing. Throws CliError. */
export function commandConfigOf(io: Io): CommandConfig {
  const path = io.variables[COMMAND_CONFIG]
  if (path === undefined || path === '') return { security: {} }
  try {
    const properties = propertiesOf(textOf(path))
    if (!told.has(io)) for (const fault of unknownSettings(properties)) io.note(`${path}: ${fault}`)
    told.add(io)
    return configOf(new Map(properties.map(({ name, value }) => [name, value])))
  } catch (error) {
    if (error instanceof OptionsError) throw new CliError(`${path}: ${error.message}`, EXIT_USAGE)
    throw error
  }
}

/** The fix for a TLS or SASL mismatch: check `settings` if a config file was given, or else pass one. */
export function securityAdvice(io: Io, settings: string): string {
  return io.variables[COMMAND_CONFIG]
    ? `check ${settings} in the --command-config file`
    : "pass TLS and login settings with --command-config FILE, such as the client.properties from 'millrace security init'"
}

/**
 * Reads client properties as Java's clients and librdkafka write them; names that say nothing of a connection are left out. Throws
 * OptionsError.
 */
function configOf(properties: ReadonlyMap<string, string>): CommandConfig {
  const protocol = (properties.get('security.protocol') ?? 'PLAINTEXT').toUpperCase()
  if (!PROTOCOLS.includes(protocol))
    throw new OptionsError([
      `invalid security.protocol '${protocol}': expected one of ${PROTOCOLS.join(', ')}`,
    ])
  const bootstrap = properties.get('bootstrap.servers') ?? properties.get('metadata.broker.list')
  const http = properties.get('http.url')
  const apiKey = properties.get('http.api.key')
  return {
    security: {
      ...(protocol.endsWith('SSL') ? { ssl: tlsOf(properties) } : {}),
      ...(protocol.startsWith('SASL') ? { sasl: saslOf(properties) } : {}),
    },
    ...(bootstrap === undefined ? {} : { bootstrap }),
    ...(http === undefined ? {} : { http }),
    ...(apiKey === undefined ? {} : { apiKey }),
  }
}

function tlsOf(properties: ReadonlyMap<string, string>): TlsOptions {
  const identification = properties.get('ssl.endpoint.identification.algorithm')
  const hasAnyName = identification !== undefined && /^(none)?$/i.test(identification)
  return {
    ...trustStoreOf(properties, textOf),
    ...keyStoreOf(properties, bytesOf),
    ...(hasAnyName ? { checkServerIdentity: () => undefined } : {}),
    ...(properties.get('enable.ssl.certificate.verification') === 'false'
      ? { rejectUnauthorized: false }
      : {}),
  }
}

function saslOf(properties: ReadonlyMap<string, string>): SaslOptions {
  const named = properties.get('sasl.mechanism') ?? properties.get('sasl.mechanisms')
  const mechanism = (named ?? '').toUpperCase()
  if (!MECHANISMS.includes(mechanism))
    throw new OptionsError([
      `sasl.mechanism ${named === undefined ? 'is not set' : `${mechanism} is not supported`}: expected one of ${MECHANISMS.join(', ')}`,
    ])
  if (mechanism === 'OAUTHBEARER') return tokenOf(properties)
  const jaas = jaasOptions(properties.get('sasl.jaas.config') ?? '')
  const username = properties.get('sasl.username') ?? jaas.get('username')
  const password = properties.get('sasl.password') ?? jaas.get('password')
  if (username === undefined || password === undefined)
    throw new OptionsError([
      `the SASL ${username === undefined ? 'username' : 'password'} is missing: set sasl.username and sasl.password, or sasl.jaas.config`,
    ])
  const isToken = jaas.get('tokenauth') === 'true'
  return { mechanism: mechanism.toLowerCase() as PasswordLogin['mechanism'], username, password, isToken }
}

/** A token is read from its file at each login, since others renew it there. */
function tokenOf(properties: ReadonlyMap<string, string>): SaslOptions {
  const url = properties.get('sasl.oauthbearer.token.endpoint.url') ?? ''
  if (!url.startsWith('file:'))
    throw new OptionsError([
      'the millrace CLI reads OAUTHBEARER tokens only from a file: set sasl.oauthbearer.token.endpoint.url=file:///PATH',
    ])
  const path = fileURLToPath(url)
  return {
    mechanism: 'oauthbearer',
    oauthBearerProvider: async () => {
      try {
        return { value: (await readFile(path, 'utf8')).trim() }
      } catch (error) {
        throw new CliError(`cannot read the OAuth token file: ${(error as Error).message}`, EXIT_USAGE)
      }
    },
  }
}

function textOf(path: string): string {
  return bytesOf(path).toString()
}

function bytesOf(path: string): Buffer {
  try {
    return readFileSync(path)
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException
    throw new CliError(
      code === 'ENOENT' ? `file not found: ${path}` : `cannot read ${path}: ${message}`,
      EXIT_USAGE,
    )
  }
}
