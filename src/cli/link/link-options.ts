import { createPrivateKey } from 'node:crypto'
import type { Link, LinkDefinition } from '../../../sdk/javascript/src/generated/paths.ts'
import { tryOrNull } from '../../base/errors.ts'
import { splitList } from '../../base/options.ts'
import type { SaslOptions, TlsOptions } from '../../kafka-client/connection/client-security.ts'
import { usageError } from '../common/cli-error.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { loadCommandConfig } from '../common/connection/command-config.ts'
import type { Io } from '../common/io/io.ts'
import { parseBytes } from '../common/option-parsers.ts'

const CERTIFICATE_PEM = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g

/** The options that define a link. */
export interface LinkOptions {
  readonly from?: string[]
  readonly sourceConfig?: string
  readonly topics?: string[]
  readonly exclude?: string[]
  readonly prefix?: string
  readonly groups?: string[]
  readonly excludeGroups?: string[]
  readonly acls?: boolean
  readonly throttle?: number | 'none'
  readonly attach?: boolean
  readonly sourceHttp?: string[]
  readonly counters?: string[]
  readonly limits?: string[]
}

/** Adds the options that `link check`, `link create` and `link alter` share. */
export function withLinkOptions(command: CliCommand): CliCommand {
  const list = (text: string, previous: readonly string[] = []) => [...previous, ...splitList(text)]
  return command
    .option(
      '--from <host:port,...>',
      "Kafka addresses of the source, as this cluster's brokers reach it",
      list,
    )
    .option(
      '--source-config <file>',
      "TLS and SASL settings for the source, in Kafka's client.properties format",
    )
    .option('--topics <pattern,...>', 'source topics to mirror; * matches any characters', list)
    .option('--exclude <pattern,...>', 'source topics not to mirror', list)
    .option('--prefix <text>', 'prefix for the names of the mirror topics')
    .option('--groups <pattern,...>', "groups whose offsets are copied, or '' for none (default: *)", list)
    .option('--exclude-groups <pattern,...>', 'groups whose offsets are not copied', list)
    .option('--acls', 'also copy the ACLs of these topics and groups')
    .option('--no-acls', 'do not copy ACLs (default)')
    .option('--throttle <rate>', 'maximum fetch rate of each broker, such as 20MB, or none', (text) =>
      text === 'none' ? text : parseBytes(text),
    )
    .option(
      '--attach',
      'turn existing topics into mirrors if the source has all their records, for a failback',
    )
    .option(
      '--source-http <url,...>',
      'HTTP addresses of a Millrace source, for --counters and --limits',
      list,
    )
    .option('--counters <namespace,...>', 'counter namespaces to merge from the source', list)
    .option('--limits <domain,...>', 'rate limit domains whose home is the source', list)
}

/** Returns the definition of a link from the options. Settings without an option are taken from `stored`. */
// biome-ignore lint/complexity/noExcessiveCognitiveComplexity: listed in complexity-exemptions.ts
export function definitionOf(io: Io, options: LinkOptions, stored: Partial<Link> = {}): LinkDefinition {
  if (options.sourceConfig === '') throw usageError('--source-config needs a file')
  const config = options.sourceConfig === undefined ? null : loadCommandConfig(io, options.sourceConfig)
  const bootstrap = options.from ?? stored.bootstrap ?? [...splitList(config?.bootstrap ?? '')]
  if (bootstrap.length === 0) throw usageError('specify the addresses of the source with --from HOST:PORT')
  const { ssl, sasl } = config?.security ?? {}
  const tls = config === null ? stored.tls : typeof ssl === 'object' && tlsOf(ssl)
  const login = config === null ? stored.login : sasl && loginOf(sasl)
  const { throttle = stored.bytes_per_second_max ?? 'none', topics = stored.topics ?? [] } = options
  const {
    sourceHttp: urls = stored.services?.urls ?? [],
    counters = stored.services?.counters ?? [],
    limits = stored.services?.limits ?? [],
  } = options
  const hasServices = counters.length + limits.length > 0
  if (hasServices && urls.length === 0) throw usageError('--counters and --limits need --source-http URL')
  if (!hasServices && topics.length === 0)
    throw usageError("specify the topics to mirror, such as --topics 'orders,shop.*' or --topics '*'")
  return {
    bootstrap,
    topics,
    exclude_topics: options.exclude ?? stored.exclude_topics ?? [],
    prefix: options.prefix ?? stored.prefix ?? '',
    groups: options.groups ?? stored.groups ?? ['*'],
    exclude_groups: options.excludeGroups ?? stored.exclude_groups ?? [],
    copy_acls: options.acls ?? stored.copy_acls ?? false,
    attach: options.attach ?? false,
    ...(tls && { tls }),
    ...(login && { login }),
    ...(throttle !== 'none' && { bytes_per_second_max: throttle }),
    ...(hasServices && { services: { urls, counters, limits } }),
  }
}

function tlsOf({
  ca,
  cert,
  key,
  passphrase,
  pfx,
  checkServerIdentity,
  rejectUnauthorized,
}: TlsOptions): NonNullable<LinkDefinition['tls']> {
  if (checkServerIdentity !== undefined || rejectUnauthorized === false)
    throw usageError(
      "a link always verifies the source's certificate and host name: remove the setting that disables this from --source-config",
    )
  if (pfx !== undefined)
    throw usageError(
      "a link needs a PEM keystore; convert it with 'openssl pkcs12 -in client.p12 -out client.pem'",
    )
  // A PEM store may also contain a private key, and certificates are stored unencrypted.
  const certificatesOf = (pem: unknown) => String(pem).match(CERTIFICATE_PEM)?.join('\n') ?? ''
  const privateKey = key && tryOrNull(() => createPrivateKey({ key: String(key), passphrase }))
  if (privateKey === null)
    throw usageError('cannot read the private key in --source-config: check ssl.key.password')
  return {
    ...(ca && { ca: certificatesOf(ca) }),
    ...(privateKey && {
      cert: certificatesOf(cert),
      key: String(privateKey.export({ type: 'pkcs8', format: 'pem' })),
    }),
  }
}

function loginOf(sasl: SaslOptions): NonNullable<LinkDefinition['login']> {
  if (sasl.mechanism === 'oauthbearer' || sasl.isToken)
    throw usageError('a link cannot log in with a token: use PLAIN, SCRAM or a client certificate')
  return { mechanism: sasl.mechanism, username: sasl.username, password: sasl.password }
}
