import { ARCHIVE_IDENTITY, ARCHIVE_IDENTITY_ENTRY } from '../metadata/archive-entry.ts'
import { updateEntry } from '../metadata/cluster-entry-writes.ts'
import type { ArchiveContext } from './archive-context.ts'
import { type ArchiveMetadata, archiveIdOf, archiveStatesOf } from './archive-state.ts'

function chosenIdOf(metadata: ArchiveMetadata): string | null {
  return ARCHIVE_IDENTITY.read(metadata, ARCHIVE_IDENTITY_ENTRY)?.id ?? null
}

/** Returns whether deleted topics have objects in the chosen archive at `url`. Another one there is a failed mount. */
function isReserved(metadata: ArchiveMetadata, url: string): boolean {
  const chosen = ARCHIVE_IDENTITY.read(metadata, ARCHIVE_IDENTITY_ENTRY)
  return (
    chosen?.url === url && [...archiveStatesOf(metadata)].some(({ state }) => state.archiveId === chosen.id)
  )
}

/** Returns the ID of the archive that all brokers must see, or null if none has opened one. @throws InvalidEntryError */
export function expectedArchiveId(metadata: ArchiveMetadata): string | null {
  return archiveIdOf(metadata) ?? chosenIdOf(metadata)
}

/**
 * Confirms that this broker sees the cluster's archive, and resolves to its ID. The first broker to get here chooses
 * that archive, so brokers with different ones notice it before any upload. While no tiered topic uses the archive,
 * the controller chooses again, so an operator can correct a URL or replace a lost bucket.
 * @throws StoreError `rejected` if the broker sees another archive
 * @throws Error if the controller is unavailable
 */
export async function identifyArchive({
  store,
  metadata,
}: Pick<ArchiveContext, 'store' | 'metadata'>): Promise<string> {
  // With stale metadata, an empty bucket would be taken for a new archive.
  if (!(await metadata.barrier.pass())) throw new Error('the controller is unavailable')
  const { image } = metadata
  const chosenId = chosenIdOf(image)
  if (
    archiveIdOf(image) === null &&
    (chosenId === null || (metadata.isActiveController && !isReserved(image, store.url)))
  ) {
    const id = await store.identify(null)
    await updateEntry(ARCHIVE_IDENTITY, metadata, ARCHIVE_IDENTITY_ENTRY, (latest) =>
      id !== chosenId && (latest?.id ?? null) === chosenId ? { id, url: store.url } : latest,
    )
  }
  return store.identify(expectedArchiveId(image))
}
