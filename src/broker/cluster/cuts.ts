import type { Environment } from '../../base/environment.ts'
import { nodeOfReplica } from '../../base/replica-id.ts'
import { type Uuid, uuidToString } from '../../base/uuid.ts'
import { isReservedTopic, METADATA_TOPIC, METADATA_TOPIC_ID } from '../metadata/internal-topics.ts'
import type { TopicImage } from '../metadata/metadata-image.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import type { PartitionRegistry } from '../partition/registry.ts'
import type { PeerNetwork } from '../peers/peer-network.ts'
import { PeerRequestError, RequestRefusal } from '../peers/peer-requests.ts'
import { anything, flag, listOf, objectOf, oneOf, text } from '../peers/shapes.ts'
import { CutPart, type HeldCommits, isLedPart, type LedPart } from './cut-part.ts'
import { LostPartitions } from './lost-partitions.ts'

/** The request for a cut, to the broker that leads the metadata; and what that has each broker do for it. */
const TAKE = 'take-cut'
const STEP = 'cut-step'
const TAKE_MS_MAX = 30_000
/** A broker that takes longer for a step hangs. While others are held it is given up sooner. */
const REHEARSAL_MS_MAX = 1000
const STEP_MS_MAX = 300
/** A cut that can't be had is tried again for so long: longer than it takes to elect a leader. */
const PATIENCE_MS = 8000
const AGAIN_MS = 250
const NAMED_MAX = 20
const PARTITIONS_MAX = 1_000_000

/** A partition of the cluster. */
interface NamedPartition {
  readonly topic: string
  /** As Kafka prints it. */
  readonly topicId: string
  readonly partition: number
}

/** A partition in a cut. Its records from `startOffset` to before `endOffset` are in it. */
interface CutPartition extends NamedPartition {
  /** The broker that led it. */
  readonly leader: number
  readonly leaderEpoch: number
  readonly startOffset: number
  readonly endOffset: number
}

/**
 * A consistent moment of a whole cluster: what is in it is as if all brokers had lost their power at once. If a record is in it, so is all
 * whose acknowledgement somebody may have known who wrote it (docs/internals/adr/0028).
 */
interface Cut {
  readonly clusterId: string
  readonly takenAtMs: number
  /** The longest time for which a broker acknowledged nothing. */
  readonly heldMs: number
  readonly partitions: readonly CutPartition[]
  /** Partitions without a leader. None of the broker's own is ever among them: all others would not fit together without it. */
  readonly leftOut: readonly NamedPartition[]
}

/** How far a leader has compacted its partition, and in which epoch. */
interface LeaderCompaction extends Pick<CutPartition, 'topicId' | 'partition' | 'leaderEpoch'> {
  /** No record from this offset on has made an earlier one go. */
  readonly compactedTo: number
}

/** Why there is no cut: some partitions have no leader, or brokers don't answer in time. Of each at most 20 are named. */
interface CutRefusal {
  readonly refused: 'incomplete'
  readonly partitions: readonly string[]
  readonly brokers: readonly number[]
  /** Whether there would be one without these partitions. */
  readonly isPartialPossible: boolean
}

interface CutWish {
  /** Partitions that have no leader for some seconds are left out. */
  readonly isPartial: boolean
}

const STEPS = ['rehearse', 'hold', 'tell', 'release'] as const
type Step = (typeof STEPS)[number]
interface StepRequest {
  readonly cut: string
  readonly step: Step
}

const isWish = objectOf<CutWish>({ isPartial: flag })
const isStep = objectOf<StepRequest>({ cut: text(50), step: oneOf(...STEPS) })
const areLedParts = listOf(isLedPart, PARTITIONS_MAX)
const isOutcome = objectOf<{ readonly partitions: readonly unknown[] }>({
  partitions: listOf(anything, PARTITIONS_MAX),
})

const METADATA_PARTITION: NamedPartition = {
  topic: METADATA_TOPIC,
  topicId: uuidToString(METADATA_TOPIC_ID),
  partition: 0,
}

/** The topics of the cluster, of which each partition must be in a cut. */
interface NamedTopics {
  readonly topics: readonly TopicImage[]
  /** The end of the metadata log that names them. */
  readonly shownEnd: number
}

interface CutsOptions {
  readonly metadata: MetadataNode
  readonly registry: PartitionRegistry
  /** null: the broker is alone. */
  readonly cluster: { readonly peers: PeerNetwork; readonly commits: HeldCommits } | null
  readonly environment: Environment
}

/** Takes cuts of the cluster, one after the other. The broker that leads the metadata does it, whoever is asked. */
export class Cuts {
  readonly #options: CutsOptions
  readonly #peers: PeerNetwork | null
  readonly #part: CutPart
  readonly #lost: LostPartitions
  /** Ends with the cut that is being taken. */
  #last: Promise<unknown> = Promise.resolve()

  constructor(options: CutsOptions) {
    this.#options = options
    const { cluster, registry, environment } = options
    this.#peers = cluster?.peers ?? null
    this.#part = new CutPart({ registry, environment, commits: cluster?.commits ?? null })
    this.#lost = new LostPartitions(environment)
    this.#peers?.serve(STEP, isStep, ({ cut, step }) => this.#stepHere(cut, step))
    this.#peers?.serve(TAKE, isWish, (wish) => {
      if (this.#leader !== registry.nodeId)
        throw new RequestRefusal('not-leader', 'this broker is not the controller')
      return this.#takeHere(wish)
    })
  }

  /** The broker that leads the metadata; null: it is not known. */
  get #leader(): number | null {
    const leader = this.#metadataReplica.consensus.leader
    return leader === null ? null : nodeOfReplica(leader)
  }

  get #metadataReplica() {
    return this.#options.registry.ownPartition(METADATA_TOPIC)!.replica
  }

  /** How far the partitions are compacted by those who lead them. Keeps nobody waiting. */
  async compactions(): Promise<readonly LeaderCompaction[]> {
    const brokers = [...this.#options.metadata.image.brokers.keys()]
    const told = await this.#ask(brokers, '', 'rehearse', REHEARSAL_MS_MAX)
    return [...told.values()].flatMap((led) =>
      (areLedParts(led) ? led : []).map(([id, partition, leaderEpoch, , , compactedTo]) => {
        return { topicId: uuidToString(id), partition, leaderEpoch, compactedTo }
      }),
    )
  }

  /** Takes a cut, which keeps producers waiting for some milliseconds. */
  async take(wish: CutWish): Promise<Cut | CutRefusal> {
    const { environment, registry } = this.#options
    const peers = this.#peers
    const endMs = environment.monotonicMs() + PATIENCE_MS
    do {
      const leader = this.#leader
      if (leader === registry.nodeId) return this.#takeHere(wish)
      const isReached = leader !== null && peers !== null
      const answer = isReached ? await asked(peers, leader, TAKE, wish, TAKE_MS_MAX) : null
      if (isOutcome(answer)) return answer as Cut | CutRefusal
      await this.#pause()
    } while (environment.monotonicMs() < endMs)
    return incomplete([METADATA_PARTITION], [])
  }

  #takeHere(wish: CutWish): Promise<Cut | CutRefusal> {
    const taken = this.#last.then(() => this.#takeNow(wish))
    this.#last = taken.catch(() => {})
    return taken
  }

  #pause(): Promise<void> {
    return new Promise((resolve) => this.#options.environment.setTimer(AGAIN_MS, resolve))
  }

  async #takeNow(wish: CutWish): Promise<Cut | CutRefusal> {
    const { environment } = this.#options
    const endMs = environment.monotonicMs() + PATIENCE_MS
    for (;;) {
      const outcome = await this.#try(wish)
      if (!('refused' in outcome) || environment.monotonicMs() >= endMs) return outcome
      await this.#pause()
    }
  }

  /** Nobody is held for a cut that can't be had: it is rehearsed first. */
  async #try({ isPartial }: CutWish): Promise<Cut | CutRefusal> {
    const { environment, metadata } = this.#options
    const cut = environment.randomBytes(12).toString('base64url')
    const brokers = [...metadata.image.brokers.keys()]
    const there = await this.#ask(brokers, cut, 'rehearse', REHEARSAL_MS_MAX)
    const { missing } = this.#join(there, this.#named())
    const areLost = this.#lost.areLost(missing.map(keyOf))
    if (missing.length === 0 || (isPartial && areLost && missing.every(canBeLeftOut)))
      return this.#takeHeld([...there.keys()], cut, missing)
    return incomplete(
      missing,
      brokers.filter((broker) => !there.has(broker)),
    )
  }

  /**
   * Has the brokers hold back commits, tell what is committed, and go on. It counts if all were held from the first to the last, and nothing but `lost`
   * is missing.
   */
  async #takeHeld(
    brokers: readonly number[],
    cut: string,
    lost: readonly NamedPartition[],
  ): Promise<Cut | CutRefusal> {
    const { environment, metadata } = this.#options
    const held = await this.#ask(brokers, cut, 'hold', STEP_MS_MAX)
    const isHeld = brokers.every((broker) => held.get(broker) === true)
    const told = isHeld ? await this.#ask(brokers, cut, 'tell', STEP_MS_MAX) : new Map<number, unknown>()
    // Before anything goes on: what the metadata name now is what they have committed.
    const named = this.#named()
    const takenAtMs = environment.wallMs()
    const released = await this.#ask(brokers, cut, 'release', STEP_MS_MAX)
    const { partitions, missing: leftOut } = this.#join(told, named)
    const known = new Set(lost.map(keyOf))
    const missing = leftOut.filter((partition) => !known.has(keyOf(partition)))
    const heldMs = brokers.map((broker) => released.get(broker))
    const late = brokers.filter((_, index) => typeof heldMs[index] !== 'number')
    if (late.length > 0 || missing.length > 0) return incomplete(isHeld ? missing : [], late)
    const { clusterId } = metadata.image
    return { clusterId, takenAtMs, heldMs: Math.ceil(Math.max(...heldMs.map(Number))), partitions, leftOut }
  }

  /** The answers of the brokers that have given one. */
  async #ask(
    brokers: readonly number[],
    cut: string,
    step: Step,
    timeoutMs: number,
  ): Promise<ReadonlyMap<number, unknown>> {
    const { registry } = this.#options
    const peers = this.#peers
    const answers = new Map<number, unknown>()
    const ask = async (broker: number): Promise<void> => {
      const isHere = broker === registry.nodeId
      const request: StepRequest = { cut, step }
      const answer = isHere
        ? await this.#stepHere(cut, step)
        : peers && (await asked(peers, broker, STEP, request, timeoutMs))
      if (answer !== undefined) answers.set(broker, answer)
    }
    await Promise.all(brokers.map(ask))
    return answers
  }

  async #stepHere(cut: string, step: Step): Promise<unknown> {
    if (step === 'hold') return this.#part.hold(cut)
    return step === 'release' ? this.#part.release(cut) : this.#part.led()
  }

  /** The partitions that must be in a cut, as the metadata here name them now. */
  #named(): NamedTopics {
    const { metadata } = this.#options
    return { topics: [...metadata.image.topics.values()], shownEnd: metadata.shownEnd }
  }

  /** Puts together what the leaders say, and finds what nobody has told of. */
  #join(
    told: ReadonlyMap<number, unknown>,
    { topics, shownEnd }: NamedTopics,
  ): { readonly partitions: readonly CutPartition[]; readonly missing: readonly NamedPartition[] } {
    const parts = new Map<string, readonly [leader: number, part: LedPart]>()
    for (const [leader, led] of told)
      for (const part of areLedParts(led) ? led : []) {
        const key = `${part[0]}${part[1]}`
        if ((parts.get(key)?.[1][2] ?? -1) < part[2]) parts.set(key, [leader, part])
      }
    const partitions: CutPartition[] = []
    const missing: NamedPartition[] = []
    const add = (topic: string, id: Uuid, topicId: string, partition: number): void => {
      const told = parts.get(`${id}${partition}`)
      if (told === undefined) {
        missing.push({ topic, topicId, partition })
        return
      }
      const [leader, [, , leaderEpoch, startOffset, endOffset]] = told
      partitions.push({ topic, topicId, partition, leader, leaderEpoch, startOffset, endOffset })
    }
    add(METADATA_TOPIC, METADATA_TOPIC_ID, METADATA_PARTITION.topicId, 0)
    // The image here is that of this log only where it is led here, and everything committed is shown.
    const [own] = partitions
    if (own !== undefined && (own.leader !== this.#options.registry.nodeId || own.endOffset !== shownEnd))
      missing.push(METADATA_PARTITION)
    for (const { name, id, partitions: all } of topics) {
      const topicId = uuidToString(id)
      for (let partition = 0; partition < all.length; partition++) add(name, id, topicId, partition)
    }
    return { partitions, missing }
  }
}

function keyOf({ topicId, partition }: NamedPartition): string {
  return `${topicId}-${partition}`
}

function canBeLeftOut({ topic }: NamedPartition): boolean {
  return !isReservedTopic(topic)
}

/** Names first what can't be left out. */
function incomplete(missing: readonly NamedPartition[], brokers: readonly number[]): CutRefusal {
  const needed = missing.filter((partition) => !canBeLeftOut(partition))
  const named = [...needed, ...missing.filter(canBeLeftOut)].slice(0, NAMED_MAX)
  return {
    refused: 'incomplete',
    partitions: named.map(({ topic, partition }) => `${topic}:${partition}`),
    brokers: brokers.slice(0, NAMED_MAX),
    isPartialPossible: missing.length > 0 && needed.length === 0,
  }
}

/** undefined: there is no answer. */
async function asked(
  peers: PeerNetwork,
  broker: number,
  name: string,
  body: unknown,
  timeoutMs: number,
): Promise<unknown> {
  try {
    return await peers.request(broker, name, body, timeoutMs)
  } catch (error) {
    if (error instanceof PeerRequestError) return undefined
    throw error
  }
}
