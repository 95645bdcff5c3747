import { type ChildProcess, fork } from 'node:child_process'
import type { Socket } from 'node:net'
import { constants } from 'node:os'
import { fileURLToPath } from 'node:url'
import { backoffMs } from '../../../base/backoff.ts'
import type { Environment, Timer } from '../../../base/environment.ts'
import { messageOf } from '../../../base/errors.ts'
import type { Logger } from '../../../base/logger.ts'
import { handleOf } from '../../../base/socket-hand-off.ts'
import { PeriodicTask, withTimeout } from '../../../base/timing.ts'
import type { BoundAddress } from '../../../broker/broker-settings.ts'
import { CliError, EXIT_FAILED, EXIT_USAGE } from '../../common/cli-error.ts'
import type { Io } from '../../common/io/io.ts'
import { Channel } from './channel.ts'
import type { BrokerAddresses, ProbeOutcome, ProcessApi, SupervisorApi } from './protocol.ts'

const ENTRY = fileURLToPath(new URL('./supervised-broker.js', import.meta.url))
const RESTART_MS_MIN = 100
const RESTART_MS_MAX = 5000
/** A process that has run this long is restarted without backoff. */
const STABLE_MS = 30_000
/** The number of consecutive starts that end with an error, after which the error counts as permanent. */
const FAILED_STARTS_MAX = 5
/** The exit codes with which `fork` reports that the host has no free process or file descriptor. */
const SHORTAGE_CODES = [-constants.errno.EAGAIN, -constants.errno.EMFILE, -constants.errno.ENFILE]
/** Half of Prometheus's default scrape timeout. */
const PROBE_MS_MAX = 5000
/** A process gets no new connections while it has not confirmed an earlier one for this long. */
const STALL_MS = 250
const PING_INTERVAL_MS = 5000
/** A process hangs if it has not responded for this many intervals. A pause of the whole host counts as one. */
const MISSED_PINGS_MAX = 12

/** Pings a process until the returned task is closed, and calls `onHang` once if it stops responding. */
export function watchForHang(environment: Environment, ping: () => Promise<unknown>, onHang: () => void) {
  let missedCount = 0
  return new PeriodicTask(environment, PING_INTERVAL_MS, () => {
    if (missedCount === MISSED_PINGS_MAX) onHang()
    if (missedCount++ === 0)
      void ping().then(() => {
        missedCount = 0
      })
  }).start()
}

function forkBroker(index: number): ChildProcess {
  return fork(ENTRY, [String(index)], { stdio: ['ignore', 'ignore', 'pipe', 'ipc'] })
}

/** The supervisor's part in the life of a process. */
export interface ProcessOwner extends Pick<SupervisorApi, 'configure' | 'waitToServe' | 'probeAll'> {
  onPeerListening(): void
  onReady(): void
  /** Whether all processes have been ready. Until then, a process that exits is not restarted. */
  hasStarted(): boolean
  /** Called if the process has exited and will not be restarted. */
  onFatal(error: CliError): void
  /** Called instead of `onFatal` if the cluster has removed the process's broker. */
  onRemoved(error: CliError): void
}

/** One broker process of a host, which is restarted whenever it exits or hangs. */
export class BrokerProcess {
  readonly index: number
  /** The broker's addresses, or null unless it is ready for clients. */
  addresses: BrokerAddresses | null = null
  /** The address of the broker's HTTP listener, which is also open while the broker starts and stops. */
  http: BoundAddress | null = null
  /** The advertised address of the broker's peer listener, while that is open. */
  peer: BoundAddress | null = null
  /** Whether the cluster has removed the broker, so that a restart cannot succeed. */
  isRemoved = false
  readonly #io: Io
  readonly #logger: Logger
  readonly #owner: ProcessOwner
  readonly #spawn: typeof forkBroker
  #child: ChildProcess | null = null
  #channel: Channel<ProcessApi> | null = null
  #nodeId: number | undefined
  /** Resolves when the current process has exited, to its error or to null after a graceful shutdown. */
  #exited: Promise<CliError | null> = Promise.resolve(null)
  #restartTimer: Timer | null = null
  #restartCount = 0
  #failedStartCount = 0
  #isStopped = false
  /** When each connection was sent that the process has not confirmed yet, oldest first. */
  readonly #handOffsMs: number[] = []
  #onResponse = (): void => {}

  constructor(index: number, io: Io, logger: Logger, owner: ProcessOwner, spawn = forkBroker) {
    this.#spawn = spawn
    this.index = index
    this.#io = io
    this.#logger = logger
    this.#owner = owner
  }

  get pid(): number | undefined {
    return this.#child?.pid
  }

  get isStalled(): boolean {
    const [oldestMs] = this.#handOffsMs
    return oldestMs !== undefined && this.#io.environment.monotonicMs() - oldestMs > STALL_MS
  }

  get #logFields() {
    return { process: this.index, broker: this.#nodeId }
  }

  start(): void {
    const startMs = this.#io.environment.monotonicMs()
    const child = this.#spawn(this.index)
    let failure: string | null = null
    let wasReady = false
    let watchdog: PeriodicTask | undefined
    this.#child = child
    this.#channel = new Channel<ProcessApi>(child, {
      ...this.#owner,
      log: (level, message, fields) => this.#logger[level](message, { ...this.#logFields, ...fields }),
      onHttpListening: (address) => {
        this.http = address
      },
      onPeerListening: (nodeId, advertised) => {
        this.#nodeId = nodeId
        this.peer = advertised
        this.#owner.onPeerListening()
      },
      onReady: (addresses) => {
        wasReady = true
        watchdog = watchForHang(
          this.#io.environment,
          () => this.#nextResponse(),
          () => {
            failure = 'did not respond for about a minute, and was killed'
            child.kill('SIGKILL')
          },
        )
        this.addresses = addresses
        this.#logger.info('a broker process started', { ...this.#logFields, pid: child.pid })
        this.#owner.onReady()
      },
      onStopping: () => {
        this.addresses = null
      },
      onFailed: (message, isRemoved) => {
        failure = message
        this.isRemoved = isRemoved
      },
    } satisfies SupervisorApi)
    // The broker logs through the channel. This is the output of Node.js itself, such as a fatal error of V8.
    child.stderr?.setEncoding('utf8').on('data', (text: string) => this.#io.tryLog(text))
    child.on('error', ({ message }) => {
      failure = message
    })
    this.#exited = new Promise((resolve) =>
      child.once('close', (code, signal) => {
        watchdog?.close()
        const reason = failure ?? (signal === null ? `exited with code ${code}` : `ended by ${signal}`)
        const error = new CliError(
          `process ${this.index}: ${reason}`,
          code === EXIT_USAGE ? code : EXIT_FAILED,
        )
        // A shortage on the host is temporary, so it does not count as a failed start.
        const hasFailed = code !== null && !SHORTAGE_CODES.includes(code)
        this.#failedStartCount = wasReady ? 0 : this.#failedStartCount + Number(hasFailed)
        if (this.#io.environment.monotonicMs() - startMs > STABLE_MS) this.#restartCount = 0
        this.#onExit(error, reason)
        // SIGTERM and SIGINT end a process that is still starting.
        resolve(code === 0 || signal === 'SIGTERM' || signal === 'SIGINT' ? null : error)
      }),
    )
  }

  #onExit(error: CliError, reason: string): void {
    this.addresses = this.http = this.peer = this.#child = this.#channel = null
    if (this.#isStopped) return
    if (this.isRemoved) {
      this.#owner.onRemoved(error)
      return
    }
    const isPermanent = error.exitCode === EXIT_USAGE || this.#failedStartCount >= FAILED_STARTS_MAX
    if (isPermanent || !this.#owner.hasStarted()) {
      this.#owner.onFatal(error)
      return
    }
    const delayMs = backoffMs(this.#restartCount++, RESTART_MS_MIN, RESTART_MS_MAX)
    this.#logger.error('a broker process exited; restarting it', { ...this.#logFields, reason, delayMs })
    this.#restartTimer = this.#io.environment.setTimer(delayMs, () => {
      try {
        this.start()
      } catch (cause) {
        // `fork` throws on ENOMEM, which must not end the supervisor and its other processes.
        this.#onExit(error, messageOf(cause))
      }
    })
  }

  /** Passes an unread connection to the broker's listener on `port`. It is closed if the process exits first. */
  async handOff(socket: Socket, port: number): Promise<void> {
    this.#handOffsMs.push(this.#io.environment.monotonicMs())
    this.#channel!.notify('accept', [port], handleOf(socket))
    // Node.js drops the message above if the process has no free file descriptor, but never this one.
    await this.#ping()
    this.#handOffsMs.shift()
    socket.destroy()
  }

  async #ping(): Promise<void> {
    await this.#channel!.call('ping')
    this.#onResponse()
  }

  /** Resolves on the response to any ping, because a new one can wait behind thousands of connections. */
  #nextResponse(): Promise<void> {
    return new Promise((resolve) => {
      this.#onResponse = resolve
      void this.#ping()
    })
  }

  async probe(path: string): Promise<ProbeOutcome> {
    if (this.isRemoved) return 'removed'
    const response = this.#channel?.call('probe', path) ?? Promise.resolve(null)
    return (
      (await withTimeout(this.#io.environment, PROBE_MS_MAX, response, 'unresponsive' as const)) ?? 'down'
    )
  }

  setHostPorts(ports: readonly number[]): void {
    this.#channel?.notify('setHostPorts', [ports])
  }

  /** Sends a signal and ends the restarts. Resolves when the process has exited, to its error if it failed. */
  async stop(signal: 'SIGTERM' | 'SIGKILL'): Promise<CliError | null> {
    this.#isStopped = true
    this.#restartTimer?.cancel()
    if (this.#child === null) return null
    this.#child.kill(signal)
    return this.#exited
  }
}
