import { assert } from '../../base/assert.ts'
import type { GrpcMethod } from '../../endpoint/grpc-method.ts'
import type { HttpRoute } from '../../endpoint/http-route.ts'
import type { RespCommand, RespInfoSource } from '../../endpoint/resp-command.ts'
import type { LockTokenLookup, LockTokenRange } from '../../model/broker/fencing-token.ts'
import type { LinkedService } from '../../model/broker/link.ts'
import type { Redelivery, RedeliveryResult } from '../../model/broker/redrive.ts'
import type { Authenticator } from '../../model/security/access-control.ts'
import type { Owner } from '../../model/security/owner.ts'
import type { Permission } from '../../model/security/permissions.ts'
import type { ServiceManifest } from '../../model/service-manifest.ts'
import type { SourceConfig } from '../../model/service-topic-option.ts'
import type { Route } from '../partition-of-key.ts'
import { isRejected, type Rejected } from '../pending-requests.ts'
import type { CompactForm } from './compact-form.ts'
import { ServiceHost, type ServiceHostOptions } from './host/service-host.ts'
import type { DigestFactory } from './input/source-digest.ts'
import type { LinkCapability, LinkHandler } from './linked-resource.ts'
import { MemoryBudget, type MemoryConfig, type MemorySplit, type ReplicaCounts } from './memory-budget.ts'
import type { Batching } from './request-queue.ts'
import type { LegacySessionCodec } from './requests/legacy-sessions.ts'
import type { RowKind } from './requests/relayed-rows.ts'
import type { MachineFactory, PartitionId, ServiceMachine } from './service-machine.ts'
import { type CommandOrigin, type PeerPort, ServicePort } from './service-port.ts'
import type { ServiceWorker, WorkerContext } from './service-worker.ts'
import type { ServiceMetric } from './status/service-metric.ts'

/** Describes which topics a built-in service consumes, and how their records reach its state machines. */
export interface ServiceSources {
  /**
   * Returns true if the service consumes the topic, from its earliest record. Called when a topic appears and
   * when its config changes. Must be deterministic.
   */
  reads(topic: string, config: SourceConfig): boolean
  /**
   * Returns the user on whose behalf a topic is consumed, and the permissions that this user needs besides
   * `read` on the topic. The topic is paused while a permission is missing. Also called for a former source
   * that still has records to process. Omit it if the service reads only its `callsTopics`.
   */
  definitionOf?(
    topic: string,
    config: SourceConfig,
  ): { readonly owner: Owner | undefined; readonly permissions: readonly Permission[] }
  readonly createDigest: DigestFactory
  /**
   * Set if the service also consumes the records that a link has copied. It still skips them if a link lists the topic's
   * name in this field, and so gets their effects from the same source.
   */
  readonly readsMirroredUnlessSharedAs?: LinkedService
  /**
   * Returns the route to the state machine that re-reads this partition's records through `recordFor`.
   * Retention preserves the records that this machine needs.
   */
  ownerOf?(source: PartitionId, topic: string): Route
  /**
   * Set if the service only indexes input records, to re-read them later with `recordFor`. Indexing then
   * continues while a topic is paused, and the re-reads wait instead. Without this, a record that is due
   * could overtake its own cancellation when the topic resumes.
   */
  readonly isIndexOnly?: true
  /**
   * Records above this size are looked up without their key, value and headers. See
   * `SourceRecord.isTooLarge`.
   */
  readonly recordBytesMax?: number
  /**
   * An internal topic to which the state machines may copy records that they need for a long time. It has as
   * many partitions as the service's topic.
   */
  readonly copiesTopic?: string
}

/**
 * A service's manifest with everything that the broker needs to host the service before its code is loaded:
 * to protect its sources from retention, and to list its metrics (ADR 55).
 */
export interface HostingManifest extends ServiceManifest {
  /** Overrides of how the service's memory is divided. */
  readonly memorySplit?: Partial<MemorySplit>
  /** Required if the service's endpoints queue requests, with `ServicePort.share` or `queueOf`. */
  readonly batching?: Batching
  /** The metrics that the state machines report through `samples`. */
  readonly metrics?: readonly ServiceMetric[]
  readonly sources?: Omit<ServiceSources, 'createDigest'>
  /**
   * Required if the service has workers but no `sources`. If true, they may read any topic and delay its retention.
   */
  readonly workersReadTopics?: boolean
  /**
   * Set if records of user topics pass through the output buffer, with an origin for `originOf`. Erasure
   * follows them.
   */
  readonly copiesRecords?: true
  /** A command that removes hidden copies of deleted data from a partition's state, so that no checkpoint keeps them. */
  readonly commandBeforeErasure?: { readonly kind: string }
  /** A command that persists what a partition has only in memory, before a graceful shutdown gives up its leadership. */
  readonly commandBeforeShutdown?: object
  /** Set if the service implements `lockTokensOf`. */
  readonly issuesFencingTokens?: true
  /** Set if links can share the service's resources. `endpoints` must then return `links`. */
  readonly linked?: LinkCapability
}

/** The argument of `defineService`. `createMachine` creates an empty state machine for one partition. */
type ServiceDefinition<Command, Event, Reply, Query, Machine> = HostingManifest &
  ServiceCode<Command, Event, Reply, Query, Machine> &
  ([Query] extends [never] ? unknown : MachineWith<'query'>) &
  ({ readonly sources?: never } | MachineWith<'input'>) &
  ({ readonly metrics?: never } | MachineWith<'status'>)

/** Requires a service's state machines to have an optional member of `ServiceMachine`. */
interface MachineWith<Member extends keyof ServiceMachine<never, never, never>> {
  readonly createMachine: MachineFactory<Record<Member, object>>
}

/** The part of a service's definition that the broker loads on first use. */
interface ServiceCode<Command, Event, Reply, Query, Machine = ServiceMachine<Command, Event, Reply, Query>> {
  readonly codec: LegacySessionCodec<Event>
  readonly compactForm?: CompactForm<Command, Reply>
  readonly sources?: ServiceSources
  readonly createMachine: MachineFactory<Machine>
  /**
   * Starts a partition's background worker on the leader, once the state machine is loaded. The worker may
   * read the state, but changes it only through commands. It reaches other partitions through `port`.
   */
  startWorker?(
    machine: Machine,
    context: WorkerContext<Command, Reply>,
    port: ServicePort<Command, Reply, Query>,
  ): ServiceWorker
  /** Returns the service's HTTP routes, which reach the state machines through `port`. */
  routes?(port: RoutePort<Command, Reply, Query>): readonly HttpRoute[]
  /**
   * Returns the command that cancels what `command` waits for or has acquired, or null if there is nothing to
   * cancel. It runs if the broker that forwarded `command` disconnects before the reply.
   */
  cancellationOf?(command: Command): Command | null
  /** Returns whether a broker sends `command` for itself. Such a command never marks a response as forwarded. */
  isBackground?(command: Command): boolean
  /**
   * Resolves to the range of a lock's valid fencing tokens, or to null if that is currently unknown. Only the
   * lock service implements this method.
   */
  lockTokensOf?(port: ServicePort<Command, Reply, Query>, lock: string): Promise<LockTokenRange | null>
  /** Delivers dead letters again to the resource that failed, such as a webhook, and to no other reader. */
  redeliver?(port: RoutePort<Command, Reply, Query>, redelivery: Redelivery): Promise<RedeliveryResult>
  /** Returns the HTTP routes, gRPC methods and Redis commands together, so that they can share state. */
  endpoints?(port: ServicePort<Command, Reply, Query>): Partial<LoadedService>
}

/**
 * A service's HTTP routes, gRPC methods (served if `rls.listener` is set) and Redis commands (served if
 * `resp.listener` is set).
 */
interface ServiceEndpoints {
  readonly routes: readonly HttpRoute[]
  readonly methods: readonly GrpcMethod[]
  readonly commands: readonly RespCommand[]
  readonly infoSources: readonly RespInfoSource[]
  readonly portals: readonly PortalApi[]
  /** The kinds of outbox rows that the service applies. Its state machines then need `rows`. */
  readonly rowKinds: readonly RowKind[]
}

/** A loaded service's endpoints, and its work for links. */
type LoadedService = ServiceEndpoints & { readonly links: LinkHandler | null }

/**
 * HTTP routes for an application's customers. They are served only on `webhook.portal.listener`, to clients that
 * `authenticator` admits. These clients are not users of the cluster, so ACLs do not apply to them.
 */
export interface PortalApi {
  readonly routes: readonly HttpRoute[]
  readonly authenticator: Authenticator
}

/**
 * The view of `ServicePort` for HTTP routes. `submit` requires the originating request, so that its
 * Idempotency-Key and fencing token are always enforced.
 */
export interface RoutePort<Command, Reply, Query = never>
  extends Omit<
    ServicePort<Command, Reply, Query>,
    'attach' | 'submit' | 'relay' | 'queueOf' | 'forwardedCount' | 'aclVersion' | 'isLeaderFor' | 'cacheBytes'
  > {
  /**
   * Submits a command to the state machine that owns `key` (see `ServicePort.submit`). A request may submit
   * only one command per key. Pass null if no request caused the command.
   */
  submit(key: Route, command: Command, request: CommandOrigin | null): Promise<Reply | Rejected>
}

/** The dependencies that a broker provides when it starts a built-in service. */
interface ServiceDependencies
  extends Omit<
    ServiceHostOptions<never, never, never, never>,
    'name' | 'codec' | 'compactForm' | 'createMachine'
  > {
  readonly memory: MemoryConfig
  /** See `MemoryBudget`. Default: one broker holds every partition. */
  readonly replicaCounts?: () => ReplicaCounts
}

/**
 * A built-in service, such as locks or webhooks, as the broker sees it: without the service's command and
 * event types.
 */
export interface BuiltInService extends Omit<HostingManifest, 'sources'> {
  readonly sources: ServiceSources | null
  readonly port: PeerPort
  /** True if `load` must resolve before a state machine, a source reader or `lockTokensOf` runs. */
  readonly isLazy: boolean
  /** Loads the service's code if necessary, and resolves to its endpoints. */
  load(): Promise<LoadedService>
  /** Looks up a lock's valid fencing tokens. Requires `issuesFencingTokens`. */
  readonly lockTokensOf: LockTokenLookup
  /** Loads the service's code, which must have `redeliver`, and calls that. */
  redeliver(redelivery: Redelivery): Promise<RedeliveryResult>
  open(dependencies: ServiceDependencies): RunningService
  /** Returns a copy of the service with its own port, for another broker in the same process. */
  clone(): this
}

/** A built-in service with its command and event types. Use `port` to submit commands and queries. */
export interface TypedService<Command, Event, Reply, Query> extends BuiltInService {
  readonly port: ServicePort<Command, Reply, Query>
  /** Returns the service's code, which must be loaded. */
  code(): ServiceCode<Command, Event, Reply, Query>
}

/** The operations through which a broker controls and monitors a built-in service that it has started. */
export type RunningService = ServiceHost<unknown, unknown, unknown, unknown>

/** Creates a built-in service from its manifest and its code. */
export function defineService<
  Command,
  Event,
  Reply,
  Query = never,
  Machine extends ServiceMachine<Command, Event, Reply, Query> = ServiceMachine<Command, Event, Reply, Query>,
>(
  definition: ServiceDefinition<Command, Event, Reply, Query, Machine>,
): TypedService<Command, Event, Reply, Query> {
  const { startWorker, sources, workersReadTopics } = definition
  assert(
    !startWorker || sources !== undefined || workersReadTopics !== undefined,
    'the manifest must set workersReadTopics',
  )
  return createService<Command, Event, Reply, Query>(definition, definition)
}

/** Fields that `defineService` accepts, but that the broker reads before it loads a lazy service's code. */
const HOSTING_FIELDS = [
  'memorySplit',
  'batching',
  'metrics',
  'sources',
  'workersReadTopics',
  'issuesFencingTokens',
  'linked',
] as const

/** Creates a built-in service that calls `load` on first use, to import the result of `defineService`. */
export function lazyService(manifest: HostingManifest, load: () => Promise<BuiltInService>): BuiltInService {
  return createService(manifest, async () => {
    const service = (await load()) as TypedService<never, never, never, never>
    for (const field of HOSTING_FIELDS)
      assert(
        !service[field] || field in manifest,
        `service ${manifest.name} sets ${field} only in defineService, which has no effect: move it to the manifest`,
      )
    return service.code()
  })
}

/** Runs a service's `commandBeforeErasure`, if it has one, in every partition. Resolves to false if one is unavailable. */
export async function prepareErasure(service: BuiltInService): Promise<boolean> {
  const command = service.commandBeforeErasure
  if (command === undefined) return true
  await service.load()
  const { port } = service as TypedService<unknown, unknown, unknown, unknown>
  return !(await Promise.all(port.allPartitions.map((at) => port.submit(at, command)))).some(isRejected)
}

const NO_ENDPOINTS = { methods: [], commands: [], infoSources: [], portals: [], rowKinds: [], links: null }

function createService<Command, Event, Reply, Query>(
  manifest: HostingManifest,
  codeOrLoader:
    | ServiceCode<Command, Event, Reply, Query>
    | (() => Promise<ServiceCode<Command, Event, Reply, Query>>),
): TypedService<Command, Event, Reply, Query> {
  const { name, partitionCount, metrics = [], sources = null } = manifest
  const port = new ServicePort<Command, Reply, Query>()
  const isLazy = typeof codeOrLoader === 'function'
  let loaded = isLazy ? null : codeOrLoader
  let loading: Promise<LoadedService> | null = null
  const code = () => {
    assert(loaded !== null, 'a service must be loaded before its code runs')
    return loaded
  }
  const load = async (): Promise<LoadedService> => {
    if (isLazy) loaded = await codeOrLoader()
    const { routes = [], ...endpoints } = code().endpoints?.(port) ?? {}
    const forwardedCount = () => port.forwardedCount
    const allRoutes = [...routes, ...(code().routes?.(port) ?? [])]
    return {
      ...NO_ENDPOINTS,
      ...endpoints,
      routes: allRoutes.map((route) => ({ isIdempotent: true, forwardedCount, ...route })),
    }
  }
  const createDigest: DigestFactory = (...args) => code().sources!.createDigest(...args)
  return {
    ...manifest,
    sources: sources && { ...sources, createDigest },
    port,
    code,
    isLazy,
    load: () => (loading ??= load()),
    lockTokensOf: (lock) => code().lockTokensOf!(port, lock),
    async redeliver(redelivery) {
      await this.load()
      return code().redeliver!(port, redelivery)
    },
    open(dependencies) {
      const { replicaCounts = () => ({ perBroker: partitionCount, perHost: partitionCount }) } = dependencies
      const host = new ServiceHost<Command, Event, Reply, Query>(
        {
          plannedPartitionCount: () => partitionCount,
          ...dependencies,
          name,
          metrics,
          batching: manifest.batching,
          userPercent: dependencies.memory.userPercent,
          budget: new MemoryBudget(name, replicaCounts, dependencies.memory, manifest.memorySplit),
          codec: {
            encode: (event) => code().codec.encode(event),
            decode: (...args) => code().codec.decode(...args),
            encodeSession: (session) => code().codec.encodeSession!(session),
            decodeSession: (...args) => code().codec.decodeSession?.(...args) ?? null,
          },
          createMachine: (...args) => code().createMachine(...args),
          cancellationOf: (command) => code().cancellationOf?.(command) ?? null,
          // A broker can send a command while the code is loading. The other callbacks need a led partition.
          isBackground: (command) => loaded?.isBackground?.(command) ?? false,
          compactForm: () => loaded?.compactForm,
          startWorker: (machine, context) => code().startWorker?.(machine, context, port),
        },
        port,
      )
      return host as RunningService
    },
    clone: () => createService(manifest, codeOrLoader),
  }
}

/**
 * Loads the services and returns all their endpoints. Loads one at a time, so that other work runs in
 * between.
 */
export async function loadEndpoints<Kind extends keyof ServiceEndpoints>(
  services: readonly BuiltInService[],
  kind: Kind,
): Promise<ServiceEndpoints[Kind][number][]> {
  const endpoints: ServiceEndpoints[Kind][number][] = []
  for (const service of services) endpoints.push(...(await service.load())[kind])
  return endpoints
}
