import type { Environment } from '../../base/environment.ts'
import { confinedFileSystem } from '../../storage/files/node-file-system.ts'
import { DirectoryStore } from './directory-store.ts'
import type { ObjectStore } from './object-store.ts'

/** The options of a place for backups in S3. */
interface S3Options {
  readonly endpoint?: string | undefined
  readonly region?: string | undefined
}

const S3_URL = /^s3:\/\/([^/]+)\/?(.*?)\/*$/

/** The store at a place: `s3://BUCKET/PREFIX`, or the path of a directory. The library for S3 is loaded for the former alone. */
export async function openStore(
  place: string,
  { endpoint, region }: S3Options,
  environment: Environment,
): Promise<ObjectStore> {
  const [, bucket, prefix] = S3_URL.exec(place) ?? []
  if (bucket === undefined) return new DirectoryStore(place, confinedFileSystem(place), environment)
  const { S3Store } = await import('./s3-store.ts')
  return new S3Store({ bucket, prefix: prefix === '' ? '' : `${prefix}/`, endpoint, region }, environment)
}
