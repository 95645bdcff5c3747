import { brokersOf } from '../src/client/cluster-admin.ts'
import type { ScramMechanism } from '../src/protocol/scram/keys.ts'
import { clientFiles } from './client-files.ts'
import { commandConfigOf } from './command-config.ts'
import { CliError, EXIT_USAGE } from './exit-code.ts'
import { SecretFiles } from './secret-files.ts'
import { HTTP_PORT, REDIS_PORT } from './security-files.ts'
import type { Session } from './session.ts'

const CERTIFICATE = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g
/** Names that mean the same in every file, without quotes. */
const PLAIN_NAME = /^[\w.@+][\w.@+-]*$/

/** The login that new files are for. */
interface Login {
  readonly user: string
  readonly password: string
  /** At least one. */
  readonly mechanisms: readonly ScramMechanism[]
}

/**
 * Writes the files with which the clients of a user log in to the cluster of this session, all of them new, so that the directory can be handed
 * on. Throws CliError, and then there are none.
 */
export async function makeUserFiles(
  { io, cluster }: Session,
  directory: string,
  { user, password, mechanisms }: Login,
): Promise<SecretFiles> {
  const { security, http: httpUrl } = commandConfigOf(io)
  const { ssl, sasl } = security
  const ca = typeof ssl === 'object' && typeof ssl.ca === 'string' ? ssl.ca.match(CERTIFICATE) : null
  if (ca === null || sasl === undefined)
    throw new CliError(
      "cannot write client config files: --files requires a --command-config file with security.protocol=SASL_SSL and a CA certificate, such as the client.properties from 'millrace security init'",
      EXIT_USAGE,
    )
  if (!PLAIN_NAME.test(user))
    throw new CliError(
      `invalid user name '${user}': with --files (generated client config files), a name can contain only letters, digits and . _ - + @`,
      EXIT_USAGE,
    )
  const { brokers } = await brokersOf(cluster)
  const [{ host }] = brokers as [(typeof brokers)[0]]
  const authority = `${ca.join('\n')}\n`
  const texts = clientFiles({
    user,
    password,
    mechanism: mechanisms.find((one) => one.toLowerCase() === sasl.mechanism) ?? mechanisms.at(-1)!,
    brokers,
    http: { host, port: HTTP_PORT },
    httpUrl,
    redis: { host, port: REDIS_PORT },
    authority,
    directory: null,
  })
  const files = new SecretFiles(directory)
  files.makeAll(new Map([['ca.pem', authority], ...texts]))
  return files
}
