import { sumBy } from '../../base/collections.ts'
import type { MetadataImage } from './metadata-image.ts'

/** An entry of `MetadataImage.clusterState` with this prefix holds an erasure request. */
export const ERASURE_ENTRY_PREFIX = 'erasure:'
/** The config of an erasure entry that has the principal who made the request. */
export const ERASURE_OWNER = 'owner'
/** The config that an erasure entry gets when the request is complete. */
export const ERASURE_COMPLETION = 'completion'

/** The owner of the requests that the controller adds to complete another request. No principal has this name. */
export const FOLLOW_UP_OWNER = 'follow-up'

const OPEN_MAX = 100
const TOTAL_LENGTH_MAX = 8 * 1024 * 1024

type Configs = ReadonlyMap<string, string>

/** Returns the metadata entries of all erasure requests, as pairs of name and configs. */
export function erasureEntries({ clusterState }: Pick<MetadataImage, 'clusterState'>): [string, Configs][] {
  return [...clusterState].filter(([name]) => name.startsWith(ERASURE_ENTRY_PREFIX))
}

/** Returns an error message if a new erasure request exceeds a limit. One user may use half of each limit. */
export function validateErasureLimits(name: string, added: Configs, image: MetadataImage): string | null {
  if (!name.startsWith(ERASURE_ENTRY_PREFIX) || image.clusterState.has(name) || added.size === 0) return null
  // A request cannot complete without its follow-ups, so they must not wait for the limits.
  if (added.get(ERASURE_OWNER) === FOLLOW_UP_OWNER) return null
  const all = [added, ...erasureEntries(image).map(([, configs]) => configs)].filter(
    (configs) => configs.get(ERASURE_OWNER) !== FOLLOW_UP_OWNER,
  )
  const own = all.filter((configs) => configs.get(ERASURE_OWNER) === added.get(ERASURE_OWNER))
  for (const [entries, share, subject] of [
    [own, 0.5, 'A user'],
    [all, 1, 'The cluster'],
  ] as const) {
    if (entries.filter((configs) => !configs.has(ERASURE_COMPLETION)).length > OPEN_MAX * share)
      return `${subject} can have at most ${OPEN_MAX * share} open erasure requests: wait for one to complete, and put many keys in one request`
    if (
      sumBy(entries, (configs) => sumBy([...configs.values()], ({ length }) => length)) >
      TOTAL_LENGTH_MAX * share
    )
      return `${subject} can store at most ${TOTAL_LENGTH_MAX * share} bytes of erasure requests: wait for older ones to expire`
  }
  return null
}
