import type { StoredCredential } from '../../base/access.ts'
import type { ReplicaId } from '../../base/replica-id.ts'
import type { Uuid } from '../../base/uuid.ts'
import type { Endpoint, PeerAddress } from './broker-image.ts'
import type { FeatureRange } from './features.ts'
import type { ConfigResource } from './metadata-event.ts'
import type { TopicImage } from './metadata-image.ts'
import type { PartitionReport } from './partition-image.ts'

/** The brokers that have the replicas of each partition, the preferred leader first. */
export type Assignment = readonly (readonly number[])[]

/** The partition count and replication factor that mean "as the broker's options say". */
export const BROKER_DEFAULT = -1

/** A topic that somebody wants. */
export interface TopicCreation {
  readonly name: string
  /** BROKER_DEFAULT, and with `assignment` always so. */
  readonly partitionCount: number
  readonly replicationFactor: number
  /** The replicas of each partition; null: the broker chooses. */
  readonly assignment: readonly PartitionAssignment[] | null
  readonly configs: readonly (readonly [name: string, value: string | null])[]
  /** The client as an `Owner`, in JSON. It is stored with configs that start a service. */
  readonly owner?: string | undefined
}

/** The replicas that somebody chose for one partition, the preferred leader first. */
export interface PartitionAssignment {
  readonly index: number
  readonly replicas: readonly number[]
}

/** A topic named by its name or by its id. */
export type TopicReference = { readonly name: string } | { readonly id: Uuid }

/** More partitions for a topic. */
export interface PartitionsAddition {
  readonly name: string
  /** Partitions that the topic shall have. */
  readonly count: number
  /** The replicas of each new partition; null: the broker chooses. */
  readonly assignment: Assignment | null
}

export type ConfigOperation = 'set' | 'delete' | 'append' | 'subtract'

/** The changes to the configs of one resource. */
export interface ConfigAlteration {
  readonly resource: ConfigResource
  readonly name: string
  /** Drops every config that is not named. */
  readonly replace: boolean
  /** The client as an `Owner`, in JSON. It is stored with configs that start a service. */
  readonly owner?: string | undefined
  readonly changes: readonly {
    readonly name: string
    readonly operation: ConfigOperation
    readonly value: string | null
  }[]
  /** The alteration is rejected unless all of these passwords are unchanged. */
  readonly preconditions?: readonly StoredCredential[] | undefined
}

/** The report of the leader of one partition. */
export interface ReportedPartition extends Omit<PartitionReport, 'index' | 'learners'> {
  readonly topicId: Uuid
  readonly partition: number
  /** Absent: they stay as they are. Only a broker that leads can say that it will make no voter of one. */
  readonly learners?: readonly ReplicaId[] | undefined
}

/** A topic that is on disk. */
export interface FoundTopic {
  readonly name: string
  readonly id: Uuid
  readonly partitionCount: number
}

/** Every command of the metadata machine. */
export type MetadataCommand =
  | {
      readonly kind: 'create-topics'
      readonly topics: readonly TopicCreation[]
      readonly validateOnly: boolean
      /** Whether the broker itself asks: names that are kept from clients are allowed. */
      readonly internal: boolean
    }
  | { readonly kind: 'delete-topics'; readonly topics: readonly TopicReference[] }
  | {
      readonly kind: 'create-partitions'
      readonly topics: readonly PartitionsAddition[]
      readonly validateOnly: boolean
    }
  | {
      readonly kind: 'alter-configs'
      readonly alterations: readonly ConfigAlteration[]
      readonly validateOnly: boolean
    }
  | { readonly kind: 'allocate-producer-ids'; readonly brokerId: number }
  | {
      readonly kind: 'register-broker'
      /** null: the number that this directory has, or a new one. */
      readonly brokerId: number | null
      readonly directoryId: Uuid
      readonly incarnation: Uuid
      readonly rack: string | null
      readonly endpoints: readonly Endpoint[]
      /** null: it has no listener for other brokers. */
      readonly peerAddress: PeerAddress | null
      /** It asks for its number, and does not run yet: what is known of a broker stays, and a new one is fenced until it registers itself. */
      readonly isJoining?: boolean | undefined
      /** See BrokerImage. Not said by releases of before there were levels. */
      readonly features?: readonly FeatureRange[] | undefined
      readonly isDiskLow?: boolean | undefined
    }
  /** The metadata's leader does not hear the broker, or hears it again. */
  | { readonly kind: 'fence-broker'; readonly brokerId: number; readonly brokerEpoch: number }
  | { readonly kind: 'unfence-broker'; readonly brokerId: number; readonly brokerEpoch: number }
  | { readonly kind: 'unregister-broker'; readonly brokerId: number }
  /** Raises features to these levels, for good. */
  | {
      readonly kind: 'finalise-features'
      readonly levels: readonly (readonly [feature: string, level: number])[]
      readonly validateOnly: boolean
    }
  /** The broker leads these partitions. At most 10,000 at a time, since their event must fit in a batch; 1,000 take some 10 ms. */
  | {
      readonly kind: 'report-partitions'
      readonly brokerId: number
      readonly brokerEpoch: number
      /** That of the last change of replicas that the broker knew of. Absent, or not the last one: it lets go of no learner. */
      readonly generation?: number | undefined
      readonly partitions: readonly ReportedPartition[]
    }
  | {
      readonly kind: 'change-replicas'
      readonly topicId: Uuid
      readonly partition: number
      /** The brokers that are to have a replica, the preferred leader first. */
      readonly replicas: readonly number[]
      /** It goes back to where it is: nobody chooses its number of replicas by that. */
      readonly isCalledOff?: boolean | undefined
    }
  /** Brokers have come: partitions that have fewer replicas than their default, or have lost some, are to get them. */
  | { readonly kind: 'raise-replication' }
  | { readonly kind: 'adopt-topics'; readonly brokerId: number; readonly topics: readonly FoundTopic[] }

/** A refusal for a client, or what was made. `message` is null where `errorCode` says it all. */
export interface TopicOutcome {
  readonly errorCode: number
  readonly message: string | null
  /** The topic as created, deleted or grown (also with validateOnly); null on an error. */
  readonly topic: TopicImage | null
}

/** NONE, or a refusal for a client. `message` is null where `errorCode` says it all. */
export interface ItemOutcome {
  readonly errorCode: number
  readonly message: string | null
}

/** The commands that are about one thing. */
export type ItemCommand =
  | 'fence-broker'
  | 'unfence-broker'
  | 'unregister-broker'
  | 'finalise-features'
  | 'report-partitions'
  | 'change-replicas'

/** Why an item of a command is refused: an outcome, but for NONE. */
export type Refused = ItemOutcome

/** The outcomes of a command, item by item in its order. */
export type MetadataOutcome =
  | { readonly kind: 'create-topics'; readonly topics: readonly TopicOutcome[] }
  | { readonly kind: 'delete-topics'; readonly topics: readonly TopicOutcome[] }
  | { readonly kind: 'create-partitions'; readonly topics: readonly TopicOutcome[] }
  | { readonly kind: 'alter-configs'; readonly alterations: readonly ItemOutcome[] }
  | {
      readonly kind: 'allocate-producer-ids'
      readonly block: { readonly first: number; readonly count: number }
    }
  /** brokerId and epoch: -1 on an error. */
  | ({
      readonly kind: 'register-broker'
      readonly brokerId: number
      readonly epoch: number
    } & ItemOutcome)
  | { readonly [Kind in ItemCommand]: { readonly kind: Kind } & ItemOutcome }[ItemCommand]
  | {
      readonly kind: 'raise-replication'
      /** Partitions that are to have other replicas now. */
      readonly changedCount: number
      /** There was more to do than one command does. */
      readonly hasMore: boolean
    }
  | {
      readonly kind: 'adopt-topics'
      /** known: was there; adopted: is there now; conflict: the name or the id belongs to another topic. */
      readonly topics: readonly ('known' | 'adopted' | 'conflict')[]
    }

export type OutcomeOf<Kind extends MetadataCommand['kind']> = Extract<MetadataOutcome, { kind: Kind }>
export type CommandOf<Kind extends MetadataCommand['kind']> = Extract<MetadataCommand, { kind: Kind }>

/** The machine's reply: the outcome, and what it took for those who hold a committed image. */
export interface MetadataReply {
  readonly outcome: MetadataOutcome
}

/** A command that changes nothing. As any other it is answered only when the image shows all that was decided before it. */
export const NO_CHANGE: CommandOf<'alter-configs'> = {
  kind: 'alter-configs',
  alterations: [],
  validateOnly: false,
}
