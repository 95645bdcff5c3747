import { describeBrokers } from '../../kafka-client/admin/cluster-admin.ts'
import type { ScramMechanism } from '../../protocol/scram/keys.ts'
import { usageError } from '../common/cli-error.ts'
import type { CliSession } from '../common/connection/cli-session.ts'
import { type CommandConfig, loadCommandConfig } from '../common/connection/command-config.ts'
import { renderClientConfigFiles } from './client-config-files.ts'
import { SecretFiles } from './secret-files.ts'
import { HTTP_PORT, REDIS_PORT } from './secure-broker-config.ts'

const CERTIFICATE = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g
/** Matches user names that need no quoting in any generated config file. */
export const SAFE_USER_NAME = /^[\w.@+][\w.@+-]*$/

/** The credentials to write into generated client config files. */
interface UserCredentials {
  readonly user: string
  readonly password: string
  /** The user's SCRAM mechanisms. Must not be empty. */
  readonly mechanisms: readonly ScramMechanism[]
}

/**
 * Writes a self-contained directory of client config files with which a user can connect to the session's
 * cluster. Never overwrites a file.
 * @throws CliError on failure, in which case no config files are left behind
 */
export async function writeUserConfigFiles(
  { io, cluster }: CliSession,
  directory: string,
  { user, password, mechanisms }: UserCredentials,
): Promise<SecretFiles> {
  const config = loadCommandConfig(io)
  const { sasl } = config.security
  const authority = trustedCertificates(config)
  if (authority === null || sasl === undefined)
    throw usageError(
      "cannot write client config files: --files requires a --command-config file with security.protocol=SASL_SSL and a CA certificate, such as the client.properties from 'millrace security init'",
    )
  if (!SAFE_USER_NAME.test(user))
    throw usageError(
      `invalid user name '${user}': with --files (generated client config files), a name can contain only letters, digits and . _ - + @`,
    )
  const { brokers } = await describeBrokers(cluster)
  const [{ host }] = brokers as [(typeof brokers)[0]]
  const contents = renderClientConfigFiles({
    user,
    password,
    mechanism:
      mechanisms.find((mechanism) => mechanism.toLowerCase() === sasl.mechanism) ?? mechanisms.at(-1)!,
    brokers,
    http: { host, port: HTTP_PORT },
    httpUrl: config.http,
    redis: { host, port: REDIS_PORT },
    authority,
    directory: null,
  })
  const files = new SecretFiles(directory)
  files.createAll(new Map([['ca.pem', authority], ...contents]))
  return files
}

/** Returns the certificates in the CLI's trust store as PEM, without any private key that is stored with them. */
export function trustedCertificates({ security: { ssl } }: CommandConfig): string | null {
  const certificates = typeof ssl === 'object' ? String(ssl.ca).match(CERTIFICATE) : null
  return certificates && `${certificates.join('\n')}\n`
}
