import { Readable } from 'node:stream'
import {
  DeleteObjectCommand,
  GetObjectCommand,
  ListObjectsV2Command,
  PutObjectCommand,
  type PutObjectCommandInput,
  S3Client,
  S3ServiceException,
} from '@aws-sdk/client-s3'
import { Upload } from '@aws-sdk/lib-storage'
import { sumBy } from '../../base/collections.ts'
import type { Environment } from '../../base/environment.ts'
import { TimeSlice } from '../../base/time-slice.ts'
import { crc32c } from '../../protocol/crc32c.ts'
import {
  nullIfObjectMissing,
  type ObjectContent,
  type ObjectStore,
  type StoredObject,
  StoreError,
  type StoreLock,
  sanitizeForTerminal,
} from './object-store.ts'
import { S3Lease } from './s3-lease.ts'
import { extractObjects, LISTING_BYTES_MAX, readDocument, readRange } from './s3-responses.ts'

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
const HOLDER_BYTES = 512
/** Places a middleware next to the HTTP handler, so that it runs for each attempt, after signing. */
const INNERMOST = { step: 'deserialize', priority: 'low' } as const
const ERROR_LENGTH_MAX = 300
/** Matches signatures, secret keys and session tokens, which a server or a credential helper may quote. */
const CREDENTIAL = /(Credential|Signature)=\S+|[\w+/=]{40,}/g

/** The part of the AWS SDK's HTTP response that a middleware uses. */
interface RawResponse {
  readonly statusCode: number
  body: Readable
}

/**
 * Stores objects in an S3 or S3-compatible bucket. The write lock requires conditional writes (If-None-Match,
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
    // The SDK warns that its next release needs a newer Node.js, which is irrelevant to users and is not JSON.
    // tidy: allow process: the SDK has no option for this
    process.env['AWS_SDK_JS_NODE_VERSION_SUPPORT_WARNING_DISABLED'] ??= 'true'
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
    // The SDK would buffer an XML document of any size.
    this.#client.middlewareStack.add(
      (next, { commandName }) =>
        async (args) => {
          const result = await next(args)
          const response = result.response as RawResponse
          const isContent = commandName === 'GetObjectCommand' && response.statusCode < 300
          // `scan` limits a listing itself.
          if (!isContent && commandName !== 'ListObjectsV2Command')
            response.body = Readable.from([await readDocument(response.body)])
          return result
        },
      INNERMOST,
    )
  }

  #objectParams(key: string): { readonly Bucket: string; readonly Key: string } {
    return { Bucket: this.#location.bucket, Key: `${this.#location.prefix}${key}` }
  }

  async versionOf(key: string, signal?: AbortSignal): Promise<string> {
    return (await this.#get(key, 0, 1, signal)).version
  }

  async put(
    key: string,
    content: ObjectContent,
    signal?: AbortSignal,
    replacedVersion?: string,
  ): Promise<void> {
    const condition = replacedVersion === undefined ? { IfNoneMatch: '*' } : { IfMatch: replacedVersion }
    const params = { ...this.#objectParams(key), ...condition }
    if (!(Symbol.asyncIterator in content)) {
      const command = Buffer.isBuffer(content)
        ? new PutObjectCommand({ ...params, Body: content })
        : await this.#putPartsCommand(params, content)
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

  /**
   * Returns a request that sends `parts` without copying them. It has no SHA-256 signature of its content, which
   * would cost more CPU than producing the records. TLS or a CRC-32C protects the content instead.
   */
  async #putPartsCommand(params: PutObjectCommandInput, parts: readonly Buffer[]): Promise<PutObjectCommand> {
    const input = { ...params, ContentLength: sumBy(parts, ({ length }) => length) }
    // Some hosted services reject this checksum. AWS requires one for a bucket with Object Lock.
    if (!this.#location.endpoint?.startsWith('https:')) {
      const crc = Buffer.alloc(4)
      const add = (part: Buffer) => crc.writeUInt32BE(crc32c(part, 0, part.length, crc.readUInt32BE()))
      await new TimeSlice(this.#environment).map(parts, add)
      input.ChecksumCRC32C = crc.toString('base64')
    }
    // The SDK neither hashes nor reads a body of an unknown type. It would not retry a request with a stream.
    const command = new PutObjectCommand({ ...input, Body: parts as never })
    command.middlewareStack.add(
      (next) => (args) =>
        next({ ...args, request: { ...(args.request as object), body: Readable.from(parts) } }),
      INNERMOST,
    )
    return command
  }

  async get(
    key: string,
    position: number,
    byteLength: number,
    signal?: AbortSignal,
    spare?: Buffer,
  ): Promise<Buffer> {
    return byteLength === 0
      ? Buffer.alloc(0)
      : (await this.#get(key, position, byteLength, signal, spare)).bytes
  }

  #get(key: string, position: number, byteLength: number, signal?: AbortSignal, spare?: Buffer) {
    const Range = `bytes=${position}-${position + byteLength - 1}`
    return this.#translateErrors(key, async () => {
      const command = new GetObjectCommand({ ...this.#objectParams(key), Range })
      const response = await this.#client.send(command, optionsFor(signal))
      const bytes = await readRange(response, position, byteLength, spare, this.#environment)
      return { bytes, version: response.ETag ?? '' }
    })
  }

  async *scan(prefix: string, signal?: AbortSignal): AsyncGenerator<StoredObject[]> {
    const { Bucket, Key: Prefix } = this.#objectParams(prefix)
    for (let ContinuationToken: string | undefined; ; ) {
      const command = new ListObjectsV2Command({ Bucket, Prefix, ContinuationToken })
      let objects: StoredObject[] = []
      command.middlewareStack.add(
        (next) => async (args) => {
          const result = await next(args)
          const response = result.response as RawResponse
          const page = extractObjects(
            await readDocument(response.body, LISTING_BYTES_MAX),
            this.#location.prefix,
          )
          objects = page.objects
          response.body = Readable.from([page.rest])
          return result
        },
        INNERMOST,
      )
      const { IsTruncated, NextContinuationToken, Contents } = await this.#translateErrors(prefix, () =>
        this.#client.send(command, optionsFor(signal)),
      )
      const canContinue = NextContinuationToken && NextContinuationToken !== ContinuationToken
      // A listing that ends early would look as if objects were missing.
      if (Contents !== undefined || (IsTruncated !== false && !canContinue))
        throw new StoreError('unavailable', `${this.url}/${prefix}: the server returned an invalid listing`)
      yield objects
      if (IsTruncated === false) return
      ContinuationToken = NextContinuationToken
    }
  }

  async delete(key: string, signal?: AbortSignal): Promise<void> {
    const command = new DeleteObjectCommand(this.#objectParams(key))
    await this.#translateErrors(key, () => this.#client.send(command, optionsFor(signal))).catch(
      nullIfObjectMissing,
    )
  }

  close(): void {
    this.#client.destroy()
  }

  lock(holder: string, timeoutMs: number, onWait: (message: string) => void): Promise<StoreLock> {
    const key = 'lock'
    const leaseObject = {
      url: this.url,
      read: async () => {
        const { bytes, version } = await this.#get(key, 0, HOLDER_BYTES)
        return { holder: sanitizeForTerminal(bytes.toString()), version }
      },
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

/** Omits the SDK's error as the cause, because that can hold the signed request with its session token. */
function toStoreError(error: Error, location: string): StoreError {
  const status = error instanceof S3ServiceException ? (error.$metadata.httpStatusCode ?? 0) : 0
  const isConfigError = CONFIG_ERROR_NAMES.has(error.name) || error.message === 'Region is missing'
  if (status === NOT_FOUND && !isConfigError) return new StoreError('missing', `${location} does not exist`)
  if (status === RANGE_NOT_SATISFIABLE) return new StoreError('corrupt', `${location} is truncated`)
  if (status === PRECONDITION_FAILED) return new StoreError('exists', `${location} already exists`)
  // The competing write can still fail.
  if (status === CONFLICT) return new StoreError('locked', `another process is writing ${location}`)
  const isPermanent = isConfigError || (status >= 400 && status < 500 && status !== 408 && status !== 429)
  const reason = `${error.name}: ${error.message}`.replace(CREDENTIAL, '[hidden]').slice(0, ERROR_LENGTH_MAX)
  return new StoreError(
    isPermanent ? 'rejected' : 'unavailable',
    `${location}: ${sanitizeForTerminal(reason)}`,
  )
}
