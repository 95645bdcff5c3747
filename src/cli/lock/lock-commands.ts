import { acquireLock } from '../../sdk/http/with-lock.ts'
import { EXIT_OK } from '../common/cli-error.ts'
import type { CommandContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { BrokerHttpClient, bodyOrThrow, type HttpOption } from '../common/http/broker-http-client.ts'
import { fetchPages } from '../common/http/fetch-pages.ts'
import { withHttpOption } from '../common/http/http-options.ts'
import type { Io } from '../common/io/io.ts'
import { renderTable } from '../common/io/table.ts'
import { parseCount, parseDurationMs } from '../common/option-parsers.ts'
import { formatDuration, formatTimestamp } from '../common/time-arguments.ts'
import {
  formatLock,
  type LockAcquireOptions,
  type LockResponse,
  lockPath,
  withAcquireOptions,
  withLockClient,
} from './lock-api.ts'
import { defineLockRunCommand } from './run-command.ts'

interface ListOptions extends HttpOption {
  readonly prefix: string
  readonly count: number
}

/** Implements `lock acquire`: acquires a distributed lock and prints its fencing token. */
async function lockAcquire(
  { io, json }: CommandContext,
  name: string,
  options: LockAcquireOptions,
): Promise<number> {
  const { leaseStartMs: _, ...lease } = await withLockClient(io, name, options, (client, lockOptions) =>
    acquireLock(client, name, lockOptions),
  )
  await io.out(json ? `${JSON.stringify(lease)}\n` : `${lease.token}\n`)
  return EXIT_OK
}

/** Implements `lock renew`: extends a lock's lease by its original TTL. */
async function lockRenew(
  { io, json }: CommandContext,
  name: string,
  token: number,
  options: HttpOption,
): Promise<number> {
  const response = await new BrokerHttpClient(io, options).requestJson('POST', lockPath(name, '/renew'), {
    token,
  })
  const lease = bodyOrThrow(response) as { readonly expires_in_ms: number }
  if (json) await io.out(`${JSON.stringify(lease)}\n`)
  else io.log(`renewed lock ${name} for ${formatDuration(lease.expires_in_ms)}`)
  return EXIT_OK
}

/** Implements `lock release`: releases the lock that is held with a fencing token. */
async function lockRelease(
  { io, json }: CommandContext,
  name: string,
  token: number,
  options: HttpOption,
): Promise<number> {
  const released = bodyOrThrow(
    await new BrokerHttpClient(io, options).requestJson('DELETE', `${lockPath(name)}?token=${token}`),
  )
  if (json) await io.out(`${JSON.stringify(released)}\n`)
  else io.log(`released lock ${name}`)
  return EXIT_OK
}

/** Implements `lock get`: prints the current holders of the given locks. */
async function lockGet(
  { io, json }: CommandContext,
  names: readonly string[],
  options: HttpOption,
): Promise<number> {
  const http = new BrokerHttpClient(io, options)
  for (const name of names) {
    const lock = bodyOrThrow(await http.requestJson('GET', lockPath(name))) as LockResponse
    await io.out(`${json ? JSON.stringify(lock) : formatLock(lock)}\n`)
  }
  return EXIT_OK
}

/** Implements `lock list`: lists the currently held locks by name. */
async function lockList(
  { io, json }: CommandContext,
  { prefix, count, ...options }: ListOptions,
): Promise<number> {
  const http = new BrokerHttpClient(io, options)
  const { items: locks, hasMore } = await fetchPages<LockResponse>(http, '/v1/locks', 'locks', count, {
    prefix,
  })
  if (json) for (const lock of locks) await io.out(`${JSON.stringify(lock)}\n`)
  else if (locks.length === 0) io.log('no locks are held')
  else await io.out(formatTable(io, locks))
  if (hasMore) io.log(`showing the first ${count} locks; use --count to show more`)
  return EXIT_OK
}

function formatTable(io: Io, locks: readonly LockResponse[]): string {
  const columns = [
    { title: 'NAME', name: true },
    { title: 'TOKEN', numeric: true },
    { title: 'OWNER' },
    { title: 'EXPIRES-IN', numeric: true },
    { title: 'WAITING', numeric: true },
  ]
  const rows = locks.flatMap(({ name, holders, waiting }) =>
    holders.map(({ token, owner, expires_in_ms: remainingMs }) => [
      name,
      token,
      owner === '' ? '-' : owner,
      formatDuration(remainingMs),
      waiting,
    ]),
  )
  return renderTable(columns, rows, { columns: io.columns, colour: io.stdoutColour })
}

/** Implements `lock watch`: prints a lock's holders each time they change. */
async function lockWatch({ io, json }: CommandContext, name: string, options: HttpOption): Promise<number> {
  const stop = new AbortController()
  const unsubscribe = io.onInterrupt(() => stop.abort())
  try {
    let lastTokens: string | null = null
    for await (const event of new BrokerHttpClient(io, options).events(
      lockPath(name, '/watch'),
      stop.signal,
    )) {
      const lock = event as LockResponse
      const tokens = lock.holders.map(({ token }) => token).join()
      // After a reconnect, the stream repeats the current holders.
      if (tokens === lastTokens) continue
      lastTokens = tokens
      const atMs = io.environment.wallMs()
      await io.out(
        `${json ? JSON.stringify({ atMs, ...lock }) : `${formatTimestamp(atMs)}  ${formatLock(lock)}`}\n`,
      )
    }
  } finally {
    unsubscribe()
  }
  return EXIT_OK
}

/** Registers the `lock` command and its subcommands. */
export function addLockCommands(program: CliCommand): void {
  const group = program.command('lock').description('manage distributed locks')
  const command = (usage: string): CliCommand => withHttpOption(group.command(usage))
  withAcquireOptions(command('acquire <name>'))
    .description('acquire a lock and print its fencing token')
    .option(
      '--wait <duration>',
      'maximum time to wait if the lock is held; 0 fails at once',
      parseDurationMs,
      0,
    )
    .localAction(lockAcquire)
    .details(
      'Exits with code 1 if the lock is held and does not become free within --wait. Pass the printed fencing token to `lock renew` and `lock release`.',
    )
    .examples('millrace lock acquire report --owner alice --ttl 1m --wait 10s')
  command('renew <name>')
    .argument('<token>', 'the fencing token printed by `lock acquire`', parseCount)
    .description('extend the lease on a lock by its original TTL')
    .localAction(lockRenew)
    .examples('millrace lock renew report 7')
  command('release <name>')
    .argument('<token>', 'the fencing token printed by `lock acquire` or `lock get`', parseCount)
    .description('release a lock')
    .localAction(lockRelease)
    .details(
      'To force the release of a lock whose holder has crashed, use the fencing token shown by `lock get`.',
    )
    .examples('millrace lock release report 7')
  command('get <name...>')
    .description('show the current holders of locks')
    .localAction(lockGet)
    .examples('millrace lock get report')
  command('list')
    .alias('ls')
    .description('list the locks that are currently held')
    .option('--prefix <text>', 'list only locks whose name starts with this prefix', '')
    .option('--count <count>', 'maximum number of locks to list', parseCount, 100)
    .localAction(lockList)
    .examples('millrace lock list')
  command('watch <name>')
    .description('print the holders of a lock each time they change')
    .localAction(lockWatch)
    .examples('millrace lock watch report')
  defineLockRunCommand(command('run <name>'))
}
