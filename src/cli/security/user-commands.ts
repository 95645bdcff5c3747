import { Option } from 'commander'
import { describeBrokers } from '../../kafka-client/admin/cluster-admin.ts'
import {
  describeUserMechanisms,
  describeUsers,
  findUserMechanisms,
  setPassword,
} from '../../kafka-client/admin/user-admin.ts'
import { formatAddress } from '../../kafka-client/connection/address.ts'
import { SCRAM_MECHANISMS, type ScramMechanism } from '../../protocol/scram/keys.ts'
import type { AclBinding } from '../../security/acl/acl-binding.ts'
import { brokerVariables, formatVariables, UNQUOTED_VALUE } from '../access/client-environment.ts'
import {
  createPresetUser,
  type PresetOptions,
  parsePreset,
  withPresetOptions,
} from '../access/preset-users.ts'
import { CliError, usageError } from '../common/cli-error.ts'
import type { CliCommand } from '../common/command-runner.ts'
import type { CliSession } from '../common/connection/cli-session.ts'
import { BrokerHttpClient } from '../common/http/broker-http-client.ts'
import { describeListed } from '../common/names/describe-listed.ts'
import { randomPassword, readNewPassword } from './password-input.ts'
import { writeUserConfigFiles } from './user-config-files.ts'
import { addUserDeleteCommand } from './user-delete-command.ts'

interface PasswordOptions {
  readonly passwordFile?: string
  /** The directory for generated client config files. If set, the password is generated randomly. */
  readonly files?: string
}

/** Implements `user create`: creates a user with credentials for all password mechanisms. */
async function userCreate(
  session: CliSession,
  name: string,
  options: PasswordOptions & PresetOptions,
): Promise<void> {
  const acls = parsePreset(name, options)
  if (acls !== null) return userCreateWithPreset(session, name, acls, options)
  if ((await findUserMechanisms(session.cluster, name)).length > 0)
    throw new CliError(`user ${name} already exists; use 'millrace user passwd' to change the password`)
  await printResult(session, name, 'created', await assignPassword(session, name, SCRAM_MECHANISMS, options))
}

/** Implements `user create --preset`. Only environment variables are printed on stdout, for `> app.env`. */
async function userCreateWithPreset(
  session: CliSession,
  user: string,
  acls: readonly AclBinding[],
  { passwordFile, files: directory }: PasswordOptions,
): Promise<void> {
  const { io, output, cluster } = session
  const password = passwordFile === undefined ? randomPassword(io) : await readNewPassword(io, passwordFile)
  if (!UNQUOTED_VALUE.test(password))
    throw usageError('with --preset, a password can contain only letters, digits and . , : @ % + / = [ ] _ -')
  const context = { ...session, http: new BrokerHttpClient(io, {}) }
  const environment: Record<string, string> = {
    ...(await brokerVariables(context)),
    MILLRACE_BOOTSTRAP: (await describeBrokers(cluster)).brokers.map(formatAddress).join(),
    MILLRACE_USERNAME: user,
    MILLRACE_PASSWORD: password,
  }
  const credentials = { user, password, mechanisms: SCRAM_MECHANISMS }
  const files = directory === undefined ? null : await writeUserConfigFiles(session, directory, credentials)
  const result = { user, created: true, files: files?.writtenPaths, environment }
  try {
    await createPresetUser(context, { user, password, acls }, () =>
      output.data(result, formatVariables(environment)),
    )
  } catch (error) {
    files?.rollBack()
    throw error
  }
  output.info(
    `created user ${user}${files === null ? '' : `, with client config files in ${files.directory}`}`,
  )
}

/** Implements `user passwd`: replaces a user's password and keeps the user's SCRAM mechanisms. */
async function userPasswd(session: CliSession, name: string, options: PasswordOptions): Promise<void> {
  const mechanisms = await describeUserMechanisms(session.cluster, name)
  await printResult(session, name, 'changed', await assignPassword(session, name, mechanisms, options))
}

/**
 * Sets a user's password from a file, stdin or a prompt. With `--files`, generates a random password and
 * writes it to new client config files. Returns the paths of the written files.
 */
async function assignPassword(
  session: CliSession,
  user: string,
  mechanisms: readonly ScramMechanism[],
  { passwordFile, files: directory }: PasswordOptions,
): Promise<readonly string[]> {
  const { io, cluster } = session
  if (directory === undefined) {
    await setPassword(cluster, user, await readNewPassword(io, passwordFile), mechanisms)
    return []
  }
  const password = randomPassword(io)
  const files = await writeUserConfigFiles(session, directory, { user, password, mechanisms })
  try {
    await setPassword(cluster, user, password, mechanisms)
  } catch (error) {
    files.rollBack()
    throw error
  }
  return files.writtenPaths
}

/** Implements `user list`: lists all users that have SCRAM credentials. */
async function userList({ output, cluster }: CliSession): Promise<void> {
  const users = await describeUsers(cluster, null)
  users.sort((a, b) => (a.name < b.name ? -1 : 1))
  await output.list(users, {
    empty: 'no users',
    toJson: userToJson,
    columns: [
      { title: 'USER', name: true, value: (user) => user.name },
      { title: 'MECHANISMS', value: (user) => [...user.iterations.keys()].join(', ') },
    ],
  })
}

function userToJson({ name, iterations }: Awaited<ReturnType<typeof describeUsers>>[number]) {
  return { name, mechanisms: [...iterations.keys()], iterations: Object.fromEntries(iterations) }
}

async function userDescribe({ output, cluster }: CliSession, name: string): Promise<void> {
  const user = (await describeUsers(cluster, null)).find((user) => user.name === name)
  await describeListed(output, `user ${name}`, user && userToJson(user))
}

async function printResult(
  { io, json, output }: CliSession,
  user: string,
  outcome: 'created' | 'changed',
  files: readonly string[],
): Promise<void> {
  if (json) {
    const fileFields = files.length === 0 ? {} : { files }
    return output.json({ user, [outcome]: true, ...fileFields })
  }
  for (const path of files) await io.out(`${path}\n`)
  io.log(outcome === 'changed' ? `changed the password of user ${user}` : `${outcome} user ${user}`)
}

function withPasswordOptions(command: CliCommand): CliCommand {
  const files = new Option(
    '--files <directory>',
    'generate a random password and write ready-to-use client config files to this directory',
  )
  return command
    .option('--password-file <file>', 'read the password from the first line of this file')
    .addOption(files.conflicts('passwordFile'))
}

/** Registers the `user` command and its subcommands. */
export function addUserCommands(program: CliCommand): void {
  const user = program.command('user').description('manage users and passwords')
  withPresetOptions(withPasswordOptions(user.command('create <name>').alias('add')))
    .description(
      'create a user; the password is prompted for or read from stdin unless an option provides it',
    )
    .kafkaAction(userCreate)
    .details(
      "The new user can authenticate with SCRAM-SHA-256, SCRAM-SHA-512 or PLAIN. If the broker has an authorizer, grant permissions with --preset or 'millrace acl add'. --preset generates the password, unless you pass --password-file.",
      '--files requires a SASL_SSL connection. It writes ca.pem and settings for Java, kcat, KafkaJS, curl and redis-cli, and never overwrites a file.',
    )
    .examples(
      'millrace user create shop --preset application --prefix shop- > shop.env',
      'millrace user create alice --files ./alice',
      'millrace user create billing --password-file billing.password',
    )
  user
    .command('list')
    .alias('ls')
    .description('list users and their SCRAM mechanisms')
    .kafkaAction(userList)
    .examples('millrace user list')
  user
    .command('describe <name>')
    .description("show a user's SCRAM mechanisms")
    .kafkaAction(userDescribe)
    .examples('millrace user describe alice')
  withPasswordOptions(user.command('passwd <name>'))
    .description("change a user's password")
    .kafkaAction(userPasswd)
    .details(
      "Ends the user's sessions on every listener. Also deletes the delegation tokens that the user requested, and the user's API keys unless another user issued them. Existing client files keep the old password: edit them, or pass --files with a new directory.",
    )
    .examples('millrace user passwd alice')
  addUserDeleteCommand(user)
}
