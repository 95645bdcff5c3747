import {
  createToken,
  type DelegationToken,
  expireToken,
  listTokens,
  renewToken,
} from '../../sdk/kafka/token-admin.ts'
import { CliError, EXIT_OK, EXIT_USAGE } from '../common/cli-error.ts'
import type { CliCommand } from '../common/command-runner.ts'
import type { CliSession } from '../common/connection/cli-session.ts'
import { renderTable } from '../common/io/table.ts'
import { forEachName } from '../common/names/name-arguments.ts'
import { parseDuration } from '../common/time-arguments.ts'

interface CreateOptions {
  readonly owner?: string
  readonly renewer?: readonly string[]
  readonly lifetime?: string
}

/**
 * Implements `token create`: creates a delegation token. This is the only command that prints a token's
 * secret.
 */
async function tokenCreate({ io, json, cluster }: CliSession, options: CreateOptions): Promise<number> {
  const { owner = null, renewer = [], lifetime } = options
  const token = await createToken(cluster, owner, renewer, parseOptionalDuration('--lifetime', lifetime))
  const password = token.hmac.toString('base64')
  if (json) {
    await io.out(`${JSON.stringify({ ...tokenToJson(token), password })}\n`)
    return EXIT_OK
  }
  await io.out(`username  ${token.id}\npassword  ${password}\n`)
  io.log(
    `this delegation token authenticates as ${token.owner} (use SCRAM with tokenauth=true); it expires at ${formatTime(token.expiresMs)} unless renewed`,
  )
  return EXIT_OK
}

/**
 * Implements `token list`: lists the delegation tokens that are visible to the caller, without their secrets.
 */
async function tokenList({ io, json, cluster }: CliSession): Promise<number> {
  const tokens = await listTokens(cluster)
  if (json) {
    for (const token of tokens) await io.out(`${JSON.stringify(tokenToJson(token))}\n`)
    return EXIT_OK
  }
  if (tokens.length === 0) {
    io.log('no delegation tokens')
    return EXIT_OK
  }
  const rows = tokens.map((token) => [
    token.id,
    token.owner,
    token.renewers.join(', '),
    formatTime(token.expiresMs),
    formatTime(token.lifetimeEndMs),
  ])
  const columns = [
    { title: 'TOKEN', name: true },
    { title: 'OWNER', name: true },
    { title: 'RENEWERS' },
    { title: 'EXPIRES' },
    { title: 'RENEWABLE-UNTIL' },
  ]
  await io.out(renderTable(columns, rows, { columns: io.columns, colour: io.stdoutColour }))
  return EXIT_OK
}

/** Implements `token renew`: extends the expiry of delegation tokens. Continues if a token does not exist. */
async function tokenRenew(session: CliSession, ids: readonly string[], period?: string): Promise<number> {
  const periodMs = parseOptionalDuration('--for', period)
  return forEachName(session, ids, async (id) => {
    const expiresMs = await renewToken(session.cluster, id, periodMs)
    if (session.json)
      await session.io.out(`${JSON.stringify({ token: id, expires: formatTime(expiresMs) })}\n`)
    else session.io.log(`delegation token ${id} expires at ${formatTime(expiresMs)}`)
  })
}

/** Implements `token expire`: invalidates delegation tokens. Continues if a token does not exist. */
async function tokenExpire(session: CliSession, ids: readonly string[]): Promise<number> {
  return forEachName(session, ids, async (id) => {
    await expireToken(session.cluster, id)
    if (session.json) await session.io.out(`${JSON.stringify({ token: id, expired: true })}\n`)
    else session.io.log(`delegation token ${id} is no longer valid`)
  })
}

function tokenToJson({ id, owner, renewers, issuedMs, expiresMs, lifetimeEndMs }: DelegationToken): object {
  return {
    token: id,
    owner,
    renewers,
    issued: formatTime(issuedMs),
    expires: formatTime(expiresMs),
    renewableUntil: formatTime(lifetimeEndMs),
  }
}

function formatTime(timestampMs: number): string {
  return new Date(timestampMs).toISOString()
}

/** Parses a positive duration option into milliseconds. Returns null if the option is absent. */
function parseOptionalDuration(option: string, text: string | undefined): number | null {
  if (text === undefined) return null
  const durationMs = parseDuration(text)
  if (durationMs === null || durationMs === 0)
    throw new CliError(`invalid ${option} '${text}': expected a duration such as 12h or 7d`, EXIT_USAGE)
  return durationMs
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
    .command('renew <token...>')
    .description('extend the expiry time of delegation tokens')
    .option(
      '--for <duration>',
      "new lifetime of the token from now (default and maximum: the broker's delegation.token.expiry.time.ms)",
    )
    .kafkaAction((session, ids: string[], options: { readonly for?: string }) =>
      tokenRenew(session, ids, options.for),
    )
    .examples('millrace token renew Gg1xP3nZQ8mFh2yV5wKc7A --for 12h')
  token
    .command('expire <token...>')
    .description('expire delegation tokens immediately')
    .kafkaAction(tokenExpire)
    .examples('millrace token expire Gg1xP3nZQ8mFh2yV5wKc7A')
}
