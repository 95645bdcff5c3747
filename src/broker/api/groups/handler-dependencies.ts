import type { Environment } from '../../../base/environment.ts'
import type { Uuid } from '../../../base/uuid.ts'
import type { GroupCoordinator } from '../../coordinator/group-coordinator.ts'
import type { HeartbeatGroupTypeName, TopicVisibility } from '../../coordinator/groups/group-types.ts'
import type { ConnectionInfo, Handler } from '../../net/handler.ts'
import type { LazyShareState } from '../../share/state/lazy-share-state.ts'

/** Looks up topics by name or ID for the offset handlers. */
export interface TopicResolver {
  /** Returns the topic's ID, or null if the topic does not exist. */
  idOf(name: string): Uuid | null
  nameOf(id: Uuid): string | null
  /** Returns the topic's partition count, or 0 if the topic does not exist. */
  partitionCountOf(name: string): number
  /** Returns whether a client must have got this leader epoch from another cluster. Default: never. */
  isForeignEpoch?(name: string, partition: number, leaderEpoch: number): boolean
}

/** A coordinator's broker ID, and its address on the client's listener. */
export interface CoordinatorEndpoint {
  readonly nodeId: number
  readonly host: string
  readonly port: number
}

/**
 * Finds the coordinator of a group or transactional ID: the leader of the internal topic partition that the
 * key maps to.
 */
export interface CoordinatorLocator {
  /**
   * Creates the internal topic if needed, and waits up to one second for it. Resolves to whether the topic
   * exists.
   */
  ensureTopic(): Promise<boolean>
  /** Returns the internal topic partition for `key`, or null if the topic does not exist yet. */
  partitionOf(key: string): number | null
  /**
   * Returns the partition's leader, or null if there is none or it has no address on the connection's
   * listener.
   */
  leaderOf(partition: number, connection: ConnectionInfo): CoordinatorEndpoint | null
}

/** The dependencies of the consumer group handlers. */
export interface GroupApiPorts {
  readonly environment: Environment
  readonly coordinator: GroupCoordinator
  readonly shareState: Pick<LazyShareState, 'open'>
  readonly topics: TopicResolver
  /** The group types that `group.coordinator.rebalance.protocols` turns off. Default: none. */
  readonly disabledTypes?: readonly HeartbeatGroupTypeName[]
  /** Returns a check of a client's DESCRIBE permission on topics. Default: every topic is visible. */
  readonly visibilityFor?: (connection: ConnectionInfo) => TopicVisibility
  /** Handles CreateTopics as if the client had sent it, with its ACL checks and auditing. */
  readonly createTopics: Handler<'CreateTopics'>
  readonly groupLocator: CoordinatorLocator
  /** Finds transaction coordinators. Null if this broker does not coordinate transactions. */
  readonly transactionLocator: CoordinatorLocator | null
}
