import { createHash } from 'node:crypto'
import { chunksOf } from '../../../src/base/collections.ts'
import { DirectoryStore } from '../../../src/storage/objects/directory-store.ts'
import { listObjects, type StoredObject } from '../../../src/storage/objects/object-store.ts'

/** Returns the place of a key in a listing that has a fixed order, unrelated to the keys and their folders. */
export const listingRank = (key: string): string => createHash('md5').update(key).digest('hex')

/** Returns a listing in the order of `listingRank`, in two pages if it has several objects. */
export function unorderedPages(objects: readonly StoredObject[]): StoredObject[][] {
  const ranked = objects.map((object) => ({ object, rank: listingRank(object.key) }))
  const shuffled = ranked.sort((a, b) => (a.rank < b.rank ? -1 : 1)).map(({ object }) => object)
  return objects.length === 0 ? [[]] : [...chunksOf(shuffled, Math.ceil(objects.length / 2))]
}

/** A directory that lists its objects in no order, like a directory bucket of Amazon S3. */
export class UnorderedStore extends DirectoryStore {
  override async *scan(prefix: string, signal?: AbortSignal): AsyncGenerator<StoredObject[]> {
    yield* unorderedPages(await listObjects({ scan: () => super.scan(prefix, signal) }, prefix))
  }
}
