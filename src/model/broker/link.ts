import type { Owner } from '../security/owner.ts'
import type { Permission } from '../security/permissions.ts'

/** The maximum number of links of one cluster. */
export const LINKS_MAX = 16

/** The peer request that runs an operation on a link on the controller. */
export const LINK_REQUEST = 'link-operation'

/** A link's client ID is this prefix and its name. A Millrace source advertises its private APIs only to such clients. */
export const LINK_CLIENT_ID_PREFIX = 'millrace-link-'
/** The client ID of the CLI. Brokers advertise the private APIs to it too, because a topic recovery reads erasure requests. */
export const CLI_CLIENT_ID = 'millrace-cli'

/**
 * The link permission is `read` on this topic name. Every private request of another cluster needs it, over Kafka's
 * protocol and over HTTP. No topic has the name. It is that of a protected topic, so no wildcard or prefix grants it,
 * and its ACL grants nothing else. `cluster-action` would make a link an administrator.
 */
export const LINK_ACL_TOPIC = '__millrace_links'

/**
 * The leader epoch with which a link commits the offsets of a source's group. It tells them from those of local consumers.
 * OffsetFetch returns -1 instead, except to the client ID `LINK_CLIENT_ID`, because librdkafka would try to validate it.
 */
export const COPIED_OFFSET_EPOCH = -2
/** Replaces `COPIED_OFFSET_EPOCH` when the link is gone. The commit time of such an offset is the start of its retention. */
export const RELEASED_OFFSET_EPOCH = -3
export const LINK_CLIENT_ID = 'millrace-link'

/** The TLS settings of a link, as PEM text. A link never names a file, which would be read on the broker. */
interface LinkTls {
  /** Replaces the default trusted CAs. */
  readonly ca?: string
  readonly cert?: string
  /** Encrypted. */
  readonly key?: string
}

/** The SASL credentials of a link. */
interface LinkLogin {
  readonly mechanism: 'plain' | 'scram-sha-256' | 'scram-sha-512'
  readonly username: string
  /** Encrypted. */
  readonly password: string
}

/** The counters and rate limits that a link shares with another Millrace cluster. */
export interface LinkServices {
  /** The other cluster's HTTP addresses, as origins. Requests use the link's TLS settings and login. */
  readonly urls: readonly string[]
  /** The counter namespaces whose contributions this cluster merges. */
  readonly counters: readonly string[]
  /** The rate limit domains whose home is the other cluster. */
  readonly limits: readonly string[]
}

/** A field of `LinkServices` that lists shared resources. */
export type LinkedService = 'counters' | 'limits'

/**
 * Returns the permissions that a link's owner needs for its services. Another cluster can increment and reset
 * shared counters. The home of a domain defines its limits, and receives its keys.
 */
export function linkServicePermissions({
  counters = [],
  limits = [],
}: Partial<LinkServices> = {}): readonly Permission[] {
  const on = (type: Permission['type'], names: readonly string[], ...operations: Permission['operation'][]) =>
    names.flatMap((name) => operations.map((operation) => ({ operation, type, name })))
  return [...on('counter', counters, 'write', 'delete'), ...on('limit', limits, 'alter', 'read')]
}

/** The state of one counter namespace or rate limit domain of a link. */
export interface LinkServiceStatus {
  readonly link: string
  readonly service: LinkedService
  readonly name: string
  readonly isPaused: boolean
  /** The time since the last complete sync, or null if the reporting broker has completed none. */
  readonly ageMs: number | null
  readonly error: string | null
}

/** The offsets from `start` up to, and excluding, `end`. */
export type OffsetRange = readonly [start: number, end: number]

/** The gaps of one partition that `link repair --accept-gap` has accepted. */
export interface AcceptedGaps {
  /** The ID of the local topic, as text. */
  readonly topicId: string
  readonly partition: number
  readonly ranges: readonly OffsetRange[]
}

/**
 * A one-way link that copies from another cluster, as stored in the metadata. Encrypted fields are `Keyring`
 * values with the context `linkSecretContext(name)`.
 */
export interface Link {
  readonly name: string
  /** The source's Kafka bootstrap addresses, as `host:port`. */
  readonly bootstrap: readonly string[]
  /** The source's cluster ID when the link was added. A cluster with another ID is not read. */
  readonly sourceClusterId: string
  readonly tls?: LinkTls
  readonly login?: LinkLogin
  /** The names of the source topics to mirror. `*` matches any characters. */
  readonly topics: readonly string[]
  /** Patterns for source topics that are not mirrored although `topics` matches them. */
  readonly excludedTopics?: readonly string[]
  /** The source names of the topics that were promoted one by one. They are never mirrored again. */
  readonly promotedTopics?: readonly string[]
  /** The IDs of the local topics, also deleted ones, that can have records of the link and that it no longer selects. */
  readonly formerTopicIds?: readonly string[]
  /** The IDs of the local topics that have ACLs from a deleted link with this name and source. This link leaves those alone. */
  readonly inheritedTopicIds?: readonly string[]
  /** Whether the whole link was promoted or failed over. Only its services continue. */
  readonly isPromoted?: boolean
  /** By partition, the offsets at which an operator has accepted that only one cluster has a record. */
  readonly acceptedGaps?: readonly AcceptedGaps[]
  /** Prepended to the name of each mirror topic. */
  readonly prefix: string
  /** The groups whose offsets are copied. `*` matches any characters. */
  readonly groups: readonly string[]
  /** Patterns for groups whose offsets and ACLs are not copied although `groups` matches them. */
  readonly excludedGroups?: readonly string[]
  readonly copiesAcls: boolean
  /** The maximum fetch rate of each broker. Absent if the link is not throttled. */
  readonly bytesPerSecondMax?: number
  readonly isPaused: boolean
  /** Set if a restore, not an operator, paused the link. Its `services` then keep running. */
  readonly pausedByRestore?: true
  readonly services?: LinkServices
  /** The link acts with the current permissions of this user. */
  readonly owner?: Owner
}

/** Returns the `Keyring` context of a link's secrets. */
export function linkSecretContext(name: string): string {
  return `link ${name}`
}

/** The link that writes a mirror topic, and the topic that it reads. */
export interface MirrorSource {
  readonly link: string
  readonly topic: string
  /** The source topic's ID, or '' if the source reports none. */
  readonly topicId: string
  /**
   * `sealing` is the last step of a promotion or failover. Each leader stops fetching, aborts the open
   * transactions and clears the producer state. The topic becomes writable when all partitions are `sealed`.
   */
  readonly phase: 'mirroring' | 'sealing'
}

/** The progress of one partition of a mirror topic, as its leader reports it. Unknown values are null. */
export interface MirrorPartitionStatus {
  readonly topic: string
  readonly partition: number
  /**
   * `diverged`: the source's records or topic ID differ from the mirror's. `overtaken`: the source has deleted
   * records that were not copied, or a comparison has found a difference. Both last until an operator acts. `unavailable`: an error that is retried.
   */
  readonly state: 'starting' | 'mirroring' | 'paused' | 'unavailable' | 'diverged' | 'overtaken' | 'sealed'
  readonly error: string | null
  /** Tells the leader of a partition that is copied again from the leader of the previous copy. */
  readonly leaderEpoch: number
  /** The local high watermark. */
  readonly endOffset: number | null
  /** The source's high watermark. Null unless the source has responded in the last seconds. */
  readonly sourceEndOffset: number | null
  /** How far back a failover now could lose acknowledged records, on a monotonic clock. It is never too low. */
  readonly lagMs: number | null
  /** Whether the log is empty or continues the source's, so that the source's configs and offsets apply to it. */
  readonly isMatched: boolean
  /** Why the records below `endOffset` may differ from the source's, or null if the copy has given no such reason. */
  readonly doubt: string | null
  /** The offsets that an operator can accept as a gap, or null. */
  readonly gaps: readonly OffsetRange[] | null
  /** The offsets that this leader has skipped, because they expired at the source before the mirror had caught up. */
  readonly skippedCount: number
}

/** The comparison of one partition with its source, as its leader reports it. */
export interface PartitionComparison {
  readonly topic: string
  readonly partition: number
  readonly leaderEpoch: number
  /** `failed`: a log could not be read. */
  readonly state: 'running' | 'equal' | 'different' | 'failed'
  /** The end of the offsets that the comparison covers. */
  readonly endOffset: number
  /** The offsets that the current pass has not read yet. */
  readonly leftCount: number
  /** The difference or the error. With `running` it is an obstacle, and with `equal` a warning. */
  readonly message: string | null
}
