import type { Uuid } from '../../base/uuid.ts'
import type { MirrorSource } from '../../model/broker/link.ts'
import type { StoredCredential } from '../../model/security/access-control.ts'
import { ERROR_CODES, type ErrorName } from '../../protocol/error-codes.ts'
import type { ReplicaId } from '../../raft/model/replica-id.ts'
import type { SeedOption } from '../options/peer-options.ts'
import type { SourceRemoval } from '../options/service-topic-configs.ts'
import type { BrokerEndpoint, PeerAddress } from './broker-image.ts'
import type { FeatureRange } from './features.ts'
import type { ConfigResource } from './metadata-event.ts'
import type { TopicImage } from './metadata-image.ts'
import type { PartitionReport } from './partition-image.ts'

/** The broker ids of each partition's replicas, the preferred leader first. */
export type BrokerAssignment = readonly (readonly number[])[]

/** The partition count or replication factor that selects the broker's configured default. */
export const BROKER_DEFAULT = -1

/** A request to create one topic. */
export interface TopicCreation {
  readonly name: string
  /** The number of partitions, or `BROKER_DEFAULT`. Must be `BROKER_DEFAULT` if `assignment` is given. */
  readonly partitionCount: number
  readonly replicationFactor: number
  /** The manual replica assignment, or null to let the controller place the replicas. */
  readonly assignment: readonly PartitionAssignment[] | null
  readonly configs: readonly (readonly [name: string, value: string | null])[]
  /**
   * The requesting client as a JSON-encoded `Owner`. Stored with topic configs that enable a built-in
   * service.
   */
  readonly owner?: string | undefined
  /** Creates a mirror topic. Only a link sets this. */
  readonly mirror?: MirrorSource | undefined
  /** Whether no user has asked for the topic. It then cannot take a name that a link selects. */
  readonly isAutomatic?: boolean | undefined
}

/** Returns the request to create a topic with the broker's default partitions, replication and configs. */
export function defaultTopicCreation(name: string): TopicCreation {
  return {
    name,
    partitionCount: BROKER_DEFAULT,
    replicationFactor: BROKER_DEFAULT,
    assignment: null,
    configs: [],
  }
}

/** Returns the request to create a topic because a client or a service has used its name. */
export function automaticTopicCreation(name: string): TopicCreation {
  return { ...defaultTopicCreation(name), isAutomatic: true }
}

/** The manually assigned replicas of one partition, the preferred leader first. */
export interface PartitionAssignment {
  readonly index: number
  readonly replicas: readonly number[]
}

/** Identifies a topic by name or by id. */
export type TopicReference = { readonly name: string } | { readonly id: Uuid }

/** A request to add partitions to one topic. */
export interface PartitionsAddition {
  readonly name: string
  /** The total number of partitions after the change. */
  readonly count: number
  /** The replicas of each new partition, or null to let the controller place them. */
  readonly assignment: BrokerAssignment | null
  /** The link that adds the partitions, which must be the topic's link if it is a mirror. */
  readonly link?: string | undefined
}

export type ConfigOperation = 'set' | 'delete' | 'append' | 'subtract'

/** The changes to the configs of one resource. */
export interface ConfigAlteration {
  readonly resource: ConfigResource
  readonly name: string
  /** Whether to delete every config that `changes` does not list. */
  readonly replace: boolean
  /**
   * The requesting client as a JSON-encoded `Owner`. Stored with topic configs that enable a built-in
   * service.
   */
  readonly owner?: string | undefined
  readonly changes: readonly {
    readonly name: string
    readonly operation: ConfigOperation
    readonly value: string | null
    /** The alteration is rejected unless the config has this value, or is not set if this is null. */
    readonly expected?: string | null | undefined
  }[]
  /**
   * Attaches a topic to a link, changes its phase, or with a null `to` makes it writable. Only a link sets this.
   * The alteration is rejected unless the topic is in the state `from` or `to`, so a late request does no harm.
   */
  readonly mirror?: { readonly from: MirrorSource | null; readonly to: MirrorSource | null } | undefined
  /** The alteration is rejected unless all of these passwords are unchanged. */
  readonly preconditions?: readonly StoredCredential[] | undefined
  /** Whether a fenced cluster accepts this change to an `access` entry. */
  readonly bypassesFence?: boolean | undefined
}

/** The state of one partition as its leader reports it to the controller. */
export interface ReportedPartition extends Omit<PartitionReport, 'index' | 'learners'> {
  readonly topicId: Uuid
  readonly partition: number
  /**
   * The partition's non-voting Raft replicas. If absent, the stored list is unchanged: only a current leader
   * can guarantee that it will not promote a learner.
   */
  readonly learners?: readonly ReplicaId[] | undefined
}

/** A topic that was found in the data directory. */
export interface DiscoveredTopic {
  readonly name: string
  readonly id: Uuid
  readonly partitionCount: number
}

/** A command for the metadata state machine. */
export type MetadataCommand =
  | {
      readonly kind: 'create-topics'
      readonly topics: readonly TopicCreation[]
      readonly validateOnly: boolean
      /** Whether the broker itself creates the topics, which allows reserved names. */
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
      /** If null, the broker gets the id already registered for its directory, or a new id. */
      readonly brokerId: number | null
      readonly directoryId: Uuid
      readonly incarnation: Uuid
      readonly rack: string | null
      readonly hostId?: string | undefined
      readonly httpUrl?: string | undefined
      /** The partition count of each service, which applies only if the cluster has stored none yet. */
      readonly servicePartitions?: readonly (readonly [service: string, count: number])[] | undefined
      readonly endpoints: readonly BrokerEndpoint[]
      /** The address of the broker's inter-broker listener, or null if it has none. */
      readonly peerAddress: PeerAddress | null
      /**
       * Whether the broker only requests its id and is not running yet. An existing registration is kept, and
       * a new broker stays fenced until it registers itself.
       */
      readonly isJoining?: boolean | undefined
      /** The feature levels that the broker supports. */
      readonly features: readonly FeatureRange[]
      /** The level of `millrace.version` in the broker's data directory, if that directory holds any replicas. */
      readonly storedLevel?: number | undefined
      readonly isDiskLow?: boolean | undefined
      readonly seedOption?: SeedOption | undefined
      /** The start count that this process has stored in its data directory, if it has stored one. */
      readonly startCount?: number | undefined
    }
  /** Fences a broker that the controller cannot reach. `unfence-broker` reverses this. */
  | { readonly kind: 'fence-broker'; readonly brokerId: number; readonly brokerEpoch: number }
  | { readonly kind: 'unfence-broker'; readonly brokerId: number; readonly brokerEpoch: number }
  | { readonly kind: 'unregister-broker'; readonly brokerId: number }
  /** Records that a built-in service needs no more records of a topic from which its config was removed. */
  | { readonly kind: 'mark-drained'; readonly topicId: Uuid; readonly removal: SourceRemoval }
  /** Irreversibly raises features to the given levels. */
  | {
      readonly kind: 'finalize-features'
      readonly levels: readonly (readonly [feature: string, level: number])[]
      readonly validateOnly: boolean
    }
  /**
   * Reports the state of partitions that the broker leads. The limit is 10,000 partitions, because the event
   * must fit in one batch. Processing 1,000 takes about 10 ms.
   */
  | {
      readonly kind: 'report-partitions'
      readonly brokerId: number
      readonly brokerEpoch: number
      /**
       * The sequence number of the latest reassignment that the reporting broker has seen. If it is absent or
       * stale, the report removes no Raft learners.
       */
      readonly generation?: number | undefined
      readonly partitions: readonly ReportedPartition[]
    }
  | {
      readonly kind: 'change-replicas'
      readonly topicId: Uuid
      readonly partition: number
      /** The ids of the target brokers, the preferred leader first. */
      readonly replicas: readonly number[]
      /**
       * Whether this cancels a reassignment in progress. A cancellation does not count as an explicit choice
       * of replication factor.
       */
      readonly isCancellation?: boolean | undefined
    }
  /** Discards the records of a mirror partition, so that its link copies them again. */
  | { readonly kind: 'reset-mirror'; readonly topicId: Uuid; readonly partition: number }
  /**
   * Adds replicas to partitions below their default replication factor and replaces lost replicas, for
   * example after brokers have joined. If none need that, runs the next step of the automatic rebalance.
   */
  | { readonly kind: 'reconcile-replicas' }
  | { readonly kind: 'adopt-topics'; readonly brokerId: number; readonly topics: readonly DiscoveredTopic[] }

/** The result of a command for one topic. `message` is null if `errorCode` needs no explanation. */
export interface TopicOutcome extends ItemOutcome {
  /** The topic that was created, deleted or extended, also with `validateOnly`. Null on an error. */
  readonly topic: TopicImage | null
}

/**
 * The result of one item in a command. `errorCode` is NONE on success, and `message` is null if the code
 * needs no explanation.
 */
export interface ItemOutcome {
  readonly errorCode: number
  readonly message: string | null
}

/** The kinds of metadata commands whose result is a single `ItemOutcome`. */
export type SingleItemCommandKind =
  | 'fence-broker'
  | 'unfence-broker'
  | 'unregister-broker'
  | 'mark-drained'
  | 'finalize-features'
  | 'report-partitions'
  | 'change-replicas'
  | 'reset-mirror'

/** The result of a rejected command item: an `ItemOutcome` whose error code is not NONE. */
export type ItemRejection = ItemOutcome

/** Builds the result of a rejected command item. */
export function reject(error: ErrorName, message: string | null): ItemRejection {
  return { errorCode: ERROR_CODES[error], message }
}

/** The result of a metadata command. Per-item results are in the order of the command's items. */
export type MetadataOutcome =
  | { readonly kind: 'create-topics'; readonly topics: readonly TopicOutcome[] }
  | { readonly kind: 'delete-topics'; readonly topics: readonly TopicOutcome[] }
  | { readonly kind: 'create-partitions'; readonly topics: readonly TopicOutcome[] }
  | { readonly kind: 'alter-configs'; readonly alterations: readonly ItemOutcome[] }
  | {
      readonly kind: 'allocate-producer-ids'
      /** The producer ids in [first, first + count). */
      readonly block: { readonly first: number; readonly count: number }
    }
  /** The result of a broker registration. `brokerId` and `epoch` are -1 on an error. */
  | ({
      readonly kind: 'register-broker'
      readonly brokerId: number
      readonly epoch: number
    } & ItemOutcome)
  | { readonly [Kind in SingleItemCommandKind]: { readonly kind: Kind } & ItemOutcome }[SingleItemCommandKind]
  | {
      readonly kind: 'reconcile-replicas'
      /** The number of partitions whose replica assignment changed. */
      readonly changedCount: number
      /** Whether the per-command limit was reached, so that the command must be submitted again. */
      readonly hasMore: boolean
    }
  | {
      readonly kind: 'adopt-topics'
      /**
       * The result per topic: `known` if it already existed, `adopted` if it was added, or `conflict` if its
       * name or id belongs to another topic.
       */
      readonly topics: readonly ('known' | 'adopted' | 'conflict')[]
    }

export type OutcomeOf<Kind extends MetadataCommand['kind']> = Extract<MetadataOutcome, { kind: Kind }>
export type CommandOf<Kind extends MetadataCommand['kind']> = Extract<MetadataCommand, { kind: Kind }>

/**
 * A command that changes nothing and serves as a read barrier. Like any command, it completes only after the
 * local image has applied all earlier commits.
 */
export const NO_OP_COMMAND = alterConfigsCommand([])

/** Returns the command that validates and applies config alterations. */
export function alterConfigsCommand(alterations: readonly ConfigAlteration[]): CommandOf<'alter-configs'> {
  return { kind: 'alter-configs', alterations, validateOnly: false }
}
