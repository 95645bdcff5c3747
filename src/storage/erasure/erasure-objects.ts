import { createHash } from 'node:crypto'
import { sumBy } from '../../base/collections.ts'
import { tryOrNull } from '../../base/errors.ts'
import { bareErasure, type Erasure, isErasure, isErasureId } from '../../model/broker/erasure.ts'
import { listObjects, nullIfObjectMissing, type ObjectStore, StoreError } from '../objects/object-store.ts'

/** Key prefix of one object per erasure request, which is named after the request's ID. */
export const ERASURES_PREFIX = 'erasures/'
const REQUEST_BYTES_MAX = 8 * 1024 * 1024
/** The maximum size of the requests that are read together. They are all in memory during a restore. */
const TOTAL_BYTES_MAX = 256 * 1024 * 1024

type Source = Pick<ObjectStore, 'url' | 'get' | 'scan'>

const digestOf = (json: string) => createHash('sha256').update(json).digest('hex')

/** Returns the size of each request that a backup repository or the archive stores, by ID. */
export async function listErasures(store: Source, prefix = ERASURES_PREFIX): Promise<Map<string, number>> {
  const objects = await listObjects(store, prefix)
  const sizes = objects.map(({ key, byteLength }) => [key.slice(prefix.length), byteLength] as const)
  return new Map(sizes.filter(([id]) => isErasureId(id)))
}

/** Returns the object of a request: its SHA-256 in hex, a newline, and JSON. */
export function encodeErasure(erasure: Erasure): Buffer {
  const json = JSON.stringify(bareErasure(erasure))
  return Buffer.from(`${digestOf(json)}\n${json}`)
}

/**
 * Reads the requests of a listing, except those that were deleted since.
 * @throws StoreError `corrupt`, or `rejected` if they are too large together
 */
export async function readErasures(
  store: Source,
  listed: readonly (readonly [id: string, byteLength: number])[],
  prefix = ERASURES_PREFIX,
): Promise<Erasure[]> {
  if (sumBy(listed, ([, byteLength]) => byteLength) > TOTAL_BYTES_MAX)
    throw new StoreError(
      'rejected',
      `more than ${TOTAL_BYTES_MAX} bytes of erasure requests in ${store.url} apply; use a newer backup`,
    )
  const erasures: Erasure[] = []
  for (const [id, byteLength] of listed) {
    const key = prefix + id
    const bytes = await store.get(key, 0, Math.min(byteLength, REQUEST_BYTES_MAX)).catch(nullIfObjectMissing)
    if (bytes === null) continue
    const [digest, json = ''] = bytes.toString().split('\n', 2)
    const erasure = digest === digestOf(json) && tryOrNull((): unknown => JSON.parse(json))
    if (!isErasure(erasure) || erasure.id !== id)
      throw new StoreError(
        'corrupt',
        `${store.url}/${key} is corrupt: it is not an erasure request. If you delete it, older backups are restored with the erased records`,
      )
    erasures.push(erasure)
  }
  return erasures
}
