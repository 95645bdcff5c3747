import { hasAcls } from '../../kafka-client/admin/acl-admin.ts'
import { describeQuotas } from '../../kafka-client/admin/quota-admin.ts'
import { deletePasswords, describeUserMechanisms } from '../../kafka-client/admin/user-admin.ts'
import { ClientError, isKafkaError } from '../../kafka-client/client-error.ts'
import { listRoles } from '../access/role-commands.ts'
import { CliError, usageError } from '../common/cli-error.ts'
import type { CliCommand } from '../common/command-runner.ts'
import type { CliSession } from '../common/connection/cli-session.ts'
import { loadCommandConfig } from '../common/connection/command-config.ts'
import { BrokerHttpClient } from '../common/http/broker-http-client.ts'
import { fetchPages } from '../common/http/fetch-pages.ts'
import { forEachName } from '../common/names/name-arguments.ts'
import { shellQuote } from '../common/shell-quote.ts'

/**
 * Implements `user delete`: deletes users, and continues if one does not exist.
 * @throws CliError before deleting any user if the list includes the logged-in user
 */
async function userDelete(session: CliSession, names: readonly string[]): Promise<number> {
  const { io, output, cluster } = session
  const { sasl } = loadCommandConfig(io).security
  if (sasl !== undefined && 'username' in sasl && names.includes(sasl.username))
    throw usageError(
      `cannot delete ${sasl.username} while you are logged in as that user, because it could lock you out; log in as another user`,
    )
  return forEachName(session, names, async (name) => {
    await deletePasswords(cluster, name, await describeUserMechanisms(cluster, name))
    await output.status({ user: name, deleted: true }, `deleted user ${name}`)
    await printLeftovers(session, name)
  })
}

/**
 * Prints the quotas, ACLs and roles that a new user with a deleted user's name would inherit, and the
 * commands that remove them.
 */
async function printLeftovers(session: CliSession, user: string): Promise<void> {
  const { io } = session
  try {
    for await (const { description, command } of findLeftovers(session, user))
      io.log(
        `${description} would apply to a new user named ${user}; to remove: millrace ${command.map(shellQuote).join(' ')}`,
      )
  } catch (error) {
    if (!(error instanceof ClientError || error instanceof CliError)) throw error
    io.log(`could not check for leftover ACLs, roles or quotas of deleted user ${user}: ${error.message}`)
  }
}

interface Leftover {
  readonly description: string
  readonly command: readonly string[]
}

/**
 * Yields the quotas, ACLs and roles that still refer to a deleted user.
 * @throws ClientError or CliError if a lookup fails
 */
async function* findLeftovers({ io, cluster }: CliSession, user: string): AsyncGenerator<Leftover> {
  for (const { names, quotas } of await describeQuotas(cluster)) {
    if (names.get('user') !== user) continue
    const entityArgs = Array.from(names, ([kind, name]) =>
      name === null ? ['--default', kind] : ['--name', `${kind}=${name}`],
    )
    const removals = Array.from(quotas.keys(), (quota) => `${quota}=none`)
    yield { description: 'leftover quotas', command: ['quota', 'set', ...removals, ...entityArgs.flat()] }
  }
  const principal = `User:${user}`
  const leftoverAcls: Leftover = { description: 'leftover ACLs', command: ['acl', 'remove', principal] }
  let hasKafkaAcls = false
  try {
    hasKafkaAcls = await hasAcls(cluster, principal)
  } catch (error) {
    if (isKafkaError(error, 'SECURITY_DISABLED')) return
    throw error
  }
  if (hasKafkaAcls) yield leftoverAcls
  // Roles, and ACLs for rate limits, counters and other services, are not visible through the Kafka protocol.
  const http = new BrokerHttpClient(io, {})
  if (!hasKafkaAcls) {
    const { items } = await fetchPages('rules', 1, (page) =>
      http.GET('/v1/access/rules', { params: { query: { principal, ...page } } }),
    )
    if (items.length > 0) yield leftoverAcls
  }
  const { items: roles } = await listRoles(http, Number.POSITIVE_INFINITY)
  for (const { name, members } of roles)
    if (members.includes(user))
      yield { description: `leftover role ${name}`, command: ['role', 'revoke', name, user] }
}

/** Registers the `user delete` command. */
export function addUserDeleteCommand(group: CliCommand): void {
  group
    .command('delete <name...>')
    .description(
      'delete users with their API keys and delegation tokens, and list the ACLs, roles and quotas that remain',
    )
    .kafkaAction(userDelete)
    .examples('millrace user delete alice')
}
