import { type ChildProcess, spawn } from 'node:child_process'
import { closeSync, mkdirSync, openSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { builtFile } from '../../test/support/package-root.ts'

const READY_MS_MAX = 60_000
/** One that does not stop in order by then is killed. */
const STOP_MS_MAX = 30_000

/** The condition of a broker's process. `failed`: it has ended and nobody asked for that. */
type BrokerState = 'starting' | 'running' | 'paused' | 'stopping' | 'stopped' | 'killed' | 'failed'

/** The settings of one broker of a local cluster. */
interface LocalBrokerOptions {
  readonly node: number
  /** The directory of the whole cluster. */
  readonly directory: string
  /** The port for clients. */
  readonly port: number
  readonly httpPort: number
  /** Further words for `millrace start`. */
  readonly words: readonly string[]
  /** Called when the process has ended and nobody asked for it. */
  readonly failed: (broker: LocalBroker, reason: string) => void
}

/** A failure that its message says all about. */
export class ClusterError extends Error {
  override readonly name = 'ClusterError'
}

/** One broker of a local cluster: its process, and what is left of it without one. */
export class LocalBroker {
  readonly node: number
  readonly port: number
  readonly httpPort: number
  readonly logFile: string
  readonly #options: LocalBrokerOptions
  #state: BrokerState = 'stopped'
  #process: ChildProcess | null = null
  #ended: Promise<void> = Promise.resolve()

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

  /** null: there is no process. */
  get pid(): number | null {
    return this.#process?.pid ?? null
  }

  /** Starts the process, whose own port for brokers is `peerPort`. Resolves when clients can connect. */
  async start(peerPort: number, words: readonly string[]): Promise<void> {
    if (this.#process !== null) throw new ClusterError(`broker ${this.node} is already running`)
    const { directory, node, port } = this.#options
    mkdirSync(directory, { recursive: true })
    const log = openSync(this.logFile, 'a')
    const data = join(directory, `broker-${node}`)
    const args = ['start', '--json', '--log-format', 'pretty', '--data', data]
    args.push('--listen', `127.0.0.1:${port}`, '--peer', `127.0.0.1:${peerPort}`)
    args.push('--http', `127.0.0.1:${this.httpPort}`)
    // In a group of its own: ctrl-C is for the whole cluster, which stops in order.
    const child = spawn(
      process.execPath,
      [builtFile('bin/millrace.cjs'), ...args, ...words, ...this.#options.words],
      { stdio: ['ignore', 'pipe', log], detached: true, env: { ...process.env, NO_COLOR: '1' } },
    )
    closeSync(log)
    this.#process = child
    this.#state = 'starting'
    this.#ended = new Promise((resolve) => {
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
        const waits = `broker ${this.node} is not ready after ${READY_MS_MAX / 1000} s`
        reject(new ClusterError(`${waits}: ${this.lastWords()}`))
      }, READY_MS_MAX)
      child.stdout!.once('data', () => {
        isReady = true
        if (this.#state === 'starting') this.#state = 'running'
        clearTimeout(timer)
        resolve()
      })
      child.once('close', (_code, signal) => {
        clearTimeout(timer)
        const isWanted = this.#state === 'killed' || this.#state === 'stopping'
        if (this.#state !== 'killed') this.#state = isWanted ? 'stopped' : 'failed'
        if (isReady && !isWanted) this.#options.failed(this, signal ?? this.lastWords())
        if (isWanted) resolve()
        else reject(new ClusterError(`broker ${this.node} did not start: ${this.lastWords()}`))
      })
    })
  }

  /** Stands still, as it is, until `resume`. */
  pause(): void {
    this.#signal('SIGSTOP')
    this.#state = 'paused'
  }

  resume(): void {
    if (this.#state !== 'paused') throw new ClusterError(`broker ${this.node} is not paused`)
    this.#signal('SIGCONT')
    this.#state = 'running'
  }

  /** Ends at once, as by a crash. */
  async kill(): Promise<void> {
    this.#signal('SIGKILL')
    this.#state = 'killed'
    await this.#ended
  }

  /** Stops in order; one that has stopped stays so. */
  async stop(): Promise<void> {
    if (this.#process === null) return
    if (this.#state === 'paused') this.resume()
    this.#signal('SIGTERM')
    this.#state = 'stopping'
    const timer = setTimeout(() => this.#signal('SIGKILL'), STOP_MS_MAX)
    await this.#ended
    clearTimeout(timer)
  }

  #signal(signal: NodeJS.Signals): void {
    if (this.#process === null) throw new ClusterError(`broker ${this.node} is not running`)
    this.#process.kill(signal)
  }

  /** The last line of its log, which says why it has ended. */
  lastWords(): string {
    const last = readFileSync(this.logFile, 'utf8').trimEnd().split('\n').at(-1) ?? ''
    try {
      return (JSON.parse(last) as { error: string }).error
    } catch {
      return last === '' ? 'its log is empty' : last
    }
  }
}
