import type { Environment } from '../../base/environment.ts'
import { nodeOfReplica, type ReplicaId } from '../../base/replica-id.ts'
import type { MetadataCommand, MetadataOutcome, TopicOutcome } from '../metadata/metadata-command.ts'
import type { TopicImage } from '../metadata/metadata-image.ts'
import type { DecidedElsewhere, MetadataLeader, MetadataNode } from '../metadata/metadata-node.ts'
import type { PartitionImage } from '../metadata/partition-image.ts'
import type { Consensus } from '../partition/consensus.ts'
import type { PeerNetwork } from '../peers/peer-network.ts'
import { PeerRequestError, RequestRefusal } from '../peers/peer-requests.ts'
import { objectOf, text, whole } from '../peers/shapes.ts'
import { isMetadataCommand } from './metadata-command-shape.ts'

const REQUEST = 'metadata'
const REQUEST_MS_MAX = 30_000
/** A command that nobody takes is tried again so often, until it has taken so long. */
const RETRY_MS = 50
const PATIENCE_MS = 10_000
const SHOWN_REQUEST = 'metadata-shown'
/** A broker that takes longer than this to follow hangs, or is cut off and nobody knows yet. */
const SHOWN_MS_MAX = 500
const UNAVAILABLE = { refused: 'unavailable' } as const

/** Has commands of the metadata decided by the broker that leads them, where that is another one. */
export class RemoteMetadata implements MetadataLeader {
  readonly #peers: PeerNetwork
  readonly #environment: Environment
  readonly #replica: Pick<Consensus, 'leader' | 'self' | 'voters' | 'hasFailed'>

  constructor(
    peers: PeerNetwork,
    environment: Environment,
    replica: Pick<Consensus, 'leader' | 'self' | 'voters' | 'hasFailed'>,
  ) {
    this.#peers = peers
    this.#environment = environment
    this.#replica = replica
  }

  get voters(): readonly ReplicaId[] {
    const { current, old } = this.#replica.voters
    return old === null ? current : [...current, ...old]
  }

  /** Answers others for whom this broker leads. */
  serve(metadata: MetadataNode): void {
    this.#peers.serve(REQUEST, isMetadataCommand, async (command) => {
      const decided = await metadata.decideHere(command)
      if (decided === null) throw new RequestRefusal('not-leader', 'this broker is not the controller')
      if ('refused' in decided)
        throw new RequestRefusal(decided.refused, 'cluster metadata is temporarily read-only')
      return { ...decided, outcome: sentOutcome(decided.outcome) }
    })
    this.#peers.serve(SHOWN_REQUEST, whole(0), (endOffset) => metadata.shows(endOffset, SHOWN_MS_MAX))
  }

  async shownBy(nodes: readonly number[], endOffset: number): Promise<void> {
    const asked = nodes.filter((node) => this.#peers.isConnected(node))
    await Promise.all(
      asked.map((node) =>
        this.#peers.request(node, SHOWN_REQUEST, endOffset, SHOWN_MS_MAX).catch((error: unknown) => {
          if (!(error instanceof PeerRequestError)) throw error
        }),
      ),
    )
  }

  async submit(command: MetadataCommand): Promise<DecidedElsewhere | typeof UNAVAILABLE | null> {
    const endMs = this.#environment.monotonicMs() + PATIENCE_MS
    while (this.#environment.monotonicMs() < endMs && !this.#replica.hasFailed) {
      const { leader, self } = this.#replica
      try {
        if (leader !== null && leader !== self) return await this.#ask(nodeOfReplica(leader), command)
      } catch (error) {
        if (!(error instanceof PeerRequestError)) throw error
        if (isUndecided(error)) return UNAVAILABLE
      }
      await new Promise<void>((resolve) => this.#environment.setTimer(RETRY_MS, resolve))
      if (leader === self) return null
    }
    return UNAVAILABLE
  }

  async #ask(node: number, command: MetadataCommand): Promise<DecidedElsewhere> {
    const answer = await this.#peers.request(node, REQUEST, command, REQUEST_MS_MAX)
    if (!isAnswer(answer) || answer.outcome.kind !== command.kind)
      throw new PeerRequestError(
        'refused',
        'the controller sent an invalid response to a metadata change',
        'invalid-answer',
      )
    return { outcome: takenOutcome(answer.outcome as MetadataOutcome), endOffset: answer.endOffset }
  }
}

const isAnswer = objectOf<{ readonly outcome: { readonly kind: string }; readonly endOffset: number }>({
  outcome: objectOf({ kind: text(100) }),
  endOffset: whole(0),
})

/** Whether something may have come of the command. */
function isUndecided({ failure, refusal }: PeerRequestError): boolean {
  if (failure === 'refused') return refusal !== 'not-leader' && refusal !== 'loading'
  return failure !== 'unreachable' && failure !== 'overloaded'
}

/** A topic as it is sent: of its partitions whoever asked wants to know how many they are, and how many replicas they have. */
interface SentTopic extends Omit<TopicImage, 'configs' | 'partitions'> {
  readonly configs: readonly (readonly [string, string])[]
  readonly partitionCount: number
  readonly partition: PartitionImage
}

type SentTopicOutcome = Omit<TopicOutcome, 'topic'> & { readonly topic: SentTopic | null }

function sentOutcome(outcome: MetadataOutcome): unknown {
  if (!('topics' in outcome) || outcome.kind === 'adopt-topics') return outcome
  const topics = outcome.topics.map(({ topic, ...rest }): SentTopicOutcome => {
    if (topic === null) return { ...rest, topic }
    const { partitions, configs, ...named } = topic
    const sent = { ...named, configs: [...configs], partitionCount: partitions.length }
    return { ...rest, topic: { ...sent, partition: partitions[0]! } }
  })
  return { ...outcome, topics }
}

function takenOutcome(outcome: MetadataOutcome): MetadataOutcome {
  if (!('topics' in outcome) || outcome.kind === 'adopt-topics') return outcome
  const sent = outcome.topics as unknown as readonly SentTopicOutcome[]
  const topics = sent.map(({ topic, ...rest }): TopicOutcome => {
    if (topic === null) return { ...rest, topic }
    const { configs, partitionCount, partition, ...named } = topic
    const partitions = Array.from({ length: partitionCount }, (_, index) => ({ ...partition, index }))
    return { ...rest, topic: { ...named, configs: new Map(configs), partitions } }
  })
  return { ...outcome, topics }
}
