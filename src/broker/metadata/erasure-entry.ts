import { tryOrNull } from '../../base/errors.ts'
import {
  booleanValue,
  boundedString,
  integerInRange,
  listOf,
  objectOf,
  oneOf,
  optional,
} from '../../base/peer-schemas.ts'
import type { IdempotencyKey } from '../../endpoint/idempotency-key.ts'
import { type Erasure, isErasure } from '../../model/broker/erasure.ts'
import { ClusterEntryType } from './cluster-entry.ts'
import {
  ERASURE_COMPLETION,
  ERASURE_ENTRY_PREFIX,
  ERASURE_FOLLOW_UP_OF,
  ERASURE_OWNER,
  ERASURE_REPORTS,
} from './erasures.ts'

/** The config that an entry gets when the leaders of compacted partitions have written their tombstones. */
export const TOMBSTONES_WRITTEN = 'tombstones'

/** The config that an entry gets when the archive's folders that no state lists have none of its records. */
export const UNLISTED_ERASED = 'unlisted'

/** The config with the link of a copied request whose records the mirrors lack. Such an entry is not a request yet. */
export const DEFERRED = 'deferred'

/** A broker's data directory. */
export interface BrokerDisk {
  readonly brokerId: number
  readonly directoryId: string
}

/** The feature level from which a request is stored with its `matches`. */
export const ERASURE_MATCHES_LEVEL = 2

/** The records that a request covered when it was made, and how many of its keys they had. */
export interface ErasureMatches {
  readonly recordCount: number
  readonly keyCount: number
  /** False if some records were not read, so that both counts can be too low. */
  readonly isExact: boolean
}

/** Where a request comes from. */
interface ErasureProvenance {
  /** The brokers at the time of the request. */
  readonly disks: readonly BrokerDisk[]
  /** The link that copied the request from its source cluster. */
  readonly link?: string | undefined
  /** Identifies a retry of the HTTP request that made this one. */
  readonly idempotency?: IdempotencyKey | undefined
  /** Absent if the counts are unknown. */
  readonly matches?: ErasureMatches | undefined
}

/** The part of a stored erasure request that is known when it is made. */
export type ErasureDefinition = Erasure &
  ErasureProvenance & {
    /** In a follow-up, the ID of the request for which the controller has added it. */
    readonly followUpOf?: string | undefined
  }

export interface ErasureCompletion {
  readonly completedMs: number
  /** The disks that left the cluster while the request was open. They can still have the records. */
  readonly removedDisks: readonly BrokerDisk[]
}

/** An erasure request in the cluster metadata. */
export type StoredErasure = ErasureDefinition & {
  /** The principal who made the request, `links` or `restore`. A follow-up has the owner of its original. */
  readonly owner: string
  readonly areTombstonesWritten: boolean
  readonly areUnlistedErased: boolean
  /** Null while the request is open. */
  readonly completion: ErasureCompletion | null
}

/** The report of another cluster's link on its copy of a request. Only `user` is authenticated. */
export interface MirrorReport {
  readonly clusterId: string
  readonly link: string
  readonly user: string
  readonly state: 'pending' | 'done'
}

/** The maximum number of reports on one request. */
export const MIRROR_REPORTS_MAX = 16

const isName = (value: unknown): value is string =>
  typeof value === 'string' && /^[\w.=+/-]{1,200}$/.test(value)

export const isMirrorReport = objectOf<MirrorReport>({
  clusterId: isName,
  link: isName,
  user: boundedString(100),
  state: oneOf('pending', 'done'),
})
const isMirrorReports = listOf(isMirrorReport, MIRROR_REPORTS_MAX)

/** Parses the config `ERASURE_REPORTS`, which may be absent. Returns null if it is invalid. */
export function parseMirrorReports(text = '[]'): readonly MirrorReport[] | null {
  const reports = tryOrNull((): unknown => JSON.parse(text))
  return isMirrorReports(reports) ? reports : null
}

const isDisks = listOf(
  objectOf<BrokerDisk>({ brokerId: integerInRange(0), directoryId: boundedString(22) }),
  10_000,
)
const isProvenance = objectOf<ErasureProvenance>({
  disks: isDisks,
  link: optional(boundedString(255)),
  matches: optional(
    objectOf<ErasureMatches>({
      recordCount: integerInRange(0),
      keyCount: integerInRange(0),
      isExact: booleanValue,
    }),
  ),
  idempotency: optional(
    objectOf<IdempotencyKey>({ key: boundedString(255), requestHash: boundedString(64) }),
  ),
})
const isCompletion = objectOf<ErasureCompletion>({ completedMs: integerInRange(0), removedDisks: isDisks })

export const ERASURES = new ClusterEntryType<StoredErasure>({
  name: ERASURE_ENTRY_PREFIX,
  label: 'erasure request',
  parse(definition, configs, name) {
    const owner = configs.get(ERASURE_OWNER)
    if (!isErasure(definition) || !isProvenance(definition)) return null
    if (name !== ERASURE_ENTRY_PREFIX + definition.id || owner === undefined) return null
    if (parseMirrorReports(configs.get(ERASURE_REPORTS)) === null) return null
    const open = {
      ...definition,
      owner,
      followUpOf: configs.get(ERASURE_FOLLOW_UP_OF),
      areTombstonesWritten: configs.has(TOMBSTONES_WRITTEN),
      areUnlistedErased: configs.has(UNLISTED_ERASED),
      completion: null,
    }
    if (!configs.has(ERASURE_COMPLETION)) return open
    const completion = tryOrNull((): unknown => JSON.parse(configs.get(ERASURE_COMPLETION)!))
    return isCompletion(completion) ? { ...open, completion } : null
  },
})
