import { fileURLToPath } from 'node:url'
import { OptionsError } from '../../../base/options.ts'
import { parsePropertyEntries } from '../../../broker/options/properties.ts'
import type {
  ClientSecurity,
  PasswordLogin,
  SaslOptions,
  TlsOptions,
} from '../../../kafka-client/connection/client-security.ts'
import { parseJaasOptions } from '../../../model/security/jaas-options.ts'
import { usageError } from '../cli-error.ts'
import type { Io } from '../io/io.ts'
import { readSettingsFile } from '../io/read-file.ts'
import { loadClientKeyStore, loadClientTrustStore } from './key-stores.ts'
import { type ClientProperties, checkSettingNames } from './known-client-settings.ts'

/**
 * Environment variable with the path of the client properties file. `--command-config` sets it, so child
 * processes inherit the path.
 */
export const COMMAND_CONFIG_ENV = 'MILLRACE_COMMAND_CONFIG'
/**
 * Environment variable with the Kafka bootstrap addresses. `--bootstrap` sets it, so child processes inherit
 * the addresses.
 */
export const BOOTSTRAP_ENV = 'MILLRACE_BOOTSTRAP'

/** The connection settings that the CLI reads from the `--command-config` file. */
export interface CommandConfig {
  readonly security: ClientSecurity
  /** The value of `bootstrap.servers`. */
  readonly bootstrap?: string | undefined
  /** The value of `http.url`: the address of the broker's HTTP API. */
  readonly http?: string | undefined
  /** The value of `http.api.key`. HTTP requests send it instead of the user name and password. */
  readonly apiKey?: string | undefined
  /** True if the settings come from environment variables. They then apply only to the brokers in `http`. */
  readonly isFromVariables?: boolean
}

const PROTOCOLS = ['PLAINTEXT', 'SSL', 'SASL_PLAINTEXT', 'SASL_SSL']
const MECHANISMS = ['PLAIN', 'SCRAM-SHA-256', 'SCRAM-SHA-512', 'OAUTHBEARER']

/**
 * Command invocations that have already warned about unknown settings. The file is reloaded for each
 * connection, but warnings are printed once.
 */
const warnedCommands = new WeakSet<Io>()

/**
 * Loads the `--command-config` file and warns about unknown settings. Without a file, the settings come
 * from the environment variables that the SDKs read.
 * @throws CliError if the file is unreadable or invalid
 */
export function loadCommandConfig(io: Io, path = io.variables[COMMAND_CONFIG_ENV]): CommandConfig {
  if (path === undefined || path === '') return configFromVariables(io.variables)
  try {
    const properties = parsePropertyEntries(readSettingsFile(path))
    const warnings = checkSettingNames(properties)
    if (!warnedCommands.has(io)) for (const warning of warnings) io.log(`${path}: ${warning}`)
    warnedCommands.add(io)
    return parseCommandConfig(new Map(properties.map(({ name, value }) => [name, value])))
  } catch (error) {
    if (error instanceof OptionsError) throw usageError(`${path}: ${error.message}`)
    throw error
  }
}

/** Returns the settings that `--preset` printed. The credentials and the CA belong to the brokers in MILLRACE_URL. */
function configFromVariables(variables: Io['variables']): CommandConfig {
  const { MILLRACE_URL: http, MILLRACE_CA_BASE64: ca, MILLRACE_API_KEY: apiKey } = variables
  const { MILLRACE_USERNAME: username, MILLRACE_PASSWORD: password = '' } = variables
  if (!http || !(apiKey || username || ca)) return { security: {} }
  const bootstrap = variables[BOOTSTRAP_ENV]
  // With --bootstrap, the command can be for another cluster than the application's.
  if (bootstrap && !hostsOf(bootstrap).some((host) => hostsOf(http).includes(host))) return { security: {} }
  const ssl = ca ? { ca: Buffer.from(ca, 'base64').toString() } : {}
  const security: ClientSecurity = {
    ...(/^https:/i.test(http) && { ssl }),
    ...(username && { sasl: { mechanism: 'scram-sha-512', username, password } }),
  }
  return { security, http, apiKey: apiKey || undefined, isFromVariables: true }
}

/** Returns the hosts in a comma-separated list of addresses or URLs. The host of an invalid entry is undefined. */
export function hostsOf(list: string): readonly (string | undefined)[] {
  return list
    .split(',')
    .map((entry) => URL.parse(`http://${entry.trim().replace(/^\w+:\/\//, '')}`)?.hostname)
}

/**
 * Returns the suggested fix for a TLS or SASL mismatch: check `settings` in the config file, or pass a config
 * file if none was given.
 */
export function securityHint(io: Io, settings: string): string {
  return io.variables[COMMAND_CONFIG_ENV]
    ? `check ${settings} in the --command-config file`
    : "pass TLS and login settings with --command-config FILE, such as the client.properties from 'millrace security init'"
}

/**
 * Extracts the connection settings from Java or librdkafka client properties, and ignores all others.
 * @throws OptionsError if a setting is invalid
 */
function parseCommandConfig(properties: ClientProperties): CommandConfig {
  const protocol = (properties.get('security.protocol') ?? 'PLAINTEXT').toUpperCase()
  if (!PROTOCOLS.includes(protocol))
    throw new OptionsError([
      `invalid security.protocol '${protocol}': expected one of ${PROTOCOLS.join(', ')}`,
    ])
  return {
    security: {
      ...(protocol.endsWith('SSL') ? { ssl: parseTlsOptions(properties) } : {}),
      ...(protocol.startsWith('SASL') ? { sasl: parseSaslOptions(properties) } : {}),
    },
    bootstrap: properties.get('bootstrap.servers') ?? properties.get('metadata.broker.list'),
    http: properties.get('http.url'),
    apiKey: properties.get('http.api.key'),
  }
}

function parseTlsOptions(properties: ClientProperties): TlsOptions {
  const identification = properties.get('ssl.endpoint.identification.algorithm')
  const skipsHostnameCheck = identification !== undefined && /^(none)?$/i.test(identification)
  return {
    ...loadClientTrustStore(properties),
    ...loadClientKeyStore(properties),
    ...(skipsHostnameCheck ? { checkServerIdentity: () => undefined } : {}),
    ...(properties.get('enable.ssl.certificate.verification') === 'false'
      ? { rejectUnauthorized: false }
      : {}),
  }
}

function parseSaslOptions(properties: ClientProperties): SaslOptions {
  const configured = properties.get('sasl.mechanism') ?? properties.get('sasl.mechanisms')
  const mechanism = (configured ?? '').toUpperCase()
  if (!MECHANISMS.includes(mechanism))
    throw new OptionsError([
      `sasl.mechanism ${configured === undefined ? 'is not set' : `${mechanism} is not supported`}: expected one of ${MECHANISMS.join(', ')}`,
    ])
  if (mechanism === 'OAUTHBEARER') return parseOauthOptions(properties)
  const jaas = parseJaasOptions(properties.get('sasl.jaas.config') ?? '')
  const username = properties.get('sasl.username') ?? jaas.get('username')
  const password = properties.get('sasl.password') ?? jaas.get('password')
  if (username === undefined || password === undefined)
    throw new OptionsError([
      `the SASL ${username === undefined ? 'username' : 'password'} is missing: set sasl.username and sasl.password, or sasl.jaas.config`,
    ])
  const isToken = jaas.get('tokenauth') === 'true'
  return { mechanism: mechanism.toLowerCase() as PasswordLogin['mechanism'], username, password, isToken }
}

/**
 * Builds SASL OAUTHBEARER options. The token file is read at every login, because another process refreshes
 * it.
 */
function parseOauthOptions(properties: ClientProperties): SaslOptions {
  const url = properties.get('sasl.oauthbearer.token.endpoint.url') ?? ''
  if (!url.startsWith('file:'))
    throw new OptionsError([
      'the millrace CLI reads OAUTHBEARER tokens only from a file: set sasl.oauthbearer.token.endpoint.url=file:///PATH',
    ])
  const path = fileURLToPath(url)
  return {
    mechanism: 'oauthbearer',
    oauthBearerProvider: async () => ({ value: readSettingsFile(path).trim() }),
  }
}
