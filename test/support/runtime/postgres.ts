import { chownSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import pg from 'pg'
import { findPgBouncer, findPostgres } from '../clients/external-clients.ts'
import { type Child, run, startChild } from './child-process.ts'
import { freePorts } from './free-ports.ts'
import { sleep, until } from './wait.ts'

const isRoot = process.getuid?.() === 0
const NOBODY = 65_534
/** PostgreSQL does not run as root. The signal stops it if this process is killed. */
const SETPRIV = [
  '--pdeathsig=QUIT',
  ...(isRoot ? [`--reuid=${NOBODY}`, `--regid=${NOBODY}`, '--clear-groups'] : []),
]
const START_MS_MAX = 120_000

/** Debian's PostgreSQL on a free port, with a temporary directory and no passwords. Check `findPostgres` first. */
export class Postgres {
  #port: number
  readonly #directory = serverDirectory()
  readonly #settings: Readonly<Record<string, string>>
  #server: Child | null = null

  private constructor(port: number, settings: Readonly<Record<string, string>>) {
    this.#port = port
    this.#settings = settings
  }

  /** `settings` are those of postgresql.conf, and `files` go in the data directory. Commits are durable by default. */
  static async start(
    settings: Readonly<Record<string, string>> = {},
    files: Readonly<Record<string, string>> = {},
  ): Promise<Postgres> {
    const postgres = new Postgres((await freePorts(1))[0]!, settings)
    const directory = postgres.#directory
    try {
      const args = [
        '--username=postgres',
        '--auth=trust',
        '--encoding=UTF8',
        '--no-locale',
        '--no-sync',
        directory,
      ]
      await run('setpriv', [...SETPRIV, postgresProgram('initdb'), ...args], {
        directory,
        timeoutMs: START_MS_MAX,
      })
      for (const [name, content] of Object.entries(files)) {
        writeFileSync(join(directory, name), content, { mode: 0o600 })
        if (isRoot) chownSync(join(directory, name), NOBODY, NOBODY)
      }
      await postgres.restart()
      return postgres
    } catch (error) {
      await postgres.stop()
      throw error
    }
  }

  /** Starts a server on a copy of this running server's files. It has the same system ID and timeline. */
  async copy(): Promise<Postgres> {
    return await this.#startFromBaseBackup([])
  }

  /** Starts an asynchronous streaming replica of this server. */
  async replica(): Promise<Postgres> {
    return await this.#startFromBaseBackup(['--write-recovery-conf'])
  }

  async #startFromBaseBackup(flags: readonly string[]): Promise<Postgres> {
    const copy = new Postgres((await freePorts(1))[0]!, this.#settings)
    const directory = copy.#directory
    try {
      const args = ['-d', this.url(), '-D', directory, '--checkpoint=fast', '--no-sync', ...flags]
      await run('setpriv', [...SETPRIV, postgresProgram('pg_basebackup'), ...args], {
        directory,
        timeoutMs: START_MS_MAX,
      })
      await copy.restart()
      return copy
    } catch (error) {
      await copy.stop()
      throw error
    }
  }

  /** Resolves when this replica has replayed all that `primary` had committed at the time of the call. */
  async catchUp(primary: Postgres): Promise<void> {
    const position = String(await primary.#value('SELECT pg_current_wal_flush_lsn()'))
    await this.#untilTrue(`SELECT pg_last_wal_replay_lsn() >= '${position}'`)
  }

  /** Disconnects this replica from its primary for good, so that it lacks all later transactions. */
  async pause(): Promise<void> {
    await this.#value(`ALTER SYSTEM SET primary_conninfo = ''`)
    await this.#value('SELECT pg_reload_conf()')
    await this.#untilTrue(
      `SELECT current_setting('primary_conninfo') = '' AND NOT EXISTS (SELECT FROM pg_stat_wal_receiver)`,
    )
  }

  /** Makes this replica a primary, on a new timeline. */
  async promote(): Promise<void> {
    if ((await this.#value('SELECT pg_promote()')) !== true) throw new Error('the promotion timed out')
  }

  /** Restarts the server on `port`, to take the address of a server that has stopped. */
  async moveTo(port: number): Promise<void> {
    await this.#server!.kill('SIGINT')
    this.#port = port
    await this.restart()
  }

  async #value(sql: string): Promise<unknown> {
    const client = await this.connect()
    try {
      return (await client.query<unknown[]>({ text: sql, rowMode: 'array' })).rows[0]?.[0]
    } finally {
      await client.end()
    }
  }

  async #untilTrue(sql: string): Promise<void> {
    const deadlineMs = performance.now() + START_MS_MAX
    while ((await this.#value(sql)) !== true) {
      if (performance.now() > deadlineMs) throw new Error(`still false after ${START_MS_MAX} ms: ${sql}`)
      await sleep(20)
    }
  }

  get port(): number {
    return this.#port
  }

  url(database = 'postgres', user = 'postgres'): string {
    return `postgres://${user}@127.0.0.1:${this.port}/${database}`
  }

  /** Opens a session. If the server stops, only the session's queries fail. */
  async connect(database?: string, user?: string): Promise<pg.Client> {
    const client = new pg.Client(this.url(database, user)).on('error', () => {})
    await client.connect()
    return client
  }

  /** Sends SIGKILL to all of the server's processes. They share no process group. */
  async kill(): Promise<void> {
    const server = this.#server!
    const pid = server.process.pid!
    // A stopped parent starts no child and reaps none, so the list stays valid.
    server.process.kill('SIGSTOP')
    await until(() => statusOf(pid).state === 'T')
    for (const other of readdirSync('/proc').map(Number))
      if (statusOf(other).parent === pid) process.kill(other, 'SIGKILL')
    await server.kill('SIGKILL')
  }

  /** Starts the server after `kill`, on the same port. Resolves when it has recovered. */
  async restart(): Promise<void> {
    const directory = this.#directory
    const settings = Object.entries({
      port: this.port,
      listen_addresses: '127.0.0.1',
      unix_socket_directories: '',
      // The default would leave files in /dev/shm.
      dynamic_shared_memory_type: 'mmap',
      ...this.#settings,
    }).map(([name, value]) => `--${name}=${value}`)
    const args = [...SETPRIV, postgresProgram('postgres'), '-D', directory, ...settings]
    const pattern = /ready to accept (read-only )?connections/
    const ready = { pattern, withinMs: START_MS_MAX, from: 'stderr' } as const
    this.#server = (await startChild('setpriv', args, ready, { directory })).child
  }

  /** Stops the server and deletes its data. */
  async stop(): Promise<void> {
    await this.#server?.kill('SIGQUIT')
    rmSync(this.#directory, { recursive: true, force: true })
  }
}

/** Debian's PgBouncer in transaction mode, on a free port. Check `findPgBouncer` first. */
export class PgBouncer {
  readonly port: number
  readonly #directory = serverDirectory()
  readonly #settings: Readonly<Record<string, string>>
  #serverPort: number
  #pooler: Child | null = null

  private constructor(port: number, serverPort: number, settings: Readonly<Record<string, string>>) {
    this.port = port
    this.#serverPort = serverPort
    this.#settings = settings
  }

  /** Serves all databases of `postgres`. `settings` are those of pgbouncer.ini. */
  static async start(
    postgres: Postgres,
    settings: Readonly<Record<string, string>> = {},
  ): Promise<PgBouncer> {
    const pooler = new PgBouncer((await freePorts(1))[0]!, postgres.port, settings)
    try {
      await pooler.restart()
      return pooler
    } catch (error) {
      await pooler.stop()
      throw error
    }
  }

  /** Only the user `postgres` can log in. */
  url(database = 'postgres'): string {
    return `postgres://postgres@127.0.0.1:${this.port}/${database}`
  }

  async kill(): Promise<void> {
    await this.#pooler?.kill('SIGKILL')
  }

  /** Starts the pooler after `kill`, on the same port. If `postgres` is given, it replaces the server. */
  async restart(postgres?: Postgres): Promise<void> {
    const directory = this.#directory
    this.#serverPort = postgres?.port ?? this.#serverPort
    const settings = Object.entries({
      listen_addr: '127.0.0.1',
      listen_port: this.port,
      unix_socket_dir: '',
      auth_type: 'trust',
      auth_file: 'users.txt',
      pool_mode: 'transaction',
      // The default reuses the last connection, which hides a client's reliance on session state.
      server_round_robin: 1,
      server_login_retry: 1,
      log_connections: 0,
      log_disconnections: 0,
      ...this.#settings,
    }).map(([name, value]) => `${name} = ${value}`)
    const lines = ['[databases]', `* = host=127.0.0.1 port=${this.#serverPort}`, '[pgbouncer]', ...settings]
    writeFileSync(join(directory, 'pgbouncer.ini'), `${lines.join('\n')}\n`)
    writeFileSync(join(directory, 'users.txt'), '"postgres" ""\n')
    const { command, title } = findPgBouncer()
    if (command === null) throw new Error(title)
    const args = [...SETPRIV, command, 'pgbouncer.ini']
    const ready = { pattern: /process up/, withinMs: START_MS_MAX, from: 'stderr' } as const
    this.#pooler = (await startChild('setpriv', args, ready, { directory })).child
  }

  /** Stops the pooler and deletes its files. */
  async stop(): Promise<void> {
    await this.kill()
    rmSync(this.#directory, { recursive: true, force: true })
  }
}

/** Creates a temporary directory that the server's user owns. */
function serverDirectory(): string {
  // The TMPDIR of a test run is accessible only to its owner.
  const directory = mkdtempSync(join(isRoot ? '/tmp' : tmpdir(), 'millrace-postgres-'))
  if (isRoot) chownSync(directory, NOBODY, NOBODY)
  return directory
}

/** Returns the path of a program such as `psql` or `pg_dump`. */
export function postgresProgram(name: string): string {
  const { command, title } = findPostgres()
  if (command === null) throw new Error(title)
  return join(dirname(command), name)
}

function statusOf(pid: number): { state?: string; parent?: number } {
  try {
    const [state, parent] = readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ').at(-1)!.split(' ')
    return { state: state!, parent: Number(parent) }
  } catch {
    return {}
  }
}
