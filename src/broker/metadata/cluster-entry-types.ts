import { ARCHIVE_IDENTITY, ARCHIVE_STATES } from './archive-entry.ts'
import { BACKUPS } from './backups-entry.ts'
import type { ClusterState } from './cluster-entry.ts'
import { LINEAGE } from './cluster-lineage.ts'
import { ERASURES } from './erasure-entry.ts'
import { LINK_HISTORY } from './link-history-entry.ts'
import { WRITE_FENCE } from './write-fence.ts'

const ENTRY_TYPES = [ERASURES, ARCHIVE_STATES, ARCHIVE_IDENTITY, WRITE_FENCE, LINEAGE, BACKUPS, LINK_HISTORY]

/** Returns the names of the entries of the cluster state that do not match their schema. */
export function invalidEntryNames(image: ClusterState): string[] {
  return ENTRY_TYPES.flatMap((type) => type.invalidNames(image))
}

/** Returns an error message if a change would leave an invalid entry. An entry without configs is removed. */
export function validateClusterEntry(name: string, configs: ReadonlyMap<string, string>): string | null {
  const type = ENTRY_TYPES.find((each) => each.hasName(name))
  return type === undefined || configs.size === 0 || type.accepts(name, configs)
    ? null
    : `The new value of ${name} does not match its schema`
}
