import type { Uuid } from '../../base/uuid.ts'
import type { ReplicaId } from '../../raft/model/replica-id.ts'
import type { BrokerImage } from './broker-image.ts'
import type { PartitionImage, PartitionReport, ReplicaAssignment } from './partition-image.ts'
import type { TopicExpansion } from './topic-expansions.ts'

/**
 * The resource types that have configs. `client-metrics` is a client metrics subscription (KIP-714),
 * `client-quota` is a quota entity (KIP-546), and `access` is an entry in the user, ACL and token tables. `cluster`
 * holds state of the whole cluster that is no broker config, and `link` is a link to another cluster.
 */
export type ConfigResource = 'topic' | NonTopicResource

/** A resource type whose configs are stored by name. Topic configs are part of the topic instead. */
export type NonTopicResource = (typeof NON_TOPIC_RESOURCES)[number]
export const NON_TOPIC_RESOURCES = [
  'broker',
  'group',
  'client-metrics',
  'client-quota',
  'access',
  'cluster',
  'link',
] as const
export const CONFIG_RESOURCES = ['topic', ...NON_TOPIC_RESOURCES] as const

/** A change to one config: the new value, or null to delete the config. */
export type ConfigChange = readonly [name: string, value: string | null]

type Configs = readonly (readonly [name: string, value: string])[]

/** The new replica ids of one partition. */
export interface ReplicaChange {
  readonly index: number
  readonly replicaIds: readonly ReplicaId[]
}

/** Changes to some partitions of one topic. */
interface TopicChange<Change> {
  readonly id: Uuid
  readonly partitions: readonly Change[]
}

/** The fields of a topic in a metadata event, excluding its partitions. */
export interface TopicFields {
  readonly name: string
  readonly id: Uuid
  readonly internal: boolean
  readonly configs: Configs
  /**
   * Whether the replication factor was left to the default, so that the topic gains replicas as brokers
   * join.
   */
  readonly hasDefaultReplication: boolean
  /** The latest additions of partitions, oldest first. Absent if there was none. */
  readonly expansions?: readonly TopicExpansion[] | undefined
}

/** A record in the metadata log. Applying the events in order yields the metadata image. */
export type MetadataEvent =
  | ({ readonly kind: 'topic-created'; readonly replicaIds: ReplicaAssignment } & TopicFields)
  | { readonly kind: 'topic-deleted'; readonly id: Uuid; readonly name: string }
  | {
      readonly kind: 'partitions-added'
      readonly id: Uuid
      readonly from: number
      readonly atMs: number
      readonly replicaIds: ReplicaAssignment
    }
  /** Sets the target replicas of partitions. */
  | {
      readonly kind: 'replicas-changed'
      /** The sequence number of this reassignment, which is part of the replica ids that it creates. */
      readonly generation: number
      /**
       * Whether a client explicitly changed the replication factor. If so, the topics no longer gain replicas
       * as brokers join.
       */
      readonly isFactorExplicit: boolean
      /** Whether the new replicas start a new, empty log instead of copying the current one. */
      readonly discardsRecords?: boolean | undefined
      readonly topics: readonly TopicChange<ReplicaChange>[]
    }
  /** A broker's reports on the partitions that it leads. */
  | {
      readonly kind: 'partitions-reported'
      readonly leader: number
      readonly topics: readonly TopicChange<PartitionReport>[]
    }
  | {
      readonly kind: 'configs-changed'
      readonly resource: ConfigResource
      /**
       * The resource name: a topic, group or subscription name, a broker id, an encoded quota entity, or ''
       * for the cluster-wide broker default.
       */
      readonly name: string
      readonly changes: readonly ConfigChange[]
    }
  | { readonly kind: 'producer-ids-allocated'; readonly brokerId: number; readonly end: number }
  | { readonly kind: 'broker-registered'; readonly broker: BrokerImage }
  | { readonly kind: 'fencing-changed'; readonly brokerId: number; readonly isFenced: boolean }
  | { readonly kind: 'broker-unregistered'; readonly brokerId: number }
  /** Replaces the complete set of finalized feature levels. */
  | {
      readonly kind: 'features-finalized'
      /** Increases with each change to the finalized levels. */
      readonly epoch: number
      readonly levels: readonly (readonly [feature: string, level: number])[]
    }
  /**
   * Checkpoint record with the complete state of one topic (see `MetadataMachine.checkpoint`). Brokers are
   * checkpointed as `broker-registered` events.
   */
  | ({ readonly kind: 'topic-checkpoint'; readonly partitions: readonly PartitionImage[] } & TopicFields)
  /** Checkpoint record with all configs of one resource other than a topic. */
  | {
      readonly kind: 'configs-checkpoint'
      readonly resource: ConfigResource
      readonly name: string
      readonly configs: Configs
    }
  /** Checkpoint record for a deleted topic. */
  | { readonly kind: 'deletion-checkpoint'; readonly id: Uuid; readonly name: string }
  /** Checkpoint record with the highest issued ids, so that they are never reused. */
  | ({ readonly kind: 'ids-checkpoint' } & IssuedIds)

/** The highest broker id, broker epoch and replica generation that the controller has ever issued. */
export interface IssuedIds {
  readonly brokerId: number
  readonly brokerEpoch: number
  /** The highest generation in any replica id. Increases with each reassignment. */
  readonly generation: number
  /** The Raft term at which a restore started this cluster's logs, or 0. */
  readonly restoredTerm: number
}
