import type { Command } from 'commander'
import { hasRules } from '../../src/client/acl-admin.ts'
import { ClientError, isKafkaError } from '../../src/client/client-error.ts'
import { describeQuotas } from '../../src/client/quota-admin.ts'
import { deletePasswords, mechanismsOf } from '../../src/client/user-admin.ts'
import type { AccessRule } from '../../src/security/rules/access-rule.ts'
import { BrokerHttp } from '../broker-http.ts'
import { commandConfigOf } from '../command-config.ts'
import { CliError, EXIT_USAGE } from '../exit-code.ts'
import { listed } from '../listed.ts'
import { forEachName } from '../named.ts'
import type { Session } from '../session.ts'
import type { Wiring } from '../wiring.ts'
import { RULES_PATH } from './acl.ts'
import { listRoles } from './role.ts'

/** `user delete`: goes on past one that is not there. Throws CliError, and deletes nobody, where the one who asks is among them. */
async function userDelete(session: Session, names: readonly string[]): Promise<number> {
  const { io, json, cluster } = session
  const { sasl } = commandConfigOf(io).security
  if (sasl !== undefined && 'username' in sasl && names.includes(sasl.username))
    throw new CliError(
      `cannot delete ${sasl.username} while you are logged in as that user, because it could lock you out; log in as another user`,
      EXIT_USAGE,
    )
  return forEachName(session, names, async (name) => {
    await deletePasswords(cluster, name, await mechanismsOf(cluster, name))
    if (json) await io.out(`${JSON.stringify({ user: name, deleted: true })}\n`)
    else io.note(`deleted user ${name}`)
    await tellRemains(session, name)
  })
}

/** Tells what a later user of the same name would have from the beginning, and the commands that take it away. */
async function tellRemains(session: Session, user: string): Promise<void> {
  const { io } = session
  try {
    for await (const { what, command } of remainsOf(session, user))
      io.note(
        `${what} would apply to a new user named ${user}; to remove: millrace ${command.map(shellWord).join(' ')}`,
      )
  } catch (error) {
    if (!(error instanceof ClientError || error instanceof CliError)) throw error
    io.note(`could not check for leftover ACLs, roles or quotas of deleted user ${user}: ${error.message}`)
  }
}

interface Remains {
  readonly what: string
  readonly command: readonly string[]
}

/** Throws ClientError, CliError where something can't be looked for. */
async function* remainsOf({ cluster, io }: Session, user: string): AsyncGenerator<Remains> {
  for (const { names, quotas } of await describeQuotas(cluster)) {
    if (names.get('user') !== user) continue
    const whose = Array.from(names, ([kind, name]) =>
      name === null ? ['--default', kind] : ['--name', `${kind}=${name}`],
    )
    const none = Array.from(quotas.keys(), (quota) => `${quota}=none`)
    yield { what: 'leftover quotas', command: ['quota', 'set', ...none, ...whose.flat()] }
  }
  const principal = `User:${user}`
  const rules: Remains = { what: 'leftover ACLs', command: ['acl', 'remove', principal] }
  let isTold = false
  try {
    isTold = await hasRules(cluster, principal)
  } catch (error) {
    if (isKafkaError(error, 'SECURITY_DISABLED')) return
    throw error
  }
  if (isTold) yield rules
  // Kafka's protocol knows neither roles nor rules for limits, counters and the like.
  const http = new BrokerHttp(io, {})
  if (!isTold && (await listed<AccessRule>(http, RULES_PATH, 'rules', 1, { principal })).things.length > 0)
    yield rules
  const { things: roles } = await listRoles(http, Number.POSITIVE_INFINITY)
  for (const { name, members } of roles)
    if (members.includes(user))
      yield { what: `leftover role ${name}`, command: ['role', 'revoke', name, user] }
}

/** A word as a shell takes it. */
function shellWord(text: string): string {
  return /^[\w.:@%+=,/-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`
}

/** The command `user delete`. */
export function userDeleteCommand(group: Command, wiring: Wiring): void {
  const remove = group
    .command('delete <name...>')
    .description(
      'delete users with their API keys and delegation tokens, and list the ACLs, roles and quotas that remain',
    )
    .action((names: string[]) => wiring.client(remove, (session) => userDelete(session, names)))
  wiring.example(remove, 'millrace user delete alice')
}
