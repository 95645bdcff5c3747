import type { Erasure } from '../../model/broker/erasure.ts'
import {
  ERASURES_PREFIX,
  encodeErasure,
  listErasures,
  readErasures,
} from '../../storage/erasure/erasure-objects.ts'
import type { StoredErasure } from '../erasure/stored-erasure.ts'
import { ERASURE_ENTRY_PREFIX, RESTORE_OWNER } from '../metadata/erasures.ts'
import type { ArchiveContext } from './archive-context.ts'
import type { ArchiveStore } from './archive-store.ts'

/*
 * A topic recovery reads the archive without the cluster, and its repository learns of a request only with the next
 * backup. The archive therefore has a copy of each request with keys, as `CLUSTER_ID/erasures/ID`.
 */

const prefixOf = (clusterId: string) => `${clusterId}/${ERASURES_PREFIX}`

/** Stores a request in the archive. @throws StoreError */
export async function archiveErasure(
  { store, metadata }: ArchiveContext,
  erasure: StoredErasure,
): Promise<void> {
  // A restore has taken it from the repository, which has its original end offsets.
  if (erasure.owner === RESTORE_OWNER) return
  await store.putIfAbsent(prefixOf(metadata.image.clusterId) + erasure.id, [encodeErasure(erasure)])
}

/** Deletes the copies of the requests that have expired, or that a rollback has discarded. @throws StoreError */
export async function removeObsoleteErasures({ store, metadata }: ArchiveContext): Promise<void> {
  const { image, barrier } = metadata
  const prefix = prefixOf(image.clusterId)
  const ids = [...(await listErasures(store, prefix)).keys()]
  for (const id of ids) {
    const isAbsent = await barrier.isAbsent(({ clusterState }) => clusterState.get(ERASURE_ENTRY_PREFIX + id))
    if (isAbsent && (await store.ownerOf(image.clusterId)) === image.clusterId)
      await store.delete(prefix + id)
  }
}

/**
 * Resolves to the requests of a cluster, and to those of the clusters that have adopted its objects. The archive must have
 * been identified. @throws StoreError
 */
export async function readArchivedErasures(
  store: ArchiveStore,
  clusterId: string,
): Promise<{ own: Erasure[]; adopters: Erasure[] }> {
  const read = async (id: string) =>
    readErasures(store, [...(await listErasures(store, prefixOf(id)))], prefixOf(id))
  const adopters: Erasure[] = []
  for (const adopter of await store.adoptersOf(clusterId)) adopters.push(...(await read(adopter)))
  return { own: await read(clusterId), adopters }
}
