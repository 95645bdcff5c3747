import { fixedLimits, MemoryPool } from '../../../src/base/memory-pool.ts'
import '../../support/brokers/preload-group-protocols.ts'
import crypto, { type pbkdf2, pbkdf2Sync } from 'node:crypto'
import { syncBuiltinESMExports } from 'node:module'
import { ByteBudget } from '../../../src/base/byte-budget.ts'
import { readByteSource } from '../../../src/base/byte-source.ts'
import { DescriptorBudget } from '../../../src/base/descriptor-budget.ts'
import { ManualEnvironment } from '../../../src/base/environment.ts'
import { ErrorBoundary } from '../../../src/base/error-boundary.ts'
import { LogThrottle } from '../../../src/base/log-throttle.ts'
import type { BrokerSettings } from '../../../src/broker/broker-settings.ts'
import { Connection, type KafkaConnectionContext } from '../../../src/broker/net/connection.ts'
import { FileRegionSender } from '../../../src/broker/net/file-region-sender.ts'
import { FrameBufferPool } from '../../../src/broker/net/frame-buffer-pool.ts'
import type { ConnectionInfo } from '../../../src/broker/net/handler.ts'
import { type ExchangeOwner, KafkaExchange } from '../../../src/broker/net/kafka-exchange.ts'
import type { RequestDispatcher } from '../../../src/broker/net/request-dispatcher.ts'
import { TrafficCounters } from '../../../src/broker/net/traffic-counters.ts'
import { UnreadResponseLimiter } from '../../../src/broker/net/unread-response-limiter.ts'
import { BrokerOptions } from '../../../src/broker/options/broker-options.ts'
import { Broker } from '../../../src/broker/startup/broker.ts'
import {
  API_TABLE,
  type ApiName,
  decodeResponse,
  encodeRequest,
  type IncomingResponseOf,
  type OutgoingRequestOf,
} from '../../../src/protocol/api.ts'
import { saltPassword } from '../../../src/protocol/scram/keys.ts'
import { MemoryFileSystem } from '../../../src/storage/files/memory-file-system.ts'
import { recordingLogger } from '../../support/fakes/recording-logger.ts'
import { nextTurn } from '../../support/runtime/wait.ts'
import { messageOf } from '../decoders.ts'
import { defaultOf, type Values } from '../kafka-message-generator.ts'
import { invariant } from '../target.ts'
import { MemorySocket } from './memory-socket.ts'

/** The user that the fuzzer uses to set up and inspect the broker. */
export const SUPER_USER = 'root'
export const SESSION_MS_MAX = 60_000

const MEMORY_BYTES = 64 * 1024 * 1024
const DESCRIPTORS = 100_000
/** Event loop iterations before the clock advances, enough for work that needs no timer. */
const IDLE_ITERATIONS = 4
/** Limits each clock step, so that the disk never appears stalled. */
const STEP_MS_MAX = 1_000
/** The response timeout. It exceeds every timeout in the generated requests. */
const RESPONSE_MS_MAX = 120_000

const OPTIONS = {
  'log.dirs': '/data',
  listeners: 'OPEN://127.0.0.1:9092,CLOSED://127.0.0.1:9093',
  'listener.security.protocol.map': 'OPEN:PLAINTEXT,CLOSED:SASL_PLAINTEXT',
  'sasl.enabled.mechanisms': 'PLAIN,SCRAM-SHA-256,SCRAM-SHA-512',
  'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
  'super.users': `User:${SUPER_USER}`,
  'connections.max.reauth.ms': `${SESSION_MS_MAX}`,
  'delegation.token.secret.key': 'ZqXjp-of-tokens',
  'group.initial.rebalance.delay.ms': '0',
  'offsets.topic.num.partitions': '1',
  'transaction.state.log.num.partitions': '1',
  'max.broker.partitions': '60',
  'log.cleaner.enable': 'false',
  'log.retention.check.interval.ms': '1000000000',
}

/** A broker with a manual clock, an in-memory disk and in-memory connections. */
export class BrokerSimulation {
  readonly environment: ManualEnvironment
  readonly lines: string[]
  /** The top-level folders and files written since this set was last cleared. */
  readonly written = new Set<string>()
  readonly #broker: Broker
  readonly #admin: InternalClient
  readonly #settings: ReadonlyMap<string, KafkaConnectionContext>
  readonly #connections = new Set<Connection>()

  private constructor(
    broker: Broker,
    environment: ManualEnvironment,
    lines: string[],
    settings: ReadonlyMap<string, KafkaConnectionContext>,
  ) {
    this.#broker = broker
    this.environment = environment
    this.lines = lines
    this.#settings = settings
    this.#admin = new InternalClient(settings.get('OPEN')!.dispatcher)
  }

  static async open(seed: number): Promise<BrokerSimulation> {
    const environment = new ManualEnvironment({ seed })
    const { logger, lines } = recordingLogger('debug')
    const fileSystem = new MemoryFileSystem()
    const settings = new Map<string, KafkaConnectionContext>()
    const openPorts: BrokerSettings['openClientListeners'] = async (dispatcher, loginOf) => {
      const shared = sharedParts(environment, dispatcher)
      const log = new LogThrottle(logger, environment)
      const errorBoundary = ErrorBoundary.of({ logger, environment })
      for (const listenerName of ['OPEN', 'CLOSED'])
        settings.set(listenerName, {
          ...shared,
          log,
          errorBoundary,
          listenerName,
          login: loginOf(listenerName),
        })
      return [...settings.keys()].map((_name, index) => ({ port: 9092 + index, close: async () => {} }))
    }
    const started = Broker.start({
      options: BrokerOptions.from(OPTIONS),
      environment,
      logger,
      fileSystem,
      services: [],
      descriptors: DescriptorBudget.withDefaultShares(DESCRIPTORS),
      processId: 1,
      openClientListeners: openPorts,
      hashPassword: saltPassword,
    })
    const simulation = new BrokerSimulation(await settled(environment, started), environment, lines, settings)
    fileSystem.onOperation = ({ kind, path }) => {
      if (kind === 'write') simulation.written.add(path.split('/')[2]!)
      return null
    }
    return simulation
  }

  get nodeId(): number {
    return this.#broker.nodeId
  }

  get apis(): readonly ApiName[] {
    const keys = new Set(this.#broker.apis.map(({ apiKey }) => apiKey))
    return Object.values(API_TABLE)
      .filter(({ key }) => keys.has(key))
      .map(({ name }) => name)
  }

  /** The memory that is reserved for the requests of all connections. */
  get requestMemoryBytes(): number {
    const { budget, unauthenticatedBudget, waiting } = this.#settings.get('OPEN')!
    return budget.usedBytes + unauthenticatedBudget.usedBytes + waiting.usedBytes
  }

  /** Connects a client from the address `host`. */
  connect(listener: string, host: string): RawClient {
    return new RawClient(host, listener, (socket) => {
      const connection = new Connection(socket.asSocket, this.#settings.get(listener)!, () => {
        this.#connections.delete(connection)
      })
      this.#connections.add(connection)
    })
  }

  /** Dispatches a request as the super user. Omitted fields get their defaults. */
  async call<Name extends ApiName>(
    name: Name,
    request: Partial<OutgoingRequestOf<Name>>,
    version: number = API_TABLE[name].versionMax,
  ): Promise<IncomingResponseOf<Name>> {
    return settled(this.environment, this.#admin.call(name, version, request))
  }

  /** Dispatches a request as `user`, who does not have to exist. */
  callAs<Name extends ApiName>(
    user: string,
    name: Name,
    request: Partial<OutgoingRequestOf<Name>>,
    version: number,
  ): Promise<IncomingResponseOf<Name>> {
    const client = new InternalClient(this.#settings.get('OPEN')!.dispatcher, user)
    return settled(this.environment, client.call(name, version, request))
  }

  /**
   * Runs the broker until the condition holds, advancing the clock only when idle. Returns false on timeout.
   */
  until(isDone: () => boolean): Promise<boolean> {
    return until(this.environment, isDone)
  }

  /** Runs the broker for `ms` of simulated time. */
  async advance(ms: number): Promise<void> {
    const endMs = this.environment.monotonicMs() + ms
    await this.until(() => this.environment.monotonicMs() >= endMs)
  }

  async close(): Promise<void> {
    for (const connection of this.#connections) connection.destroy()
    let isClosed = false
    const closed = this.#broker.close().finally(() => {
      isClosed = true
    })
    await this.until(() => isClosed)
    // Worker threads exit in real time, independently of the manual clock.
    await closed
  }
}

/**
 * Replaces PBKDF2 with a synchronous single-iteration version, which makes runs deterministic and fast.
 * Returns a function that restores it.
 */
export function useSynchronousHashing(): () => void {
  const { pbkdf2: before } = crypto
  const synchronous = (
    ...[password, salt, iterations, length, digest, done]: Parameters<typeof pbkdf2>
  ): void => {
    const result = pbkdf2Sync(`${iterations} ${password}`, salt, 1, length, digest)
    process.nextTick(done, null, result)
  }
  const use = (pbkdf2: typeof before): void => {
    Object.assign(crypto, { pbkdf2 })
    syncBuiltinESMExports()
  }
  use(synchronous as typeof before)
  return () => use(before)
}

function sharedParts(
  environment: ManualEnvironment,
  dispatcher: RequestDispatcher,
): Omit<KafkaConnectionContext, 'log' | 'errorBoundary' | 'login' | 'listenerName'> {
  return {
    dispatcher,
    environment,
    budget: new ByteBudget(MEMORY_BYTES),
    unauthenticatedBudget: new ByteBudget(MEMORY_BYTES),
    waiting: new MemoryPool(fixedLimits(MEMORY_BYTES)),
    unread: new UnreadResponseLimiter(MEMORY_BYTES),
    memory: new FrameBufferPool({ recycling: true, poisonByte: 0xee }),
    traffic: new TrafficCounters(),
    readsDirectly: false,
    sender: new FileRegionSender(null),
    frameBytesMax: MEMORY_BYTES,
    idleMsMax: Number.POSITIVE_INFINITY,
  }
}

async function until(environment: ManualEnvironment, isDone: () => boolean): Promise<boolean> {
  let stepMs = 0.5
  const endMs = environment.monotonicMs() + RESPONSE_MS_MAX
  for (let turns = 0; !isDone(); turns++) {
    if (environment.monotonicMs() > endMs) return false
    await nextTurn()
    if (turns < IDLE_ITERATIONS || isDone()) continue
    environment.advance(stepMs)
    stepMs = Math.min(stepMs * 1.5, STEP_MS_MAX)
  }
  return true
}

async function settled<Value>(environment: ManualEnvironment, promise: Promise<Value>): Promise<Value> {
  let isSettled = false
  const onSettled = (): void => {
    isSettled = true
  }
  promise.then(onSettled, onSettled)
  invariant(await until(environment, () => isSettled), 'an internal call timed out')
  return promise
}

/** Sends requests directly to the broker's dispatcher, without a connection. */
class InternalClient implements ExchangeOwner {
  readonly info: ConnectionInfo = {
    id: 0,
    principal: { name: SUPER_USER, scope: null },
    isTokenAuthenticated: false,
    clientHost: '127.0.0.1',
    clientPort: 1,
    localHost: '127.0.0.1',
    localPort: 9092,
    listenerName: 'OPEN',
    clientSoftwareName: 'inside',
    clientSoftwareVersion: '1',
    closed: false,
    onClose: () => () => {},
  }
  readonly #dispatcher: RequestDispatcher
  readonly #waiting = new Map<KafkaExchange, () => void>()

  constructor(dispatcher: RequestDispatcher, user = SUPER_USER) {
    this.info = { ...this.info, principal: { name: user, scope: null } }
    this.#dispatcher = dispatcher
  }

  async call<Name extends ApiName>(
    name: Name,
    version: number,
    request: Partial<OutgoingRequestOf<Name>>,
  ): Promise<IncomingResponseOf<Name>> {
    const fullRequest = { ...emptyRequest(name), ...request } as OutgoingRequestOf<Name>
    const { pieces } = encodeRequest(API_TABLE[name], version, 0, SUPER_USER, fullRequest)
    const frame = Buffer.concat(pieces as Buffer[]).subarray(4)
    const exchange = new KafkaExchange(this, frame.length, null)
    await new Promise<void>((resolve) => {
      this.#waiting.set(exchange, resolve)
      this.#dispatcher.dispatch(exchange, frame)
    })
    invariant(exchange.outcome === 'response', `${name} got no response`)
    const bytes = Buffer.from(await readByteSource(exchange))
    exchange.onDone()
    return decodeResponse(API_TABLE[name], version, 0, bytes.subarray(4))
  }

  onSettled(exchange: KafkaExchange): void {
    this.#waiting.get(exchange)?.()
    this.#waiting.delete(exchange)
  }

  onCharged(): void {}

  tryPark(): boolean {
    return true
  }

  onFinished(): void {}
}

const emptyRequests = new Map<ApiName, Values>()

function emptyRequest(name: ApiName): Values {
  let request = emptyRequests.get(name)
  if (request === undefined) {
    const { fields } = messageOf(`${name}Request`)
    request = Object.fromEntries(Object.entries(fields).map(([field, type]) => [field, defaultOf(type)]))
    emptyRequests.set(name, request)
  }
  return request
}

/** A client that sends bytes and receives undecoded frames. */
export class RawClient {
  readonly host: string
  readonly listener: string
  readonly #socket: MemorySocket
  readonly #frames: Buffer[] = []
  #rest: Buffer = Buffer.alloc(0)

  constructor(host: string, listener: string, accept: (socket: MemorySocket) => void) {
    this.host = host
    this.listener = listener
    this.#socket = new MemorySocket(host, (bytes) => this.#onData(bytes))
    accept(this.#socket)
  }

  get isClosed(): boolean {
    return this.#socket.destroyed
  }

  /** The number of unread responses. */
  get frameCount(): number {
    return this.#frames.length
  }

  send(bytes: Buffer): void {
    this.#socket.receive(bytes)
  }

  /** Returns the next response without its size prefix. */
  next(): Buffer | undefined {
    return this.#frames.shift()
  }

  disconnect(): void {
    if (!this.isClosed) this.#socket.destroy()
  }

  #onData(bytes: Buffer): void {
    const all = Buffer.concat([this.#rest, bytes])
    let position = 0
    while (all.length - position >= 4) {
      const end = position + 4 + all.readInt32BE(position)
      if (all.length < end) break
      this.#frames.push(all.subarray(position + 4, end))
      position = end
    }
    this.#rest = all.subarray(position)
  }
}
