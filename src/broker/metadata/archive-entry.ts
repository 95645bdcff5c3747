import {
  boundedString,
  either,
  integerInRange,
  listOf,
  nullOr,
  objectOf,
  oneOf,
  optional,
} from '../../base/peer-schemas.ts'
import { type Uuid, uuidFromString } from '../../base/uuid.ts'
import type { EpochStart } from '../../raft/model/term-marks.ts'
import { ARCHIVE_ENTRY_PREFIX } from '../options/tiered-configs.ts'
import { ClusterEntryType } from './cluster-entry.ts'

/** A chain of objects that one cluster wrote for one partition. Each object starts where the previous one ends. */
export interface ArchiveFolder {
  /** `CLUSTER_ID/TOPIC_ID/PARTITION/FOLDER_ID/` */
  readonly path: string
  readonly startOffset: number
  /** The offset from which later folders replace this one, or null for the newest folder. */
  readonly endOffset: number | null
  /**
   * Set until a new folder has the records up to `endOffset`, which other replicas may have deleted. It then becomes the
   * newest folder, unless the leader has changed. Only erasure and the cleaner use the objects of a draft.
   */
  readonly isDraft?: boolean | undefined
}

/** An earlier start offset of a partition. The objects below it are kept for a delay, because backups refer to them. */
export type ArchiveDeletion =
  /** The objects still exist. `sinceMs` is when the controller noticed the offset. */
  | { readonly kind: 'waiting'; readonly offset: number; readonly sinceMs: number }
  /** The objects are gone. The entry stays, so that the offset is not recorded again. */
  | { readonly kind: 'removed'; readonly offset: number }

/** How far an erasure request was applied to the objects of a partition. */
export type ErasureMark =
  /** The objects up to `lastKey` are erased. Those in its folder cover the offsets below `endOffset`. */
  | { readonly kind: 'partial'; readonly id: string; readonly lastKey: string; readonly endOffset: number }
  | { readonly kind: 'done'; readonly id: string }

/** The cluster metadata's entry for the archived records of one partition (ADR 101). */
export interface ArchiveState {
  readonly topic: string
  /** The identity of the archive that holds the folders, or null if there are none yet. */
  readonly archiveId: string | null
  /** The offset below which retention or DeleteRecords has deleted the records. */
  readonly startOffset: number
  /** The offset below which replicas may have deleted their local copies of archived records. Default: 0. */
  readonly localStartMax?: number | undefined
  /**
   * The end of the last verification before a local deletion, and the largest timestamp in the object before that offset.
   * A rollback of the archive gives the same names to other objects, and this shows it to the readers of a backup.
   */
  readonly lastVerified?: { readonly endOffset: number; readonly timestampMs: number } | undefined
  /** The leader epochs of the offsets below `localStartMax`, oldest first. The log forgets them with its segments. */
  readonly epochs?: readonly EpochStart[] | undefined
  /** The drafts, and then the other folders, oldest first. */
  readonly folders: readonly ArchiveFolder[]
  /** Oldest first. */
  readonly deletions: readonly ArchiveDeletion[]
  /** The progress of open erasure requests. A new folder resets it. */
  readonly erased?: readonly ErasureMark[] | undefined
}

/** Limits the size of a state. The oldest epochs are dropped first. */
export const ARCHIVED_EPOCHS_MAX = 32

const FOLDER_PATH = /^[\w-]+\/[\w-]+\/\d+\/[0-9a-f]+\/$/

const isOffset = integerInRange(0)
const isFolderPath = (value: unknown): value is string => typeof value === 'string' && FOLDER_PATH.test(value)
const isDeletion = either(
  objectOf({ kind: oneOf('waiting'), offset: isOffset, sinceMs: integerInRange(0) }),
  objectOf({ kind: oneOf('removed'), offset: isOffset }),
)
const isMark = either(
  objectOf({
    kind: oneOf('partial'),
    id: boundedString(24),
    lastKey: boundedString(300),
    endOffset: isOffset,
  }),
  objectOf({ kind: oneOf('done'), id: boundedString(24) }),
)
const isState = objectOf<ArchiveState>({
  topic: boundedString(255),
  archiveId: nullOr(boundedString(64)),
  startOffset: isOffset,
  localStartMax: optional(isOffset),
  lastVerified: optional(objectOf({ endOffset: isOffset, timestampMs: integerInRange(0) })),
  epochs: optional(
    listOf(objectOf({ epoch: integerInRange(-1, 2 ** 31 - 1), startOffset: isOffset }), ARCHIVED_EPOCHS_MAX),
  ),
  folders: listOf(
    objectOf<ArchiveFolder>({
      path: isFolderPath,
      startOffset: isOffset,
      endOffset: nullOr(isOffset),
      isDraft: optional(oneOf(true, false)),
    }),
    10_000,
  ),
  deletions: listOf(isDeletion, 100),
  erased: optional(listOf(isMark, 10_000)),
})

export const ARCHIVE_STATES = new ClusterEntryType({
  name: ARCHIVE_ENTRY_PREFIX,
  label: 'archive state',
  parse: (json, _configs, name) => (isState(json) && partitionOfState(name) !== null ? json : null),
})

export const ARCHIVE_IDENTITY_ENTRY = 'archive-identity'

const isIdentity = objectOf({ id: boundedString(64), url: boundedString(32_000) })

/** The ID of the archive that the brokers have agreed on, and the URL at which it was chosen. See `identifyArchive`. */
export const ARCHIVE_IDENTITY = new ClusterEntryType({
  name: ARCHIVE_IDENTITY_ENTRY,
  label: 'archive ID',
  parse: (json) => (isIdentity(json) ? json : null),
})

/** Returns the partition that a state's name refers to, or null if the name is malformed. `id` is the topic ID as text. */
export function partitionOfState(name: string): { id: string; topicId: Uuid; index: number } | null {
  const [, id = '', index] = /^([\w-]+)\.\d+\.(\d+)$/.exec(name.slice(ARCHIVE_ENTRY_PREFIX.length)) ?? []
  const topicId = uuidFromString(id)
  return topicId === null ? null : { id, topicId, index: Number(index) }
}
