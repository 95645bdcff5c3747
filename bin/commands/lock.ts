import type { Command } from 'commander'
import { acquireLock } from '../../src/http-client/with-lock.ts'
import { BrokerHttp, type HttpOption, withHttpOption } from '../broker-http.ts'
import { rightOf } from '../counter-http.ts'
import { EXIT_OK } from '../exit-code.ts'
import type { Io } from '../io.ts'
import { listed } from '../listed.ts'
import {
  type AskOptions,
  lockLine,
  lockPath,
  parseLength,
  type ShownLock,
  withAskOptions,
  withLockClient,
} from '../lock-http.ts'
import { parseCount } from '../parse.ts'
import { timeText } from '../record-format.ts'
import { renderTable } from '../table.ts'
import { formatDuration } from '../time.ts'
import type { Wiring } from '../wiring.ts'
import { lockRunCommand } from './lock-run.ts'

interface ListOptions extends HttpOption {
  readonly prefix: string
  readonly count: number
}

/** `lock acquire`: prints the token of the lock. */
async function lockAcquire(io: Io, json: boolean, name: string, options: AskOptions): Promise<number> {
  const { sinceMs: _, ...held } = await withLockClient(io, name, options, (client, ask) =>
    acquireLock(client, name, ask),
  )
  await io.out(json ? `${JSON.stringify(held)}\n` : `${held.token}\n`)
  return EXIT_OK
}

/** `lock renew`: has a lock last as long again. */
async function lockRenew(
  io: Io,
  json: boolean,
  name: string,
  token: number,
  options: HttpOption,
): Promise<number> {
  const answer = await new BrokerHttp(io, options).askJson('POST', lockPath(name, '/renew'), { token })
  const held = rightOf(answer) as { readonly expires_in_ms: number }
  if (json) await io.out(`${JSON.stringify(held)}\n`)
  else io.note(`renewed lock ${name} for ${formatDuration(held.expires_in_ms)}`)
  return EXIT_OK
}

/** `lock release`: gives a lock back. */
async function lockRelease(
  io: Io,
  json: boolean,
  name: string,
  token: number,
  options: HttpOption,
): Promise<number> {
  const released = rightOf(
    await new BrokerHttp(io, options).askJson('DELETE', `${lockPath(name)}?token=${token}`),
  )
  if (json) await io.out(`${JSON.stringify(released)}\n`)
  else io.note(`released lock ${name}`)
  return EXIT_OK
}

/** `lock get`: who holds locks. */
async function lockGet(
  io: Io,
  json: boolean,
  names: readonly string[],
  options: HttpOption,
): Promise<number> {
  const http = new BrokerHttp(io, options)
  for (const name of names) {
    const lock = rightOf(await http.askJson('GET', lockPath(name))) as ShownLock
    await io.out(`${json ? JSON.stringify(lock) : lockLine(lock)}\n`)
  }
  return EXIT_OK
}

/** `lock list`: the locks that are held, by their names. */
async function lockList(io: Io, json: boolean, { prefix, count, ...options }: ListOptions): Promise<number> {
  const http = new BrokerHttp(io, options)
  const { things: locks, hasMore } = await listed<ShownLock>(http, '/v1/locks', 'locks', count, { prefix })
  if (json) for (const lock of locks) await io.out(`${JSON.stringify(lock)}\n`)
  else if (locks.length === 0) io.note('no locks are held')
  else await io.out(tableOf(io, locks))
  if (hasMore) io.note(`showing the first ${count} locks; use --count to show more`)
  return EXIT_OK
}

function tableOf(io: Io, locks: readonly ShownLock[]): string {
  const heading = [
    { title: 'NAME', name: true },
    { title: 'TOKEN', numeric: true },
    { title: 'OWNER' },
    { title: 'EXPIRES-IN', numeric: true },
    { title: 'WAITING', numeric: true },
  ]
  const rows = locks.flatMap(({ name, holders, waiting }) =>
    holders.map(({ token, owner, expires_in_ms: leftMs }) => [
      name,
      token,
      owner === '' ? '-' : owner,
      formatDuration(leftMs),
      waiting,
    ]),
  )
  return renderTable(heading, rows, { columns: io.columns, colour: io.colourOut })
}

/** `lock watch`: shows who holds a lock whenever that changes. */
async function lockWatch(io: Io, json: boolean, name: string, options: HttpOption): Promise<number> {
  const stop = new AbortController()
  const unsubscribe = io.onInterrupt(() => stop.abort())
  try {
    let shown: string | null = null
    for await (const event of new BrokerHttp(io, options).events(lockPath(name, '/watch'), stop.signal)) {
      const lock = event as ShownLock
      const tokens = lock.holders.map(({ token }) => token).join()
      // Another broker begins with what this one has told.
      if (tokens === shown) continue
      shown = tokens
      const atMs = io.environment.wallMs()
      await io.out(`${json ? JSON.stringify({ atMs, ...lock }) : `${timeText(atMs)}  ${lockLine(lock)}`}\n`)
    }
  } finally {
    unsubscribe()
  }
  return EXIT_OK
}

/** The `lock` group of commands. */
export function lockCommands(program: Command, wiring: Wiring): void {
  const group = program.command('lock').description('manage distributed locks')
  const command = (words: string): Command => withHttpOption(group.command(words))
  const acquire = withAskOptions(command('acquire <name>'))
    .description('acquire a lock and print its fencing token')
    .option('--wait <duration>', 'maximum time to wait if the lock is held; 0 fails at once', parseLength, 0)
    .action((name: string, options: AskOptions) =>
      wiring.local(acquire, (io, json) => lockAcquire(io, json, name, options)),
    )
  wiring.details(
    acquire,
    'Exits with code 1 if the lock is held and does not become free within --wait. Pass the printed fencing token to `lock renew` and `lock release`.',
  )
  wiring.example(acquire, 'millrace lock acquire report --owner alice --ttl 1m --wait 10s')
  const renew = command('renew <name>')
    .argument('<token>', 'the fencing token printed by `lock acquire`', parseCount)
    .description('extend the lease on a lock by its original TTL')
    .action((name: string, token: number, options: HttpOption) =>
      wiring.local(renew, (io, json) => lockRenew(io, json, name, token, options)),
    )
  wiring.example(renew, 'millrace lock renew report 7')
  const release = command('release <name>')
    .argument('<token>', 'the fencing token printed by `lock acquire` or `lock get`', parseCount)
    .description('release a lock')
    .action((name: string, token: number, options: HttpOption) =>
      wiring.local(release, (io, json) => lockRelease(io, json, name, token, options)),
    )
  wiring.details(
    release,
    'To force the release of a lock whose holder has crashed, use the fencing token shown by `lock get`.',
  )
  wiring.example(release, 'millrace lock release report 7')
  const get = command('get <name...>')
    .description('show the current holders of locks')
    .action((names: string[], options: HttpOption) =>
      wiring.local(get, (io, json) => lockGet(io, json, names, options)),
    )
  wiring.example(get, 'millrace lock get report')
  const list = command('list')
    .alias('ls')
    .description('list the locks that are currently held')
    .option('--prefix <text>', 'list only locks whose name starts with this prefix', '')
    .option('--count <count>', 'maximum number of locks to list', parseCount, 100)
    .action((options: ListOptions) => wiring.local(list, (io, json) => lockList(io, json, options)))
  wiring.example(list, 'millrace lock list')
  const watch = command('watch <name>')
    .description('print the holders of a lock each time they change')
    .action((name: string, options: HttpOption) =>
      wiring.local(watch, (io, json) => lockWatch(io, json, name, options)),
    )
  wiring.example(watch, 'millrace lock watch report')
  lockRunCommand(command('run <name>'), wiring)
}
