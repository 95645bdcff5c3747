import { appendFile, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { builtFile } from '../runtime/package-root.ts'
import { type BrokerProcess, killWhileStarting, startBroker } from './broker-process.ts'

/** A broker's host: its addresses, and the command prefix that runs a program on it. */
interface BrokerHost {
  readonly host: string
  readonly port: number
  readonly peerPort: number
  /** Default: no HTTP listener. */
  readonly httpPort?: number
  /** Default: no Redis listener. */
  readonly respPort?: number
  readonly commandPrefix?: readonly string[]
  readonly rack?: string
  /** The value of `node.id`. Default: the host's ID in the `BrokerCluster`. */
  readonly nodeId?: number
  /** Configs of this broker alone. */
  readonly settings?: Readonly<Record<string, string>>
}

interface BrokerClusterOptions {
  /** Holds a data directory for each broker, and their logs. */
  readonly directory: string
  readonly hosts: readonly BrokerHost[]
  readonly settings?: Readonly<Record<string, string>>
  /** Returns the config file of a secured broker; see `secureBrokers`. */
  readonly configOf?: ((id: number) => string) | null
  readonly environmentOf?: (id: number) => Readonly<Record<string, string>>
  /** Default: info. */
  readonly logLevel?: string
  /** Returns the entry script for a broker's next start. Default: the local build. */
  readonly entryOf?: (id: number) => string
  /** Startup timeout. Default: 30 s. */
  readonly readyMs?: number
  /** Called when a broker exits although it was neither killed nor stopped. */
  readonly onUnexpectedExit?: (id: number, log: string) => void
}

/** Returns a broker's data directory within the cluster's directory. */
export function dataDirectoryIn(directory: string, id: number): string {
  return join(directory, `broker-${id}`)
}

/** Returns the file to which a broker's log output is appended when it exits. */
export function logFileIn(directory: string, id: number): string {
  return join(directory, `broker-${id}.log`)
}

/** A cluster with one process per broker. Broker ids start at 1. */
export class BrokerCluster {
  /** The comma-separated addresses of all brokers. */
  readonly bootstrap: string
  readonly #options: BrokerClusterOptions
  readonly #running = new Map<number, BrokerProcess>()
  #wasStarted = false
  #isBootstrapped = false
  #peerPortShift = 0

  constructor(options: BrokerClusterOptions) {
    this.#options = options
    this.bootstrap = options.hosts.map(({ host, port }) => `${host}:${port}`).join(',')
  }

  /** Bootstraps the cluster: starts the first broker, then joins the others to it. */
  async startAll(): Promise<void> {
    this.#wasStarted = true
    try {
      for (const id of this.ids) await this.start(id)
      this.#isBootstrapped = true
    } catch (error) {
      await this.killAll()
      throw error
    }
  }

  get wasStarted(): boolean {
    return this.#wasStarted
  }

  get ids(): number[] {
    return this.#options.hosts.map((_, index) => index + 1)
  }

  get running(): number[] {
    return [...this.#running.keys()].sort()
  }

  dataDirectoryOf(id: number): string {
    return dataDirectoryIn(this.#options.directory, id)
  }

  /** Starts a broker on its existing data, and resolves when it is ready. */
  async start(id: number): Promise<void> {
    const onExit = (log: string): void => {
      if (this.#running.get(id) === broker) this.#options.onUnexpectedExit?.(id, log)
    }
    const broker = await startBroker({ ...this.#optionsOf(id), onExit })
    this.#running.set(id, broker)
  }

  /** Starts a broker and kills it after `afterMs`, whether or not it is ready. */
  async killWhileStarting(id: number, afterMs: number): Promise<void> {
    await this.#saveLog(id, { log: await killWhileStarting(this.#optionsOf(id), afterMs) })
  }

  #optionsOf(id: number) {
    const { settings, configOf = null, environmentOf, hosts, logLevel, entryOf, readyMs } = this.#options
    const { host, port, httpPort, respPort, rack, nodeId = id, commandPrefix = [] } = hosts[id - 1]!
    const peerPort = hosts[id - 1]!.peerPort + this.#peerPortShift
    // Broker 1 bootstraps the cluster. On later starts it joins the others, in case it has lost its disk.
    const seedHost = id > 1 ? hosts[0] : this.#isBootstrapped ? hosts[1] : undefined
    return {
      host,
      port,
      dataDirectory: this.dataDirectoryOf(id),
      settings: {
        'peer.listener': `${host}:${peerPort}`,
        ...(httpPort !== undefined && { 'http.listener': `${host}:${httpPort}` }),
        ...(respPort !== undefined && { 'resp.listener': `${host}:${respPort}` }),
        ...(seedHost !== undefined && {
          'peer.join': `${seedHost.host}:${seedHost.peerPort + this.#peerPortShift}`,
        }),
        'node.id': `${nodeId}`,
        ...(rack !== undefined && { 'broker.rack': rack }),
        // Some harnesses run brokers on non-loopback addresses.
        ...(configOf === null && { 'listeners.remote': 'true' }),
        ...(configOf !== null && {
          listeners: `SASL_SSL://${host}:${port}`,
          'advertised.listeners': `SASL_SSL://${host}:${port}`,
          'peer.advertised.listener': `${host}:${peerPort}`,
        }),
        ...settings,
        ...hosts[id - 1]!.settings,
      },
      ...(configOf !== null && { config: configOf(id) }),
      program: [...commandPrefix, process.execPath, entryOf?.(id) ?? builtFile('bin/millrace.cjs')],
      environment: environmentOf?.(id) ?? {},
      ...(logLevel !== undefined && { logLevel }),
      ...(readyMs !== undefined && { readyMs }),
    }
  }

  /**
   * Gives every broker a new peer port from its next start on. Only for brokers that each have their own
   * host.
   */
  changePeerPorts(): void {
    this.#peerPortShift++
  }

  /** Kills a broker with SIGKILL. */
  async kill(id: number): Promise<void> {
    const broker = this.#remove(id)
    await broker.kill()
    await this.#saveLog(id, broker)
  }

  /** Stops a broker gracefully with SIGTERM. Resolves to its exit code. */
  async stop(id: number): Promise<number | null> {
    const broker = this.#remove(id)
    const code = await broker.stop()
    await this.#saveLog(id, broker)
    return code
  }

  /** Freezes a broker with SIGSTOP until `resume`. */
  pause(id: number): void {
    process.kill(this.#running.get(id)!.pid, 'SIGSTOP')
  }

  pidOf(id: number): number {
    return this.#running.get(id)!.pid
  }

  /** Deletes the data directory of a stopped broker. */
  async wipe(id: number): Promise<void> {
    await rm(this.dataDirectoryOf(id), { recursive: true, force: true })
  }

  resume(id: number): void {
    process.kill(this.#running.get(id)!.pid, 'SIGCONT')
  }

  async killAll(): Promise<void> {
    await Promise.all(this.running.map((id) => this.kill(id)))
  }

  #remove(id: number): BrokerProcess {
    const broker = this.#running.get(id)!
    this.#running.delete(id)
    return broker
  }

  async #saveLog(id: number, { log }: Pick<BrokerProcess, 'log'>): Promise<void> {
    await appendFile(logFileIn(this.#options.directory, id), log)
  }
}
