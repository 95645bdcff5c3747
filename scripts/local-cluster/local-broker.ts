import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { closeSync, mkdirSync, openSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { builtFile } from '../../test/support/runtime/package-root.ts'

const READY_MS_MAX = 60_000
/** How long a broker has to stop gracefully before it receives SIGKILL. */
const STOP_MS_MAX = 30_000

/** State of a broker process. `failed` means that it exited unexpectedly. */
type BrokerState = 'starting' | 'running' | 'paused' | 'stopping' | 'stopped' | 'killed' | 'failed'

/** The settings of one broker of a local cluster. */
interface LocalBrokerOptions {
  readonly node: number
  /** The directory of the whole cluster. */
  readonly directory: string
  /** The port for clients. */
  readonly port: number
  readonly httpPort: number
  /** Additional arguments for `millrace start`. */
  readonly extraArgs: readonly string[]
  readonly onUnexpectedExit: (broker: LocalBroker, reason: string) => void
}

/** An expected failure, printed without a stack trace. */
export class ClusterError extends Error {
  override readonly name = 'ClusterError'
}

/** One broker of a local cluster. The object outlives restarts of its process. */
export class LocalBroker {
  readonly node: number
  readonly port: number
  readonly httpPort: number
  readonly logFile: string
  readonly #options: LocalBrokerOptions
  #state: BrokerState = 'stopped'
  #process: ChildProcess | null = null
  #exited: Promise<void> = Promise.resolve()

  constructor(options: LocalBrokerOptions) {
    this.#options = options
    this.node = options.node
    this.port = options.port
    this.httpPort = options.httpPort
    this.logFile = join(options.directory, `broker-${options.node}.log`)
  }

  get state(): BrokerState {
    return this.#state
  }

  /** The process ID, or null if the broker is not running. */
  get pid(): number | null {
    return this.#process?.pid ?? null
  }

  /** Starts the process with its peer listener on `peerPort`. Resolves when clients can connect. */
  async start(peerPort: number, extraArgs: readonly string[]): Promise<void> {
    if (this.#process !== null) throw new ClusterError(`broker ${this.node} is already running`)
    const { directory, node, port } = this.#options
    mkdirSync(directory, { recursive: true })
    const log = openSync(this.logFile, 'a')
    const data = join(directory, `broker-${node}`)
    const args = ['start', '--json', '--log-format', 'pretty', '--data', data]
    args.push('--listen', `127.0.0.1:${port}`, '--peer', `127.0.0.1:${peerPort}`)
    args.push('--http', `127.0.0.1:${this.httpPort}`)
    // Use a separate process group, so that Ctrl-C reaches only the parent, which stops the brokers
    // gracefully.
    const child = spawn(
      process.execPath,
      [builtFile('bin/millrace.cjs'), ...args, ...extraArgs, ...this.#options.extraArgs],
      { stdio: ['ignore', 'pipe', log], detached: true, env: { ...process.env, NO_COLOR: '1' } },
    )
    closeSync(log)
    this.#process = child
    this.#state = 'starting'
    this.#exited = new Promise((resolve) => {
      child.once('close', () => {
        this.#process = null
        resolve()
      })
    })
    await this.#ready(child)
  }

  async #ready(child: ChildProcess): Promise<void> {
    let isReady = false
    await new Promise<void>((resolve, reject) => {
      const timer = setTimeout(() => {
        const message = `broker ${this.node} is not ready after ${READY_MS_MAX / 1000} s`
        reject(new ClusterError(`${message}: ${this.lastLogMessage()}`))
      }, READY_MS_MAX)
      child.stdout!.once('data', () => {
        isReady = true
        if (this.#state === 'starting') this.#state = 'running'
        clearTimeout(timer)
        resolve()
      })
      child.once('close', (_code, signal) => {
        clearTimeout(timer)
        const isExpected = this.#state === 'killed' || this.#state === 'stopping'
        if (this.#state !== 'killed') this.#state = isExpected ? 'stopped' : 'failed'
        if (isReady && !isExpected) this.#options.onUnexpectedExit(this, signal ?? this.lastLogMessage())
        if (isExpected) resolve()
        else reject(new ClusterError(`broker ${this.node} did not start: ${this.lastLogMessage()}`))
      })
    })
  }

  /** Runs a `millrace` command against this broker. @throws ClusterError if the command fails */
  runCli(...args: readonly string[]): Promise<void> {
    const command = [builtFile('bin/millrace.cjs'), ...args, '--bootstrap', `127.0.0.1:${this.port}`]
    return new Promise((resolve, reject) => {
      execFile(process.execPath, command, (error, _stdout, stderr) =>
        error === null ? resolve() : reject(new ClusterError(stderr.trim())),
      )
    })
  }

  /** Freezes the process until `resume`. */
  pause(): void {
    this.#signal('SIGSTOP')
    this.#state = 'paused'
  }

  resume(): void {
    if (this.#state !== 'paused') throw new ClusterError(`broker ${this.node} is not paused`)
    this.#signal('SIGCONT')
    this.#state = 'running'
  }

  /** Sends SIGKILL to simulate a crash. */
  async kill(): Promise<void> {
    this.#signal('SIGKILL')
    this.#state = 'killed'
    await this.#exited
  }

  /** Stops the broker gracefully. Does nothing if it is not running. */
  async stop(): Promise<void> {
    if (this.#process === null) return
    if (this.#state === 'paused') this.resume()
    this.#signal('SIGTERM')
    this.#state = 'stopping'
    const timer = setTimeout(() => this.#signal('SIGKILL'), STOP_MS_MAX)
    await this.#exited
    clearTimeout(timer)
  }

  #signal(signal: NodeJS.Signals): void {
    if (this.#process === null) throw new ClusterError(`broker ${this.node} is not running`)
    this.#process.kill(signal)
  }

  /** Returns the last log message, which usually explains an exit. */
  lastLogMessage(): string {
    const last = readFileSync(this.logFile, 'utf8').trimEnd().split('\n').at(-1) ?? ''
    try {
      return (JSON.parse(last) as { error: string }).error
    } catch {
      return last === '' ? 'its log is empty' : last
    }
  }
}
