import crypto, { type pbkdf2, pbkdf2Sync } from 'node:crypto'
import { syncBuiltinESMExports } from 'node:module'
import { ByteAccount } from '../../../src/base/byte-account.ts'
import { ByteBudget } from '../../../src/base/byte-budget.ts'
import { bytesOf } from '../../../src/base/byte-source.ts'
import { DescriptorBudget } from '../../../src/base/descriptor-budget.ts'
import { ManualEnvironment } from '../../../src/base/environment.ts'
import { LogThrottle } from '../../../src/base/log-throttle.ts'
import { Broker } from '../../../src/broker/assembly/broker.ts'
import type { BrokerSettings } from '../../../src/broker/assembly/broker-settings.ts'
import { Connection } from '../../../src/broker/net/connection.ts'
import type { ConnectionSetting } from '../../../src/broker/net/connection-setting.ts'
import type { Dispatcher } from '../../../src/broker/net/dispatcher.ts'
import { Exchange, type ExchangeOwner } from '../../../src/broker/net/exchange.ts'
import { FrameMemory } from '../../../src/broker/net/frame-memory.ts'
import type { ConnectionInfo } from '../../../src/broker/net/handler.ts'
import { RegionSender } from '../../../src/broker/net/sendfile.ts'
import { Traffic } from '../../../src/broker/net/traffic.ts'
import { UnreadAnswers } from '../../../src/broker/net/unread-answers.ts'
import { BrokerOptions } from '../../../src/broker/options/broker-options.ts'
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
import { keptLog } from '../../support/kept-log.ts'
import { nextTurn } from '../../support/turns.ts'
import { messageOf } from '../decoders.ts'
import { defaultOf, type Values } from '../message-values.ts'
import { promised } from '../target.ts'
import { MemorySocket } from './memory-socket.ts'

/** The user who may do everything, as whom the world looks at its broker. */
export const SUPER_USER = 'root'
export const SESSION_MS_MAX = 60_000

const MEMORY_BYTES = 64 * 1024 * 1024
const DESCRIPTORS = 100_000
/** Turns of the event loop before time goes on: what waits for nothing but the broker is there by then. */
const STILL_TURNS = 4
/** The disk is given its turn between two steps of time: it is never seen to stand still. */
const STEP_MS_MAX = 1_000
/** No answer may take longer: those that wait for others have been told to wait for less. */
const ANSWER_MS_MAX = 120_000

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

/** A broker in a process of its own clock, and those who connect to it. */
export class World {
  readonly environment: ManualEnvironment
  readonly lines: string[]
  /** The folders and files that were written to since somebody has emptied it. */
  readonly written = new Set<string>()
  readonly #broker: Broker
  readonly #insider: Insider
  readonly #settings: ReadonlyMap<string, ConnectionSetting>
  readonly #connections = new Set<Connection>()

  private constructor(
    broker: Broker,
    environment: ManualEnvironment,
    lines: string[],
    settings: ReadonlyMap<string, ConnectionSetting>,
  ) {
    this.#broker = broker
    this.environment = environment
    this.lines = lines
    this.#settings = settings
    this.#insider = new Insider(settings.get('OPEN')!.dispatcher)
  }

  static async open(seed: number): Promise<World> {
    const environment = new ManualEnvironment({ seed })
    const { logger, lines } = keptLog('debug')
    const fileSystem = new MemoryFileSystem()
    const settings = new Map<string, ConnectionSetting>()
    const openPorts: BrokerSettings['openPorts'] = async (dispatcher, loginOf) => {
      const shared = sharedParts(environment, dispatcher)
      const log = new LogThrottle(logger, environment)
      for (const listenerName of ['OPEN', 'CLOSED'])
        settings.set(listenerName, { ...shared, log, listenerName, login: loginOf(listenerName) })
      return [...settings.keys()].map((_name, index) => ({ port: 9092 + index, close: async () => {} }))
    }
    const started = Broker.start({
      options: BrokerOptions.from(OPTIONS),
      environment,
      logger,
      fileSystem,
      systems: [],
      descriptors: DescriptorBudget.of(DESCRIPTORS),
      processId: 1,
      openPorts,
      hashPassword: saltPassword,
    })
    const world = new World(await settled(environment, started), environment, lines, settings)
    fileSystem.onOperation = ({ kind, path }) => {
      if (kind === 'write') world.written.add(path.split('/')[2]!)
      return null
    }
    return world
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

  /** Connects a client from that address. */
  connect(listener: string, host: string): Visitor {
    return new Visitor(host, listener, (socket) => {
      const connection = new Connection(socket.asSocket, this.#settings.get(listener)!, () => {
        this.#connections.delete(connection)
      })
      this.#connections.add(connection)
    })
  }

  /** Asks as the super user, from inside. What is not said of the request is at its default. */
  async call<Name extends ApiName>(
    name: Name,
    request: Partial<OutgoingRequestOf<Name>>,
    version: number = API_TABLE[name].versionMax,
  ): Promise<IncomingResponseOf<Name>> {
    return settled(this.environment, this.#insider.call(name, version, request))
  }

  /** The same as another user, who does not have to exist. */
  callAs<Name extends ApiName>(
    user: string,
    name: Name,
    request: Partial<OutgoingRequestOf<Name>>,
    version: number,
  ): Promise<IncomingResponseOf<Name>> {
    const insider = new Insider(this.#settings.get('OPEN')!.dispatcher, user)
    return settled(this.environment, insider.call(name, version, request))
  }

  /** Lets the broker work until `isOver`. Time goes on only while nothing else happens. False: it never comes. */
  until(isOver: () => boolean): Promise<boolean> {
    return until(this.environment, isOver)
  }

  /** Lets time go on, with the broker at work. */
  async pass(ms: number): Promise<void> {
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
    // Its threads end in their own time, of which the clock knows nothing.
    await closed
  }
}

/**
 * Has passwords hashed at once, and not on threads of which nobody knows when they are done: so a life is the same each time. And once is
 * enough, for clients and broker alike. Returns the way back.
 */
export function hashAtOnce(): () => void {
  const { pbkdf2: before } = crypto
  const atOnce = (...[password, salt, iterations, length, digest, done]: Parameters<typeof pbkdf2>): void => {
    const result = pbkdf2Sync(`${iterations} ${password}`, salt, 1, length, digest)
    process.nextTick(done, null, result)
  }
  const use = (pbkdf2: typeof before): void => {
    Object.assign(crypto, { pbkdf2 })
    syncBuiltinESMExports()
  }
  use(atOnce as typeof before)
  return () => use(before)
}

function sharedParts(
  environment: ManualEnvironment,
  dispatcher: Dispatcher,
): Omit<ConnectionSetting, 'log' | 'login' | 'listenerName'> {
  return {
    dispatcher,
    environment,
    budget: new ByteBudget(MEMORY_BYTES),
    strangersBudget: new ByteBudget(MEMORY_BYTES),
    waiting: new ByteAccount(MEMORY_BYTES),
    unread: new UnreadAnswers(MEMORY_BYTES),
    memory: new FrameMemory({ recycling: true, poisonByte: 0xee }),
    traffic: new Traffic(),
    readsDirectly: false,
    sender: new RegionSender(null),
    frameBytesMax: MEMORY_BYTES,
    idleMsMax: Number.POSITIVE_INFINITY,
  }
}

async function until(environment: ManualEnvironment, isOver: () => boolean): Promise<boolean> {
  let stepMs = 0.5
  const endMs = environment.monotonicMs() + ANSWER_MS_MAX
  for (let turns = 0; !isOver(); turns++) {
    if (environment.monotonicMs() > endMs) return false
    await nextTurn()
    if (turns < STILL_TURNS || isOver()) continue
    environment.advance(stepMs)
    stepMs = Math.min(stepMs * 1.5, STEP_MS_MAX)
  }
  return true
}

async function settled<Value>(environment: ManualEnvironment, promise: Promise<Value>): Promise<Value> {
  let isSettled = false
  const mark = (): void => {
    isSettled = true
  }
  promise.then(mark, mark)
  promised(await until(environment, () => isSettled), 'the broker answers its own')
  return promise
}

/** The way to a broker past its connections. */
class Insider implements ExchangeOwner {
  readonly info: ConnectionInfo = {
    id: 0,
    principal: { name: SUPER_USER, scope: null },
    isByToken: false,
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
  readonly #dispatcher: Dispatcher
  readonly #waiting = new Map<Exchange, () => void>()

  constructor(dispatcher: Dispatcher, user = SUPER_USER) {
    this.info = { ...this.info, principal: { name: user, scope: null } }
    this.#dispatcher = dispatcher
  }

  async call<Name extends ApiName>(
    name: Name,
    version: number,
    request: Partial<OutgoingRequestOf<Name>>,
  ): Promise<IncomingResponseOf<Name>> {
    const whole = { ...emptyRequest(name), ...request } as OutgoingRequestOf<Name>
    const { pieces } = encodeRequest(API_TABLE[name], version, 0, SUPER_USER, whole)
    const frame = Buffer.concat(pieces as Buffer[]).subarray(4)
    const exchange = new Exchange(this, frame.length, null)
    await new Promise<void>((resolve) => {
      this.#waiting.set(exchange, resolve)
      this.#dispatcher.dispatch(exchange, frame)
    })
    promised(exchange.outcome === 'answer', `${name} is answered`)
    const bytes = Buffer.from(await bytesOf(exchange))
    exchange.sent()
    return decodeResponse(API_TABLE[name], version, 0, bytes.subarray(4))
  }

  settled(exchange: Exchange): void {
    this.#waiting.get(exchange)?.()
    this.#waiting.delete(exchange)
  }

  charged(): void {}

  waits(): boolean {
    return true
  }

  finished(): void {}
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

/** A client that knows frames and nothing else. */
export class Visitor {
  readonly host: string
  readonly listener: string
  readonly #socket: MemorySocket
  readonly #frames: Buffer[] = []
  #rest: Buffer = Buffer.alloc(0)

  constructor(host: string, listener: string, arrive: (socket: MemorySocket) => void) {
    this.host = host
    this.listener = listener
    this.#socket = new MemorySocket(host, (bytes) => this.#take(bytes))
    arrive(this.#socket)
  }

  get isClosed(): boolean {
    return this.#socket.destroyed
  }

  /** Answers that have come and that nobody has taken. */
  get frameCount(): number {
    return this.#frames.length
  }

  send(bytes: Buffer): void {
    this.#socket.receive(bytes)
  }

  /** The next answer, without its size. */
  next(): Buffer | undefined {
    return this.#frames.shift()
  }

  leave(): void {
    if (!this.isClosed) this.#socket.destroy()
  }

  #take(bytes: Buffer): void {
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
