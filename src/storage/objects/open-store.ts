import type { Environment } from '../../base/environment.ts'
import { confinedFileSystem } from '../files/node-file-system.ts'
import { DirectoryStore } from './directory-store.ts'
import { type ObjectStore, StoreError } from './object-store.ts'

/** Connection options for a backup repository in S3. */
interface S3Options {
  readonly endpoint?: string | undefined
  readonly region?: string | undefined
}

const S3_URL = /^s3:\/\/([^/?]+)\/?([^?]*?)\/*(?:\?(.*))?$/

/**
 * Opens the object store at `location`, which is `s3://BUCKET/PREFIX` or a directory path. An S3 URL can
 * end in `?endpoint=URL&region=NAME`. The AWS SDK is loaded only for S3.
 */
export async function openObjectStore(
  location: string,
  options: S3Options,
  environment: Environment,
): Promise<ObjectStore> {
  const [, bucket, prefix, query] = S3_URL.exec(location) ?? []
  if (bucket === undefined) return new DirectoryStore(location, confinedFileSystem(location), environment)
  const parameters = new URLSearchParams(query)
  // With a misspelled endpoint, the requests would go to Amazon S3.
  const unknown = [...parameters.keys()].find((name) => name !== 'endpoint' && name !== 'region')
  if (unknown !== undefined)
    throw new StoreError('rejected', `unknown parameter '${unknown}' in the S3 URL: use endpoint or region`)
  const { configuredEndpoint } = await import('./s3-client.ts')
  const endpoint = parameters.get('endpoint') ?? options.endpoint ?? (await configuredEndpoint())
  // The message omits the endpoint, which can contain a password.
  if (endpoint !== undefined && !/^https?:\/\//i.test(endpoint))
    throw new StoreError('rejected', 'invalid S3 endpoint: use a URL such as https://s3.example:9000')
  const region = parameters.get('region') ?? options.region
  const { S3Store } = await import('./s3-store.ts')
  return new S3Store({ bucket, prefix: prefix === '' ? '' : `${prefix}/`, endpoint, region }, environment)
}
