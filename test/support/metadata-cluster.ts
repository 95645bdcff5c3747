import { ManualEnvironment } from '../../src/base/environment.ts'
import { type ReplicaId, replicaIdOf } from '../../src/base/replica-id.ts'
import { type Uuid, uuidFromRandom, uuidToString } from '../../src/base/uuid.ts'
import { OWN_RANGES } from '../../src/broker/metadata/features.ts'
import { isInternalTopic } from '../../src/broker/metadata/internal-topics.ts'
import type {
  CommandOf,
  MetadataCommand,
  OutcomeOf,
  TopicCreation,
} from '../../src/broker/metadata/metadata-command.ts'
import { type MetadataEvent, metadataEventCodec } from '../../src/broker/metadata/metadata-event.ts'
import type { TopicImage } from '../../src/broker/metadata/metadata-image.ts'
import { MetadataMachine } from '../../src/broker/metadata/metadata-machine.ts'
import type { PartitionImage } from '../../src/broker/metadata/partition-image.ts'
import { BrokerOptions } from '../../src/broker/options/broker-options.ts'
import { CLUSTER_ID, topic } from './metadata-rig.ts'

/** The id of a directory in tests: it tells its name. */
export const directoryOf = (name: string): Uuid => name.padEnd(16, '-') as Uuid

/** The metadata machine of a cluster, asked by one command after the other. Its events go through their codec. */
export class MetadataCluster {
  readonly machine: MetadataMachine
  readonly events: MetadataEvent[] = []
  readonly #environment = new ManualEnvironment()

  constructor(settings: Record<string, string> = {}) {
    this.machine = new MetadataMachine(CLUSTER_ID, BrokerOptions.from(settings))
  }

  /** Brokers from number 1 on, in these racks. */
  static of(racks: readonly (string | null)[], settings: Record<string, string> = {}): MetadataCluster {
    const cluster = new MetadataCluster(settings)
    for (const [index, rack] of racks.entries()) cluster.register(index + 1, { rack })
    return cluster
  }

  get state() {
    return this.machine.state
  }

  submit<Kind extends MetadataCommand['kind']>(command: CommandOf<Kind>): OutcomeOf<Kind> {
    const environment = this.#environment
    const now = {
      wallMs: environment.wallMs(),
      monotonicMs: environment.monotonicMs(),
      uniqueId: () => uuidToString(uuidFromRandom(environment.randomBytes(16))),
      random: () => environment.random(),
    }
    const { events, replies } = this.machine.decide(command, 1, now)
    for (const event of events) {
      const { key, value } = metadataEventCodec.encode(event)
      const decoded = metadataEventCodec.decode(key, value)!
      this.events.push(decoded)
      this.machine.apply(decoded)
    }
    return replies[0]!.reply.outcome as OutcomeOf<Kind>
  }

  register(brokerId: number | null, rest: Partial<CommandOf<'register-broker'>> = {}) {
    return this.submit({
      kind: 'register-broker',
      brokerId,
      directoryId: directoryOf(`disk ${brokerId}`),
      incarnation: uuidFromRandom(this.#environment.randomBytes(16)),
      rack: null,
      endpoints: [],
      peerAddress: null,
      features: OWN_RANGES,
      ...rest,
    })
  }

  /** Fences a broker, or takes that back. */
  fence(brokerId: number, kind: 'fence-broker' | 'unfence-broker' = 'fence-broker') {
    return this.submit({ kind, brokerId, brokerEpoch: this.state.brokers.get(brokerId)!.epoch })
  }

  /** Creates a topic with the default number of replicas, unless `rest` says another. */
  create(name: string, rest: Partial<TopicCreation> = {}): TopicImage {
    const [outcome] = this.submit({
      kind: 'create-topics',
      topics: [topic(name, { replicationFactor: -1, ...rest })],
      validateOnly: false,
      internal: isInternalTopic(name),
    }).topics
    if (outcome!.topic === null) throw new Error(outcome!.message ?? String(outcome!.errorCode))
    return outcome!.topic
  }

  partition(name: string, index = 0): PartitionImage {
    return this.state.topics.get(name)!.partitions[index]!
  }

  /** The report of a broker that leads a partition: what is not said is as the metadata wants it. */
  report(
    name: string,
    leader: number,
    rest: Partial<PartitionImage> = {},
    generation = this.state.given.generation,
  ) {
    const { id } = this.state.topics.get(name)!
    const { index, replicas, replicaIds } = this.partition(name, rest.index)
    const { leaderEpoch = 1, minor = 0, voters = replicaIds, isr = replicas, learners } = rest
    return this.submit({
      kind: 'report-partitions',
      brokerId: leader,
      brokerEpoch: this.state.brokers.get(leader)!.epoch,
      generation,
      partitions: [{ topicId: id, partition: index, leaderEpoch, minor, voters, learners, isr }],
    })
  }

  move(name: string, replicas: readonly number[], partition = 0) {
    const topicId = this.state.topics.get(name)?.id ?? directoryOf('no topic')
    return this.submit({ kind: 'change-replicas', topicId, partition, replicas })
  }
}

/** The name of a replica in the first directory of a broker of tests. */
export const replicaOn = (node: number, generation = 0, directory = `disk ${node}`): ReplicaId =>
  replicaIdOf(node, directoryOf(directory), generation)
