import type { Environment } from '../../base/environment.ts'
import type { GroupType } from '../../kafka-client/admin/group-membership.ts'
import type { Placement } from '../../kafka-client/reassignment/partition-placement.ts'
import type { ActivityQuery, BrokerActivity } from '../../model/broker/broker-activity.ts'
import type { MeteredService, OptionalFeature } from '../../model/broker/service-traffic.ts'
import type { Caller } from '../../model/security/access-control.ts'
import type { AdvertisedApi } from '../../protocol/api.ts'

/** A group and the broker that coordinates it. */
export interface ListedGroup {
  readonly groupId: string
  readonly type: GroupType
  readonly state: string
  readonly nodeId: number
  /** Only for a local group: returns the lag of each partition, or null if that needs Kafka requests. */
  readLags?(): readonly { readonly topic: string; readonly lag: number }[] | null
}

/** The groups that this broker coordinates. The list is incomplete while a coordinator partition is loading. */
export interface LocalGroups extends Iterable<ListedGroup> {
  readonly isComplete: boolean
}

/** The broker's interface for the admin API. Only `send` authorizes the caller. */
export interface AdminBackend {
  readonly nodeId: number
  readonly environment: Environment
  readonly apiKeys: readonly AdvertisedApi[]
  /** Whether at least one Kafka listener accepts unauthenticated clients. */
  readonly acceptsAnonymous: boolean
  /** All topics in this broker's metadata image, by name. */
  readonly topics: ReadonlyMap<
    string,
    { readonly name: string; readonly internal: boolean; readonly configs: ReadonlyMap<string, string> }
  >
  /** Yields the partitions of those topics that exist, in order. */
  placementsOf(topics: Iterable<string>): Iterable<Placement>
  localGroups(): LocalGroups
  /** The users that have a password, each with its SCRAM mechanisms as keys. */
  readonly users: ReadonlyMap<string, { keys(): Iterable<string> }>
  rolesOf(user: string): string[]
  /** Whether an ACL of any resource type names a principal, such as `User:alice`. */
  hasAcls(principal: string): Promise<boolean>
  /** Queries every broker, in the order of their IDs. The value is null for a broker that did not respond. */
  activity(query: ActivityQuery): Promise<ReadonlyMap<number, BrokerActivity | null>>
  /** Returns 0 for a service that has never been used. */
  partitionCountOf(service: MeteredService): number
  /** Returns the features that are known to be unused in the whole cluster. */
  unusedFeatures(): Promise<OptionalFeature[]>
  /** Audits a change whose Kafka requests are not audited, such as offset commits. */
  recordChange(caller: Caller, api: string, names: readonly string[]): void
  /** Runs a Kafka request on a broker as `caller`. See `RoundTrip` for the frames. */
  send(nodeId: number, caller: Caller, request: Buffer, aborted: AbortSignal): Promise<Buffer>
}
