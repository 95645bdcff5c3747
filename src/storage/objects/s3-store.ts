import { Readable } from 'node:stream'
import {
  AbortMultipartUploadCommand,
  DeleteObjectCommand,
  GetObjectCommand,
  ListMultipartUploadsCommand,
  ListObjectsV2Command,
  PutObjectCommand,
  type PutObjectCommandInput,
  type S3Client,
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
  type UnfinishedUpload,
} from './object-store.ts'
import { createS3Client, INNERMOST, type RawResponse, type S3Location, toStoreError } from './s3-client.ts'
import { S3Lease } from './s3-lease.ts'
import { extractObjects, LISTING_BYTES_MAX, readDocument, readRange } from './s3-responses.ts'

const PART_BYTES = 16 * 1024 * 1024
const CONCURRENT_PARTS_MAX = 4
/** The part of the lock object that is read. It names the holder. */
const HOLDER_BYTES = 512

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
    this.url = `s3://${location.bucket}/${location.prefix}`.replace(/\/$/, '')
    this.#location = location
    this.#environment = environment
    this.#client = createS3Client(location)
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

  async probe(): Promise<void> {}

  async listUploads(prefix: string): Promise<UnfinishedUpload[]> {
    const { Bucket, Key: Prefix } = this.#objectParams(prefix)
    const list = new ListMultipartUploadsCommand({ Bucket, Prefix })
    const { Uploads = [] } = await this.#translateErrors(prefix, () => this.#client.send(list))
    return Uploads.map(({ Key = '', UploadId }) => {
      const key = Key.slice(this.#location.prefix.length)
      const command = new AbortMultipartUploadCommand({ Bucket, Key, UploadId })
      const abort = async () => {
        await this.#translateErrors(key, () => this.#client.send(command)).catch(nullIfObjectMissing)
      }
      return { key, abort }
    })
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
