import { PACKS_PREFIX } from '../../backup/repository/pack-file-writer.ts'
import { type ObjectStore, StoreError } from '../../storage/objects/object-store.ts'
import { formatCount } from '../common/io/format-quantities.ts'
import type { Io } from '../common/io/io.ts'

/** Returns a `catch` handler that only logs, because backups must work without these permissions. */
function logFailure(io: Io, action: string): (error: unknown) => null {
  return (error) => {
    if (!(error instanceof StoreError)) throw error
    const advice = 'allow s3:ListBucketMultipartUploads and s3:AbortMultipartUpload'
    const fix = error.kind === 'rejected' ? `; ${advice}` : ''
    io.log(`could not ${action} unfinished uploads, which can hold erased records: ${error.message}${fix}`)
    return null
  }
}

/** Deletes the uploads of interrupted backups. The caller must hold the store's lock, and run no backup. */
export async function abortUploads(io: Io, store: ObjectStore): Promise<void> {
  for (const upload of (await store.listUploads(PACKS_PREFIX).catch(logFailure(io, 'list'))) ?? [])
    await upload.abort().catch(logFailure(io, 'abort'))
}

/** Resolves to the number of unfinished uploads, or to null if that is unknown. Logs any result but 0. */
export async function countUploads(io: Io, store: ObjectStore): Promise<number | null> {
  const count = (await store.listUploads(PACKS_PREFIX).catch(logFailure(io, 'list')))?.length ?? null
  if (count)
    io.log(`${formatCount(count, 'unfinished upload')} can hold erased records until the next backup prune`)
  return count
}
