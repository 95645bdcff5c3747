import { isIP } from 'node:net'
import { join, relative } from 'node:path'
import { InvalidArgumentError } from 'commander'
import { parseProperties } from '../../broker/options/properties.ts'
import { parseJaasOptions } from '../../model/security/jaas-options.ts'
import { formatKeyFile, SECRETS_KEY_BYTES, SECRETS_KEY_NAME } from '../../model/security/keyring.ts'
import { usageError } from '../common/cli-error.ts'
import type { CommandContext, HttpContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { withHttpOption } from '../common/http/http-options.ts'
import type { Io } from '../common/io/io.ts'
import { parseCount } from '../common/option-parsers.ts'
import { ensureBrokerCertificate, readBrokerHosts } from './broker-certificates.ts'
import { renderClientConfigFiles } from './client-config-files.ts'
import { randomPassword } from './password-input.ts'
import { SecretFiles } from './secret-files.ts'
import {
  additionalNodeIds,
  adminClientSettings,
  brokerFileName,
  encodeBootstrapAdmin,
  renderBrokerProperties,
  type SecureBrokerSpec,
} from './secure-broker-config.ts'

const OUTPUT_DIRECTORY_DEFAULT = './millrace-security'
const SALT_BYTES = 16

interface InitOptions {
  readonly dir: string
  readonly host?: readonly string[]
  readonly broker: number
}

/**
 * Implements `security init`: generates any missing certificates, keys and config files for a secure broker
 * and its admin clients.
 */
async function securityInit(
  { io, json, output }: CommandContext,
  { dir, host = [], broker: nodeId }: InitOptions,
): Promise<void> {
  const files = new SecretFiles(dir)
  const hosts = host.length > 0 ? host : readBrokerHosts(files, nodeId)
  const broker: SecureBrokerSpec = { nodeId, hosts }
  const settings = parseProperties(files.read('broker.properties') ?? '')
  if (nodeId > 1 && settings.size === 0)
    throw usageError(
      `cannot add a broker: ${files.directory} has no broker.properties for the first broker (node 1); run 'millrace security init' without --broker first`,
    )
  await ensureBrokerCertificate(io, files, broker, host)
  const bootstrapUsers = await ensureAdmin(io, files, broker, settings.get('security.bootstrap.users'))
  const join = nodeId === 1 ? null : (settings.get('peer.advertised.listener') ?? null)
  const { directory } = files
  // Generate a secrets key only for a new cluster. An existing cluster must keep its key.
  if (settings.size === 0)
    files.createIfMissing(SECRETS_KEY_NAME, formatKeyFile([io.environment.randomBytes(SECRETS_KEY_BYTES)]))
  files.createIfMissing(
    brokerFileName(nodeId, 'properties'),
    renderBrokerProperties({ directory, broker, bootstrapUsers, join }),
  )
  for (const path of files.writtenPaths) await output.data({ file: path }, path)
  if (files.writtenPaths.length === 0)
    io.log('all certificates and config files already exist; nothing was changed')
  else if (!json) printNextSteps(io, files, broker)
}

/**
 * Creates the admin user's password and client config files if they are missing, and adds a new broker's
 * addresses to those files that the user has not edited. Returns the `security.bootstrap.users` value, which is
 * `existingUsers` if that is set.
 */
async function ensureAdmin(
  io: Io,
  files: SecretFiles,
  broker: SecureBrokerSpec,
  existingUsers: string | undefined,
): Promise<string> {
  const login = parseProperties(files.read('client.properties') ?? '').get('sasl.jaas.config') ?? ''
  const existingPassword = parseJaasOptions(login).get('password')
  // An existing admin's password is only in client.properties. It cannot be regenerated.
  if (existingUsers !== undefined && existingPassword === undefined) return existingUsers
  const password = existingPassword ?? randomPassword(io)
  const credentials = { directory: files.directory, password, authority: files.read('ca.pem') ?? '' }
  const render = (nodeIds: readonly number[]) => {
    const brokers = nodeIds.map((nodeId) =>
      nodeId === broker.nodeId ? broker : { nodeId, hosts: readBrokerHosts(files, nodeId) },
    )
    return renderClientConfigFiles(adminClientSettings(brokers, credentials))
  }
  const names = files.names()
  const before = render([1, ...additionalNodeIds(names)])
  const withBroker = new Set([...names, brokerFileName(broker.nodeId, 'properties')])
  for (const [name, text] of render([1, ...additionalNodeIds([...withBroker])])) {
    if (broker.nodeId === 1) files.createIfMissing(name, text)
    else if (text === before.get(name) || !names.includes(name)) continue
    else if (files.read(name) === before.get(name)) files.replace(name, text)
    else io.log(`kept the edited file ${name}; add the address of broker ${broker.nodeId} to it`)
  }
  return existingUsers ?? (await encodeBootstrapAdmin(password, io.environment.randomBytes(SALT_BYTES)))
}

function printNextSteps(io: Io, { directory }: SecretFiles, broker: SecureBrokerSpec): void {
  const displayPath = relative('', directory) || directory
  io.log(
    `start the broker:  millrace start --config ${join(displayPath, brokerFileName(broker.nodeId, 'properties'))}`,
  )
  if (broker.nodeId === 1)
    io.log(
      `connect as admin:  millrace --command-config ${join(displayPath, 'client.properties')} topic list`,
    )
}

function collectHosts(text: string, previous: readonly string[] = []): readonly string[] {
  if (!/^[\w.-]+$/.test(text) && isIP(text) === 0)
    throw new InvalidArgumentError('expected a host name or an IP address.')
  return [...previous, text]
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
    .description('generate TLS certificates, an admin user, and config files for a broker and its clients')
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
    .localAction(securityInit)
    .examples(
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
