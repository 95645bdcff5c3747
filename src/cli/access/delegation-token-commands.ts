import {
  createToken,
  type DelegationToken,
  expireToken,
  listTokens,
  renewToken,
} from '../../kafka-client/admin/token-admin.ts'
import type { CliCommand } from '../common/command-runner.ts'
import type { CliSession } from '../common/connection/cli-session.ts'
import { describeListed } from '../common/names/describe-listed.ts'
import { forEachName } from '../common/names/name-arguments.ts'
import { formatTimestamp, parseDurationOption } from '../common/time-arguments.ts'

interface CreateOptions {
  readonly owner?: string
  readonly renewer?: readonly string[]
  readonly lifetime?: string
}

/**
 * Implements `token create`: creates a delegation token. This is the only command that prints a token's
 * secret.
 */
async function tokenCreate({ io, json, output, cluster }: CliSession, options: CreateOptions): Promise<void> {
  const { owner = null, renewer = [], lifetime } = options
  const lifetimeMs = parseDurationOption('--lifetime', lifetime, 1)
  const token = await createToken(cluster, owner, renewer, lifetimeMs)
  const password = token.hmac.toString('base64')
  if (json) return output.json({ ...tokenToJson(token), password })
  await io.out(`username  ${token.id}\npassword  ${password}\n`)
  io.log(
    `this delegation token authenticates as ${token.owner} (use SCRAM with tokenauth=true); it expires at ${formatTimestamp(token.expiresMs)} unless renewed`,
  )
}

/**
 * Implements `token list`: lists the delegation tokens that are visible to the caller, without their secrets.
 */
async function tokenList({ output, cluster }: CliSession): Promise<void> {
  await output.list(await listTokens(cluster), {
    empty: 'no delegation tokens',
    toJson: tokenToJson,
    columns: [
      { title: 'TOKEN', name: true, value: (token) => token.id },
      { title: 'OWNER', name: true, value: (token) => token.owner },
      { title: 'RENEWERS', value: (token) => token.renewers.join(', ') },
      { title: 'EXPIRES', value: (token) => formatTimestamp(token.expiresMs) },
      { title: 'RENEWABLE-UNTIL', value: (token) => formatTimestamp(token.lifetimeEndMs) },
    ],
  })
}

/** Implements `token renew`: extends the expiry of delegation tokens. Continues if a token does not exist. */
async function tokenRenew(
  session: CliSession,
  ids: readonly string[],
  options: { for?: string },
): Promise<number> {
  const { output } = session
  const periodMs = parseDurationOption('--for', options.for, 1)
  return forEachName(session, ids, async (id) => {
    const expiresMs = await renewToken(session.cluster, id, periodMs)
    await output.status(
      { token: id, expires: formatTimestamp(expiresMs) },
      `delegation token ${id} expires at ${formatTimestamp(expiresMs)}`,
    )
  })
}

/** Implements `token delete`: invalidates delegation tokens. Continues if a token does not exist. */
async function tokenDelete(session: CliSession, ids: readonly string[]): Promise<number> {
  const { output } = session
  return forEachName(session, ids, async (id) => {
    await expireToken(session.cluster, id)
    await output.status({ token: id, expired: true }, `delegation token ${id} is no longer valid`)
  })
}

function tokenToJson({ id, owner, renewers, issuedMs, expiresMs, lifetimeEndMs }: DelegationToken) {
  return {
    token: id,
    owner,
    renewers,
    issued: formatTimestamp(issuedMs),
    expires: formatTimestamp(expiresMs),
    renewable_until: formatTimestamp(lifetimeEndMs),
  }
}

/** Registers the `token` command and its subcommands. */
export function addTokenCommands(program: CliCommand): void {
  const token = program.command('token').description('manage delegation tokens')
  token
    .command('create')
    .description('create a delegation token and print its username and password')
    .option(
      '--owner <user>',
      'create the delegation token for another user; requires create-tokens permission on that user',
    )
    .option('--renewer <user...>', 'other users who can renew or expire the delegation token')
    .option(
      '--lifetime <duration>',
      "maximum lifetime of the token, including renewals (default: the broker's delegation.token.max.lifetime.ms)",
    )
    .kafkaAction(tokenCreate)
    .examples('millrace token create --renewer scheduler --lifetime 2d')
  token
    .command('list')
    .alias('ls')
    .description('list the delegation tokens that you own, can renew or can describe')
    .kafkaAction(tokenList)
    .examples('millrace token list')
  token
    .command('describe <token>')
    .description('show the owner, renewers and expiry of a delegation token')
    .kafkaAction(async ({ output, cluster }, id: string) => {
      const found = (await listTokens(cluster)).find((candidate) => candidate.id === id)
      await describeListed(output, `delegation token ${id}`, found && tokenToJson(found))
    })
    .examples('millrace token describe Gg1xP3nZQ8mFh2yV5wKc7A')
  token
    .command('renew <token...>')
    .description('extend the expiry time of delegation tokens')
    .option(
      '--for <duration>',
      "new lifetime of the token from now (default and maximum: the broker's delegation.token.expiry.time.ms)",
    )
    .kafkaAction(tokenRenew)
    .examples('millrace token renew Gg1xP3nZQ8mFh2yV5wKc7A --for 12h')
  token
    .command('delete <token...>')
    .alias('expire')
    .description('expire delegation tokens immediately')
    .kafkaAction(tokenDelete)
    .examples('millrace token delete Gg1xP3nZQ8mFh2yV5wKc7A')
}
