import type { Environment, Timer } from '../../base/environment.ts'
import type { Logger } from '../../base/logger.ts'
import { FIRST_GENERATION, type ReplicaId, replicaIdOf } from '../../base/replica-id.ts'
import { dutiesOf, isToBeEmpty } from '../metadata/broker-duty.ts'
import type { BrokerImage } from '../metadata/broker-image.ts'
import type { MetadataImage } from '../metadata/metadata-image.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import type { Partition } from '../partition/partition.ts'
import type { PeerNetwork } from '../peers/peer-network.ts'
import type { LeavingVoters } from './leaving-voters.ts'
import { WantedVoters } from './wanted-voters.ts'

const CHECK_MS = 500

/**
 * Does what the leader of the metadata owes the cluster: gives every broker the metadata log, and some of them a vote; fences
 * brokers that are silent (KIP-631); has partitions get more replicas when there are more brokers, and others for those on brokers that are
 * to be empty; and forgets brokers that were to leave, and have.
 */
export class MetadataDuties {
  readonly #partition: Partition
  readonly #metadata: MetadataNode
  readonly #peers: PeerNetwork
  readonly #environment: Environment
  readonly #logger: Logger
  readonly #sessionMs: number
  readonly #voters: LeavingVoters
  readonly #wantedVoters = new WantedVoters()
  /** When each broker was heard last. */
  readonly #heardMs = new Map<number, number>()
  /** The brokers that were heard when replication was raised last. */
  #raisedFor = ''
  #timer: Timer | null = null
  readonly #unsubscribe: () => void

  constructor(options: {
    readonly partition: Partition
    readonly metadata: MetadataNode
    readonly voters: LeavingVoters
    readonly peers: PeerNetwork
    readonly environment: Environment
    readonly logger: Logger
    readonly sessionMs: number
  }) {
    this.#partition = options.partition
    this.#metadata = options.metadata
    this.#voters = options.voters
    this.#peers = options.peers
    this.#environment = options.environment
    this.#logger = options.logger
    this.#sessionMs = options.sessionMs
    // A new broker gets the log at once.
    this.#unsubscribe = this.#metadata.subscribe(({ kind }) => {
      if (kind === 'broker-registered') this.#environment.setTimer(0, () => this.#shareLog())
    })
    this.#wait()
  }

  close(): void {
    this.#unsubscribe()
    this.#timer?.cancel()
    this.#timer = null
  }

  #wait(): void {
    this.#timer = this.#environment.setTimer(CHECK_MS, () => {
      void this.#check().then(() => {
        if (this.#timer !== null) this.#wait()
      })
    })
  }

  async #check(): Promise<void> {
    const { brokers } = this.#metadata.image
    if (!this.#partition.replica.isLed || brokers.size < 2) {
      this.#heardMs.clear()
      return
    }
    this.#shareLog()
    for (const broker of [...brokers.values()]) await this.#watch(broker)
    await this.#raise()
    for (const [id, duty] of dutiesOf(this.#metadata.image)) if (duty === 'leaving') await this.#forget(id)
  }

  #shareLog(): void {
    const { consensus, isLed } = this.#partition.replica
    const { image } = this.#metadata
    if (!isLed || image.brokers.size < 2) return
    const observers = [...image.brokers.values()].map(metadataReplicaOf)
    this.#wantedVoters.pursue(consensus, this.#voters.wanted(), { observers })
  }

  async #watch({ id, epoch, isFenced }: BrokerImage): Promise<void> {
    const nowMs = this.#environment.monotonicMs()
    const isHeard = id === this.#metadata.image.nodeId || this.#peers.isConnected(id)
    if (isHeard || !this.#heardMs.has(id)) this.#heardMs.set(id, nowMs)
    const isSilent = nowMs - this.#heardMs.get(id)! > this.#sessionMs
    if (isFenced ? !isHeard : !isSilent) return
    const kind = isFenced ? 'unfence-broker' : 'fence-broker'
    const outcome = await this.#metadata.submit({ kind, brokerId: id, brokerEpoch: epoch })
    if ('refused' in outcome || outcome.errorCode !== 0) return
    if (isFenced) this.#logger.info('broker is reachable again and was unfenced', { node: id })
    else
      this.#logger.warn('broker is unreachable and was fenced; clients are no longer directed to it', {
        node: id,
      })
  }

  /** A broker that was to leave is forgotten as soon as it has stopped and has nothing left: until then it is refused. */
  async #forget(id: number): Promise<void> {
    const { image } = this.#metadata
    if (image.brokers.get(id)?.isFenced !== true || hasReplicas(id, image)) return
    const outcome = await this.#metadata.submit({ kind: 'unregister-broker', brokerId: id })
    if ('refused' in outcome || outcome.errorCode !== 0) return
    this.#logger.info('broker left the cluster', { node: id })
  }

  /** Once for each set of brokers that are heard; while some are to be empty and are not, each time. */
  async #raise(): Promise<void> {
    const { image } = this.#metadata
    const { brokers } = image
    const duties = dutiesOf(image)
    for (const id of duties.keys())
      if (isToBeEmpty(duties, id) && hasReplicas(id, image)) this.#raisedFor = ''
    const heard = [...brokers.values()]
      .filter(({ isFenced }) => !isFenced)
      .map(({ id, epoch }) => `${id}.${epoch}`)
    const assigned = [...duties].map(([id, duty]) => `${id} ${duty}`)
    const key = [...heard.sort(), ...assigned, reportedCount(image)].join(' ')
    if (key === this.#raisedFor) return
    const outcome = await this.#metadata.submit({ kind: 'raise-replication' })
    if ('refused' in outcome) return
    if (outcome.changedCount > 0)
      this.#logger.info(
        'started adding or reassigning partition replicas after a change in cluster membership',
        {
          partitions: outcome.changedCount,
        },
      )
    if (!outcome.hasMore) this.#raisedFor = key
  }
}

/** A partition gets other replicas only after its first leader has reported, which can be after the last broker has joined. */
function reportedCount({ topics }: MetadataImage): number {
  let count = 0
  for (const { internal, hasDefaultReplication, partitions } of topics.values())
    if (internal || hasDefaultReplication) for (const { minor } of partitions) if (minor !== -1) count++
  return count
}

/** Whether partitions are to have a replica on a broker. */
function hasReplicas(id: number, { topics }: MetadataImage): boolean {
  for (const { partitions } of topics.values())
    for (const { replicas } of partitions) if (replicas.includes(id)) return true
  return false
}

/** The name of a broker's copy of the metadata log. */
function metadataReplicaOf({ id, directoryId }: BrokerImage): ReplicaId {
  return replicaIdOf(id, directoryId, FIRST_GENERATION)
}
