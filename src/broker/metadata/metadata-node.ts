import type { Environment } from '../../base/environment.ts'
import type { Logger } from '../../base/logger.ts'
import type { ReplicaId } from '../../base/replica-id.ts'
import { type Uuid, uuidFromRandom, uuidToString } from '../../base/uuid.ts'
import { Leadership } from '../../machine/leadership.ts'
import type { Refusal } from '../../machine/machine.ts'
import type { MachineLog } from '../../machine/machine-log.ts'
import { ERROR_CODES } from '../../protocol/error-codes.ts'
import type { BrokerOptions } from '../options/broker-options.ts'
import { type TopicConfig, topicConfigOf } from '../options/topic-config.ts'
import { type Endpoint, heardBrokers, type PeerAddress } from './broker-image.ts'
import { OWN_RANGES } from './features.ts'
import { differencesOf } from './image-differences.ts'
import { ImageWaiters } from './image-waiters.ts'
import { effectiveOverrides } from './internal-configs.ts'
import { internalTopicShape } from './internal-topics.ts'
import {
  type CommandOf,
  type FoundTopic,
  type MetadataCommand,
  type MetadataOutcome,
  type MetadataReply,
  NO_CHANGE,
  type OutcomeOf,
  type TopicCreation,
} from './metadata-command.ts'
import { type MetadataEvent, metadataEventCodec } from './metadata-event.ts'
import { type MetadataChange, type MetadataImage, MetadataState, type TopicImage } from './metadata-image.ts'
import { MetadataMachine } from './metadata-machine.ts'
import { isGivingWay } from './metadata-voters.ts'
import { NotAMemberError } from './not-a-member-error.ts'
import { ReadBarrier } from './read-barrier.ts'
import { ReleaseTooOldError } from './release-too-old-error.ts'
import { TopicDeletions } from './topic-deletions.ts'

/** The command was not taken, or its outcome is not known. */
interface CommandRefused {
  readonly refused: Refusal
}

/** The producer ids from `first` to before `first + count`. */
export interface ProducerIdBlock {
  readonly first: number
  readonly count: number
}

/** Events that one command may take: a batch of them is bounded by what a log takes at once. */
const TOPICS_PER_COMMAND = 500
export const BATCH_BYTES_MAX = 1024 * 1024

/** The longest wait for the image: it shows within milliseconds what another broker has decided, or does not follow the log. */
const SHOWN_MS_MAX = 10_000
const REGISTER_AGAIN_MS = 500
const LOADED_MS_MAX = 10_000
const LOADING_RETRY_MS = 20

/** The outcome of a command that somebody else has decided. */
export interface DecidedElsewhere {
  readonly outcome: MetadataOutcome
  /** The offset of the metadata log behind what came of it. */
  readonly endOffset: number
}

/** The metadata log where it is led. */
interface LedMetadataLog extends MachineLog {
  readonly startOffset: number
}

/** The way to whoever leads the metadata, where this broker does not. */
export interface MetadataLeader {
  /** Asks until somebody leads, or it takes too long; null: that is this broker by now. */
  submit(command: MetadataCommand): Promise<DecidedElsewhere | CommandRefused | null>
  /** The replicas of the metadata log that vote. */
  readonly voters: readonly ReplicaId[]
  /** Resolves when these brokers show the log up to an offset, as far as they are there and say so soon. */
  shownBy(nodes: readonly number[], endOffset: number): Promise<void>
}

interface MetadataNodeOptions {
  readonly clusterId: string
  /** Of the data directory that the log is in. */
  readonly directoryId: Uuid
  readonly options: BrokerOptions
  readonly environment: Environment
  readonly logger: Logger
  /** null: this broker is alone. */
  readonly elsewhere: MetadataLeader | null
}

/** The places where others reach a broker. */
export interface BrokerAddresses {
  readonly endpoints: readonly Endpoint[]
  readonly peerAddress: PeerAddress | null
}

const NO_ADDRESSES: BrokerAddresses = { endpoints: [], peerAddress: null }

/**
 * The cluster's metadata as one broker has it: the committed image, those who want to know when it changes, and the way
 * to change it. The image follows what is committed, whether or not somebody still waits for the answer; an answer comes
 * after its events are durable, the image shows them and everybody was told. One broker decides, the others follow its log.
 */
export class MetadataNode {
  readonly barrier: ReadBarrier
  readonly #image: MetadataState
  readonly #context: MetadataNodeOptions
  #leadership: Leadership<MetadataCommand, MetadataEvent, MetadataReply, never, MetadataMachine> | null = null
  /** The image shows what the log has below it; infinite before it shows anything. */
  #shownEnd = Number.POSITIVE_INFINITY
  /** The image is to be made anew from the machine that is being loaded: until then nothing is decided. */
  #isBehind = false
  /** null: nobody asks any more. */
  #deletions: TopicDeletions | null = new TopicDeletions()
  readonly #waiters: ImageWaiters
  /** The log of the loaded state machine, while this broker is the controller. */
  #servedLog: LedMetadataLog | null = null
  readonly #subscribers = new Set<(change: MetadataChange) => void>()
  readonly #incarnation: Uuid
  #brokerEpoch = -1
  #isDiskLow = false
  #isClosed = false
  readonly #closeCallbacks: (() => void)[] = []

  constructor(options: MetadataNodeOptions) {
    this.#context = options
    this.#image = new MetadataState(options.clusterId, options.options.nodeId)
    this.#incarnation = uuidFromRandom(options.environment.randomBytes(16))
    this.#waiters = new ImageWaiters(options.environment)
    const catchUp = async () => !('refused' in (await this.submit(NO_CHANGE)))
    this.barrier = new ReadBarrier(this.#image, options.environment, options.elsewhere && catchUp)
  }

  get image(): MetadataImage {
    return this.#image
  }

  /** The epoch of this run of the broker; -1 before it is registered. */
  get brokerEpoch(): number {
    return this.#brokerEpoch
  }

  /** Whether this broker leads the metadata, and decides now. */
  get isDeciding(): boolean {
    return !this.#isClosed && this.#leadership !== null && this.#leadership.refusal === null
  }

  /** The offset up to which the image shows the log. */
  get shownEnd(): number {
    return this.#shownEnd
  }

  /**
   * This broker leads the metadata from now on. Where the image shows nothing yet, or has missed a piece that the log has no more,
   * everything in the log is committed, and it shows that afterwards. Rejects when the log cannot be read.
   */
  async lead(log: LedMetadataLog): Promise<void> {
    const { clusterId, options, environment, logger } = this.#context
    this.#leadership?.close()
    this.#isBehind = !Number.isFinite(this.#shownEnd) || this.#shownEnd < log.startOffset
    this.#leadership = new Leadership({
      name: 'metadata state machine',
      log,
      codec: metadataEventCodec,
      environment,
      logger,
      batchBytesMax: BATCH_BYTES_MAX,
      begin: () => {
        const machine = new MetadataMachine(clusterId, options, log.leaderEpoch)
        const serves = (): void => {
          this.#servedLog = log
          this.#catchUp(machine, log.endOffset)
        }
        const close = (): void => {
          this.#servedLog = null
        }
        return { machine, serves, close }
      },
      committed: {
        fromOffset: () => (this.#isBehind ? Number.POSITIVE_INFINITY : this.#shownEnd),
        listener: (events, endOffset) => this.follow(events, endOffset),
      },
    })
    await this.#leadership.load()
  }

  #catchUp({ state, deleted }: MetadataMachine, endOffset: number): void {
    if (!this.#isBehind) return
    this.#isBehind = false
    this.show(state, new TopicDeletions(deleted), endOffset)
  }

  /** Another broker leads the metadata from now on, or nobody. */
  resign(): void {
    this.#leadership?.close()
    this.#leadership = null
  }

  /** The image begins with `image`, which is what the log has before `endOffset`; whoever knows of another one is told the difference. */
  show(image: MetadataState, deletions: TopicDeletions, endOffset: number): void {
    const changes = [...differencesOf(this.#image, image)]
    if (Number.isFinite(this.#shownEnd)) changes.push({ kind: 'snapshot-loaded' })
    this.#image.copyFrom(image)
    if (this.#deletions !== null) this.#deletions = deletions
    this.#shownEnd = endOffset
    for (const change of changes) this.#tell(change)
    this.#waiters.reached(this.#shownEnd)
  }

  /** Shows committed events, behind which the log is at `endOffset`. */
  follow(events: readonly MetadataEvent[], endOffset: number): void {
    this.#shownEnd = endOffset
    for (const event of events) {
      this.#deletions?.apply(event, this.#image)
      const change = this.#image.apply(event)
      if (change !== null) this.#tell(change)
    }
    this.#waiters.reached(this.#shownEnd)
  }

  #tell(change: MetadataChange): void {
    if (change.kind === 'broker-registered' && change.broker.incarnation === this.#incarnation)
      this.#brokerEpoch = change.broker.epoch
    for (const subscriber of this.#subscribers) subscriber(change)
  }

  /**
   * Registers this run of the broker, and again when it is reached elsewhere. Afterwards the image holds everything that was there;
   * subscribers are told of what comes later. A member of a cluster waits until somebody leads the metadata. A broker that is alone
   * goes on with the registration of the run before where its disk has no room for another.
   * @throws Error where the number belongs to another broker, or there never was a registration
   */
  async register(addresses = NO_ADDRESSES): Promise<void> {
    const { options, logger } = this.#context
    const { nodeId } = options
    await this.#fenceLastRun()
    const refusal = await this.#registration(addresses)
    const known = this.#image.brokers.get(nodeId)
    if (this.#isClosed) return
    if (known === undefined)
      throw new Error(`failed to register this broker in the cluster metadata: ${refusal}`)
    if (refusal !== null)
      logger.warn(
        'failed to re-register this broker because cluster metadata is temporarily read-only; keeping the previous registration',
        {
          reason: refusal,
        },
      )
    this.#brokerEpoch = known.epoch
    logger.debug('registered', {
      node: nodeId,
      epoch: known.epoch,
      incarnation: uuidToString(this.#incarnation),
      topics: this.#image.topics.size,
      partitions: this.#image.partitionCount,
    })
  }

  /** Says again what this run of the broker is: its registration lacks something. It may still do so afterwards. */
  async registerAgain(): Promise<void> {
    const known = this.#image.brokers.get(this.#context.options.nodeId)
    if (known !== undefined && !this.#isClosed) await this.submit(this.#registrationAt(known))
  }

  /** Has new replicas go to other brokers while there is little room on the disk here. What is refused is to be said again. */
  async registerRoom(isDiskLow: boolean): Promise<void> {
    const known = this.#image.brokers.get(this.#context.options.nodeId)
    if (known === undefined) return
    this.#isDiskLow = isDiskLow
    await this.submit(this.#registrationAt(known))
  }

  #registrationAt({ endpoints, peerAddress }: BrokerAddresses): CommandOf<'register-broker'> {
    const { options, directoryId } = this.#context
    return {
      kind: 'register-broker',
      brokerId: options.nodeId,
      directoryId,
      incarnation: this.#incarnation,
      rack: options.get('broker.rack'),
      endpoints,
      peerAddress,
      features: OWN_RANGES,
      isDiskLow: this.#isDiskLow,
    }
  }

  /** Why the broker is not registered now, or null. */
  async #registration(addresses: BrokerAddresses): Promise<Refusal | null> {
    const { environment, logger, elsewhere } = this.#context
    for (let isFirst = true; ; isFirst = false) {
      const outcome = await this.submit(this.#registrationAt(addresses))
      if (!('refused' in outcome)) {
        if (outcome.errorCode === ERROR_CODES.NONE) return null
        if (outcome.errorCode === ERROR_CODES.UNSUPPORTED_VERSION)
          throw new ReleaseTooOldError(outcome.message ?? '')
        throw new NotAMemberError(`the cluster rejected this broker's registration: ${outcome.message}`)
      }
      const isAlone = this.#leadership !== null && this.#image.brokers.size < 2
      const isFinal = elsewhere === null || (isAlone && outcome.refused === 'unavailable')
      if (isFinal || this.#isClosed) return outcome.refused
      if (isFirst)
        logger.warn('no controller is elected; waiting for a quorum of brokers to start', {
          reason: outcome.refused,
        })
      await new Promise<void>((resolve) => environment.setTimer(REGISTER_AGAIN_MS, resolve))
    }
  }

  /**
   * A broker that is alone has the metadata log here, so that nobody else runs under its number: where another directory has it, that
   * was this one before its meta.properties was lost.
   */
  async #fenceLastRun(): Promise<void> {
    const { elsewhere, options, directoryId } = this.#context
    const known = this.#image.brokers.get(options.nodeId)
    if (elsewhere !== null && this.#image.brokers.size > 1) return
    if (known === undefined || known.directoryId === null || known.directoryId === directoryId) return
    await this.submit({ kind: 'fence-broker', brokerId: known.id, brokerEpoch: known.epoch })
  }

  /** Calls back when the node is closed. */
  onClose(callback: () => void): void {
    this.#closeCallbacks.push(callback)
  }

  /** Closes the node: no change is decided any more. */
  close(): void {
    this.#isClosed = true
    this.#leadership?.close('unavailable')
    this.#waiters.abandon()
    for (const callback of this.#closeCallbacks) callback()
  }

  /** Returns the topic deletions that preceded this start. Call it once: the node stops tracking deletions afterwards. */
  takeDeletions(): TopicDeletions {
    const deletions = this.#deletions ?? new TopicDeletions()
    this.#deletions = null
    return deletions
  }

  /** Calls back, synchronously, for every change that the image has just made. Returns the way to unsubscribe. */
  subscribe(subscriber: (change: MetadataChange) => void): () => void {
    this.#subscribers.add(subscriber)
    return () => this.#subscribers.delete(subscriber)
  }

  /** Has a command decided. Never rejects for what a client asked; `refused` says that the metadata cannot be changed now. */
  async submit<Kind extends MetadataCommand['kind']>(
    command: CommandOf<Kind>,
  ): Promise<OutcomeOf<Kind> | CommandRefused> {
    const { environment, elsewhere } = this.#context
    const endMs = environment.monotonicMs() + LOADED_MS_MAX
    for (;;) {
      const decided = (await this.decideHere(command)) ?? (await this.#submitElsewhere(command))
      // Who comes to lead knows the log in a moment: nothing has come of the command.
      const isLoading =
        elsewhere !== null && decided !== null && 'refused' in decided && decided.refused === 'loading'
      if (isLoading && environment.monotonicMs() < endMs)
        await new Promise<void>((resolve) => environment.setTimer(LOADING_RETRY_MS, resolve))
      else if (decided !== null) return 'refused' in decided ? decided : (decided.outcome as OutcomeOf<Kind>)
    }
  }

  /** Resolves when the other brokers show what this one does now; those that are away, or do not say so soon, are not waited for. */
  async shownEverywhere(): Promise<void> {
    const { nodeId, brokers } = this.#image
    const others = [...brokers.keys()].filter((id) => id !== nodeId)
    await this.#context.elsewhere?.shownBy(others, this.#shownEnd)
  }

  /** Has a command decided if this broker leads the metadata; null: it does not, and nothing has come of it. */
  async decideHere(command: MetadataCommand): Promise<DecidedElsewhere | CommandRefused | null> {
    const leadership = this.#leadership
    if (leadership === null || leadership.refusal === 'not-leader') return null
    if (this.#isBehind) return { refused: 'loading' }
    // A read barrier waits for no write, because retention needs it most when full disks prevent every commit.
    const isRead = command.kind === 'alter-configs' && command.alterations.length === 0
    if (isRead && this.#servedLog !== null) {
      if ((await this.#servedLog.confirmLeadership()) === false) return null
      return { outcome: { kind: command.kind, alterations: [] }, endOffset: this.#shownEnd }
    }
    const outcome = this.#voteRefusal(command)
    if (outcome !== null) return { outcome, endOffset: this.#shownEnd }
    const reply = await leadership.submit(command)
    return 'refused' in reply ? reply : { outcome: reply.outcome, endOffset: this.#shownEnd }
  }

  /** The refusal to forget a broker while another one takes over its vote: a second loss meanwhile would end all decisions. */
  #voteRefusal(command: MetadataCommand): MetadataOutcome | null {
    const voters = this.#context.elsewhere?.voters ?? []
    if (command.kind !== 'unregister-broker' || !isGivingWay(command.brokerId, this.#image, voters))
      return null
    const message = `Broker ${command.brokerId} is still being replaced as a voter in the metadata quorum: try again shortly`
    // The code at which Kafka's own client asks again by itself.
    return { kind: command.kind, errorCode: ERROR_CODES.REQUEST_TIMED_OUT, message }
  }

  async #submitElsewhere(command: MetadataCommand): Promise<DecidedElsewhere | CommandRefused | null> {
    const { elsewhere } = this.#context
    if (elsewhere === null) return { refused: 'not-leader' }
    const decided = await elsewhere.submit(command)
    if (decided === null || 'refused' in decided) return decided
    return (await this.shows(decided.endOffset, SHOWN_MS_MAX)) ? decided : { refused: 'unavailable' }
  }

  /** Resolves to true when the image shows the log up to an offset; to false where it does not come to that in time. */
  shows(endOffset: number, timeoutMs: number): Promise<boolean> {
    if (Number.isFinite(this.#shownEnd) && this.#shownEnd >= endOffset) return Promise.resolve(true)
    if (this.#isClosed) return Promise.resolve(false)
    return this.#waiters.wait(endOffset, timeoutMs)
  }

  /** Creates topics, a bounded number at a time; the outcomes are in the order of `topics`. */
  async createTopics(
    topics: readonly TopicCreation[],
    validateOnly: boolean,
  ): Promise<OutcomeOf<'create-topics'> | CommandRefused> {
    const outcomes: OutcomeOf<'create-topics'>['topics'][number][] = []
    for (let from = 0; from < topics.length; from += TOPICS_PER_COMMAND) {
      const outcome = await this.submit({
        kind: 'create-topics',
        topics: topics.slice(from, from + TOPICS_PER_COMMAND),
        validateOnly,
        internal: false,
      })
      if ('refused' in outcome) return outcome
      outcomes.push(...outcome.topics)
    }
    return { kind: 'create-topics', topics: outcomes }
  }

  /**
   * The internal topic of this name, created now if it is not there: of the shape that this release gives it, if none is said. null:
   * not one that is served, or it cannot be created now.
   */
  async ensureInternalTopic(
    name: string,
    shape = internalTopicShape(name, this.#context.options, heardBrokers(this.#image.brokers).length),
  ): Promise<TopicImage | null> {
    const present = this.#image.topics.get(name)
    if (present !== undefined) return present
    if (shape === null) return null
    const creation: TopicCreation = { ...shape, assignment: null, configs: [...shape.configs] }
    const outcome = await this.submit({
      kind: 'create-topics',
      topics: [creation],
      validateOnly: false,
      internal: true,
    })
    if ('refused' in outcome) return null
    const [created] = outcome.topics
    if (created!.topic !== null) return created!.topic
    if (created!.errorCode !== ERROR_CODES.TOPIC_ALREADY_EXISTS)
      this.#context.logger.error('failed to create an internal topic', {
        topic: name,
        reason: created!.message,
      })
    return this.#image.topics.get(name) ?? null
  }

  /** A block of producer ids that nobody else was or will be given. */
  async allocateProducerIds(): Promise<ProducerIdBlock | CommandRefused> {
    const outcome = await this.submit({
      kind: 'allocate-producer-ids',
      brokerId: this.#context.options.nodeId,
    })
    return 'refused' in outcome ? outcome : outcome.block
  }

  /** Takes over topics that are on disk and unknown to the metadata; outcomes are in the order of `topics`. */
  async adoptTopics(
    topics: readonly FoundTopic[],
  ): Promise<OutcomeOf<'adopt-topics'>['topics'] | CommandRefused> {
    const outcome = await this.submit({
      kind: 'adopt-topics',
      brokerId: this.#context.options.nodeId,
      topics,
    })
    return 'refused' in outcome ? outcome : outcome.topics
  }

  /** The configs that a topic of the image has now. */
  topicConfig(topic: TopicImage): TopicConfig {
    const { options } = this.#context
    return topicConfigOf(
      effectiveOverrides(topic.name, topic.configs, options),
      options,
      this.#image.dynamicConfigs,
    )
  }
}
