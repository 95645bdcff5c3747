import { isIP } from 'node:net'
import { join, relative } from 'node:path'
import { InvalidArgumentError } from 'commander'
import { parseProperties } from '../../broker/options/properties.ts'
import { formatKeyFile, SECRETS_KEY_BYTES, SECRETS_KEY_NAME } from '../../model/security/keyring.ts'
import { usageError } from '../common/cli-error.ts'
import type { CommandContext, HttpContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { withHttpOption } from '../common/http/http-options.ts'
import type { Io } from '../common/io/io.ts'
import { parseCount } from '../common/option-parsers.ts'
import { readAdminPassword, writeAdminFiles } from './admin-files.ts'
import { ensureBrokerCertificate, readBrokerHosts } from './broker-certificates.ts'
import { randomPassword } from './password-input.ts'
import { PLAN_FILE_NAME, type ProductionOptions } from './production/installation-plan.ts'
import { prepareInstallation } from './production/prepare-installation.ts'
import { SecretFiles } from './secret-files.ts'
import {
  ADMIN_USER,
  additionalNodeIds,
  advertisedAddresses,
  type BrokerAddresses,
  brokerFileName,
  deriveBrokerProperties,
  encodeBootstrapUsers,
  renderBrokerProperties,
} from './secure-broker-config.ts'

const OUTPUT_DIRECTORY_DEFAULT = './millrace-security'

interface InitOptions extends ProductionOptions {
  readonly dir: string
  readonly broker: number
}

/**
 * Implements `security init`: generates any missing certificates, keys and config files for one secure broker, or for
 * a whole production installation.
 */
async function securityInit({ io, json, output }: CommandContext, options: InitOptions): Promise<void> {
  const files = new SecretFiles(options.dir)
  const isProduction = options.production !== undefined || files.read(PLAN_FILE_NAME) !== null
  if (isProduction && options.broker !== 1)
    throw usageError('cannot use --broker for a production installation: list all hosts in --production')
  if (!isProduction && (options.backup ?? options.outbox ?? options.compose) !== undefined)
    throw usageError('--backup, --outbox and --compose need --production with the names of the hosts')
  const nextSteps = await (isProduction ? prepareInstallation : prepareBroker)(io, files, options)
  for (const path of files.writtenPaths) await output.data({ file: path }, path)
  const isUnchanged = files.writtenPaths.length === 0
  if (isUnchanged) io.log('all certificates and config files already exist; nothing was changed')
  if (!json && (isProduction || !isUnchanged)) for (const line of nextSteps) io.log(line)
}

/** Generates the missing files of one broker and of the admin user. Returns the next steps. */
async function prepareBroker(
  io: Io,
  files: SecretFiles,
  { host = [], broker: nodeId }: InitOptions,
): Promise<readonly string[]> {
  const { directory } = files
  const hosts = host.length > 0 ? host : readBrokerHosts(files, nodeId)
  const first = files.read('broker.properties') || null
  if (nodeId > 1 && first === null)
    throw usageError(
      `cannot add a broker: ${directory} has no broker.properties for the first broker (node 1); run 'millrace security init' without --broker first`,
    )
  await ensureBrokerCertificate(io, files, { nodeId, hosts }, host)
  const before = first === null ? null : { addresses: readAddresses(files), directory }
  const name = brokerFileName(nodeId, 'properties')
  const password = readAdminPassword(files) ?? (first === null ? randomPassword(io) : null)
  if (first === null) {
    // Generate a secrets key only for a new cluster. An existing cluster must keep its key.
    files.createIfMissing(SECRETS_KEY_NAME, formatKeyFile([io.environment.randomBytes(SECRETS_KEY_BYTES)]))
    const bootstrapUsers = await encodeBootstrapUsers(new Map([[ADMIN_USER, password!]]), io.environment)
    files.createIfMissing(name, renderBrokerProperties({ directory, hosts, bootstrapUsers }))
  } else files.createIfMissing(name, deriveBrokerProperties(first, { nodeId, hosts }))
  if (password !== null) writeAdminFiles(io, files, password, before, readAddresses(files))
  const displayPath = relative('', directory) || directory
  return [
    `start the broker:  millrace start --config ${join(displayPath, name)}`,
    nodeId === 1
      ? `connect as admin:  millrace --command-config ${join(displayPath, 'client.properties')} topic list`
      : `${name} has the settings of broker.properties, except those of its machine, such as broker.rack; make later changes in every broker's file`,
  ]
}

/** Returns the addresses of all brokers that have a config file. */
function readAddresses(files: SecretFiles): readonly BrokerAddresses[] {
  return [1, ...additionalNodeIds(files.names())].map((nodeId) =>
    advertisedAddresses(parseProperties(files.read(brokerFileName(nodeId, 'properties')) ?? '')),
  )
}

function collectHosts(text: string, previous: readonly string[] = []): readonly string[] {
  if (!/^\w[\w.-]*$/.test(text) && isIP(text) === 0)
    throw new InvalidArgumentError('expected a host name or an IP address.')
  return [...previous, text]
}

function parseHostList(text: string): readonly string[] {
  const hosts = text.split(',').flatMap((host) => collectHosts(host.trim().toLowerCase()))
  if (new Set(hosts).size < hosts.length) throw new InvalidArgumentError('expected each host only once.')
  return hosts
}

async function rotateClusterKey(
  { output, http }: HttpContext,
  { revokeCredentials = false }: { readonly revokeCredentials?: boolean },
): Promise<void> {
  const query = revokeCredentials ? { revoke_credentials: true } : {}
  const { data } = await http.POST('/v1/cluster-key/rotate', { params: { query } })
  const revoked = revokeCredentials
    ? ', and deleted all API keys, delegation tokens and console sessions'
    : ''
  await output.status(data, `rotated the cluster key${revoked}`)
}

/** Registers the `security` command and its subcommands. */
export function addSecurityCommands(program: CliCommand): void {
  const group = program.command('security').description('set up TLS and authentication')
  group
    .command('init')
    .description(
      'generate certificates, users and config files for a secure broker or a production installation',
    )
    .option(
      '--dir <directory>',
      'output directory for certificates and config files; existing files are kept, but a broker certificate that expires within 30 days is renewed, and a new broker is added to the client files',
      OUTPUT_DIRECTORY_DEFAULT,
    )
    .option(
      '--host <name>',
      "host name or IP address for the broker's certificate; the first is advertised to clients; repeatable (default: the previous hosts, or localhost only)",
      collectHosts,
    )
    .option(
      '--broker <id>',
      'node ID of the broker to generate files for; use 2 or higher to add a broker to the cluster',
      parseCount,
      1,
    )
    .option(
      '--production <hosts>',
      'generate an install script for each of these comma-separated hosts, which runs a broker and its backups',
      parseHostList,
    )
    .option(
      '--backup <repository>',
      'with --production: s3://BUCKET/PREFIX, or a directory on the first host',
    )
    .option('--outbox <url>', 'with --production: run the outbox relay for this PostgreSQL URL, or none')
    .option('--compose <image>', 'with --production: run this image with Docker Compose instead of systemd')
    .localAction(securityInit)
    .details(
      'A production installation remembers its options. To change a setting, edit broker.properties in the directory, run the command again, and run the new install scripts. With --production, each --host is an additional name of every broker, such as that of a load balancer.',
    )
    .examples(
      'millrace security init --production a.example,b.example,c.example --backup s3://backups/millrace',
      'millrace security init --host broker.example',
      'millrace security init --broker 2 --host second.example',
    )
  withHttpOption(group.command('rotate-cluster-key'))
    .description("replace the key with which brokers log in to each other's Kafka listeners")
    .option(
      '--revoke-credentials',
      'also delete all API keys, delegation tokens and console sessions, as after a compromise of a broker',
    )
    .httpAction(rotateClusterKey)
    .details(
      'Needs alter permission on the cluster. Brokers keep running, and sessions that used the old key end. A broker that is unreachable accepts the old key until it reconnects.',
    )
    .examples('millrace security rotate-cluster-key')
}
