import type { Lock } from '../../../sdk/javascript/src/generated/paths.ts'
import { LockClaim } from '../../../sdk/javascript/src/services/lock-claim.ts'
import type { HttpContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { countOption, fetchPages, type ListOptions } from '../common/http/fetch-pages.ts'
import { withHttpOption } from '../common/http/http-options.ts'
import type { Output } from '../common/io/output.ts'
import { parseDurationMs, parseFencingToken } from '../common/option-parsers.ts'
import { formatDuration, formatTimestamp } from '../common/time-arguments.ts'
import { formatLock, type LockAcquireOptions, withAcquireOptions, withLockClient } from './lock-api.ts'
import { defineLockRunCommand } from './run-command.ts'

/** Implements `lock acquire`: acquires a distributed lock and prints its fencing token. */
async function lockAcquire(context: HttpContext, name: string, options: LockAcquireOptions): Promise<void> {
  const { output } = context
  const { leaseStartMs: _, ...lease } = await withLockClient(context, name, options, (transport, claim) =>
    new LockClaim(transport, name, claim).wait(),
  )
  await output.data(lease, String(lease.token))
}

/** Implements `lock renew`: extends a lock's lease by its original TTL. */
async function lockRenew({ output, http }: HttpContext, name: string, token: number): Promise<void> {
  const { data } = await http.POST('/v1/locks/{name}/renew', { params: { path: { name } }, body: { token } })
  await output.status(data, `renewed lock ${name} for ${formatDuration(data.expires_in_ms)}`)
}

/** Implements `lock release`: releases the lock that is held with a fencing token. */
async function lockRelease({ output, http }: HttpContext, name: string, token: number): Promise<void> {
  const { data } = await http.DELETE('/v1/locks/{name}', { params: { path: { name }, query: { token } } })
  await output.status(data, `released lock ${name}`)
}

/** Implements `lock describe`: prints the current holders of the given locks. */
async function lockDescribe({ output, http }: HttpContext, names: readonly string[]): Promise<void> {
  for (const name of names) {
    const { data } = await http.GET('/v1/locks/{name}', { params: { path: { name } } })
    await output.data(data, formatLock(data))
  }
}

/** Implements `lock list`: lists the currently held locks by name. */
async function lockList(context: HttpContext, { prefix, count }: ListOptions): Promise<void> {
  const { io, json, output, http } = context
  const { items: locks, hasMore } = await fetchPages('locks', count, (page) =>
    http.GET('/v1/locks', { params: { query: { prefix, ...page } } }),
  )
  if (json) for (const lock of locks) await output.json(lock)
  else if (locks.length === 0) io.log('no locks are held')
  else await io.out(formatHolders(output, locks))
  if (hasMore) output.truncated(count)
}

function formatHolders(output: Output, locks: readonly Lock[]): string {
  const rows = locks.flatMap((lock) => lock.holders.map((holder) => ({ lock, holder })))
  return output.formatTable(rows, [
    { title: 'NAME', name: true, value: (row) => row.lock.name },
    { title: 'TOKEN', numeric: true, value: (row) => row.holder.token },
    { title: 'OWNER', value: (row) => row.holder.owner || null },
    { title: 'EXPIRES-IN', numeric: true, value: (row) => formatDuration(row.holder.expires_in_ms) },
    { title: 'WAITING', numeric: true, value: (row) => row.lock.waiting },
  ])
}

/** Implements `lock watch`: prints a lock's holders each time they change. */
async function lockWatch({ io, output, http, interruptSignal }: HttpContext, name: string): Promise<void> {
  const events = http.watch<Lock>(interruptSignal(), (client) =>
    client.GET('/v1/locks/{name}/watch', { params: { path: { name } } }),
  )
  let lastTokens: string | null = null
  for await (const lock of events) {
    const tokens = lock.holders.map(({ token }) => token).join()
    // After a reconnect, the stream repeats the current holders.
    if (tokens === lastTokens) continue
    lastTokens = tokens
    const atMs = io.environment.wallMs()
    await output.data({ at_ms: atMs, ...lock }, `${formatTimestamp(atMs)}  ${formatLock(lock)}`)
  }
}

/** Registers the `lock` command and its subcommands. */
export function addLockCommands(program: CliCommand): void {
  const group = program.command('lock').description('manage distributed locks')
  const command = (usage: string): CliCommand => withHttpOption(group.command(usage))
  withAcquireOptions(command('acquire <name>'))
    .description('acquire a lock and print its fencing token')
    .option(
      '--wait <duration>',
      'maximum time to wait if the lock is held; 0s fails at once',
      parseDurationMs,
      0,
    )
    .httpAction(lockAcquire)
    .details(
      'Exits with code 1 if the lock is held and does not become free within --wait. Pass the printed fencing token to `lock renew` and `lock release`.',
    )
    .examples('millrace lock acquire report --owner alice --ttl 1m --wait 10s')
  command('renew <name>')
    .argument('<token>', 'the fencing token printed by `lock acquire`', parseFencingToken)
    .description('extend the lease on a lock by its original TTL')
    .httpAction(lockRenew)
    .examples('millrace lock renew report 7')
  command('release <name>')
    .argument('<token>', 'the fencing token printed by `lock acquire` or `lock describe`', parseFencingToken)
    .description('release a lock')
    .httpAction(lockRelease)
    .details(
      'To force the release of a lock whose holder has crashed, use the fencing token shown by `lock describe`.',
    )
    .examples('millrace lock release report 7')
  command('describe <name...>')
    .alias('get')
    .description('show the current holders of locks')
    .httpAction(lockDescribe)
    .examples('millrace lock describe report')
  command('list')
    .alias('ls')
    .description('list the locks that are currently held')
    .option('--prefix <text>', 'list only locks whose name starts with this prefix', '')
    .addOption(countOption('locks'))
    .httpAction(lockList)
    .examples('millrace lock list')
  command('watch <name>')
    .description('print the holders of a lock each time they change')
    .httpAction(lockWatch)
    .examples('millrace lock watch report')
  defineLockRunCommand(command('run <name>'))
}
