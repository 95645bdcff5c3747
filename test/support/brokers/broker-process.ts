import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Child, startChild } from '../runtime/child-process.ts'
import { freePorts } from '../runtime/free-ports.ts'
import { builtFile } from '../runtime/package-root.ts'
import { sleep } from '../runtime/wait.ts'

/** Options for starting a broker process. */
interface BrokerOptions {
  /**
   * The broker's data directory, which is retained when it stops. Default: a temporary directory, which
   * `stop` deletes.
   */
  readonly dataDirectory?: string
  /** The host on which the test broker listens. Default: 127.0.0.1. */
  readonly host?: string
  /** The test broker's Kafka port. Default: 0, which picks a free port. */
  readonly port?: number
  /** File descriptor limit. Default: that of this process. */
  readonly openFilesMax?: number
  /** Path of a broker config file. `settings` override it. */
  readonly config?: string
  /** Broker configs. */
  readonly settings?: Readonly<Record<string, string>>
  /** Whether to keep the default peer and HTTP listeners, which have fixed ports. Default: false. */
  readonly hasDefaultListeners?: boolean
  /** The command and arguments that run `millrace`. Default: the local build. */
  readonly program?: readonly string[]
  readonly environment?: Readonly<Record<string, string>>
  /** Default: info. */
  readonly logLevel?: string
  /** Startup timeout. */
  readonly readyMs?: number
  /** Called with the broker's log when the process exits after a successful start. */
  readonly onExit?: (log: string) => void
}

/** A Millrace child process, or the external broker at MILLRACE_TEST_BOOTSTRAP. */
export interface BrokerProcess {
  readonly bootstrap: string
  readonly port: number
  /** The ports of all Kafka listeners. */
  readonly ports: readonly number[]
  readonly httpPort: number | undefined
  /** -1 for an external broker. */
  readonly pid: number
  /** The log output so far. */
  readonly log: string
  /** Kills the broker with SIGKILL, and keeps its data. */
  kill(): Promise<void>
  /**
   * Stops the broker with SIGTERM, and deletes its temporary directory, if any. Resolves to the exit code.
   */
  stop(): Promise<number | null>
}

/** The output of `millrace start --json`. */
interface ReadyLine {
  readonly port: number
  readonly listeners: readonly { readonly port: number }[]
  readonly http: { readonly port: number } | null
}

const LOCALHOST = '127.0.0.1'
const READY_MS = 30_000
const READY = /^\{.*"port":\s*\d+.*\}$/m

const running = new Set<Child>()

/** A harness may exit at any time, and must not leave brokers behind. */
function killAtExit(child: Child): void {
  if (running.size === 0) process.on('exit', killRunning)
  running.add(child)
  void child.exited.then(() => {
    running.delete(child)
    if (running.size === 0) process.off('exit', killRunning)
  })
}

function killRunning(): void {
  for (const child of running) child.process.kill('SIGKILL')
}

/** Starts a broker and resolves when it accepts connections. Rejects with its output if startup fails. */
export async function startBroker(options: BrokerOptions = {}): Promise<BrokerProcess> {
  const external = process.env['MILLRACE_TEST_BOOTSTRAP']
  if (external !== undefined && options.dataDirectory === undefined) return externalBroker(external)
  const tempDirectory =
    options.dataDirectory === undefined ? await mkdtemp(join(tmpdir(), 'millrace-')) : null
  // A test may restart the broker on its port, which must therefore not be an ephemeral one.
  const listening = { ...options, port: options.port || (await freePorts(1))[0]! }
  const { command, args } = commandOf(listening, options.dataDirectory ?? tempDirectory!)
  const { environment = {}, readyMs = READY_MS } = options
  const { child, match } = await startChild(
    command,
    args,
    { pattern: READY, withinMs: readyMs },
    { environment },
  )
  killAtExit(child)
  const { port, listeners, http } = JSON.parse(match[0]) as ReadyLine
  void child.exited.then(({ stderr }) => options.onExit?.(stderr))
  return {
    bootstrap: `${options.host ?? LOCALHOST}:${port}`,
    port,
    ports: listeners.map((listener) => listener.port),
    httpPort: http?.port,
    pid: child.process.pid!,
    get log() {
      return child.stderr
    },
    async kill() {
      await child.kill('SIGKILL')
    },
    async stop() {
      const { code } = await child.kill('SIGTERM')
      if (tempDirectory !== null) await rm(tempDirectory, { recursive: true, force: true })
      return code
    },
  }
}

/** Starts a broker and kills it after `afterMs`, whether or not it is ready. Resolves to its log output. */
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

/**
 * Builds the command line. Like users, it runs the launcher, which sizes the thread pool and loads the
 * bundle.
 */
function commandOf(
  options: BrokerOptions,
  dataDirectory: string,
): { readonly command: string; readonly args: readonly string[] } {
  const listen = `${options.host ?? LOCALHOST}:${options.port ?? 0}`
  const [command, ...programArgs] = options.program ?? [process.execPath, builtFile('bin/millrace.cjs')]
  const args = [...programArgs, 'start', '--data', dataDirectory, '--listen', listen, '--json']
  if (options.config !== undefined) args.push('--config', options.config)
  const listeners = options.hasDefaultListeners ? {} : { 'peer.listener': 'none', 'http.listener': 'none' }
  const settings = { ...listeners, ...options.settings }
  for (const [name, value] of Object.entries(settings)) args.push('--set', `${name}=${value}`)
  const { logLevel, openFilesMax } = options
  if (logLevel !== undefined) args.push('--log-level', logLevel)
  if (openFilesMax === undefined) return { command: command!, args }
  const limited = `ulimit -n ${openFilesMax}; exec "$0" "$@"`
  return { command: 'sh', args: ['-c', limited, command!, ...args] }
}

function externalBroker(bootstrap: string): BrokerProcess {
  const port = Number(bootstrap.split(':').at(-1))
  const addresses = { bootstrap, port, ports: [port], httpPort: undefined }
  return { ...addresses, pid: -1, log: '', kill: async () => {}, stop: async () => 0 }
}
