import {
  booleanValue,
  boundedString,
  either,
  integerInRange,
  listOf,
  objectOf,
  oneOf,
  optional,
} from '../../base/peer-schemas.ts'

export const ERASURE_KEYS_MAX = 10_000
/** The stored length of a key's hash. An unrelated key matches one of 10,000 hashes with probability 2^-82. */
export const KEY_HASH_BYTES = 12
/** The maximum number of topics in a ListLinkErasures request. */
export const LISTED_TOPICS_MAX = 100
/**
 * The states of a link's report on a request of its source, by protocol code.
 * - `missing`: the link has not reported yet. `unwanted`: the same, but the source has no space for a report.
 * - `pending`, `done`: the link's latest report. `done` is final: both clusters have completed the request.
 */
export const REPORT_STATES = ['missing', 'unwanted', 'pending', 'done'] as const
export type ReportState = (typeof REPORT_STATES)[number]
const ITEMS_MAX = 100_000

/** A topic that an erasure request covers. */
export interface ErasureTopic {
  /** The topic ID in Kafka's text form. */
  readonly id: string
  readonly name: string
  /** By partition index, the offset from which records are kept. */
  readonly endOffsets: readonly number[]
  /** The original `endOffsets`, if a link or a restore has changed them to those of a mirror. A link can still fetch up to them. */
  readonly sourceEndOffsets?: readonly number[] | undefined
  /** The original `createdMs`, if a restore has set `sourceEndOffsets`. The source can have reused those offsets since. */
  readonly originalMs?: number | undefined
  /** Keeps the records with a later timestamp. It is never stored. */
  readonly timestampMsMax?: number | undefined
  /** Keeps the records with an earlier timestamp. It is never stored. */
  readonly timestampMsMin?: number | undefined
  /** If set, the request covers all partitions and offsets, because the topic was deleted or lost before it. */
  readonly coversAll?: boolean | undefined
  /** By partition index, the only offsets that the request covers. Default: all. */
  readonly offsets?: readonly (readonly number[])[] | undefined
  /** If set, the request covers only the copies of delayed records whose original is in one of these topics' ranges. */
  readonly origins?: readonly Omit<ErasureTopic, 'origins'>[] | undefined
}

interface ErasureScope {
  readonly id: string
  readonly createdMs: number
  readonly topics: readonly ErasureTopic[]
}

/** A request to remove each record that is below its partition's end offset and has one of the keys. */
export interface KeyErasure extends ErasureScope {
  readonly kind: 'keys'
  /** The secret of the key hashes: 16 bytes in base64. */
  readonly salt: string
  /** The concatenated hashes of the keys, in base64. */
  readonly hashes: string
  /**
   * The time before the end offsets were read. The request covers all offsets of an archived object with a lower `builtMs`.
   * It is absent in the copy of a link or a restore, which can reach its cluster after later records.
   */
  readonly startedMs?: number | undefined
}

/**
 * A request for the services' logs. It removes all records below the end offsets once a checkpoint has replaced them.
 * A restore leaves that to the restored cluster.
 */
interface ServicesErasure extends ErasureScope {
  readonly kind: 'services'
}

/**
 * An erasure request. Offsets are the same in replicas, the archive, mirrors and backups, so one request serves every
 * copy (ADR 103).
 */
export type Erasure = KeyErasure | ServicesErasure

const matching =
  (pattern: RegExp, lengthMax: number) =>
  (value: unknown): value is string =>
    boundedString(lengthMax)(value) && pattern.test(value)

export const isErasureId = matching(/^[0-9a-f]{24}$/, 24)

const isOffsets = listOf(integerInRange(0), ITEMS_MAX)
const TOPIC_FIELDS = {
  id: matching(/^[\w-]{22}$/, 22),
  name: matching(/^[\w.-]+$/, 249),
  endOffsets: isOffsets,
  sourceEndOffsets: optional(isOffsets),
  originalMs: optional(integerInRange(0)),
  coversAll: optional(booleanValue),
  offsets: optional(listOf(isOffsets, ITEMS_MAX)),
}

const SCOPE_FIELDS = {
  id: isErasureId,
  createdMs: integerInRange(0),
  topics: listOf(
    objectOf<Omit<ErasureTopic, 'timestampMsMax' | 'timestampMsMin'>>({
      ...TOPIC_FIELDS,
      origins: optional(listOf(objectOf(TOPIC_FIELDS), ITEMS_MAX)),
    }),
    ITEMS_MAX,
  ),
} as const

/** The schema of a request with keys from another cluster. */
export const isKeyErasure = objectOf<KeyErasure>({
  ...SCOPE_FIELDS,
  kind: oneOf('keys'),
  salt: matching(/^[A-Za-z0-9+/]{22}==$/, 24),
  hashes: matching(/^(?:[A-Za-z0-9+/]{16})+$/, (ERASURE_KEYS_MAX * KEY_HASH_BYTES * 4) / 3),
  startedMs: optional(integerInRange(0)),
})

/** The schema of a request from the cluster metadata or a backup. */
export const isErasure = either(
  isKeyErasure,
  objectOf<ServicesErasure>({ ...SCOPE_FIELDS, kind: oneOf('services') }),
)

/** Returns the offset from which a request keeps the records of a topic's partition, or null if it covers none. */
export function coveredEndOffset({ endOffsets, coversAll }: ErasureTopic, partition: number): number | null {
  return coversAll ? Number.MAX_SAFE_INTEGER : (endOffsets[partition] ?? null)
}

/** Returns a request without the fields that one cluster stores with it, such as its owner and its completion. */
export function bareErasure(erasure: Erasure): Erasure {
  const { id, createdMs, topics } = erasure
  if (erasure.kind === 'services') return { kind: 'services', id, createdMs, topics }
  const { salt, hashes, startedMs } = erasure
  return { kind: 'keys', id, createdMs, salt, hashes, topics, ...(startedMs !== undefined && { startedMs }) }
}

/** Returns a request without `startedMs`, for a history whose uploaders may not have known the request. */
export function withoutStartTime(erasure: Erasure): Erasure {
  if (erasure.kind === 'services') return erasure
  const { startedMs, ...rest } = erasure
  return rest
}
