import { AssertionError } from '../../src/base/assert.ts'
import { DescriptorBudget } from '../../src/base/descriptor-budget.ts'
import type { HttpSender, SentRequest } from '../../src/base/http-sender.ts'
import type { Network } from '../../src/base/network.ts'
import { Broker } from '../../src/broker/assembly/broker.ts'
// A broker loads it when it hosts a system, which would take real time.
import '../../src/broker/assembly/systems.ts'
import { BrokerOptions } from '../../src/broker/options/broker-options.ts'
import { counters } from '../../src/extensions/counters/system.ts'
import { delayed } from '../../src/extensions/delayed/system.ts'
import { locks } from '../../src/extensions/locks/system.ts'
import { rateLimiter } from '../../src/extensions/rate-limiter/system.ts'
import { scheduler } from '../../src/extensions/scheduler/system.ts'
import { webhooks } from '../../src/extensions/webhooks/system.ts'
import { MemoryFileSystem } from '../../src/storage/files/memory-file-system.ts'
import type { MemoryNetwork } from '../support/memory-network.ts'
import { SimulatedPort } from './client-port.ts'
import { type SimulatedClock, SimulatedProcess } from './clock.ts'
import type { EventLog } from './event-log.ts'
import { GuestEnvironment } from './guest.ts'
import { Violation } from './violation.ts'

const CLIENT_PORT = 9092
const PEER_PORT = 9192
const DESCRIPTORS = 100_000
/** Operations of one disk in no time at all. */
const AT_ONCE_MAX = 50_000
const CHANGING: ReadonlySet<string> = new Set(['write', 'sync', 'truncate', 'sync-directory', 'rename'])
const SYNC_MS = 0.3
/** Somebody tries again to start a broker that is not taken back yet. */
const START_AGAIN_MS = 3_000
const SYNC_JITTER_MS = 0.7

/** The systems on the log that worlds know. */
export type HostedSystem = 'limits' | 'counters' | 'locks' | 'delayed' | 'schedules' | 'webhooks'

/** The other side of requests that brokers send to the outside. */
export type Outside = (process: SimulatedProcess, request: SentRequest) => ReturnType<HttpSender['send']>

/** The parts of a world that its machines share. */
interface HostSetting {
  readonly clock: SimulatedClock
  readonly network: MemoryNetwork
  readonly events: EventLog
  readonly random: () => number
  /** Returns the broker options that depend on the run and on the other brokers. */
  readonly optionsOf: (host: BrokerHost) => Readonly<Record<string, string>>
  /** Returns the machine that currently has a host name. */
  readonly machineAt: (hostName: string) => string | undefined
  /** The system on the log that it hosts; null: none. */
  readonly hosts: HostedSystem | null
  readonly outside: Outside
  /** Is told that a process has ended. */
  readonly ended: () => void
  /** Takes a fault of a broker's own: its process is to end over it. */
  readonly failed: (error: unknown) => void
}

/** A machine with a disk, and a whole broker on it, which can be killed at any time. */
export class BrokerHost {
  readonly name: string
  readonly #setting: HostSetting
  /** The host name that the broker advertises. Unlike `name`, which identifies the machine, it can change. */
  hostName: string
  readonly rack: string | null
  /** Runs once before the next start, while no process uses the disk. */
  beforeStart: (() => Promise<void>) | null = null
  /** Whether the operator replaces the disk if the next start fails. */
  replacesDiskIfStartFails = false
  /** The number under which it was there before its disk was lost. */
  #lostId: number | null = null
  /** Its number in the cluster, once it was in one. */
  nodeId: number | null = null
  process: SimulatedProcess
  /** The clocks and timers of the broker that was started last. */
  guest: GuestEnvironment | null = null
  disk = new MemoryFileSystem()
  /** null: none runs, or it is not ready yet. */
  broker: Broker | null = null
  limiter = rateLimiter.another()
  counters = counters.another()
  locks = locks.another()
  schedules = scheduler.another()
  webhooks = webhooks.another()
  state: 'down' | 'starting' | 'running' | 'stopping' = 'down'
  /** How long a sync takes beyond the usual. */
  slowSyncMs = 0
  #isReturning = false
  #askedMs = 0
  #askedCount = 0

  constructor(name: string, rack: string | null, setting: HostSetting) {
    this.name = name
    this.hostName = `${name}-0`
    this.rack = rack
    this.#setting = setting
    this.process = this.#newProcess()
  }

  get address(): string {
    return `${this.hostName}:${PEER_PORT}`
  }

  /** Whether the broker has joined the cluster with its current disk. */
  get isMember(): boolean {
    return this.nodeId !== null && !this.#isReturning
  }

  #newProcess(): SimulatedProcess {
    const { clock, random } = this.#setting
    const wallAheadMs = this.process?.wallAheadMs ?? 0
    const process = new SimulatedProcess(clock, Math.floor(random() * 2 ** 31))
    process.wallAheadMs = wallAheadMs
    return process
  }

  /** Starts a broker on what the disk holds. */
  start(): void {
    this.state = 'starting'
    this.limiter = rateLimiter.another()
    this.counters = counters.another()
    this.locks = locks.another()
    this.schedules = scheduler.another()
    this.webhooks = webhooks.another()
    this.process = this.#newProcess()
    this.#setting.network.powerOn(this.name)
    const { process, beforeStart } = this
    this.beforeStart = null
    if (beforeStart === null) this.#launch()
    else
      beforeStart()
        .catch(unlessInjected)
        .then(() => process.isAlive && this.#launch(), this.#setting.failed)
  }

  #launch(): void {
    const { events, optionsOf, hosts } = this.#setting
    const { process, disk } = this
    disk.delay = ({ kind, path }) => {
      if (kind === 'sync' || kind === 'sync-directory')
        return process.sleep(SYNC_MS + process.random() * SYNC_JITTER_MS + this.slowSyncMs)
      return this.#isAskedWithoutEnd() ? this.#stuck(`${kind} of ${path}`) : Promise.resolve()
    }
    events.add(this.name, 'starts')
    const own = this.#ownNetwork(process)
    this.guest = new GuestEnvironment(process)
    Broker.start({
      options: BrokerOptions.from({
        'log.dirs': '/data',
        listeners: `PLAINTEXT://${this.hostName}:${CLIENT_PORT}`,
        'peer.listener': this.address,
        ...(this.rack === null ? {} : { 'broker.rack': this.rack }),
        ...(this.#lostId === null ? {} : { 'node.id': `${this.#lostId}` }),
        ...optionsOf(this),
      }),
      environment: this.guest,
      logger: events.loggerOf(this.name),
      fileSystem: disk,
      network: own,
      sender: this.#ownSender(process),
      descriptors: DescriptorBudget.of(DESCRIPTORS),
      systems:
        hosts === null
          ? []
          : [
              {
                limits: this.limiter,
                counters: this.counters,
                locks: this.locks,
                delayed: delayed.another(),
                schedules: this.schedules,
                webhooks: this.webhooks,
              }[hosts],
            ],
      processId: 1,
      openPorts: async (dispatcher) => [await SimulatedPort.open(own, CLIENT_PORT, dispatcher)],
    }).then(
      (broker) => {
        if (!process.isAlive) return
        this.broker = broker
        this.state = 'running'
        this.nodeId = broker.nodeId
        this.#isReturning = false
        this.replacesDiskIfStartFails = false
        events.add(this.name, 'runs')
        broker.onFailure(() => process.setTimer(0, () => this.kill()))
      },
      (error: unknown) => {
        if (!process.isAlive) return
        if (error instanceof AssertionError || error instanceof TypeError) this.#setting.failed(error)
        events.add(this.name, `does not start: ${(error as Error).message}`)
        this.kill()
        if (this.replacesDiskIfStartFails) this.loseDisk()
        if (this.#isReturning) this.#startLater()
      },
    )
  }

  /** Some writes, syncs and truncations fail from now on. */
  breakDisk(share: number): void {
    const { process } = this
    this.disk.onOperation = ({ kind }) => (CHANGING.has(kind) && process.random() < share ? 'io' : null)
  }

  /** There is room for so many more bytes. */
  fillDisk(roomBytes: number): void {
    this.disk.capacityBytes = this.disk.usedBytes() + roomBytes
  }

  mendDisk(): void {
    this.disk.onOperation = null
    this.disk.capacityBytes = Number.POSITIVE_INFINITY
    this.slowSyncMs = 0
  }

  /** Whether a loop that waits for nothing but the disk keeps time from going on. */
  #isAskedWithoutEnd(): boolean {
    const { nowMs } = this.#setting.clock
    if (nowMs !== this.#askedMs) this.#askedCount = 0
    this.#askedMs = nowMs
    return ++this.#askedCount > AT_ONCE_MAX
  }

  #stuck(operation: string): Promise<never> {
    this.#setting.failed(new Violation(`${this.name} asks its disk without end: ${operation}`))
    return new Promise(() => {})
  }

  /** A process that has ended is heard no more, whatever promises it has left. */
  #ownNetwork(process: SimulatedProcess): Network {
    const network = this.#setting.network.at(this.name)
    const never = new Promise<never>(() => {})
    return {
      listen: (host, port, onWire) => (process.isAlive ? network.listen(host, port, onWire) : never),
      connect: (host, port, timeoutMs) =>
        process.isAlive
          ? network.connect(this.#setting.machineAt(host) ?? 'nowhere', port, timeoutMs)
          : never,
    }
  }

  /** The way to the outside, which no cut closes. */
  #ownSender(process: SimulatedProcess): HttpSender {
    const { outside, failed } = this.#setting
    const never = new Promise<never>(() => {})
    const send = (request: SentRequest): ReturnType<HttpSender['send']> =>
      process.isAlive ? outside(process, request) : never
    return {
      send: (request) =>
        send(request).catch((error: unknown) => {
          failed(error)
          return never
        }),
      problemOf: async () => null,
      close: async () => {},
    }
  }

  /** Ends the process at once (SIGKILL). */
  kill(): void {
    if (this.state === 'down') return
    this.#setting.events.add(this.name, 'is killed')
    this.#end()
    this.#setting.network.endProcess(this.name)
    this.disk = this.disk.kill()
  }

  /** Cuts the power: of what was not synced some pages are on the disk, and others not. */
  cutPower(): void {
    this.#setting.events.add(this.name, 'has no power')
    this.#end()
    this.#setting.network.powerOff(this.name)
    this.disk = this.disk.crash(this.#setting.random)
  }

  /** Its disk is gone, and there is an empty one. Until the others have missed it they do not take it back. */
  loseDisk(): void {
    this.#setting.events.add(this.name, 'has lost its disk')
    if (this.state !== 'down') this.kill()
    this.disk = new MemoryFileSystem()
    this.replacesDiskIfStartFails = false
    this.#lostId = this.nodeId
    this.#isReturning = true
  }

  #startLater(): void {
    this.#newProcess().setTimer(START_AGAIN_MS, () => {
      if (this.state === 'down') this.start()
    })
  }

  #end(): void {
    this.#setting.ended()
    this.process.isAlive = false
    this.broker = null
    this.state = 'down'
  }

  /** Stops the broker in good order (SIGTERM). */
  stop(): void {
    const { broker, process } = this
    if (broker === null || this.state !== 'running') return
    this.state = 'stopping'
    this.#setting.events.add(this.name, 'stops')
    const ended = (): void => {
      if (process.isAlive) this.kill()
    }
    broker.close().then(ended, (error: unknown) => {
      if (error instanceof AssertionError || error instanceof TypeError) this.#setting.failed(error)
      ended()
    })
  }
}

/** An injected disk error can interrupt the damaging of files. The broker then starts with the damage done so far. */
function unlessInjected(error: unknown): void {
  if (!String(error).includes('injected failure')) throw error
}
