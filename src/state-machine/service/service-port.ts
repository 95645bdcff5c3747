import type { Environment } from '../../base/environment.ts'
import type { HttpSender } from '../../base/http-sender.ts'
import type { Mutable } from '../../base/mutable.ts'
import { sleep } from '../../base/timing.ts'
import { defineProblems, failWith, ProblemError } from '../../endpoint/http-problem.ts'
import type { HttpRequest } from '../../endpoint/http-route.ts'
import type { Fence, LockTokenLookup } from '../../model/broker/fencing-token.ts'
import type { Isolation } from '../../model/broker/isolation.ts'
import { VALUE_BYTES_DEFAULT } from '../../model/broker/large-values.ts'
import type { RedriveProgress } from '../../model/broker/redrive.ts'
import { Keyring } from '../../model/security/keyring.ts'
import type { Owner } from '../../model/security/owner.ts'
import type { Permission } from '../../model/security/permissions.ts'
import type { InternalTopic } from '../internal-topic.ts'
import { partitionOfKey, type Route } from '../partition-of-key.ts'
import { isRejected, type Rejected } from '../pending-requests.ts'
import type { AdapterCommand, AdapterQuery, ClientCommand } from './adapter/adapter-command.ts'
import type { ServiceInstanceOptions, ServicePartitions } from './host/service-instance.ts'
import { authorizedTopics } from './input/authorized-topics.ts'
import type { SourceTopics } from './input/source-topics.ts'
import { NO_LINKS, type ServiceLinks } from './linked-resource.ts'
import type { MemoryBudget } from './memory-budget.ts'
import { type Batching, RequestQueue, type SharedCommand } from './request-queue.ts'
import {
  fenceProblem,
  isFenceRejection,
  type ResolvedFence,
  tokenNeverIssuedProblem,
} from './requests/fencing-token-store.ts'
import { idempotencyProblem, isIdempotencyRejection } from './requests/idempotency-store.ts'
import type { RelayCommand, RelayPort } from './requests/relayed-rows.ts'
import type { DefinitionRequest } from './service-access.ts'
import type { EffectRecord } from './service-machine.ts'

/** The client request behind a command: an `HttpRequest`, or `{ principal }` for a Redis or gRPC client. */
export type CommandOrigin = Pick<HttpRequest, 'principal' | 'idempotency' | 'fence'>

/** The view of `ServicePort` for other services. They change its state only through the output buffer. */
export type PeerPort<Reply = unknown, Query = never> = Pick<
  ServicePort<never, Reply, Query>,
  'query' | 'isUnused' | 'partitionOf'
>

/** The broker components behind a `ServicePort`. Its members of the same names describe them. */
export interface PortDependencies<Command, Reply>
  extends Pick<
    ServiceInstanceOptions<Command, never, Reply, never>,
    | 'compactForm'
    | 'environment'
    | 'access'
    | 'sourceTopics'
    | 'sender'
    | 'keyring'
    | 'featureLevel'
    | 'validateRecord'
  > {
  readonly topic: InternalTopic
  /** Returns the number of partitions with which `topic` will be created, if it does not exist yet. */
  readonly plannedPartitionCount?: () => number
  /** Returns whether `forwardedCount` ignores a command. */
  readonly isBackground?: (command: Command) => boolean
  /** Looks up a lock's valid fencing tokens. Omitted if there is no lock service. */
  readonly lockTokensOf?: LockTokenLookup
  /** The service's memory budget. Default: unlimited. */
  readonly budget?: MemoryBudget
  readonly batching?: Batching | undefined
  readonly isolation?: Isolation
  readonly valueBytesMax?: () => number
  readonly portalUrl?: (() => string | null) | undefined
  readonly peerOf?: ((service: string) => PeerPort | undefined) | undefined
  readonly links?: ServiceLinks
  readonly redriveProgress?: RedriveProgress | undefined
}

type ClientQuery<Query> = Extract<AdapterQuery<Query>, { kind: 'query' }>
type ClientRequest<Command, Query> = ClientCommand<Command> | ClientQuery<Query> | RelayCommand

/**
 * How long a request waits for a new topic and its first leader. This exceeds topic creation time on a busy
 * broker, and the second or two before new replicas hold an election.
 */
const FIRST_LEADER_TIMEOUT_MS = 5_000
const LEADER_POLL_MS = 20
const NO_KEYS = new Keyring()

const problem = defineProblems({ 'not-ready': { status: 503, title: 'Service unavailable' } })

/**
 * The entry point through which HTTP, gRPC and Redis endpoints reach a service's state machines. It passes a request
 * to the `CommandProcessor` of its partition, or forwards it to the broker that has that processor. Before the
 * service starts and after it stops, requests are rejected as 'loading' or 'not-leader'.
 */
export class ServicePort<Command, Reply, Query = never> {
  /** The broker's clock, timers and randomness, for endpoints that have their own state. Null before the service starts. */
  environment: Environment | null = null
  /** The topics that the service consumes, or null before the service starts. */
  sourceTopics: SourceTopics | null = null
  /** The client for outbound HTTP requests, or null before the service starts. */
  sender: HttpSender | null = null
  /** Encrypts secrets before they are submitted. It has no keys until the service is hosted. */
  keyring = NO_KEYS
  /** The links to other clusters, and this cluster's identity. */
  links: ServiceLinks = NO_LINKS
  /** Undefined before the service starts. */
  redriveProgress?: RedriveProgress | undefined
  /** The number of commands and queries so far whose partition this broker did not lead. */
  forwardedCount = 0
  #partitions: ServicePartitions<Command, unknown, Reply, Query> | null = null
  #dependencies: Partial<PortDependencies<Command, Reply>> = {}
  readonly #queues: RequestQueue[] = []

  /** Connects the port to the broker, and to the state machines that handle its requests from now on. */
  attach(
    dependencies: Partial<PortDependencies<Command, Reply>>,
    partitions: ServicePartitions<Command, unknown, Reply, Query> | null,
  ): void {
    const { sourceTopics, access } = dependencies
    this.#dependencies = dependencies
    this.#partitions = partitions
    this.environment = dependencies.environment ?? null
    this.sender = dependencies.sender ?? null
    this.keyring = dependencies.keyring ?? NO_KEYS
    this.sourceTopics = sourceTopics && access ? authorizedTopics(sourceTopics, access) : null
    this.links = dependencies.links ?? NO_LINKS
    this.redriveProgress = dependencies.redriveProgress
  }

  /**
   * Submits a command to the state machine that owns `key`, and resolves when the result is committed. The first
   * command creates the service's topic.
   *
   * If `request` has an Idempotency-Key, the command runs once and retries with the same `key` get the same reply.
   * If `request` has a fencing token, the command runs only if no later holder of the lock is known.
   * @throws ProblemError if the Idempotency-Key or the fencing token is rejected
   */
  submit(key: Route, command: Command, request: CommandOrigin | null = null): Promise<Reply | Rejected> {
    if (request === null) return this.#send(key, { kind: 'command', command })
    const { principal, idempotency, fence } = request
    // Absent fields are not forwarded, but undefined ones would be.
    const sent: Mutable<ClientCommand<Command>> = { kind: 'command', command, principal: principal.name }
    if (idempotency !== undefined) sent.idempotency = { ...idempotency, key: `${idempotency.key}\n${key}` }
    if (fence === undefined && idempotency === undefined) return this.#send(key, sent)
    const reply = fence === undefined ? this.#send(key, sent) : this.#sendAfterWait(key, sent, fence)
    return reply.then((result) => {
      if (isIdempotencyRejection(result)) throw new ProblemError(idempotencyProblem(result))
      if (fence !== undefined && isFenceRejection(result)) throw new ProblemError(fenceProblem(result))
      return result
    })
  }

  /**
   * Runs a linearizable read on the state machine that owns `key`. Pass `request` for an expensive query, so
   * that forwarding it delays only that user.
   */
  query(key: Route, query: Query, request: CommandOrigin | null = null): Promise<Reply | Rejected> {
    return this.#send(key, { kind: 'query', query, ...(request && { principal: request.principal.name }) })
  }

  /** Returns the queue in which requests wait to share commands. The service must have started, and have `batching`. */
  queueOf(partition: number): RequestQueue {
    this.#queues[partition] ??= new RequestQueue(this.environment!, this.#dependencies.batching!)
    return this.#queues[partition]
  }

  /** Adds a request to a partition's queue (see `RequestQueue.share`), or sends it alone before the service starts. */
  share<Request, Result>(
    partition: number,
    command: SharedCommand<Request, Result>,
    request: Request,
    size = 1,
  ): Promise<Result> {
    if (this.environment === null) return command.send([request]).then(([result]) => result!)
    return this.queueOf(partition).share(command, request, size)
  }

  /** Applies rows of an application's outbox table in a partition, or closes their batch. */
  relay(partition: number, command: RelayCommand): ReturnType<RelayPort['relay']> {
    return this.#send(partition, command) as ReturnType<RelayPort['relay']>
  }

  #send(key: Route, request: ClientRequest<Command, Query>, hasWaited = false): Promise<Reply | Rejected> {
    const partitions = this.#partitions
    if (partitions === null) return Promise.resolve({ rejected: 'loading' })
    const partition = partitions.partitionOf(key)
    const processor = partitions.processorOf(partition)
    if (!processor?.isLoaded && !hasWaited && this.#mustWait(partition, request))
      return this.#sendAfterWait(key, request)
    if (processor === null) return this.#forward(key, partition, request)
    const reply = request.kind === 'query' ? processor.query(request) : processor.submit(request)
    return reply as Promise<Reply | Rejected>
  }

  #forward(
    key: Route,
    partition: number | null,
    request: ClientRequest<Command, Query>,
  ): Promise<Reply | Rejected> {
    const { kind, principal } = request
    const isCounted =
      kind === 'command' ? !this.#dependencies.isBackground?.(request.command) : kind === 'query'
    if (isCounted && partition !== null) this.forwardedCount++
    const client = principal === undefined ? `key ${key}` : `user ${principal}`
    const send = (message: { query: ClientQuery<Query> } | { command: AdapterCommand<Command> }) =>
      this.#partitions!.forward(partition, message, client) as Promise<Reply | Rejected>
    if (kind === 'query') return send({ query: request })
    const form = this.#dependencies.compactForm?.()
    if (form === undefined || kind !== 'command') return send({ command: request })
    const command = form.packCommand(request.command, this.featureLevel) as Command
    return send({ command: { ...request, command } }).then(form.unpackReply)
  }

  /** Returns true if the request must create the topic, or if its partition is still waiting for its leader. */
  #mustWait(partition: number | null, { kind }: ClientRequest<Command, Query>): boolean {
    return partition === null
      ? kind !== 'query'
      : this.#dependencies.topic!.isLeaderPending?.(partition) === true
  }

  /**
   * Creates the topic, and waits until the partition's state machine is serving. An isolated broker does not wait:
   * its metadata still names it as the leader of partitions that other brokers have taken over.
   * A command's `fence` is resolved last, because its lock may get a new holder during the wait.
   */
  async #sendAfterWait(
    key: Route,
    request: ClientRequest<Command, Query>,
    fence?: Fence,
  ): Promise<Reply | Rejected> {
    const partitions = this.#partitions
    if (partitions === null) return { rejected: 'loading' }
    const environment = this.environment!
    if (partitions.partitionCount === 0 && !(await partitions.ensureTopic(FIRST_LEADER_TIMEOUT_MS)))
      return { rejected: 'loading' }
    const deadlineMs = environment.monotonicMs() + FIRST_LEADER_TIMEOUT_MS
    if (this.#mustWait(partitions.partitionOf(key), request))
      while (isRejected(await partitions.query(key, { kind: 'ping' }))) {
        if (partitions.isClosed || this.isIsolated || environment.monotonicMs() >= deadlineMs) break
        await sleep(environment, LEADER_POLL_MS)
      }
    const resolved = fence && { fence: await this.#resolveFence(fence) }
    return this.#send(key, { ...request, ...resolved }, true)
  }

  /**
   * Looks up the smallest valid token of a request's lock. Throws for a token that was never issued, because
   * the state machine would store it and then reject all valid tokens.
   */
  async #resolveFence(fence: Fence): Promise<ResolvedFence> {
    const tokens = (await this.#dependencies.lockTokensOf?.(fence.lock)) ?? null
    if (tokens !== null && fence.token > tokens.newest) throw new ProblemError(tokenNeverIssuedProblem(fence))
    return { ...fence, floor: tokens?.oldest ?? null }
  }

  /**
   * Checks that the client has every permission that a definition needs, and returns the owner to store with
   * it.
   * @throws ProblemError with status 403 if a permission is missing, or 503 if the service is not hosted yet
   */
  authorize(request: DefinitionRequest, permissions: readonly Permission[]): Owner | undefined {
    const { access } = this.#dependencies
    if (access === undefined) failWith(problem('not-ready', 'the broker is starting: try again'))
    return access.authorize(request, permissions)
  }

  /** See `ServiceAccess.version`. Undefined while the service is not hosted yet. */
  get aclVersion(): number | undefined {
    return this.#dependencies.access?.version
  }

  /** See `ClientAccess.credentialIdOf`. */
  credentialIdOf({ principal }: DefinitionRequest): string | undefined {
    return this.#dependencies.access?.clientAccess.credentialIdOf(principal)
  }

  /** See `ClientAccess.hasDenyRule`. Returns true while the service is not hosted yet. */
  hasDenyRule(client: Owner | undefined, permission: Permission): boolean {
    return this.#dependencies.access?.clientAccess.hasDenyRule(client, permission) ?? true
  }

  /**
   * Resolves to true if the service's topic is confirmed not to exist. The first command creates the topic,
   * so no broker has run a command yet.
   */
  async isUnused(): Promise<boolean> {
    const { topic } = this.#dependencies
    return (
      topic?.partitionCount() === null &&
      (await topic.catchUp?.()) !== false &&
      topic.partitionCount() === null
    )
  }

  /** The number of the service's partitions. It is the same on every broker, and never changes. */
  get partitionCount(): number {
    return this.#dependencies.topic?.partitionCount() ?? this.#dependencies.plannedPartitionCount?.() ?? 1
  }

  /** Whether this broker is cut off from its cluster. Another broker can then probably serve a rejected request. */
  get isIsolated(): boolean {
    return this.#dependencies.isolation?.isIsolated ?? false
  }

  /** The numbers of all partitions, for a request that each of them must serve. */
  get allPartitions(): readonly number[] {
    return Array.from({ length: this.partitionCount }, (_, partition) => partition)
  }

  /** Returns the partition that owns a routing key. */
  partitionOf(key: string): number {
    return partitionOfKey(key, this.partitionCount)
  }

  /** Returns true if this broker leads the partition that owns `key`. */
  isLeaderFor(key: Route): boolean {
    return this.#partitions?.isLeaderFor(key) ?? false
  }

  /** The memory that the service may use for a cache on this broker. Unlimited before the service starts. */
  get cacheBytes(): number {
    return this.#dependencies.budget?.cacheBytes ?? Number.POSITIVE_INFINITY
  }

  /**
   * Returns the error that a producer would get for breaking a service's record format in `topic`. Returns null if
   * the record is valid or the topic is unknown. The output buffer does not check this, because it cannot
   * report errors.
   */
  validateRecord(topic: string, record: EffectRecord): string | null {
    return this.#dependencies.validateRecord?.(topic, record) ?? null
  }

  /** The cluster's feature level, as this broker knows it. Unlike a state machine's check, it also protects an older leader. */
  get featureLevel(): number {
    return this.#dependencies.featureLevel?.() ?? 1
  }

  /** The current `service.value.bytes.max`. Brokers below feature level 2 support only their own, smaller limits. */
  get valueBytesMax(): number {
    return this.#dependencies.valueBytesMax?.() ?? VALUE_BYTES_DEFAULT
  }

  /** The URL at which customers reach the webhook portal, without a final slash, or null if none is configured. */
  get portalUrl(): string | null {
    return this.#dependencies.portalUrl?.() ?? null
  }

  /** Returns the port for queries to another service, or undefined if the broker does not host that service. */
  peerOf<PeerReply, PeerQuery>(service: string): PeerPort<PeerReply, PeerQuery> | undefined {
    return this.#dependencies.peerOf?.(service) as PeerPort<PeerReply, PeerQuery> | undefined
  }
}
