import { Readable } from 'node:stream'
import {
  DeleteObjectCommand,
  GetObjectCommand,
  ListObjectsV2Command,
  PutObjectCommand,
  S3Client,
  S3ServiceException,
} from '@aws-sdk/client-s3'
import { Upload } from '@aws-sdk/lib-storage'
import type { Environment } from '../../base/environment.ts'
import { type ObjectStore, printable, type StoredObject, StoreError, type StoreLock } from './object-store.ts'
import { S3Lease } from './s3-lease.ts'

/** An S3 bucket and how it is reached. What is not said is found as that library does: in the variables and files of AWS's tools. */
export interface S3Place {
  readonly bucket: string
  /** Before all keys; '' or ending in a slash. */
  readonly prefix: string
  /** Of a store that is not Amazon's; buckets are a part of the path there. */
  readonly endpoint: string | undefined
  readonly region: string | undefined
}

const PART_BYTES = 16 * 1024 * 1024
const PARTS_MAX = 4
/** Taken where nothing names a region: stores of others than Amazon's need none, and the library does. */
const REGION_OF_OTHERS = 'us-east-1'
const FOUND_OTHERWISE = 412
const CONFLICT = 409
const MISSING = 404
const BEYOND_THE_END = 416
/** The part of the lock object that is read. It names the holder. */
const HOLDER_RANGE = 'bytes=0-511'

/**
 * Backups in a bucket of S3, or of a store that speaks its protocol. Needs conditional writes (If-None-Match, If-Match), by which one process at a
 * time writes; Amazon, MinIO and Ceph have them.
 */
export class S3Store implements ObjectStore {
  readonly url: string
  readonly #client: S3Client
  readonly #place: S3Place
  readonly #environment: Environment

  constructor(place: S3Place, environment: Environment) {
    const { endpoint, region } = place
    this.url = `s3://${place.bucket}/${place.prefix}`.replace(/\/$/, '')
    this.#place = place
    this.#environment = environment
    const isOthers = endpoint !== undefined
    this.#client = new S3Client({
      ...(isOthers ? { endpoint, forcePathStyle: true } : {}),
      // Backups have digests of their own, and some stores know none of the newer ones.
      ...(isOthers
        ? { requestChecksumCalculation: 'WHEN_REQUIRED', responseChecksumValidation: 'WHEN_REQUIRED' }
        : {}),
      ...(region !== undefined || isOthers ? { region: region ?? REGION_OF_OTHERS } : {}),
    })
  }

  #object(key: string): { readonly Bucket: string; readonly Key: string } {
    return { Bucket: this.#place.bucket, Key: `${this.#place.prefix}${key}` }
  }

  async put(key: string, content: AsyncIterable<Buffer> | Buffer): Promise<void> {
    if (Buffer.isBuffer(content)) {
      const command = new PutObjectCommand({ ...this.#object(key), Body: content, IfNoneMatch: '*' })
      await this.#trying(key, () => this.#client.send(command))
      return
    }
    const upload = new Upload({
      client: this.#client,
      params: { ...this.#object(key), Body: Readable.from(copied(content), { objectMode: false }) },
      partSize: PART_BYTES,
      queueSize: PARTS_MAX,
    })
    await this.#trying(key, () => upload.done())
  }

  async get(key: string, position: number, byteLength: number): Promise<Buffer> {
    if (byteLength === 0) return Buffer.alloc(0)
    const Range = `bytes=${position}-${position + byteLength - 1}`
    return this.#trying(key, async () => {
      const { Body } = await this.#client.send(new GetObjectCommand({ ...this.#object(key), Range }))
      return Buffer.from(await Body!.transformToByteArray())
    })
  }

  async list(prefix: string): Promise<StoredObject[]> {
    const { Bucket, Key: Prefix } = this.#object(prefix)
    const found: StoredObject[] = []
    for (let ContinuationToken: string | undefined; ; ) {
      const command = new ListObjectsV2Command({ Bucket, Prefix, ContinuationToken })
      const page = await this.#trying(prefix, () => this.#client.send(command))
      for (const { Key = '', Size = 0 } of page.Contents ?? [])
        found.push({ key: Key.slice(this.#place.prefix.length), byteLength: Size })
      ContinuationToken = page.NextContinuationToken
      if (ContinuationToken === undefined) return found
    }
  }

  async delete(key: string): Promise<void> {
    await this.#trying(key, () => this.#client.send(new DeleteObjectCommand(this.#object(key))))
  }

  lock(holder: string, patienceMs: number, waits: (other: string) => void): Promise<StoreLock> {
    const key = 'lock'
    const port = {
      url: this.url,
      read: () =>
        this.#trying(key, async () => {
          const command = new GetObjectCommand({ ...this.#object(key), Range: HOLDER_RANGE })
          const { Body, ETag = '' } = await this.#client.send(command)
          return { holder: printable(await Body!.transformToString()), version: ETag }
        }),
      write: (text: string, version: string | null) =>
        this.#trying(key, async () => {
          const condition = version === null ? { IfNoneMatch: '*' } : { IfMatch: version }
          const command = new PutObjectCommand({ ...this.#object(key), Body: text, ...condition })
          return (await this.#client.send(command)).ETag ?? ''
        }),
      delete: () => this.delete(key),
    }
    return S3Lease.take(port, this.#environment, holder, patienceMs, waits)
  }

  async #trying<Result>(key: string, work: () => Promise<Result>): Promise<Result> {
    try {
      return await work()
    } catch (error) {
      if (error instanceof StoreError || !(error instanceof Error)) throw error
      throw storeErrorOf(error, `${this.url}/${key}`)
    }
  }
}

/** The same bytes in memory of their own, which the library keeps until they are sent. */
async function* copied(content: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  for await (const bytes of content) yield Buffer.from(bytes)
}

/** The errors of the library that come of what is configured here. */
const OF_SETTINGS = new Set(['CredentialsProviderError', 'NoSuchBucket'])

function storeErrorOf(error: Error, place: string): StoreError {
  const status = error instanceof S3ServiceException ? (error.$metadata.httpStatusCode ?? 0) : 0
  const details = { cause: error }
  const isOfSettings = OF_SETTINGS.has(error.name) || error.message === 'Region is missing'
  if (status === MISSING && !isOfSettings)
    return new StoreError('missing', `${place} does not exist`, details)
  if (status === BEYOND_THE_END) return new StoreError('damaged', `${place} is truncated`, details)
  if (status === FOUND_OTHERWISE || status === CONFLICT)
    return new StoreError('exists', `${place} already exists`, details)
  const isRefused = isOfSettings || (status >= 400 && status < 500 && status !== 408 && status !== 429)
  return new StoreError(
    isRefused ? 'refused' : 'unavailable',
    `${place}: ${error.name}: ${error.message}`,
    details,
  )
}
