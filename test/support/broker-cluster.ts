import { appendFile, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { type BrokerProcess, killWhileStarting, startBroker } from './broker-process.ts'
import { builtFile } from './package-root.ts'

/** The host of a broker: its addresses, and the words before a command that have it run there. */
interface BrokerHost {
  readonly host: string
  readonly port: number
  readonly peerPort: number
  /** Not said: it serves no HTTP. */
  readonly httpPort?: number
  readonly runThere?: readonly string[]
  readonly rack?: string
}

interface BrokerClusterOptions {
  /** Holds a data directory for each broker, and their logs. */
  readonly directory: string
  readonly hosts: readonly BrokerHost[]
  readonly settings?: Readonly<Record<string, string>>
  /** The files of secured brokers, by number; see `secureBrokers`. */
  readonly configOf?: ((id: number) => string) | null
  readonly environmentOf?: (id: number) => Readonly<Record<string, string>>
  /** The level of their logs (default info). */
  readonly logLevel?: string
  /** The entry of the program that a broker is started from next; the one that is built here if not said. */
  readonly entryOf?: (id: number) => string
  /** How long a start may take (default 30 s). */
  readonly readyMs?: number
  /** Called when a broker exits although it was neither killed nor stopped. */
  readonly onUnexpectedExit?: (id: number, log: string) => void
}

/** Where a broker of a cluster has its data. */
export function dataDirectoryIn(directory: string, id: number): string {
  return join(directory, `broker-${id}`)
}

/** The file to which the log of a broker goes when it has ended. */
export function logFileIn(directory: string, id: number): string {
  return join(directory, `broker-${id}.log`)
}

/** Brokers of one cluster in processes of their own, by their numbers from 1 on. */
export class BrokerCluster {
  /** The addresses of all, with commas. */
  readonly bootstrap: string
  readonly #options: BrokerClusterOptions
  readonly #running = new Map<number, BrokerProcess>()
  #wasStarted = false
  #isFounded = false
  #peerPortShift = 0

  constructor(options: BrokerClusterOptions) {
    this.#options = options
    this.bootstrap = options.hosts.map(({ host, port }) => `${host}:${port}`).join(',')
  }

  /** Starts all for the first time, the others joining the first. */
  async startAll(): Promise<void> {
    this.#wasStarted = true
    // Whoever drives them may end at any moment.
    process.once('exit', () => {
      for (const { pid } of this.#running.values()) process.kill(pid, 'SIGKILL')
    })
    try {
      for (const id of this.ids) await this.start(id)
      this.#isFounded = true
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

  /** Starts a broker, on the data that it left, and resolves when it serves. */
  async start(id: number): Promise<void> {
    const onExit = (log: string): void => {
      if (this.#running.get(id) === broker) this.#options.onUnexpectedExit?.(id, log)
    }
    const broker = await startBroker({ ...this.#optionsOf(id), onExit })
    this.#running.set(id, broker)
  }

  /** Starts a broker and kills it `afterMs` later, whatever it has come to. */
  async killWhileStarting(id: number, afterMs: number): Promise<void> {
    await this.#keepLog(id, { log: await killWhileStarting(this.#optionsOf(id), afterMs) })
  }

  #optionsOf(id: number) {
    const { settings, configOf = null, environmentOf, hosts, logLevel, entryOf, readyMs } = this.#options
    const { host, port, httpPort, rack, runThere = [] } = hosts[id - 1]!
    const peerPort = hosts[id - 1]!.peerPort + this.#peerPortShift
    // The first founds the cluster. Later it joins the others, should it have lost its disk.
    const joined = id > 1 ? hosts[0] : this.#isFounded ? hosts[1] : undefined
    return {
      ...{ host, port },
      dataDirectory: this.dataDirectoryOf(id),
      settings: {
        'peer.listener': `${host}:${peerPort}`,
        ...(httpPort !== undefined && { 'http.listener': `${host}:${httpPort}` }),
        ...(joined !== undefined && {
          'peer.join': `${joined.host}:${joined.peerPort + this.#peerPortShift}`,
        }),
        'node.id': `${id}`,
        ...(rack !== undefined && { 'broker.rack': rack }),
        // Some run at addresses of networks of their own.
        ...(configOf === null && { 'listeners.remote': 'true' }),
        ...(configOf !== null && {
          listeners: `SASL_SSL://${host}:${port}`,
          'advertised.listeners': `SASL_SSL://${host}:${port}`,
          'peer.advertised.listener': `${host}:${peerPort}`,
        }),
        ...settings,
      },
      ...(configOf !== null && { config: configOf(id) }),
      program: [...runThere, process.execPath, entryOf?.(id) ?? builtFile('bin/millrace.cjs')],
      environment: environmentOf?.(id) ?? {},
      ...(logLevel !== undefined && { logLevel }),
      ...(readyMs !== undefined && { readyMs }),
    }
  }

  /** Gives every broker a new peer port from its next start on. Only for brokers that each have their own host. */
  changePeerPorts(): void {
    this.#peerPortShift++
  }

  /** Ends it at once by SIGKILL. */
  async kill(id: number): Promise<void> {
    const broker = this.#take(id)
    await broker.kill()
    await this.#keepLog(id, broker)
  }

  /** Ends it by SIGTERM: it hands over first. Resolves to its exit code. */
  async stop(id: number): Promise<number | null> {
    const broker = this.#take(id)
    const code = await broker.stop()
    await this.#keepLog(id, broker)
    return code
  }

  /** Halts it, unknowing, until it is woken. */
  halt(id: number): void {
    process.kill(this.#running.get(id)!.pid, 'SIGSTOP')
  }

  /** The process of a broker that runs. */
  pidOf(id: number): number {
    return this.#running.get(id)!.pid
  }

  /** Removes the data of a broker that does not run. */
  async wipe(id: number): Promise<void> {
    await rm(this.dataDirectoryOf(id), { recursive: true, force: true })
  }

  wake(id: number): void {
    process.kill(this.#running.get(id)!.pid, 'SIGCONT')
  }

  async killAll(): Promise<void> {
    await Promise.all(this.running.map((id) => this.kill(id)))
  }

  #take(id: number): BrokerProcess {
    const broker = this.#running.get(id)!
    this.#running.delete(id)
    return broker
  }

  async #keepLog(id: number, { log }: Pick<BrokerProcess, 'log'>): Promise<void> {
    await appendFile(logFileIn(this.#options.directory, id), log)
  }
}
