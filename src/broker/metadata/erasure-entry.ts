import { tryOrNull } from '../../base/errors.ts'
import { boundedString, integerInRange, listOf, objectOf, optional } from '../../base/peer-schemas.ts'
import type { IdempotencyKey } from '../../endpoint/idempotency-key.ts'
import { ERASURE_FIELDS, type Erasure } from '../../model/broker/erasure.ts'
import { ClusterEntryType } from './cluster-entry.ts'
import { ERASURE_COMPLETION, ERASURE_ENTRY_PREFIX, ERASURE_OWNER } from './erasures.ts'

/** The config that an entry gets when the leaders of compacted partitions have written their tombstones. */
export const TOMBSTONES_WRITTEN = 'tombstones'

/** The config with the link of a copied request whose records the mirrors lack. Such an entry is not a request yet. */
export const DEFERRED = 'deferred'

/** A broker's data directory. */
export interface BrokerDisk {
  readonly brokerId: number
  readonly directoryId: string
}

/** The part of a stored erasure request that never changes. */
export interface ErasureDefinition extends Erasure {
  /** The brokers at the time of the request. */
  readonly disks: readonly BrokerDisk[]
  /** The link that copied the request from its source cluster. */
  readonly link?: string | undefined
  /** Identifies a retry of the HTTP request that made this one. */
  readonly idempotency?: IdempotencyKey | undefined
}

export interface ErasureCompletion {
  readonly completedMs: number
  /** The disks that left the cluster while the request was open. They can still have the records. */
  readonly removedDisks: readonly BrokerDisk[]
}

/** An erasure request in the cluster metadata. */
export interface StoredErasure extends ErasureDefinition {
  readonly owner: string
  readonly areTombstonesWritten: boolean
  /** Null while the request is open. */
  readonly completion: ErasureCompletion | null
}

const isDisks = listOf(
  objectOf<BrokerDisk>({ brokerId: integerInRange(0), directoryId: boundedString(22) }),
  10_000,
)
const isDefinition = objectOf<ErasureDefinition>({
  ...ERASURE_FIELDS,
  disks: isDisks,
  link: optional(boundedString(255)),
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
    if (!isDefinition(definition) || name !== ERASURE_ENTRY_PREFIX + definition.id || owner === undefined)
      return null
    const open = {
      ...definition,
      owner,
      areTombstonesWritten: configs.has(TOMBSTONES_WRITTEN),
      completion: null,
    }
    if (!configs.has(ERASURE_COMPLETION)) return open
    const completion = tryOrNull((): unknown => JSON.parse(configs.get(ERASURE_COMPLETION)!))
    return isCompletion(completion) ? { ...open, completion } : null
  },
})
