import { sumBy } from '../../base/collections.ts'
import { WRITE_FENCED_MESSAGE } from '../../model/broker/write-fence.ts'
import type { MetadataChange, MetadataImage } from './metadata-image.ts'
import { isFullyFenced, isWriteFenced } from './write-fence.ts'

/** An entry of `MetadataImage.clusterState` with this prefix holds an erasure request. */
export const ERASURE_ENTRY_PREFIX = 'erasure:'
/** The config of an erasure entry that has the principal who made the request. */
export const ERASURE_OWNER = 'owner'
/** The config that an erasure entry gets when the request is complete. */
export const ERASURE_COMPLETION = 'completion'
/** The config of a follow-up that has the ID of its original. The controller adds a follow-up to complete that request. */
export const ERASURE_FOLLOW_UP_OF = 'follow-up-of'
/** The config with the `MirrorReport`s of other clusters' links, as JSON. */
export const ERASURE_REPORTS = 'reports'

/** The owner of the requests that a restore adds. */
export const RESTORE_OWNER = 'restore'
/** The owner of the requests that links copy. They count as one user, and thus leave half of the limits to local requests. */
export const LINKS_OWNER = 'links'

const OPEN_MAX = 100
const ENTRY_LENGTH_MAX = 900 * 1024
const TOTAL_LENGTH_MAX = 8 * 1024 * 1024

type Configs = ReadonlyMap<string, string>

/** Returns whether a metadata change has added, marked or removed an erasure request. */
export function isErasureChange(change: MetadataChange): boolean {
  return change.kind === 'cluster-configs-changed' && change.name.startsWith(ERASURE_ENTRY_PREFIX)
}

/** Returns the metadata entries of all erasure requests, as pairs of name and configs. */
export function erasureEntries({ clusterState }: Pick<MetadataImage, 'clusterState'>): [string, Configs][] {
  return [...clusterState].filter(([name]) => name.startsWith(ERASURE_ENTRY_PREFIX))
}

/**
 * Returns an error message if a follow-up with keys must wait for space. Producers determine how many there are, so they
 * count for the original's owner. They get a larger share, so that the owner's own requests do not block them.
 */
export function validateFollowUpLimits(added: Configs, image: MetadataImage): string | null {
  return excessOf(added, image, lengthOf, TOTAL_LENGTH_MAX) > 0
    ? `The erasure requests of ${ownerOf(added)} have reached their size limit: this one continues when older ones are evicted`
    : null
}

/** Returns an error message if a request with these configs is too large for one batch of the metadata log. */
export function validateErasureSize(configs: Configs): string | null {
  return lengthOf(configs) > ENTRY_LENGTH_MAX
    ? `An erasure request can have at most ${ENTRY_LENGTH_MAX} bytes: split its topics over several requests`
    : null
}

/** Returns an error message if a new erasure request cannot be stored. */
export function validateErasureLimits(name: string, added: Configs, image: MetadataImage): string | null {
  if (!name.startsWith(ERASURE_ENTRY_PREFIX) || image.clusterState.has(name) || added.size === 0) return null
  // A request cannot complete without its follow-ups, so they have limits of their own.
  if (added.has(ERASURE_FOLLOW_UP_OF)) return null
  // The final backup of a fenced cluster must have every acknowledged request. A link copies its requests again.
  const isFenced = ownerOf(added) === LINKS_OWNER ? isFullyFenced(image) : isWriteFenced(image)
  if (isFenced) return WRITE_FENCED_MESSAGE
  const countOpen = (configs: Configs) =>
    configs.has(ERASURE_COMPLETION) || configs.has(ERASURE_FOLLOW_UP_OF) ? 0 : 1
  if (excessOf(added, image, countOpen, OPEN_MAX) > 0)
    return 'Too many erasure requests are open: wait for one to complete, and put many keys in one request'
  return excessOf(added, image, lengthOf, TOTAL_LENGTH_MAX) > 0
    ? 'The erasure requests of the last 7 days have reached their size limit: retry later, with fewer topics'
    : validateErasureSize(added)
}

/**
 * Returns the IDs of the requests that must be removed before a new one fits: first those of the same owner. Returns
 * none if it would not fit even then.
 * @param candidates The IDs of the requests that may be removed, oldest first.
 */
export function erasuresToEvict(
  added: Configs,
  image: MetadataImage,
  candidates: readonly string[],
): string[] {
  let excess = excessOf(added, image, lengthOf, TOTAL_LENGTH_MAX)
  const evicted: string[] = []
  for (const isOwn of [true, false])
    for (const id of candidates) {
      if (excess <= 0) return evicted
      const configs = image.clusterState.get(ERASURE_ENTRY_PREFIX + id)!
      if (isOwn !== (ownerOf(configs) === ownerOf(added))) continue
      evicted.push(id)
      excess -= lengthOf(configs) * (isOwn ? ownWeightOf(added) : 1)
    }
  return excess <= 0 ? evicted : []
}

function ownerOf(configs: Configs): string | undefined {
  return configs.get(ERASURE_OWNER)
}

/** An owner may use half of what other owners leave free, or 80% with follow-ups, so a few users cannot block the rest. */
function ownWeightOf(added: Configs): number {
  return added.has(ERASURE_FOLLOW_UP_OF) ? 1.25 : 2
}

function excessOf(
  added: Configs,
  image: MetadataImage,
  measure: (configs: Configs) => number,
  limit: number,
) {
  const owner = ownerOf(added)
  const ownWeight = ownWeightOf(added)
  const weigh = (configs: Configs) => measure(configs) * (ownerOf(configs) === owner ? ownWeight : 1)
  return weigh(added) + sumBy(erasureEntries(image), ([, configs]) => weigh(configs)) - limit
}

/** Links write the reports, so they do not count for the request's owner. They have a limit of their own. */
function lengthOf(configs: Configs): number {
  return sumBy([...configs], ([name, { length }]) => (name === ERASURE_REPORTS ? 0 : length))
}
