import { isIP } from 'node:net'
import { join, relative } from 'node:path'
import { type Command, InvalidArgumentError } from 'commander'
import { jaasOptions } from '../../src/base/jaas-options.ts'
import { formatKeyFile, SECRETS_KEY_BYTES, SECRETS_KEY_NAME } from '../../src/base/keyring.ts'
import { parseProperties } from '../../src/broker/options/properties.ts'
import { knownHosts, makeCertificates } from '../broker-certificates.ts'
import { clientFiles } from '../client-files.ts'
import { CliError, EXIT_OK, EXIT_USAGE } from '../exit-code.ts'
import type { Io } from '../io.ts'
import { randomPassword } from '../new-password.ts'
import { parseCount } from '../parse.ts'
import { SecretFiles } from '../secret-files.ts'
import {
  adminFacts,
  brokerFile,
  brokerProperties,
  firstUsersOf,
  type SecuredBroker,
} from '../security-files.ts'
import type { Wiring } from '../wiring.ts'
import { rotateClusterKeyCommand } from './rotate-cluster-key.ts'

const SECURITY_DEFAULT = './millrace-security'
const SALT_BYTES = 16

interface InitOptions {
  readonly dir: string
  readonly host?: readonly string[]
  readonly broker: number
}

/** `security init`: makes all that a secure broker and its first clients need, where it is not there yet. */
async function securityInit(
  io: Io,
  json: boolean,
  { dir, host = [], broker: number }: InitOptions,
): Promise<number> {
  const files = new SecretFiles(dir)
  const hosts = host.length > 0 ? host : knownHosts(files, number)
  const broker: SecuredBroker = { number, hosts }
  const settings = parseProperties(files.read('broker.properties') ?? '')
  if (number > 1 && settings.size === 0)
    throw new CliError(
      `cannot add a broker: ${files.directory} has no broker.properties for the first broker (node 1); run 'millrace security init' without --broker first`,
      EXIT_USAGE,
    )
  await makeCertificates(io, files, broker, host)
  const firstUsers = await makeAdmin(io, files, broker, settings.get('security.bootstrap.users'))
  const join = number === 1 ? null : (settings.get('peer.advertised.listener') ?? null)
  const { directory } = files
  // An existing cluster already has a key. A new one would differ from it.
  if (settings.size === 0)
    files.make(SECRETS_KEY_NAME, formatKeyFile([io.environment.randomBytes(SECRETS_KEY_BYTES)]))
  files.make(brokerFile(number, 'properties'), brokerProperties({ directory, broker, firstUsers, join }))
  for (const path of files.made) await io.out(json ? `${JSON.stringify({ file: path })}\n` : `${path}\n`)
  if (files.made.length === 0) io.note('all certificates and config files already exist; nothing was changed')
  else if (!json) tellNext(io, files, broker)
  return EXIT_OK
}

/** Makes the admin and the files by which it logs in. Returns the text by which a cluster is told of it: `known`, where there is one. */
async function makeAdmin(
  io: Io,
  files: SecretFiles,
  broker: SecuredBroker,
  known: string | undefined,
): Promise<string> {
  const login = parseProperties(files.read('client.properties') ?? '').get('sasl.jaas.config') ?? ''
  const present = jaasOptions(login).get('password')
  // The password of a user that a cluster knows is in that file or lost.
  if (known !== undefined && (present === undefined || broker.number > 1)) return known
  const password = present ?? randomPassword(io)
  const { directory } = files
  const facts = adminFacts(broker, { directory, password, authority: files.read('ca.pem') ?? '' })
  for (const [name, text] of clientFiles(facts)) files.make(name, text)
  return known ?? (await firstUsersOf(password, io.environment.randomBytes(SALT_BYTES)))
}

function tellNext(io: Io, { directory }: SecretFiles, broker: SecuredBroker): void {
  const shown = relative('', directory) || directory
  io.note(
    `start the broker:  millrace start --config ${join(shown, brokerFile(broker.number, 'properties'))}`,
  )
  if (broker.number === 1)
    io.note(`connect as admin:  millrace --command-config ${join(shown, 'client.properties')} topic list`)
}

function parseHost(text: string, before: readonly string[] = []): readonly string[] {
  if (!/^[\w.-]+$/.test(text) && isIP(text) === 0)
    throw new InvalidArgumentError('expected a host name or an IP address.')
  return [...before, text]
}

/** The `security` group of commands. */
export function securityCommands(program: Command, wiring: Wiring): void {
  const group = program.command('security').description('set up TLS and authentication')
  const init = group
    .command('init')
    .description('generate TLS certificates, an admin user, and config files for a broker and its clients')
    .option(
      '--dir <directory>',
      'output directory for certificates and config files; existing files are kept, but a broker certificate that expires within 30 days is renewed',
      SECURITY_DEFAULT,
    )
    .option(
      '--host <name>',
      "host name or IP address for the broker's certificate; the first is advertised to clients; repeatable (default: the previous hosts, or localhost only)",
      parseHost,
    )
    .option(
      '--broker <id>',
      'node ID of the broker to generate files for; use 2 or higher to add a broker to the cluster',
      parseCount,
      1,
    )
    .action((options: InitOptions) => wiring.local(init, (io, json) => securityInit(io, json, options)))
  wiring.example(
    init,
    'millrace security init --host broker.example',
    'millrace security init --broker 2 --host second.example',
  )
  rotateClusterKeyCommand(group, wiring)
}
