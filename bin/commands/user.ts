import { type Command, Option } from 'commander'
import { isKafkaError } from '../../src/client/client-error.ts'
import type { Cluster } from '../../src/client/cluster.ts'
import { describeUsers, mechanismsOf, setPassword } from '../../src/client/user-admin.ts'
import { SCRAM_MECHANISMS, type ScramMechanism } from '../../src/protocol/scram/keys.ts'
import { CliError, EXIT_FAILED, EXIT_OK } from '../exit-code.ts'
import { newPassword, randomPassword } from '../new-password.ts'
import type { Session } from '../session.ts'
import { renderTable } from '../table.ts'
import { makeUserFiles } from '../user-files.ts'
import type { Wiring } from '../wiring.ts'
import { userDeleteCommand } from './user-delete.ts'

interface PasswordOptions {
  readonly passwordFile?: string
  /** A directory. */
  readonly files?: string
}

/** `user add`: a user who can log in by every mechanism with a password. */
async function userAdd(session: Session, name: string, options: PasswordOptions): Promise<number> {
  if (await isUser(session.cluster, name))
    throw new CliError(
      `user ${name} already exists; use 'millrace user passwd' to change the password`,
      EXIT_FAILED,
    )
  return await told(session, name, 'added', await givePassword(session, name, SCRAM_MECHANISMS, options))
}

/** `user passwd`: a new password in the place of the old one, for the same mechanisms. */
async function userPasswd(session: Session, name: string, options: PasswordOptions): Promise<number> {
  const mechanisms = await mechanismsOf(session.cluster, name)
  return await told(session, name, 'changed', await givePassword(session, name, mechanisms, options))
}

/**
 * Gives a user the password that is asked for; with `files` one that nobody has chosen, which stands in new files for its clients. Resolves to
 * their paths.
 */
async function givePassword(
  session: Session,
  user: string,
  mechanisms: readonly ScramMechanism[],
  { passwordFile, files: directory }: PasswordOptions,
): Promise<readonly string[]> {
  const { cluster, io } = session
  if (directory === undefined) {
    await setPassword(cluster, user, await newPassword(io, passwordFile), mechanisms)
    return []
  }
  const password = randomPassword(io)
  const files = await makeUserFiles(session, directory, { user, password, mechanisms })
  try {
    await setPassword(cluster, user, password, mechanisms)
  } catch (error) {
    files.takeBack()
    throw error
  }
  return files.made
}

/** `user list`: all users with a password. */
async function userList({ io, json, cluster }: Session): Promise<number> {
  const users = await describeUsers(cluster, null)
  users.sort((one, other) => (one.name < other.name ? -1 : 1))
  if (json) {
    for (const { name, iterations } of users)
      await io.out(`${JSON.stringify({ user: name, iterations: Object.fromEntries(iterations) })}\n`)
    return EXIT_OK
  }
  if (users.length === 0) {
    io.note('no users')
    return EXIT_OK
  }
  const rows = users.map(({ name, iterations }) => [name, [...iterations.keys()].join(', ')])
  const heading = [{ title: 'USER', name: true }, { title: 'MECHANISMS' }]
  await io.out(renderTable(heading, rows, { columns: io.columns, colour: io.colourOut }))
  return EXIT_OK
}

async function isUser(cluster: Cluster, name: string): Promise<boolean> {
  try {
    await mechanismsOf(cluster, name)
    return true
  } catch (error) {
    if (isKafkaError(error, 'RESOURCE_NOT_FOUND')) return false
    throw error
  }
}

async function told(
  { io, json }: Session,
  user: string,
  done: 'added' | 'changed',
  files: readonly string[],
): Promise<number> {
  if (json) {
    const made = files.length === 0 ? {} : { files }
    await io.out(`${JSON.stringify({ user, [done]: true, ...made })}\n`)
    return EXIT_OK
  }
  for (const path of files) await io.out(`${path}\n`)
  io.note(done === 'changed' ? `changed the password of user ${user}` : `${done} user ${user}`)
  return EXIT_OK
}

function withPasswordOptions(command: Command): Command {
  const files = new Option(
    '--files <directory>',
    'generate a random password and write ready-to-use client config files to this directory',
  )
  return command
    .option('--password-file <file>', 'read the password from the first line of this file')
    .addOption(files.conflicts('passwordFile'))
}

/** The `user` group of commands. */
export function userCommands(program: Command, wiring: Wiring): void {
  const user = program.command('user').description('manage users and passwords')
  const add = withPasswordOptions(user.command('add <name>'))
    .description('add a user; the password is prompted for or read from stdin unless an option provides it')
    .action((name: string, options: PasswordOptions) =>
      wiring.client(add, (session) => userAdd(session, name, options)),
    )
  wiring.details(
    add,
    "The new user can authenticate with SCRAM-SHA-256, SCRAM-SHA-512 or PLAIN. If the broker has an authorizer, grant permissions with 'millrace acl add'.",
    '--files requires a SASL_SSL connection. It writes ca.pem and settings for Java, kcat, KafkaJS, curl and redis-cli, and never overwrites a file.',
  )
  wiring.example(
    add,
    'millrace user add alice --files ./alice',
    'millrace user add billing --password-file billing.password',
  )
  const list = user
    .command('list')
    .alias('ls')
    .description('list users and their SCRAM mechanisms')
    .action(() => wiring.client(list, userList))
  wiring.example(list, 'millrace user list')
  const passwd = withPasswordOptions(user.command('passwd <name>'))
    .description("change a user's password")
    .action((name: string, options: PasswordOptions) =>
      wiring.client(passwd, (session) => userPasswd(session, name, options)),
    )
  wiring.details(
    passwd,
    "After a password change, open Kafka connections stay authenticated until they close or connections.max.reauth.ms passes. The user's API keys and delegation tokens remain valid.",
  )
  wiring.example(passwd, 'millrace user passwd alice')
  userDeleteCommand(user, wiring)
}
