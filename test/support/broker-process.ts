import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Child, startChild } from './child.ts'
import { builtFile } from './package-root.ts'
import { sleep } from './turns.ts'

/** Options of starting a broker for a test. */
interface BrokerOptions {
  /** Kept when the broker stops; a fresh directory that is removed at the end where none is named. */
  readonly dataDirectory?: string
  /** Where it listens (default 127.0.0.1). */
  readonly host?: string
  /** 0, the default, takes a free one. */
  readonly port?: number
  /** Files and sockets that it may have open; not said: as many as this process. */
  readonly openFilesMax?: number
  /** A file of broker configs, which `settings` go before. */
  readonly config?: string
  /** Broker configs. */
  readonly settings?: Readonly<Record<string, string>>
  /** The program, if it is another `millrace` than the one that is built here, and what runs it. */
  readonly program?: readonly string[]
  readonly environment?: Readonly<Record<string, string>>
  /** The level of its log (default info). */
  readonly logLevel?: string
  /** How long it may take to come up. */
  readonly readyMs?: number
  /** Called with the broker's log when the process exits after a successful start. */
  readonly onExit?: (log: string) => void
}

/** A broker of ours in a process of its own, or the server that MILLRACE_TEST_BOOTSTRAP names. */
export interface BrokerProcess {
  readonly bootstrap: string
  readonly port: number
  /** -1 for a server that was there before. */
  readonly pid: number
  /** The lines of its log so far. */
  readonly log: string
  /** Ends it at once by SIGKILL, and keeps its data. */
  kill(): Promise<void>
  /** Ends it by SIGTERM, and removes a directory that was made for it. Resolves to its exit code. */
  stop(): Promise<number | null>
}

const LOCALHOST = '127.0.0.1'
const READY_MS = 30_000
const READY = /^\{.*"port":\s*\d+.*\}$/m

/** Starts a broker and resolves when it takes connections. Rejects with what it said when it does not come up. */
export async function startBroker(options: BrokerOptions = {}): Promise<BrokerProcess> {
  const given = process.env['MILLRACE_TEST_BOOTSTRAP']
  if (given !== undefined && options.dataDirectory === undefined) return givenServer(given)
  const own = options.dataDirectory === undefined ? await mkdtemp(join(tmpdir(), 'millrace-')) : null
  const { command, args } = commandOf(options, options.dataDirectory ?? own!)
  const { environment = {}, readyMs = READY_MS } = options
  const { child, said } = await startChild(
    command,
    args,
    { pattern: READY, withinMs: readyMs },
    { environment },
  )
  const { port } = JSON.parse(said[0]) as { port: number }
  void child.exited.then(({ stderr }) => options.onExit?.(stderr))
  return {
    bootstrap: `${options.host ?? LOCALHOST}:${port}`,
    port,
    pid: child.process.pid!,
    get log() {
      return child.stderr
    },
    async kill() {
      await child.kill('SIGKILL')
    },
    async stop() {
      const { code } = await child.kill('SIGTERM')
      if (own !== null) await rm(own, { recursive: true, force: true })
      return code
    },
  }
}

/** Starts a broker on a directory and kills it `afterMs` later, whatever it has come to. Resolves to its log. */
export async function killWhileStarting(
  options: BrokerOptions & { readonly dataDirectory: string },
  afterMs: number,
): Promise<string> {
  const { command, args } = commandOf(options, options.dataDirectory)
  const child = new Child(command, args, { environment: options.environment ?? {} })
  await sleep(afterMs)
  await child.kill('SIGKILL')
  return child.stderr
}

/** The command as users start it: the launcher sets the size of the thread pool, and loads what is joined into a few files. */
function commandOf(
  options: BrokerOptions,
  dataDirectory: string,
): { readonly command: string; readonly args: readonly string[] } {
  const listen = `${options.host ?? LOCALHOST}:${options.port ?? 0}`
  const [command, ...words] = options.program ?? [process.execPath, builtFile('bin/millrace.cjs')]
  const args = [...words, 'start', '--data', dataDirectory, '--listen', listen, '--json']
  if (options.config !== undefined) args.push('--config', options.config)
  const settings = { 'peer.listener': 'none', 'http.listener': 'none', ...options.settings }
  for (const [name, value] of Object.entries(settings)) args.push('--set', `${name}=${value}`)
  const { logLevel, openFilesMax } = options
  if (logLevel !== undefined) args.push('--log-level', logLevel)
  if (openFilesMax === undefined) return { command: command!, args }
  const limited = `ulimit -n ${openFilesMax}; exec "$0" "$@"`
  return { command: 'sh', args: ['-c', limited, command!, ...args] }
}

function givenServer(bootstrap: string): BrokerProcess {
  const port = Number(bootstrap.split(':').at(-1))
  return { bootstrap, port, pid: -1, log: '', kill: async () => {}, stop: async () => 0 }
}
