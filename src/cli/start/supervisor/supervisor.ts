import { availableParallelism, totalmem } from 'node:os'
import type { Logger, LogLevel } from '../../../base/logger.ts'
import type { BoundAddress } from '../../../broker/broker-settings.ts'
import { openEncryption } from '../../../broker/encryption/open-encryption.ts'
import type { BrokerOptions } from '../../../broker/options/broker-options.ts'
import { PROCESSES_MAX } from '../../../broker/options/general-options.ts'
import { warnIfPortalIsUnencrypted } from '../../../broker/options/insecure-listeners.ts'
import type { FileLock } from '../../../storage/files/file-system.ts'
import { nodeFileSystem } from '../../../storage/files/node-file-system.ts'
import type { Io } from '../../common/io/io.ts'
import { formatJson, toSnakeCase } from '../../common/io/json-output.ts'
import { restrictDataDirectory } from '../data-directory-permissions.ts'
import type { OptionalListeners, RunningBroker } from '../start-broker.ts'
import { BrokerProcess, type ProcessOwner } from './broker-process.ts'
import { checkPortsAreFree } from './free-ports.ts'
import {
  checkProcessCount,
  isNewProcess,
  listProcesses,
  loadHostId,
  lockHostDirectory,
  processDirectory,
  recordProcessCount,
  requiredProcessCount,
} from './process-directories.ts'
import { type HostSettings, plannedPorts, processSettings } from './process-settings.ts'
import type { ProcessStatus } from './protocol.ts'
import { SharedListeners } from './shared-listeners.ts'

/** The memory that `auto` requires for each process. The default memory limits of a broker fit in it. */
const PROCESS_MEMORY_BYTES = 1024 ** 3

export interface SupervisorOptions {
  readonly count: number
  /** The operator's configuration as text, and in `options` parsed. */
  readonly values: ReadonlyMap<string, string>
  readonly options: BrokerOptions
  readonly defaults: OptionalListeners
  readonly io: Io
  readonly logger: Logger
  readonly logLevel: LogLevel
  /** Whether to print a JSON line when a restarted process is ready again. */
  readonly json: boolean
}

/** Returns the number of processes for the `processes` option. `auto` never leaves out a process that has data. */
export async function resolveProcessCount(options: BrokerOptions): Promise<number> {
  if (options.get('processes') !== 'auto') return options.processCount
  const memoryBytes = Math.min(totalmem(), process.constrainedMemory() || Number.POSITIVE_INFINITY)
  const count = Math.min(
    availableParallelism(),
    Math.floor(memoryBytes / PROCESS_MEMORY_BYTES),
    PROCESSES_MAX,
  )
  return requiredProcessCount(nodeFileSystem, options.dataDirectory, Math.max(1, count))
}

/** Runs several brokers as child processes, and looks like one broker to the `start` command (ADR 92). */
export class Supervisor {
  readonly #context: SupervisorOptions
  readonly #processes: readonly BrokerProcess[]
  readonly #listeners: SharedListeners
  readonly #plannedPorts: readonly number[]
  #lock: FileLock | null = null
  #host!: HostSettings
  /** The processes that had no data directory when the supervisor started. */
  readonly #newProcesses = new Set<number>()
  /** The processes that have registered with the cluster and wait to serve clients. */
  readonly #registered = new Set<number>()
  #hasStarted = false
  #failure: Error | null = null
  readonly #waiters: (() => void)[] = []

  private constructor(context: SupervisorOptions) {
    const { count, options, io, logger } = context
    this.#context = context
    this.#plannedPorts = plannedPorts(options, count)
    this.#processes = Array.from(
      { length: count },
      (_, index) => new BrokerProcess(index, io, logger, this.#ownerOf(index)),
    )
    this.#listeners = new SharedListeners(this.#processes, logger)
  }

  /** Starts all processes, and resolves when they are ready. Nothing is left running if one of them fails. */
  static async start(context: SupervisorOptions): Promise<RunningBroker> {
    const supervisor = new Supervisor(context)
    try {
      return await supervisor.#start()
    } catch (error) {
      await supervisor.#close().catch(() => {})
      throw error
    }
  }

  /** The processes that the cluster has not removed. The host runs while there is one. */
  get #members(): BrokerProcess[] {
    return this.#processes.filter(({ isRemoved }) => !isRemoved)
  }

  async #start(): Promise<RunningBroker> {
    const { count, options, io, logger } = this.#context
    const root = options.dataDirectory
    // With a wrong key, no file may change, and a new process must not start.
    const settings = { options, logger, environment: io.environment, fileSystem: nodeFileSystem }
    for (const index of await listProcesses(nodeFileSystem, root))
      if (index < count) await openEncryption(settings, processDirectory(root, index))
    restrictDataDirectory(root, logger)
    this.#lock = await lockHostDirectory(nodeFileSystem, io.environment, root)
    await checkProcessCount(nodeFileSystem, root, count)
    for (const index of await listProcesses(nodeFileSystem, root))
      if (index >= count)
        logger.warn(
          'skipped a process that has no replicas; if you decommissioned it, move its directory out of the data directory',
          {
            path: processDirectory(root, index),
          },
        )
    for (const { index } of this.#processes)
      if (await isNewProcess(nodeFileSystem, root, index)) this.#newProcesses.add(index)
    if (this.#newProcesses.size > 0) await checkPortsAreFree(options, count)
    const addresses = await this.#openListeners()
    if (addresses.portal !== null) warnIfPortalIsUnencrypted(options, addresses.portal.port, logger)
    this.#host = {
      count,
      hostId: options.get('broker.host.id') ?? (await loadHostId(nodeFileSystem, io.environment, root)),
      secret: io.environment.randomBytes(32).toString('base64'),
      portalUrl: options.portalUrl(addresses.portal?.port),
    }
    // A process notices by itself that the supervisor is gone, unless it hangs.
    process.once('exit', () => {
      for (const child of this.#processes) void child.stop('SIGKILL')
    })
    for (const child of this.#processes) child.start()
    await this.#until(() => this.#hasStarted || this.#failure !== null)
    if (this.#failure !== null) throw this.#failure
    const processes = this.#members.map(statusOf)
    await recordProcessCount(nodeFileSystem, root, count, logger)
    return {
      ...processes[0]!,
      ...addresses,
      processes,
      onFailure: (callback) =>
        void this.#until(() => this.#failure !== null).then(() => callback(this.#failure!)),
      close: () => this.#close(),
    }
  }

  async #openListeners() {
    const { options } = this.#context
    const shared = this.#listeners
    const listeners: BoundAddress[] = []
    for (const [index, address] of options.listeners.entries())
      listeners.push(await shared.open(address, ({ addresses }) => addresses?.listeners[index]))
    const open = (address: BoundAddress | null, name: 'resp' | 'rls' | 'portal') =>
      address && shared.open(address, ({ addresses }) => addresses?.[name])
    return {
      listeners,
      http: options.httpListener && (await shared.open(options.httpListener, ({ http }) => http)),
      resp: await open(options.respListener, 'resp'),
      rls: await open(options.rlsListener, 'rls'),
      portal: await open(options.portalListener, 'portal'),
    }
  }

  #ownerOf(index: number): ProcessOwner {
    const { values, options, defaults, logLevel, io, json, logger } = this.#context
    return {
      configure: async () => {
        const isNew = this.#newProcesses.has(index)
        const seed = await this.#seedFor(index)
        this.#announcePorts()
        const start = { index, isNew, seed }
        return { values: [...processSettings(values, options, this.#host, start)], defaults, logLevel }
      },
      onPeerListening: () => this.#wake(),
      waitToServe: () => {
        this.#registered.add(index)
        this.#wake()
        // Otherwise, the first request to a new host could create a topic on only some of its brokers. An existing
        // host must serve, because a process that lost its directory may wait for `millrace broker replace`.
        const awaited = this.#newProcesses.has(0) ? [...this.#newProcesses] : []
        return this.#until(() => awaited.every((other) => this.#registered.has(other)))
      },
      onReady: () => {
        this.#announcePorts()
        const restarted = toSnakeCase(statusOf(this.#processes[index]!))
        if (this.#hasStarted && json) io.out(`${formatJson({ restarted })}\n`).catch(() => {})
        this.#checkStarted()
      },
      onRemoved: (error) => {
        if (this.#members.every((other) => this.#isJoining(other.index))) this.#failure ??= error
        else logger.warn('the cluster has removed a process; continuing without it', { process: index })
        this.#checkStarted()
      },
      hasStarted: () => this.#hasStarted,
      onFatal: (error) => {
        this.#failure ??= error
        this.#wake()
      },
      probeAll: (path) => Promise.all(this.#processes.map((child) => child.probe(path))),
    }
  }

  #isJoining(index: number): boolean {
    return this.#newProcesses.has(index) && !this.#registered.has(index)
  }

  /** Resolves to the peer address of the host's first member, or to null for that process itself. */
  async #seedFor(index: number): Promise<BoundAddress | null> {
    const first = () => this.#members.find((one) => one.index === 0 || !this.#isJoining(one.index))
    // An existing process must not wait for more than the address, since the first may need its vote. A new one
    // waits until the first has created or joined the cluster.
    await this.#until(() => {
      const seed = first()
      if (seed === undefined) return false
      return (
        seed.index === index ||
        (seed.peer !== null && (!this.#isJoining(index) || this.#registered.has(seed.index)))
      )
    })
    return first()?.peer ?? null
  }

  #checkStarted(): void {
    this.#hasStarted ||= this.#members.every(({ addresses }) => addresses !== null)
    this.#wake()
  }

  /** Sends every process the ports of the whole host, which webhooks must not reach. */
  #announcePorts(): void {
    const bound = this.#processes
      .flatMap(
        ({ addresses: own }) => own && [...own.listeners, own.http, own.resp, own.rls, own.portal, own.peer],
      )
      .flatMap((address) => address?.port ?? [])
    const ports = [...new Set([...this.#plannedPorts, ...this.#listeners.ports, ...bound])]
    for (const child of this.#processes) child.setHostPorts(ports)
  }

  async #until(condition: () => boolean): Promise<void> {
    while (!condition()) await new Promise<void>((resolve) => this.#waiters.push(resolve))
  }

  #wake(): void {
    for (const resolve of this.#waiters.splice(0)) resolve()
  }

  /** Stops all processes at once, so that none hands its leaderships to another that is about to stop. */
  async #close(): Promise<void> {
    const errors = await Promise.all(this.#processes.map((child) => child.stop('SIGTERM')))
    this.#listeners.close()
    this.#lock?.release()
    const error = errors.find((each) => each !== null)
    if (error !== undefined) throw error
  }
}

function statusOf({ index, pid, addresses }: BrokerProcess): ProcessStatus {
  return { index, pid: pid!, ...addresses! }
}
