import { chownSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import pg from 'pg'
import { findPostgres } from '../clients/external-clients.ts'
import { type Child, run, startChild } from './child-process.ts'
import { freePorts } from './free-ports.ts'
import { until } from './wait.ts'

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
  readonly port: number
  // The TMPDIR of a test run is accessible only to its owner.
  readonly #directory = mkdtempSync(join(isRoot ? '/tmp' : tmpdir(), 'millrace-postgres-'))
  readonly #settings: Readonly<Record<string, string>>
  #server: Child | null = null

  private constructor(port: number, settings: Readonly<Record<string, string>>) {
    this.port = port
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
      if (isRoot) chownSync(directory, NOBODY, NOBODY)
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
    const ready = { pattern: /ready to accept connections/, withinMs: START_MS_MAX, from: 'stderr' } as const
    this.#server = (await startChild('setpriv', args, ready, { directory })).child
  }

  /** Stops the server and deletes its data. */
  async stop(): Promise<void> {
    await this.#server?.kill('SIGQUIT')
    rmSync(this.#directory, { recursive: true, force: true })
  }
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
