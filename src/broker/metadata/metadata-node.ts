import { chunksOf } from '../../base/collections.ts'
import type { Environment } from '../../base/environment.ts'
import type { Logger } from '../../base/logger.ts'
import { sleep, withTimeout } from '../../base/timing.ts'
import { type Uuid, uuidFromRandom, uuidToString } from '../../base/uuid.ts'
import { countHosts } from '../../model/broker/host.ts'
import { ERROR_CODES } from '../../protocol/error-codes.ts'
import type { ReplicaId } from '../../raft/model/replica-id.ts'
import { IDS_PER_TERM, timelineOf } from '../../raft/model/unsafe-recovery-term-gap.ts'
import type { MachineLog } from '../../state-machine/machine-log.ts'
import { MachineSupervisor } from '../../state-machine/machine-supervisor.ts'
import type { Rejection } from '../../state-machine/state-machine.ts'
import type { BrokerOptions } from '../options/broker-options.ts'
import { servicePartitionCounts } from '../options/service-options.ts'
import { type TopicConfig, topicConfigOf } from '../options/topic-config.ts'
import { unfencedBrokers } from './broker-image.ts'
import { SUPPORTED_FEATURE_RANGES } from './features.ts'
import { diffImages } from './image-diff.ts'
import { effectiveOverrides } from './internal-topic-configs.ts'
import { internalTopicSpec } from './internal-topics.ts'
import { metadataEventCodec } from './metadata-codec.ts'
import {
  type CommandOf,
  type DiscoveredTopic,
  type MetadataCommand,
  type MetadataOutcome,
  NO_OP_COMMAND,
  type OutcomeOf,
  type TopicCreation,
} from './metadata-command.ts'
import type { MetadataEvent } from './metadata-event.ts'
import { type MetadataChange, type MetadataImage, MetadataState, type TopicImage } from './metadata-image.ts'
import { MetadataMachine } from './metadata-machine.ts'
import { ReleaseTooOldError } from './metadata-record-error.ts'
import { isVoterBeingReplaced } from './metadata-voters.ts'
import { NotAMemberError } from './not-a-member-error.ts'
import { ReadBarrier } from './read-barrier.ts'
import { TopicDeletions } from './topic-deletions.ts'

/** The controller did not accept the command, or its outcome is unknown. */
interface CommandRejected {
  readonly rejected: Rejection
}

/** The maximum number of topics created by one command, whose events must fit in one log batch. */
const TOPICS_PER_COMMAND_MAX = 500
export const METADATA_BATCH_BYTES_MAX = 1024 * 1024

/**
 * How long to wait for the local image to apply a forwarded command. This takes milliseconds unless the
 * broker has stopped replicating the metadata log.
 */
const APPLY_WAIT_MS_MAX = 10_000
const REGISTER_RETRY_MS = 500
/** A single broker's commit can time out in a stall. Without an earlier registration, its start would then fail. */
const FIRST_REGISTER_ATTEMPTS = 5
const LOAD_WAIT_MS_MAX = 10_000
const LOADING_RETRY_MS = 20

/** The controller's response to a metadata command. */
export interface ControllerResult {
  readonly outcome: MetadataOutcome
  /** A metadata log offset past the command's events. An image that has reached it reflects the command. */
  readonly endOffset: number
}

/** The metadata log on the controller. */
interface MetadataLeaderLog extends MachineLog {
  readonly startOffset: number
}

/** Gives a broker access to the controller when another broker holds that role. */
export interface ControllerClient {
  /**
   * Forwards a command, retrying until a controller accepts it or the timeout passes. Resolves to null if
   * this broker has become the controller.
   */
  submit(command: MetadataCommand): Promise<ControllerResult | CommandRejected | null>
  /** The voters of the metadata quorum. */
  readonly voters: readonly ReplicaId[]
  /** Whether this broker is connected to the controller or a majority of the voters, directly or through a relay. */
  readonly canReachQuorum: boolean
  /**
   * Waits until the given brokers have applied the metadata log up to `endOffset`. Skips brokers that are
   * disconnected or slow to respond.
   */
  waitUntilAppliedBy(nodes: readonly number[], endOffset: number): Promise<void>
}

interface MetadataNodeOptions {
  readonly clusterId: string
  /** The id of the data directory that holds the metadata log. */
  readonly directoryId: Uuid
  /** Whether that directory's file system is case-insensitive. Default: false. */
  readonly ignoresCase?: boolean
  /** That directory's level of `millrace.version` at startup. Undefined if it holds no replicas. */
  readonly storedLevel?: number | undefined
  /** The ID of this process in inter-broker handshakes. Default: a random ID. */
  readonly incarnation?: Uuid | undefined
  /** Returns the Raft term of the metadata log. Default: 0. */
  readonly getTerm?: () => number
  readonly options: BrokerOptions
  readonly environment: Environment
  readonly logger: Logger
  /** Forwards metadata commands when another broker is the controller. Null on a standalone broker. */
  readonly controllerClient: ControllerClient | null
}

/** The advertised client endpoints and peer address of a broker, and the start that they belong to. */
export type BrokerAddresses = Pick<
  CommandOf<'register-broker'>,
  'endpoints' | 'httpUrl' | 'peerAddress' | 'startCount'
>

const NO_ADDRESSES: BrokerAddresses = { endpoints: [], peerAddress: null }

/**
 * A broker's access to the cluster metadata: the committed image, change subscriptions and command
 * submission. One broker, the controller, executes the commands, and the others replicate its log.
 *
 * The image applies every committed event, even if no caller is still waiting. A command completes only after
 * its events are durable, applied to the image and delivered to the subscribers.
 */
export class MetadataNode {
  readonly barrier: ReadBarrier
  readonly #image: MetadataState
  readonly #context: MetadataNodeOptions
  #leadership: MachineSupervisor<
    MetadataCommand,
    MetadataEvent,
    MetadataOutcome,
    never,
    MetadataMachine
  > | null = null
  /**
   * The exclusive offset up to which the image has applied the log, or infinity before the image is loaded.
   */
  #appliedEndOffset = Number.POSITIVE_INFINITY
  /**
   * Whether the image must be replaced with the state of the loading state machine. No commands are executed
   * until then.
   */
  #needsSnapshot = false
  /** The deleted topics, or null after `takeDeletions`. */
  #deletions: TopicDeletions | null = new TopicDeletions()
  /** The callers that wait until the image has applied the log up to an offset. */
  readonly #waiters = new Set<{ readonly endOffset: number; resolve(isReached: boolean): void }>()
  /** The log of the loaded state machine, while this broker is the controller. */
  #leaderLog: MetadataLeaderLog | null = null
  readonly #subscribers = new Set<(change: MetadataChange) => void>()
  /** The random ID of this broker process. */
  readonly incarnation: Uuid
  #brokerEpoch = -1
  #isDiskLow = false
  /** The addresses that this process has registered, or null before `register`. */
  #addresses: BrokerAddresses | null = null
  #isClosed = false
  readonly #closeCallbacks: (() => void)[] = []

  constructor(options: MetadataNodeOptions) {
    this.#context = options
    this.#image = new MetadataState(options.clusterId, options.options.nodeId)
    this.incarnation = options.incarnation ?? uuidFromRandom(options.environment.randomBytes(16))
    const catchUp = async () => !('rejected' in (await this.submit(NO_OP_COMMAND)))
    this.barrier = new ReadBarrier(
      this.#image,
      options.environment,
      options.controllerClient && catchUp,
      () => options.controllerClient?.canReachQuorum ?? true,
    )
  }

  get image(): MetadataImage {
    return this.#image
  }

  /** Whether an unsafe recovery may have made the metadata older than the partitions. A restore keeps them consistent. */
  get mayHaveLostChanges(): boolean {
    const { restoredTerm } = this.#image.lastIssued
    return timelineOf(this.#context.getTerm?.() ?? 0, restoredTerm) > restoredTerm
  }

  /** The broker epoch of this process, or -1 before registration. */
  get brokerEpoch(): number {
    return this.#brokerEpoch
  }

  /** Whether this broker is the controller and is ready to execute commands. */
  get isActiveController(): boolean {
    return !this.#isClosed && this.#leadership !== null && this.#leadership.rejection === null
  }

  /**
   * The exclusive offset up to which the image has applied the metadata log, or infinity before the image is
   * loaded.
   */
  get appliedEndOffset(): number {
    return this.#appliedEndOffset
  }

  /**
   * Takes over as the controller and loads the state machine. If the image is not loaded or is behind the log
   * start offset, it is rebuilt from the log, which is then fully committed. Rejects if the log cannot be
   * read.
   */
  async becomeController(log: MetadataLeaderLog): Promise<void> {
    const { clusterId, options, environment, logger, ignoresCase } = this.#context
    this.#leadership?.close()
    this.#needsSnapshot = !Number.isFinite(this.#appliedEndOffset) || this.#appliedEndOffset < log.startOffset
    this.#leadership = new MachineSupervisor({
      name: 'metadata state machine',
      log,
      codec: metadataEventCodec,
      environment,
      logger,
      batchBytesMax: METADATA_BATCH_BYTES_MAX,
      createMachine: () => {
        // After a rollback of all disks, only this gap keeps new producer IDs apart from the lost ones (ADR 109).
        const producerIdGap = Buffer.from(this.incarnation, 'latin1').readUInt32BE(0) % IDS_PER_TERM
        const machine = new MetadataMachine(clusterId, options, log.leaderEpoch, producerIdGap, ignoresCase)
        const onReady = (): void => {
          this.#leaderLog = log
          if (!this.#needsSnapshot) return
          this.#needsSnapshot = false
          this.loadSnapshot(machine.state, new TopicDeletions(machine.deletedTopics), log.endOffset)
        }
        const close = (): void => {
          this.#leaderLog = null
        }
        return { machine, onLoaded: onReady, close }
      },
      commitSubscription: {
        fromOffset: () => (this.#needsSnapshot ? Number.POSITIVE_INFINITY : this.#appliedEndOffset),
        listener: (events, endOffset) => this.applyCommitted(events, endOffset),
      },
    })
    await this.#leadership.load()
  }

  /** Stops acting as the controller. */
  resign(): void {
    this.#leadership?.close()
    this.#leadership = null
  }

  /**
   * Replaces the committed image with `image`, the state of the log before `endOffset`, and notifies the
   * subscribers of the differences.
   */
  loadSnapshot(image: MetadataState, deletions: TopicDeletions, endOffset: number): void {
    const changes = [...diffImages(this.#image, image)]
    if (Number.isFinite(this.#appliedEndOffset)) changes.push({ kind: 'snapshot-loaded' })
    this.#image.copyFrom(image)
    if (this.#deletions !== null) this.#deletions = deletions
    this.#appliedEndOffset = endOffset
    for (const change of changes) this.#notify(change)
    this.#wakeWaiters()
  }

  /**
   * Applies committed events to the image and notifies the subscribers. `endOffset` is the log offset after
   * the last event.
   */
  applyCommitted(events: readonly MetadataEvent[], endOffset: number): void {
    this.#appliedEndOffset = endOffset
    for (const event of events) {
      this.#deletions?.apply(event)
      const change = this.#image.apply(event)
      if (change !== null) this.#notify(change)
    }
    this.#wakeWaiters()
  }

  #wakeWaiters(): void {
    for (const { endOffset, resolve } of this.#waiters) if (endOffset <= this.#appliedEndOffset) resolve(true)
  }

  #notify(change: MetadataChange): void {
    if (change.kind === 'broker-registered' && change.broker.incarnation === this.incarnation)
      this.#brokerEpoch = change.broker.epoch
    for (const subscriber of this.#subscribers) subscriber(change)
  }

  /**
   * Registers this broker process, or updates its addresses. Afterwards the image contains all earlier
   * commits, and subscribers receive the later ones. A cluster member waits until a controller is elected. A
   * single broker keeps its previous registration if its disk is too full to write a new one.
   * @param onWait called once, if the first attempt reaches no controller
   * @throws Error if the id belongs to another broker, or if registration fails and there is no previous one
   */
  async register(addresses = NO_ADDRESSES, onWait?: (reason: Rejection) => void): Promise<void> {
    const { options, logger } = this.#context
    const { nodeId } = options
    this.#addresses = addresses
    await this.#fencePreviousIncarnation()
    const rejection = await this.#registerWithRetries(addresses, onWait)
    const registration = this.#image.brokers.get(nodeId)
    if (this.#isClosed) return
    if (registration === undefined)
      throw new Error(`failed to register this broker in the cluster metadata: ${rejection}`)
    if (rejection !== null)
      logger.warn(
        'failed to re-register this broker because cluster metadata is temporarily read-only; keeping the previous registration',
        {
          reason: rejection,
        },
      )
    this.#brokerEpoch = registration.epoch
    logger.debug('registered', {
      node: nodeId,
      epoch: registration.epoch,
      incarnation: uuidToString(this.incarnation),
      topics: this.#image.topics.size,
      partitions: this.#image.partitionCount,
    })
  }

  /**
   * Reports whether this broker is low on disk space, so that new replicas go to other brokers. The caller
   * must retry if the image does not change.
   */
  async reportDiskSpace(isDiskLow: boolean): Promise<void> {
    this.#isDiskLow = isDiskLow
    // The image may still have an old registration, whose addresses must not replace the current ones.
    if (this.#addresses !== null) await this.submit(this.#registrationCommand(this.#addresses))
  }

  #registrationCommand({
    endpoints,
    httpUrl,
    peerAddress,
    startCount,
  }: BrokerAddresses): CommandOf<'register-broker'> {
    const { options, directoryId, storedLevel } = this.#context
    return {
      kind: 'register-broker',
      brokerId: options.nodeId,
      directoryId,
      incarnation: this.incarnation,
      rack: options.get('broker.rack'),
      hostId: options.get('broker.host.id') ?? undefined,
      servicePartitions: servicePartitionCounts(options.get('service.partitions'), options.processCount),
      endpoints,
      httpUrl,
      peerAddress,
      features: SUPPORTED_FEATURE_RANGES,
      storedLevel,
      isDiskLow: this.#isDiskLow,
      seedOption: options.seedOption,
      startCount,
    }
  }

  /**
   * Submits the registration, retrying while no controller is available. Returns null on success, otherwise
   * the rejection.
   */
  async #registerWithRetries(
    addresses: BrokerAddresses,
    onWait?: (reason: Rejection) => void,
  ): Promise<Rejection | null> {
    const { environment, controllerClient, options } = this.#context
    for (let attempt = 1; ; attempt++) {
      const startMs = environment.monotonicMs()
      const outcome = await this.submit(this.#registrationCommand(addresses))
      if (!('rejected' in outcome)) {
        if (outcome.errorCode === ERROR_CODES.NONE) return null
        if (outcome.errorCode === ERROR_CODES.UNSUPPORTED_VERSION)
          throw new ReleaseTooOldError(outcome.message ?? '')
        throw new NotAMemberError(`the cluster rejected this broker's registration: ${outcome.message}`)
      }
      const isSingleBroker = this.#leadership !== null && this.#image.brokers.size < 2
      const isFinal = controllerClient === null || (isSingleBroker && outcome.rejected === 'unavailable')
      const hasWaited = environment.monotonicMs() - startMs > REGISTER_RETRY_MS
      const mayRetry =
        hasWaited && attempt < FIRST_REGISTER_ATTEMPTS && !this.#image.brokers.has(options.nodeId)
      if ((isFinal && !mayRetry) || this.#isClosed) return outcome.rejected
      if (attempt === 1 && !isFinal) onWait?.(outcome.rejected)
      await sleep(environment, REGISTER_RETRY_MS)
    }
  }

  /**
   * Fences a single broker's previous registration if it has a different directory id. The only metadata log
   * is local, so that registration must be from this directory before its meta.properties was lost.
   */
  async #fencePreviousIncarnation(): Promise<void> {
    const { controllerClient, options, directoryId } = this.#context
    const registration = this.#image.brokers.get(options.nodeId)
    if (controllerClient !== null && this.#image.brokers.size > 1) return
    if (registration === undefined || registration.directoryId === directoryId) return
    await this.submit({ kind: 'fence-broker', brokerId: registration.id, brokerEpoch: registration.epoch })
  }

  /** Registers a callback that runs when the node is closed. */
  onClose(callback: () => void): void {
    this.#closeCallbacks.push(callback)
  }

  /** Stops executing commands and releases all waiting callers. */
  close(): void {
    this.#isClosed = true
    this.#leadership?.close('unavailable')
    for (const { resolve } of this.#waiters) resolve(false)
    for (const callback of this.#closeCallbacks) callback()
  }

  /**
   * Returns the topic deletions that preceded this start. Call it once: the node stops tracking deletions
   * afterwards.
   */
  takeDeletions(): TopicDeletions {
    const deletions = this.#deletions ?? new TopicDeletions()
    this.#deletions = null
    return deletions
  }

  /**
   * Calls `subscriber` synchronously after each change to the image. Returns a function that unsubscribes.
   */
  subscribe(subscriber: (change: MetadataChange) => void): () => void {
    this.#subscribers.add(subscriber)
    return () => this.#subscribers.delete(subscriber)
  }

  /**
   * Executes a command on the controller, forwarding it if necessary. Invalid client input yields an error
   * code in the outcome, never an exception. A `rejected` result means that the metadata cannot be changed
   * now.
   */
  async submit<Kind extends MetadataCommand['kind']>(
    command: CommandOf<Kind>,
  ): Promise<OutcomeOf<Kind> | CommandRejected> {
    const { environment, controllerClient } = this.#context
    const deadlineMs = environment.monotonicMs() + LOAD_WAIT_MS_MAX
    for (;;) {
      const result = (await this.submitLocal(command)) ?? (await this.#forwardToController(command))
      // A new controller finishes loading soon. It has not executed the command, so a retry is safe.
      const isLoading =
        controllerClient !== null && result !== null && 'rejected' in result && result.rejected === 'loading'
      if (isLoading && environment.monotonicMs() < deadlineMs) await sleep(environment, LOADING_RETRY_MS)
      else if (result !== null) return 'rejected' in result ? result : (result.outcome as OutcomeOf<Kind>)
    }
  }

  /**
   * Waits until the other brokers have applied all metadata that this broker has. Skips brokers that are
   * offline or slow to respond.
   */
  async waitForPropagation(): Promise<void> {
    const { nodeId, brokers } = this.#image
    const others = [...brokers.keys()].filter((id) => id !== nodeId)
    await this.#context.controllerClient?.waitUntilAppliedBy(others, this.#appliedEndOffset)
  }

  /**
   * Executes a command if this broker is the controller. Otherwise returns null, and the command has no
   * effect.
   */
  async submitLocal(command: MetadataCommand): Promise<ControllerResult | CommandRejected | null> {
    const leadership = this.#leadership
    if (leadership === null || leadership.rejection === 'not-leader') return null
    if (this.#needsSnapshot) return { rejected: 'loading' }
    // A read barrier waits for no write, because retention needs it most when full disks prevent every
    // commit.
    const isRead = command.kind === 'alter-configs' && command.alterations.length === 0
    if (isRead && this.#leaderLog !== null) {
      if ((await this.#leaderLog.confirmLeadership()) === false) return null
      return { outcome: { kind: command.kind, alterations: [] }, endOffset: this.#appliedEndOffset }
    }
    const outcome = this.#rejectVoterRemoval(command)
    if (outcome !== null) return { outcome, endOffset: this.#appliedEndOffset }
    const reply = (await leadership.processor?.submit(command)) ?? ({ rejected: 'loading' } as const)
    return 'rejected' in reply ? reply : { outcome: reply, endOffset: this.#appliedEndOffset }
  }

  /**
   * Rejects unregistering a broker while it is being replaced as a metadata voter, because a second failure
   * in that period would lose the quorum. Returns null for any other command.
   */
  #rejectVoterRemoval(command: MetadataCommand): MetadataOutcome | null {
    const voters = this.#context.controllerClient?.voters ?? []
    if (command.kind !== 'unregister-broker' || !isVoterBeingReplaced(command.brokerId, this.#image, voters))
      return null
    const message = `Broker ${command.brokerId} is still being replaced as a voter in the metadata quorum: try again shortly`
    // Kafka's own client retries automatically on this error code.
    return { kind: command.kind, errorCode: ERROR_CODES.REQUEST_TIMED_OUT, message }
  }

  async #forwardToController(command: MetadataCommand): Promise<ControllerResult | CommandRejected | null> {
    const { controllerClient } = this.#context
    if (controllerClient === null) return { rejected: 'not-leader' }
    const result = await controllerClient.submit(command)
    if (result === null || 'rejected' in result) return result
    return (await this.waitUntilApplied(result.endOffset, APPLY_WAIT_MS_MAX))
      ? result
      : { rejected: 'unavailable' }
  }

  /**
   * Resolves to true when the image has applied the log up to `endOffset`, or to false on timeout or close.
   */
  async waitUntilApplied(endOffset: number, timeoutMs: number): Promise<boolean> {
    if (Number.isFinite(this.#appliedEndOffset) && this.#appliedEndOffset >= endOffset) return true
    if (this.#isClosed) return false
    const waiter = { endOffset, resolve: (_isReached: boolean) => {} }
    const applied = new Promise<boolean>((resolve) => {
      waiter.resolve = resolve
    })
    this.#waiters.add(waiter)
    const isApplied = await withTimeout(this.#context.environment, timeoutMs, applied, false)
    this.#waiters.delete(waiter)
    return isApplied
  }

  /** Creates topics, a bounded number at a time; the outcomes are in the order of `topics`. */
  async createTopics(
    topics: readonly TopicCreation[],
    validateOnly: boolean,
  ): Promise<OutcomeOf<'create-topics'> | CommandRejected> {
    const outcomes: OutcomeOf<'create-topics'>['topics'][number][] = []
    for (const chunk of chunksOf(topics, TOPICS_PER_COMMAND_MAX)) {
      const outcome = await this.submit({
        kind: 'create-topics',
        topics: chunk,
        validateOnly,
        internal: false,
      })
      if ('rejected' in outcome) return outcome
      outcomes.push(...outcome.topics)
    }
    return { kind: 'create-topics', topics: outcomes }
  }

  /**
   * Returns an internal topic, creating it from `spec` if it does not exist. Returns null if there is no spec
   * for the name, or the topic cannot be created now.
   */
  async ensureInternalTopic(
    name: string,
    spec = internalTopicSpec(name, this.#context.options, countHosts(unfencedBrokers(this.#image.brokers))),
  ): Promise<TopicImage | null> {
    const existing = this.#image.topics.get(name)
    if (existing !== undefined) return existing
    if (spec === null) return null
    const topics = [{ ...spec, assignment: null, configs: [...spec.configs] }]
    const outcome = await this.submit({ kind: 'create-topics', topics, validateOnly: false, internal: true })
    if ('rejected' in outcome) return null
    const { topic, errorCode, message } = outcome.topics[0]!
    if (topic !== null) return topic
    if (errorCode !== ERROR_CODES.TOPIC_ALREADY_EXISTS)
      this.#context.logger.error('failed to create an internal topic', { topic: name, reason: message })
    return this.#image.topics.get(name) ?? null
  }

  /** Allocates a block of producer ids that are unique in the cluster and never reused. */
  async allocateProducerIds(): Promise<OutcomeOf<'allocate-producer-ids'>['block'] | CommandRejected> {
    const outcome = await this.submit({ kind: 'allocate-producer-ids', brokerId: this.#image.nodeId })
    return 'rejected' in outcome ? outcome : outcome.block
  }

  /** Adds topics that exist on disk but not in the metadata. The outcomes are in the order of `topics`. */
  async adoptTopics(
    topics: readonly DiscoveredTopic[],
  ): Promise<OutcomeOf<'adopt-topics'>['topics'] | CommandRejected> {
    const outcome = await this.submit({ kind: 'adopt-topics', brokerId: this.#image.nodeId, topics })
    return 'rejected' in outcome ? outcome : outcome.topics
  }

  /** Returns a topic's current effective config, including broker defaults. */
  topicConfig(topic: TopicImage): TopicConfig {
    const { options } = this.#context
    return topicConfigOf(
      effectiveOverrides(topic.name, topic.configs, options),
      options,
      this.#image.dynamicConfigs,
    )
  }
}
