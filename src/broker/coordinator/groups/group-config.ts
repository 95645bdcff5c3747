import { type GroupSettingsLookup, staticGroupSettings } from '../../options/group-settings.ts'

/** The configuration of the group coordinator. */
export interface GroupConfig {
  readonly settingsOf: GroupSettingsLookup
  readonly sessionTimeoutMsMin: number
  readonly sessionTimeoutMsMax: number
  /**
   * How long the first rebalance of an empty group waits for more members. New members extend the wait, up to
   * the rebalance timeout (KIP-134). Null selects the adaptive delay described at `JoinPhase`.
   */
  readonly initialRebalanceDelayMs: number | null
  readonly membersMax: number
  /** The maximum number of member IDs per group that were issued but not yet used to join. */
  readonly pendingMembersMax: number
  /** How long a new member's JoinGroup request may stay pending before the member is removed. */
  readonly newMemberJoinTimeoutMs: number
  /** The maximum length of a committed offset's metadata string, in UTF-16 code units as in Kafka. */
  readonly offsetMetadataLengthMax: number
  /**
   * The maximum size of a group's metadata record, which holds the subscriptions and assignments of all
   * members.
   */
  readonly groupRecordBytesMax: number
  /** The memory limit for all groups on a broker, including their committed offsets. */
  readonly memoryBytesMax: number
  /** Returns the percentage that a user may take of the group memory that others leave free. Default: 100. */
  readonly userMemoryPercent?: (user: string) => number
  readonly offsetsRetentionMs: number
  readonly offsetsRetentionCheckMs: number
  /** Returns whether a link mirrors a topic, or has promoted it and still exists. Default: false. */
  readonly hasLink?: (topic: string) => boolean
}

export const GROUP_CONFIG_DEFAULTS: GroupConfig = {
  settingsOf: staticGroupSettings(),
  sessionTimeoutMsMin: 6_000,
  sessionTimeoutMsMax: 1_800_000,
  initialRebalanceDelayMs: null,
  membersMax: 2 ** 31 - 1,
  pendingMembersMax: 10_000,
  newMemberJoinTimeoutMs: 300_000,
  offsetMetadataLengthMax: 4096,
  groupRecordBytesMax: 16 * 1024 * 1024,
  memoryBytesMax: 512 * 1024 * 1024,
  offsetsRetentionMs: 7 * 24 * 3_600_000,
  offsetsRetentionCheckMs: 600_000,
}
