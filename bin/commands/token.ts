import type { Command } from 'commander'
import {
  createToken,
  type DelegationToken,
  expireToken,
  listTokens,
  renewToken,
} from '../../src/client/token-admin.ts'
import { CliError, EXIT_OK, EXIT_USAGE } from '../exit-code.ts'
import { forEachName } from '../named.ts'
import type { Session } from '../session.ts'
import { renderTable } from '../table.ts'
import { parseDuration } from '../time.ts'
import type { Wiring } from '../wiring.ts'

interface CreateOptions {
  readonly owner?: string
  readonly renewer?: readonly string[]
  readonly lifetime?: string
}

/** `token create`: the only place where the secret is printed. */
async function tokenCreate(session: Session, options: CreateOptions): Promise<number> {
  const { io, json, cluster } = session
  const { owner = null, renewer = [], lifetime } = options
  const token = await createToken(cluster, owner, renewer, durationOf('--lifetime', lifetime))
  const password = token.hmac.toString('base64')
  if (json) {
    await io.out(`${JSON.stringify({ ...factsOf(token), password })}\n`)
    return EXIT_OK
  }
  await io.out(`username  ${token.id}\npassword  ${password}\n`)
  io.note(
    `this delegation token authenticates as ${token.owner} (use SCRAM with tokenauth=true); it expires at ${timeText(token.expiresMs)} unless renewed`,
  )
  return EXIT_OK
}

/** `token list`: the tokens that one may see, without their secrets. */
async function tokenList({ io, json, cluster }: Session): Promise<number> {
  const tokens = await listTokens(cluster)
  if (json) {
    for (const token of tokens) await io.out(`${JSON.stringify(factsOf(token))}\n`)
    return EXIT_OK
  }
  if (tokens.length === 0) {
    io.note('no delegation tokens')
    return EXIT_OK
  }
  const rows = tokens.map((token) => [
    token.id,
    token.owner,
    token.renewers.join(', '),
    timeText(token.expiresMs),
    timeText(token.endsMs),
  ])
  const heading = [
    { title: 'TOKEN', name: true },
    { title: 'OWNER', name: true },
    { title: 'RENEWERS' },
    { title: 'EXPIRES' },
    { title: 'RENEWABLE-UNTIL' },
  ]
  await io.out(renderTable(heading, rows, { columns: io.columns, colour: io.colourOut }))
  return EXIT_OK
}

/** `token renew`: goes on past one that is not there. */
async function tokenRenew(session: Session, ids: readonly string[], period?: string): Promise<number> {
  const periodMs = durationOf('--for', period)
  return forEachName(session, ids, async (id) => {
    const expiresMs = await renewToken(session.cluster, id, periodMs)
    if (session.json) await session.io.out(`${JSON.stringify({ token: id, expires: timeText(expiresMs) })}\n`)
    else session.io.note(`delegation token ${id} expires at ${timeText(expiresMs)}`)
  })
}

/** `token expire`: goes on past one that is not there. */
async function tokenExpire(session: Session, ids: readonly string[]): Promise<number> {
  return forEachName(session, ids, async (id) => {
    await expireToken(session.cluster, id)
    if (session.json) await session.io.out(`${JSON.stringify({ token: id, expired: true })}\n`)
    else session.io.note(`delegation token ${id} is no longer valid`)
  })
}

function factsOf({ id, owner, renewers, issuedMs, expiresMs, endsMs }: DelegationToken): object {
  return {
    token: id,
    owner,
    renewers,
    issued: timeText(issuedMs),
    expires: timeText(expiresMs),
    renewableUntil: timeText(endsMs),
  }
}

function timeText(timestampMs: number): string {
  return new Date(timestampMs).toISOString()
}

/** null: it is not given. */
function durationOf(option: string, text: string | undefined): number | null {
  if (text === undefined) return null
  const durationMs = parseDuration(text)
  if (durationMs === null || durationMs === 0)
    throw new CliError(`invalid ${option} '${text}': expected a duration such as 12h or 7d`, EXIT_USAGE)
  return durationMs
}

/** The `token` group of commands. */
export function tokenCommands(program: Command, wiring: Wiring): void {
  const token = program.command('token').description('manage delegation tokens')
  const create = token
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
    .action((options: CreateOptions) => wiring.client(create, (session) => tokenCreate(session, options)))
  wiring.example(create, 'millrace token create --renewer scheduler --lifetime 2d')
  const list = token
    .command('list')
    .alias('ls')
    .description('list the delegation tokens that you own, can renew or can describe')
    .action(() => wiring.client(list, tokenList))
  wiring.example(list, 'millrace token list')
  const renew = token
    .command('renew <token...>')
    .description('extend the expiry time of delegation tokens')
    .option(
      '--for <duration>',
      "new lifetime of the token from now (default and maximum: the broker's delegation.token.expiry.time.ms)",
    )
    .action((ids: string[], options: { readonly for?: string }) =>
      wiring.client(renew, (session) => tokenRenew(session, ids, options.for)),
    )
  wiring.example(renew, 'millrace token renew Gg1xP3nZQ8mFh2yV5wKc7A --for 12h')
  const expire = token
    .command('expire <token...>')
    .description('expire delegation tokens immediately')
    .action((ids: string[]) => wiring.client(expire, (session) => tokenExpire(session, ids)))
  wiring.example(expire, 'millrace token expire Gg1xP3nZQ8mFh2yV5wKc7A')
}
