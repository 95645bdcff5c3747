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
import {
  type ObjectContent,
  type ObjectStore,
  type StoredObject,
  StoreError,
  type StoreLock,
  sanitizeForTerminal,
} from './object-store.ts'
import { S3Lease } from './s3-lease.ts'

/**
 * An S3 bucket and its connection settings. The AWS SDK resolves unset values from the standard AWS
 * environment variables and config files.
 */
export interface S3Location {
  readonly bucket: string
  /** Prefix of all object keys. Either empty or ends with a slash. */
  readonly prefix: string
  /**
   * URL of an S3-compatible service, or undefined for AWS. A custom endpoint uses path-style bucket
   * addressing.
   */
  readonly endpoint: string | undefined
  readonly region: string | undefined
}

const PART_BYTES = 16 * 1024 * 1024
const CONCURRENT_PARTS_MAX = 4
const CONNECT_TIMEOUT_MS = 10_000
const IDLE_TIMEOUT_MS = 60_000
/**
 * Default region for a custom endpoint. S3-compatible services need no region, but the AWS SDK requires one.
 */
const CUSTOM_ENDPOINT_REGION = 'us-east-1'
const PRECONDITION_FAILED = 412
const CONFLICT = 409
const NOT_FOUND = 404
const RANGE_NOT_SATISFIABLE = 416
/** The part of the lock object that is read. It names the holder. */
const HOLDER_RANGE = 'bytes=0-511'

/**
 * Stores backups in an S3 or S3-compatible bucket. The write lock requires conditional writes (If-None-Match,
 * If-Match), which AWS, MinIO and Ceph support.
 */
export class S3Store implements ObjectStore {
  readonly url: string
  readonly #client: S3Client
  readonly #location: S3Location
  readonly #environment: Environment

  constructor(location: S3Location, environment: Environment) {
    const { endpoint, region } = location
    this.url = `s3://${location.bucket}/${location.prefix}`.replace(/\/$/, '')
    this.#location = location
    this.#environment = environment
    const hasCustomEndpoint = endpoint !== undefined
    this.#client = new S3Client({
      // By default, the SDK waits forever on a connection that has silently failed.
      requestHandler: { connectionTimeout: CONNECT_TIMEOUT_MS, socketTimeout: IDLE_TIMEOUT_MS },
      ...(hasCustomEndpoint ? { endpoint, forcePathStyle: true } : {}),
      // Backups have their own checksums, and some S3-compatible services do not support the newer checksum
      // algorithms.
      ...(hasCustomEndpoint
        ? { requestChecksumCalculation: 'WHEN_REQUIRED', responseChecksumValidation: 'WHEN_REQUIRED' }
        : {}),
      ...(region !== undefined || hasCustomEndpoint ? { region: region ?? CUSTOM_ENDPOINT_REGION } : {}),
    })
  }

  #objectParams(key: string): { readonly Bucket: string; readonly Key: string } {
    return { Bucket: this.#location.bucket, Key: `${this.#location.prefix}${key}` }
  }

  async put(key: string, content: ObjectContent, signal?: AbortSignal): Promise<void> {
    const params = { ...this.#objectParams(key), IfNoneMatch: '*' }
    if (!(Symbol.asyncIterator in content)) {
      const command = new PutObjectCommand({ ...params, Body: Buffer.concat([content].flat()) })
      await this.#translateErrors(key, () => this.#client.send(command, optionsFor(signal)))
      return
    }
    const upload = new Upload({
      client: this.#client,
      params: { ...params, Body: Readable.from(copyChunks(content), { objectMode: false }) },
      partSize: PART_BYTES,
      queueSize: CONCURRENT_PARTS_MAX,
    })
    await this.#translateErrors(key, () => upload.done())
  }

  async get(key: string, position: number, byteLength: number, signal?: AbortSignal): Promise<Buffer> {
    if (byteLength === 0) return Buffer.alloc(0)
    const Range = `bytes=${position}-${position + byteLength - 1}`
    return this.#translateErrors(key, async () => {
      const command = new GetObjectCommand({ ...this.#objectParams(key), Range })
      const { Body } = await this.#client.send(command, optionsFor(signal))
      return Buffer.from(await Body!.transformToByteArray())
    })
  }

  async *scan(prefix: string, signal?: AbortSignal): AsyncGenerator<StoredObject[]> {
    const { Bucket, Key: Prefix } = this.#objectParams(prefix)
    let ContinuationToken: string | undefined
    do {
      const command = new ListObjectsV2Command({ Bucket, Prefix, ContinuationToken })
      const page = await this.#translateErrors(prefix, () => this.#client.send(command, optionsFor(signal)))
      yield (page.Contents ?? []).map(({ Key = '', Size = 0 }) => ({
        key: Key.slice(this.#location.prefix.length),
        byteLength: Size,
      }))
      ContinuationToken = page.NextContinuationToken
    } while (ContinuationToken !== undefined)
  }

  async delete(key: string, signal?: AbortSignal): Promise<void> {
    const command = new DeleteObjectCommand(this.#objectParams(key))
    await this.#translateErrors(key, () => this.#client.send(command, optionsFor(signal)))
  }

  lock(holder: string, timeoutMs: number, onWait: (message: string) => void): Promise<StoreLock> {
    const key = 'lock'
    const leaseObject = {
      url: this.url,
      read: () =>
        this.#translateErrors(key, async () => {
          const command = new GetObjectCommand({ ...this.#objectParams(key), Range: HOLDER_RANGE })
          const { Body, ETag = '' } = await this.#client.send(command)
          return { holder: sanitizeForTerminal(await Body!.transformToString()), version: ETag }
        }),
      write: (text: string, version: string | null) =>
        this.#translateErrors(key, async () => {
          const condition = version === null ? { IfNoneMatch: '*' } : { IfMatch: version }
          const command = new PutObjectCommand({ ...this.#objectParams(key), Body: text, ...condition })
          return (await this.#client.send(command)).ETag ?? ''
        }),
      delete: async (version: string) => {
        try {
          await this.#client.send(new DeleteObjectCommand({ ...this.#objectParams(key), IfMatch: version }))
        } catch (error) {
          // An S3-compatible server may support conditional writes but not conditional deletes.
          if (!(error instanceof Error) || error.name !== 'NotImplemented') throw error
          await this.delete(key)
        }
      },
    }
    return S3Lease.acquire(leaseObject, this.#environment, holder, timeoutMs, onWait)
  }

  async #translateErrors<Result>(key: string, work: () => Promise<Result>): Promise<Result> {
    try {
      return await work()
    } catch (error) {
      if (error instanceof StoreError || !(error instanceof Error)) throw error
      throw toStoreError(error, `${this.url}/${key}`)
    }
  }
}

function optionsFor(abortSignal: AbortSignal | undefined) {
  return abortSignal === undefined ? {} : { abortSignal }
}

/**
 * Copies each chunk, because the AWS SDK retains chunks until they are sent while the caller reuses its
 * buffers.
 */
async function* copyChunks(content: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  for await (const bytes of content) yield Buffer.from(bytes)
}

/** Names of AWS SDK errors that indicate a configuration mistake. */
const CONFIG_ERROR_NAMES = new Set(['CredentialsProviderError', 'NoSuchBucket'])

function toStoreError(error: Error, location: string): StoreError {
  const status = error instanceof S3ServiceException ? (error.$metadata.httpStatusCode ?? 0) : 0
  const details = { cause: error }
  const isConfigError = CONFIG_ERROR_NAMES.has(error.name) || error.message === 'Region is missing'
  if (status === NOT_FOUND && !isConfigError)
    return new StoreError('missing', `${location} does not exist`, details)
  if (status === RANGE_NOT_SATISFIABLE) return new StoreError('corrupt', `${location} is truncated`, details)
  if (status === PRECONDITION_FAILED || status === CONFLICT)
    return new StoreError('exists', `${location} already exists`, details)
  const isPermanent = isConfigError || (status >= 400 && status < 500 && status !== 408 && status !== 429)
  return new StoreError(
    isPermanent ? 'rejected' : 'unavailable',
    `${location}: ${error.name}: ${error.message}`,
    details,
  )
}
