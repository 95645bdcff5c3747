import { AssertionError } from '../../../src/base/assert.ts'
import { DescriptorBudget } from '../../../src/base/descriptor-budget.ts'
import type { HttpSender, OutboundRequest } from '../../../src/base/http-sender.ts'
import type { Network } from '../../../src/base/network.ts'
import { Broker } from '../../../src/broker/startup/broker.ts'
// Preloaded, because the broker's lazy imports would take real time.
import '../../../src/base/untrusted-pattern.ts'
import '../../../src/broker/api/groups/consumer-groups.ts'
import '../../../src/broker/api/groups/share-groups.ts'
import '../../../src/broker/archive/archive.ts'
import '../../../src/broker/erasure/erasures.ts'
import '../../../src/broker/mirror/fetch/mirrors.ts'
import '../../../src/broker/share/share-delivery.ts'
import '../../../src/broker/share/state/share-state-client.ts'
import '../../../src/broker/share/state/share-state-machine.ts'
import '../../../src/broker/service-host/hosted-services.ts'
import { BrokerOptions } from '../../../src/broker/options/broker-options.ts'
import { counterService } from '../../../src/extensions/counters/service.ts'
import { delayedService } from '../../../src/extensions/delayed/service.ts'
import { jobService } from '../../../src/extensions/jobs/service.ts'
import { lockService } from '../../../src/extensions/locks/service.ts'
import { rateLimiterService } from '../../../src/extensions/rate-limiter/service.ts'
import { scheduler } from '../../../src/extensions/scheduler/service.ts'
import { webhooks } from '../../../src/extensions/webhooks/service.ts'
import type { BuiltInService } from '../../../src/state-machine/service/define-service.ts'
import { DEFAULT_SERVICE_SIZES } from '../../../src/state-machine/service/host/service-size-limits.ts'
import { MemoryFileSystem } from '../../../src/storage/files/memory-file-system.ts'
import type { ObjectStore } from '../../../src/storage/objects/object-store.ts'
import type { MemoryNetwork } from '../../support/fakes/memory-network.ts'
import { type SimulatedClock, SimulatedProcess } from './clock.ts'
import type { EventLog } from './event-log.ts'
import { openSimulatedConnection } from './simulated-connection.ts'
import { SimulatedPort } from './simulated-listener.ts'
import { SuspendableEnvironment } from './suspendable-environment.ts'
import { Violation } from './violation.ts'

const CLIENT_PORT = 9092
const PEER_PORT = 9192
const DESCRIPTORS = 100_000
/** More disk operations than this at one simulated instant indicate a livelock. */
const INSTANT_OPERATIONS_MAX = 50_000
const MUTATING_OPERATIONS: ReadonlySet<string> = new Set([
  'write',
  'sync',
  'truncate',
  'sync-directory',
  'rename',
])
const SYNC_MS = 0.3
/** The delay before restarting a broker that the cluster has not readmitted yet. */
const RESTART_DELAY_MS = 3_000
const SYNC_JITTER_MS = 0.7

export const JOB_PARTITIONS = 4

/** The built-in services that the simulator can run. */
export type HostedService = 'limits' | 'counters' | 'locks' | 'delayed' | 'schedules' | 'webhooks' | 'jobs'

/** Handles the outbound HTTP requests of brokers. */
export type OutboundHttpHandler = (
  process: SimulatedProcess,
  request: OutboundRequest,
) => ReturnType<HttpSender['send']>

/** The parts of a simulation that all hosts share. */
export interface HostContext {
  readonly clock: SimulatedClock
  readonly network: MemoryNetwork
  readonly events: EventLog
  readonly random: () => number
  /** Returns the broker options that depend on the run and on the other brokers. */
  readonly optionsOf: (host: BrokerHost) => Readonly<Record<string, string>>
  /** Returns the machine that currently has a host name. */
  readonly machineAt: (hostName: string) => string | undefined
  /** The service that the broker runs, or null for none. */
  readonly hosts: HostedService | null
  readonly outboundHttp: OutboundHttpHandler
  /** Returns the bucket of a broker that starts, if the run has one. */
  readonly archiveStoreOf?: (host: BrokerHost) => ObjectStore | undefined
  /** Called when a broker process exits. */
  readonly onExit: () => void
  /** Reports a bug in the broker, which fails the run. */
  readonly onError: (error: unknown) => void
}

/** A simulated machine with a disk and a complete broker that can be killed at any time. */
export class BrokerHost {
  readonly name: string
  readonly #context: HostContext
  /** The host name that the broker advertises. Unlike `name`, which identifies the machine, it can change. */
  hostName: string
  readonly rack: string | null
  /** Runs once before the next start, while no process uses the disk. */
  beforeStart: (() => Promise<void>) | null = null
  /** Whether the operator replaces the disk if the next start fails. */
  replacesDiskIfStartFails = false
  /** The node ID that the broker had before it lost its disk. */
  #lostId: number | null = null
  /** The node ID, or null if the broker has never joined the cluster. */
  nodeId: number | null = null
  process: SimulatedProcess
  /** The clocks and timers of the broker that was started last. */
  environment: SuspendableEnvironment | null = null
  disk = new MemoryFileSystem()
  /** The disk that was replaced, until it boots again on another machine. */
  oldDisk: MemoryFileSystem | null = null
  /** The options from `optionsOf` at the last start. */
  lastOptions: Readonly<Record<string, string>> = {}
  /** The broker, or null if it is down or still starting. */
  broker: Broker | null = null
  limiter = rateLimiterService.clone()
  counters = counterService.clone()
  locks = lockService.clone()
  schedules = scheduler.clone()
  jobs = jobService.clone()
  webhooks = webhooks.clone()
  state: 'down' | 'starting' | 'running' | 'stopping' = 'down'
  /** Extra latency of each sync. */
  slowSyncMs = 0
  #isRejoining = false
  #lastOperationMs = 0
  #instantOperations = 0

  constructor(name: string, rack: string | null, context: HostContext) {
    this.name = name
    this.hostName = `${name}-0`
    this.rack = rack
    this.#context = context
    this.process = this.#newProcess()
  }

  get address(): string {
    return `${this.hostName}:${PEER_PORT}`
  }

  /** Whether the broker has joined the cluster with its current disk. */
  get isMember(): boolean {
    return this.nodeId !== null && !this.#isRejoining
  }

  #newProcess(): SimulatedProcess {
    const { clock, random } = this.#context
    const wallAheadMs = this.process?.wallAheadMs ?? 0
    const process = new SimulatedProcess(clock, Math.floor(random() * 2 ** 31))
    process.wallAheadMs = wallAheadMs
    return process
  }

  /** Starts a broker on the current disk contents. */
  start(): void {
    this.state = 'starting'
    this.limiter = rateLimiterService.clone()
    this.counters = counterService.clone()
    this.locks = lockService.clone()
    this.schedules = scheduler.clone()
    this.jobs = jobService.clone()
    this.webhooks = webhooks.clone()
    this.process = this.#newProcess()
    this.#context.network.powerOn(this.name)
    const { process, beforeStart } = this
    this.beforeStart = null
    if (beforeStart === null) this.#launch()
    else
      beforeStart()
        .catch(unlessInjected)
        .then(() => process.isAlive && this.#launch(), this.#context.onError)
  }

  #launch(): void {
    const { events, optionsOf, hosts } = this.#context
    const { process, disk } = this
    disk.delay = ({ kind, path }) => {
      if (kind === 'sync' || kind === 'sync-directory')
        return process.sleep(SYNC_MS + process.random() * SYNC_JITTER_MS + this.slowSyncMs)
      return this.#isLivelocked() ? this.#reportLivelock(`${kind} of ${path}`) : Promise.resolve()
    }
    events.add(this.name, 'starts')
    const network = this.#createNetwork(process)
    this.environment = new SuspendableEnvironment(process)
    this.lastOptions = optionsOf(this)
    const archiveStore = this.#context.archiveStoreOf?.(this)
    Broker.start({
      options: BrokerOptions.from({
        'log.dirs': '/data',
        listeners: `PLAINTEXT://${this.hostName}:${CLIENT_PORT}`,
        'peer.listener': this.address,
        ...(this.rack === null ? {} : { 'broker.rack': this.rack }),
        ...(this.#lostId === null ? {} : { 'node.id': `${this.#lostId}` }),
        'service.partitions': `jobs:${JOB_PARTITIONS}`,
        ...this.lastOptions,
      }),
      environment: this.environment,
      logger: events.loggerOf(this.name),
      fileSystem: disk,
      // The write-ahead log starts and stops with the simulated load, and has frequent checkpoints.
      walLimits: { writeRateMin: 3, fileBytes: 131072 },
      network,
      ...(archiveStore && { archiveStore }),
      sender: this.#createSender(process),
      descriptors: DescriptorBudget.withDefaultShares(DESCRIPTORS),
      services:
        hosts === null
          ? []
          : {
              limits: [this.limiter],
              counters: [this.counters],
              locks: [this.locks],
              delayed: [delayedService.clone()],
              schedules: [this.schedules, this.jobs],
              webhooks: [this.webhooks],
              jobs: [withFrequentCheckpoints(this.jobs)],
            }[hosts],
      processId: 1,
      openSourceConnection: (options) => openSimulatedConnection(network, options),
      openClientListeners: async (dispatcher) => [await SimulatedPort.open(network, CLIENT_PORT, dispatcher)],
    }).then(
      (broker) => {
        if (!process.isAlive) return
        this.broker = broker
        this.state = 'running'
        this.nodeId = broker.nodeId
        this.#isRejoining = false
        this.replacesDiskIfStartFails = false
        events.add(this.name, 'runs')
        broker.onFailure(() => process.setTimer(0, () => this.kill()))
      },
      (error: unknown) => {
        if (!process.isAlive) return
        if (error instanceof AssertionError || error instanceof TypeError) this.#context.onError(error)
        events.add(this.name, `failed to start: ${(error as Error).message}`)
        this.kill()
        if (this.replacesDiskIfStartFails) this.loseDisk()
        // A start can report an injected disk error after the end of the fault, which restarts only stopped brokers.
        if (this.#isRejoining || String(error).includes('injected failure')) this.#startLater()
      },
    )
  }

  /** Makes writes, syncs, truncations and renames fail with the given probability. */
  breakDisk(probability: number): void {
    const { process } = this
    this.disk.onOperation = ({ kind }) =>
      MUTATING_OPERATIONS.has(kind) && process.random() < probability ? 'io' : null
  }

  /** Limits the free disk space to `freeBytes`. */
  fillDisk(freeBytes: number): void {
    this.disk.capacityBytes = this.disk.usedBytes() + freeBytes
  }

  repairDisk(): void {
    this.disk.onOperation = null
    this.disk.capacityBytes = Number.POSITIVE_INFINITY
    this.slowSyncMs = 0
  }

  /** Whether a loop of disk operations prevents simulated time from advancing. */
  #isLivelocked(): boolean {
    const { nowMs } = this.#context.clock
    if (nowMs !== this.#lastOperationMs) this.#instantOperations = 0
    this.#lastOperationMs = nowMs
    return ++this.#instantOperations > INSTANT_OPERATIONS_MAX
  }

  #reportLivelock(operation: string): Promise<never> {
    this.#context.onError(
      new Violation(`${this.name} is in an endless loop of disk operations: ${operation}`),
    )
    return new Promise(() => {})
  }

  /**
   * Creates the network access of a simulated broker process. A dead process cannot listen or connect, even
   * if its pending promises still run.
   */
  #createNetwork(process: SimulatedProcess): Network {
    const network = this.#context.network.at(this.name)
    const never = new Promise<never>(() => {})
    return {
      listen: (host, port, onWire) => (process.isAlive ? network.listen(host, port, onWire) : never),
      connect: (host, port, timeoutMs) =>
        process.isAlive
          ? network.connect(this.#context.machineAt(host) ?? 'nowhere', port, timeoutMs)
          : never,
    }
  }

  /** Creates the outbound HTTP client of a simulated broker process. Network partitions do not affect it. */
  #createSender(process: SimulatedProcess): HttpSender {
    const { outboundHttp, onError } = this.#context
    const never = new Promise<never>(() => {})
    const send = (request: OutboundRequest): ReturnType<HttpSender['send']> =>
      process.isAlive ? outboundHttp(process, request) : never
    return {
      send: (request) =>
        send(request).catch((error: unknown) => {
          onError(error)
          return never
        }),
      validateUrl: async () => null,
      close: async () => {},
    }
  }

  /** Ends the process at once (SIGKILL). */
  kill(): void {
    if (this.state === 'down') return
    this.#context.events.add(this.name, 'is killed')
    this.#end()
    this.#context.network.endProcess(this.name)
    this.disk = this.disk.kill()
  }

  /** Simulates a power loss, which keeps a random subset of the unsynced pages. */
  cutPower(): void {
    this.#context.events.add(this.name, 'lost power')
    this.#end()
    this.#context.network.powerOff(this.name)
    this.disk = this.disk.crash(this.#context.random)
  }

  /**
   * Replaces the disk with an empty one. The cluster readmits the broker only after an operator has
   * approved that.
   */
  loseDisk(): void {
    this.#context.events.add(this.name, 'has lost its disk')
    if (this.state !== 'down') this.kill()
    this.oldDisk = this.disk
    this.disk = new MemoryFileSystem()
    this.replacesDiskIfStartFails = false
    this.#lostId = this.nodeId
    this.#isRejoining = true
  }

  #startLater(): void {
    this.#newProcess().setTimer(RESTART_DELAY_MS, () => {
      if (this.state === 'down') this.start()
    })
  }

  #end(): void {
    this.#context.onExit()
    this.process.isAlive = false
    this.broker = null
    this.state = 'down'
  }

  /** Shuts the broker down gracefully (SIGTERM). */
  stop(): void {
    const { broker, process } = this
    if (broker === null || this.state !== 'running') return
    this.state = 'stopping'
    this.#context.events.add(this.name, 'stops')
    const ended = (): void => {
      if (process.isAlive) this.kill()
    }
    broker.close().then(ended, (error: unknown) => {
      if (error instanceof AssertionError || error instanceof TypeError) this.#context.onError(error)
      ended()
    })
  }
}

/** Makes a service trim its log several times in a run, and read most payloads from disk. */
function withFrequentCheckpoints(service: BuiltInService): BuiltInService {
  const sizes = {
    ...DEFAULT_SERVICE_SIZES,
    checkpoint: { intervalBytesMin: 16 * 1024, sliceBytesMin: 256 },
    valueCacheBytes: 16 * 1024,
  }
  return { ...service, open: (dependencies) => service.open({ ...dependencies, sizes }) }
}

/**
 * Rethrows any error except an injected disk failure. Such a failure can interrupt deliberate file
 * corruption; the broker then starts with the damage done so far.
 */
function unlessInjected(error: unknown): void {
  if (!String(error).includes('injected failure')) throw error
}
