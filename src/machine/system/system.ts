import type { Environment } from '../../base/environment.ts'
import type { Fence, LockTokens, TokensOf } from '../../base/fence.ts'
import type { GrpcMethod } from '../../base/grpc-method.ts'
import { ProblemError, problemsOf } from '../../base/http-problem.ts'
import type { HttpRequest, HttpRoute } from '../../base/http-route.ts'
import type { HttpSender } from '../../base/http-sender.ts'
import type { IdempotencyKey } from '../../base/idempotency-key.ts'
import { Keyring } from '../../base/keyring.ts'
import type { Logger } from '../../base/logger.ts'
import type { Owner } from '../../base/owner.ts'
import type { RespCommand } from '../../base/resp-command.ts'
import type { Right } from '../../base/rights.ts'
import type { Uuid } from '../../base/uuid.ts'
import type { Refused } from '../answers.ts'
import type { InternalTopic } from '../internal-topic.ts'
import type { EventCodec } from '../machine.ts'
import type { Agenda } from '../moments/agenda.ts'
import type { Caller } from '../runtime.ts'
import { guardedTopics } from './guarded-topics.ts'
import { MemoryBudget, type MemoryConfig, type MemorySplit, type PartitionMemory } from './memory-budget.ts'
import type { RecordLookups } from './record-lookups.ts'
import type { EffectTargets } from './sender.ts'
import { OPEN_ACCESS, type SavingRequest, type ServiceAccess } from './service-access.ts'
import type { SourceConfig } from './source-config.ts'
import type { BeginDigest } from './source-digest.ts'
import type { SourceTopics } from './source-topics.ts'
import { type Agendas, SystemHost } from './system-host.ts'
import type {
  PartitionId,
  RouteOf,
  SourceRecord,
  SystemDecision,
  SystemMachine,
  SystemNow,
} from './system-machine.ts'
import type { SystemMetric } from './system-metric.ts'
import type { SystemSizes } from './system-sizes.ts'
import type { SystemWorker, WorkerSurroundings } from './system-worker.ts'

/** The topics that a system reads. */
interface SourceChoice {
  /** Asked of every topic, when it is there and when its config has changed. Always the same for the same name and config. */
  reads(topic: string, config: SourceConfig): boolean
  /**
   * The owner for whom a topic is read, and the permissions that the owner needs besides `read` on the topic. The topic is paused
   * while one is missing. Also called for a former source that still has records to process.
   */
  definitionOf(
    topic: string,
    config: SourceConfig,
  ): { readonly owner: Owner | undefined; readonly rights: readonly Right[] }
  /** The place to begin at in a topic that the system has not read yet. */
  readonly startsAt: 'earliest' | 'latest'
}

/** Sources whose records are taken one by one. */
interface RecordSources extends SourceChoice {
  readonly beginDigest?: never
  readonly ownerOf?: never
  readonly copiesTopic?: never
  readonly recordBytesMax?: never
  readonly isIndexOnly?: never
  /** The key whose machine takes the record, always the same for the same record; null: the record concerns nobody. */
  keyOf(record: SourceRecord): string | null
}

/** Sources of which machines take what comes of many records together; see SourceDigest. */
interface DigestedSources extends SourceChoice {
  readonly beginDigest: BeginDigest
  /** Where machines ask for records again (`recordFor`): the key of the one that does so for a source. Retention leaves what it needs. */
  ownerOf?(source: PartitionId, topic: string): string
  /**
   * Set if the digests only index records for `recordFor`. They then continue while a topic is paused, and its lookups wait
   * instead. Without this, a record that is due could overtake its own cancellation when the topic resumes.
   */
  readonly isIndexOnly?: true
  /** Records above this size are looked up without their key, value and headers. See `SourceRecord.isTooLarge`. */
  readonly recordBytesMax?: number
  /** The internal topic, with as many partitions as the system's own, to which they may write records that they need for long. */
  readonly copiesTopic?: string
}

export type SystemSources = RecordSources | DigestedSources

/** A machine that answers, where there are questions. */
type AskedMachine<Command, Event, Reply, Query> = SystemMachine<Command, Event, Reply, Query> &
  ([Query] extends [never] ? unknown : { answer(query: Query, now: SystemNow): Reply })

/** A machine that reads sources: records that it does not take would be passed over for good. */
type ReadingMachine<Command, Event, Reply, Query> = AskedMachine<Command, Event, Reply, Query> & {
  take(record: SourceRecord, now: SystemNow): SystemDecision<Command, Event, Reply>
}

type DigestingMachine<Command, Event, Reply, Query> = AskedMachine<Command, Event, Reply, Query> &
  Required<Pick<SystemMachine<Command, Event, Reply, Query>, 'takeDigest'>>

/** See `BeginSystem`. */
type Begin<Machine> = (agenda: Agenda, leastToken: number, memory: PartitionMemory) => Machine

/** A system on the log, as its author describes it. `begin` makes the machine of one partition, without state. */
type SystemDefinition<Command, Event, Reply, Query, Machine> = SystemDescription<
  Command,
  Event,
  Reply,
  Query
> &
  (
    | {
        readonly sources?: never
        readonly begin: Begin<AskedMachine<Command, Event, Reply, Query> & Machine>
        /**
         * Begins the work on the outside that the state of a machine asks for: once that serves, on the broker that leads it. The worker reads
         * the state and the topics that it needs, and changes the state by commands alone.
         */
        beginWorker?(
          machine: Machine,
          around: WorkerSurroundings<Command, Reply>,
          port: SystemPort<Command, Reply, Query>,
        ): SystemWorker
      }
    | {
        readonly sources: RecordSources
        readonly begin: Begin<ReadingMachine<Command, Event, Reply, Query>>
      }
    | {
        readonly sources: DigestedSources
        readonly begin: Begin<DigestingMachine<Command, Event, Reply, Query> & Machine>
        /** As above, but the worker reads no topics. It reaches the service's other machines through `port`. */
        beginWorker?(
          machine: Machine,
          around: WorkerSurroundings<Command, Reply>,
          port: SystemPort<Command, Reply, Query>,
        ): SystemWorker
      }
  )

interface SystemDescription<Command, Event, Reply, Query> {
  /** The system's name in lower case, with hyphens: of its topic, in lines of the log and in metrics. */
  readonly name: string
  /** The number of partitions of its topic, for good: keys would change their machines. */
  readonly partitionCount: number
  readonly codec: EventCodec<Event>
  /** Overrides of how the service's memory is divided. */
  readonly memorySplit?: Partial<MemorySplit>
  /** Paths that the broker's HTTP listener serves for it. They ask the machines through `port`. */
  routes?(port: RoutePort<Command, Reply, Query>): readonly HttpRoute[]
  /**
   * The command that takes back what another one waits for or has got; null: there is nothing to take back. It is decided where the broker
   * is lost that has passed the other on, before that has heard the answer.
   */
  withdrawalOf?(command: Command): Command | null
  /** The metrics that its machines tell the values of, by `samples`. */
  readonly metrics?: readonly SystemMetric[]
  /** An internal topic without a machine, to which the machines may write for clients to read. A `missingTopic` of its name is made so. */
  readonly historyTopic?: string
  /** An internal topic by which machines have those of another system do something: that system reads it. */
  readonly callsTopic?: string
  /**
   * Tells the tokens of a lock that count, for whatever refuses those who had it before; null: nobody can say at the moment. One system
   * knows locks.
   */
  tokensOf?(port: SystemPort<Command, Reply, Query>, lock: string): Promise<LockTokens | null>
  /** Paths, methods and commands of a system whose faces share something. */
  faces?(port: SystemPort<Command, Reply, Query>): SystemFaces
}

/**
 * The faces of a system: paths of the HTTP listener, methods that the broker serves over gRPC, where `rls.listener` is set, and commands
 * for clients of Redis, where `resp.listener` is.
 */
interface SystemFaces {
  readonly routes: readonly HttpRoute[]
  readonly methods: readonly GrpcMethod[]
  readonly commands: readonly RespCommand[]
}

const problem = problemsOf({ 'not-ready': { status: 503, title: 'Service unavailable' } })

/** The client request behind a command: an `HttpRequest`, or `{ principal }` for a Redis or gRPC client. */
export type CommandOrigin = Pick<HttpRequest, 'principal' | 'idempotency' | 'fence'>

/**
 * The port of a system: all its faces (an API, HTTP) ask it by this. Where the broker does not host it yet, or any more,
 * all is refused as 'loading' or 'not-leader'.
 */
export class SystemPort<Command, Reply, Query = never> {
  #host: SystemAsked<Command, Reply, Query> | null = null
  #sourceTopics: SourceTopics | null = null
  #sender: HttpSender | null = null
  #access: ServiceAccess | null = null
  #keyring = new Keyring()

  /**
   * Has a command decided by the machine that answers for `key`. Resolves when what came of it is committed. Where it comes of an HTTP
   * request with an Idempotency-Key, it is decided once, and the answer is the same each time; where that names a lock, only as long as
   * no later holder of it is known.
   * @throws ProblemError where that key or lock keeps it from being decided
   */
  submit(
    key: string,
    command: Command,
    request: CommandOrigin | null = null,
    caller: Caller<Command> | null = null,
  ): Promise<Reply | Refused> {
    const principal = request?.principal.name
    const answer = this.#host?.submit(key, command, caller, request?.idempotency, request?.fence, principal)
    return answer ?? Promise.resolve({ refused: 'loading' })
  }

  /**
   * Checks that the client has every permission that a definition needs, and returns the owner to store with it.
   * @throws ProblemError with status 403 if a permission is missing, or 503 if the service is not hosted yet
   */
  authorize(request: SavingRequest, rights: readonly Right[]): Owner | undefined {
    if (this.#access === null)
      throw new ProblemError(problem('not-ready', 'the broker is starting: try again'))
    return this.#access.authorize(request, rights)
  }

  /**
   * Has a question answered by the machine that answers for `key`, from what is committed. Pass `request` if the query is
   * expensive: when it is forwarded, it then delays only that user.
   */
  query(key: string, query: Query, request: CommandOrigin | null = null): Promise<Reply | Refused> {
    return this.#host?.query(key, query, request?.principal.name) ?? Promise.resolve({ refused: 'loading' })
  }

  /** Resolves to true where it is sure that no command was ever decided, by any broker: there is no topic. The first command makes it. */
  isUnused(): Promise<boolean> {
    return this.#host?.isUnused() ?? Promise.resolve(false)
  }

  /** The topics that the system reads; null: it is not hosted yet. */
  get sourceTopics(): SourceTopics | null {
    return this.#sourceTopics
  }

  /** Whether the machine that answers for `key` is led by this broker. */
  leads(key: string): boolean {
    return this.#host?.leads(key) ?? false
  }

  /** The time and chance of the broker that hosts the system, for what its faces keep; null: it does not yet. */
  get environment(): Environment | null {
    return this.#host?.environment ?? null
  }

  /** See `MemoryBudget.cacheBytes`. Unlimited until the service is hosted. */
  get cacheBytes(): number {
    return this.#host?.budget?.cacheBytes ?? Number.POSITIVE_INFINITY
  }

  /** The way to send requests to the outside; null: the system is not hosted yet. */
  get sender(): HttpSender | null {
    return this.#sender
  }

  /** Encrypts secrets before they are submitted. It has no keys until the service is hosted. */
  get keyring(): Keyring {
    return this.#keyring
  }

  /** Attaches the host that answers from now on, and what it has around it. */
  attach(
    host: SystemAsked<Command, Reply, Query>,
    around: Partial<Pick<SystemSurroundings, 'access' | 'sourceTopics' | 'sender' | 'keyring'>> = {},
  ): void {
    this.#host = host
    this.#access = around.access ?? OPEN_ACCESS
    this.#sourceTopics =
      around.sourceTopics === undefined ? null : guardedTopics(around.sourceTopics, this.#access)
    this.#sender = around.sender ?? null
    this.#keyring = around.keyring ?? this.#keyring
  }
}

/** The port as HTTP routes have it: each command names the request that it comes of, so that its Idempotency-Key and its lock count. */
export interface RoutePort<Command, Reply, Query = never>
  extends Pick<
    SystemPort<Command, Reply, Query>,
    'authorize' | 'query' | 'isUnused' | 'sourceTopics' | 'environment' | 'sender' | 'keyring'
  > {
  /** See SystemPort.submit. A request submits one command for a key. null: there is no request. */
  submit(
    key: string,
    command: Command,
    request: CommandOrigin | null,
    caller?: Caller<Command> | null,
  ): Promise<Reply | Refused>
}

/** The host of a system as a port asks it. */
interface SystemAsked<Command, Reply, Query> {
  readonly environment: Environment
  readonly budget?: MemoryBudget
  isUnused(): Promise<boolean>
  leads(key: string): boolean
  submit(
    key: string,
    command: Command,
    caller: Caller<Command> | null,
    asked: IdempotencyKey | undefined,
    fence: Fence | undefined,
    principal: string | undefined,
  ): Promise<Reply | Refused>
  query(key: string, query: Query, principal: string | undefined): Promise<Reply | Refused>
}

/** The surroundings that a system finds where it is hosted. */
interface SystemSurroundings {
  readonly topic: InternalTopic
  readonly routeOf: RouteOf
  readonly access: ServiceAccess
  readonly targets: EffectTargets
  isDeleted(topicId: Uuid): Promise<boolean | null>
  isLossAccepted?(partition: number, startOffset: number): boolean
  readonly sourceTopics: SourceTopics
  readonly agendas: Agendas
  readonly lookups: RecordLookups
  readonly tokensOf: TokensOf
  /** For requests to the outside. */
  readonly sender: HttpSender
  readonly keyring: Keyring
  readonly environment: Environment
  readonly logger: Logger
  readonly batchBytesMax: number
  readonly sizes?: SystemSizes
  readonly memory: MemoryConfig
}

/** A system of whatever kind, for whoever hosts it. */
export interface System {
  readonly name: string
  readonly partitionCount: number
  readonly sources: SystemSources | null
  /** Whether workers read topics by themselves. */
  readonly hasWorkers: boolean
  readonly historyTopic: string | null
  readonly callsTopic: string | null
  readonly routes: readonly HttpRoute[]
  readonly methods: readonly GrpcMethod[]
  readonly commands: readonly RespCommand[]
  /** null: it knows no locks. */
  readonly tokensOf: TokensOf | null
  open(surroundings: SystemSurroundings): OpenSystem
  /** The same system with a port of its own, for another broker in this process. */
  another(): System
}

/** An open system, as the broker that hosts it drives it. */
export type OpenSystem = Pick<
  SystemHost<never, never, never>,
  | 'lead'
  | 'resign'
  | 'answer'
  | 'close'
  | 'refusals'
  | 'truncatedLogs'
  | 'overloads'
  | 'metrics'
  | 'samples'
  | 'budget'
  | 'memoryUsage'
  | 'blockedTargetCount'
  | 'statuses'
  | 'partitionCount'
  | 'partitionOf'
  | 'positionOf'
  | 'take'
  | 'storeLimit'
  | 'storedLimits'
  | 'limitsByMachine'
  | 'isDrained'
  | 'topicDeleted'
  | 'neededFrom'
  | 'neededByAny'
>

const NO_FACES: SystemFaces = { routes: [], methods: [], commands: [] }

/** Defines a system by what its author says about it. `port` is the way to ask it. */
export function defineSystem<
  Command,
  Event,
  Reply,
  Query = never,
  Machine extends SystemMachine<Command, Event, Reply, Query> = SystemMachine<Command, Event, Reply, Query>,
>(
  definition: SystemDefinition<Command, Event, Reply, Query, Machine>,
): Omit<System, 'another'> & {
  readonly port: SystemPort<Command, Reply, Query>
  another(): System & { readonly port: SystemPort<Command, Reply, Query> }
} {
  const { name, partitionCount, codec, begin, metrics = [], sources = null, historyTopic = null } = definition
  const { callsTopic = null } = definition
  const beginWorker = 'beginWorker' in definition ? definition.beginWorker : undefined
  const port = new SystemPort<Command, Reply, Query>()
  const { routes, methods, commands } = definition.faces?.(port) ?? NO_FACES
  return {
    name,
    partitionCount,
    sources,
    hasWorkers: beginWorker !== undefined && sources === null,
    historyTopic,
    callsTopic,
    routes: [...routes, ...(definition.routes?.(port) ?? [])].map((route) => ({
      isDecidedOnce: true,
      ...route,
    })),
    methods,
    commands,
    tokensOf: definition.tokensOf === undefined ? null : (lock) => definition.tokensOf!(port, lock),
    port,
    open(surroundings) {
      const host = new SystemHost<Command, Event, Reply, Query>({
        ...surroundings,
        name,
        codec,
        begin,
        metrics,
        budget: new MemoryBudget(name, partitionCount, surroundings.memory, definition.memorySplit),
        withdrawalOf: definition.withdrawalOf,
        // Every machine here was begun by this definition.
        beginWorker: beginWorker && ((machine, around) => beginWorker(machine as Machine, around, port)),
      })
      port.attach(host, surroundings)
      return host
    },
    another: () => defineSystem(definition),
  }
}
