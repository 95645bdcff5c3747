import { chmod, mkdir, readdir } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { run, startChild } from '../../test/support/runtime/child-process.ts'
import { freePorts } from '../../test/support/runtime/free-ports.ts'
import type { Peer } from './broker-under-test.ts'

const DEBIAN_DIRECTORY = '/usr/lib/postgresql'
const INIT_MS = 60_000
const START_MS = 30_000
/** Command prefix that switches to the `postgres` user, because PostgreSQL does not run as root. */
const AS_POSTGRES_USER = ['setpriv', '--reuid=postgres', '--regid=postgres', '--clear-groups']

/** Returns the bin directory of the newest Debian PostgreSQL, or null if none is installed. */
export async function findPostgresBinDirectory(): Promise<string | null> {
  const versions = await readdir(DEBIAN_DIRECTORY).catch((): string[] => [])
  const newest = Math.max(...versions.map(Number).filter((version) => version > 0))
  return Number.isFinite(newest) ? join(DEBIAN_DIRECTORY, String(newest), 'bin') : null
}

/** Starts PostgreSQL with default settings, which include synchronous commits. */
export async function startPostgres(
  programs: string,
  dataDirectory: string,
): Promise<Pick<Peer, 'port' | 'pid' | 'stop'>> {
  await mkdir(dataDirectory, { recursive: true })
  const isRoot = process.getuid?.() === 0
  if (isRoot) {
    await run('chown', ['postgres', dataDirectory])
    // Let the postgres user traverse the parent directory.
    await chmod(dirname(dataDirectory), 0o711)
  }
  const commandOf = (program: string, ...args: string[]): [string, string[]] => {
    const [command, ...rest] = [...(isRoot ? AS_POSTGRES_USER : []), join(programs, program), ...args]
    return [command!, rest]
  }
  const init = commandOf('initdb', '-D', dataDirectory, '-A', 'trust', '-U', 'postgres', '--locale=C.UTF-8')
  await run(...init, { timeoutMs: INIT_MS, directory: dataDirectory })
  const [port = 0] = await freePorts(1)
  const address = ['-p', String(port), '-h', '127.0.0.1', '-k', '']
  const ready = { pattern: /ready to accept connections/, from: 'stderr', withinMs: START_MS } as const
  const { child } = await startChild(...commandOf('postgres', '-D', dataDirectory, ...address), ready, {
    directory: dataDirectory,
  })
  // SIGQUIT shuts down immediately and, unlike SIGKILL, leaves no child processes.
  return { port, pid: child.process.pid!, stop: () => child.kill('SIGQUIT') }
}
