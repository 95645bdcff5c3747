import { PassThrough, Readable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import {
  AbortMultipartUploadCommand,
  DeleteObjectCommand,
  GetObjectCommand,
  type GetObjectCommandOutput,
  ListMultipartUploadsCommand,
  ListObjectsV2Command,
  PutObjectCommand,
  type S3Client,
} from '@aws-sdk/client-s3'
import { Upload } from '@aws-sdk/lib-storage'
import { sumBy } from '../../base/collections.ts'
import type { Environment } from '../../base/environment.ts'
import {
  isStoreError,
  nullIfObjectMissing,
  type ObjectContent,
  type ObjectStore,
  type StoredObject,
  StoreError,
  type StoreLock,
  sanitizeForTerminal,
  type UnfinishedUpload,
  UnsupportedStoreError,
} from './object-store.ts'
import { createS3Client, INNERMOST, type RawResponse, type S3Location, toStoreError } from './s3-client.ts'
import { S3Lease } from './s3-lease.ts'
import { probeStore, type S3Dialect } from './s3-probe.ts'
import { extractObjects, LISTING_BYTES_MAX, readDocument, readRange } from './s3-responses.ts'
import { addWriteMiddleware, Fingerprint, isConflict, type WriteOptions } from './s3-writes.ts'

const PART_BYTES = 16 * 1024 * 1024
const CONCURRENT_PARTS_MAX = 4
/** The part of the lock object that is read. It names the holder. */
const HOLDER_BYTES = 512
/** How long a store stays refused. Each probe leaves old versions in a bucket with versioning. */
const REFUSAL_MS = 600_000

/** Stores objects in an S3 or S3-compatible bucket. It probes the bucket before its first write. */
export class S3Store implements ObjectStore {
  readonly url: string
  readonly #client: S3Client
  readonly #location: S3Location
  readonly #environment: Environment
  #dialect: Promise<S3Dialect> | null = null
  /** The monotonic time at which a failed probe may be repeated. */
  #nextProbeMs = Number.POSITIVE_INFINITY

  constructor(location: S3Location, environment: Environment) {
    this.url = `s3://${location.bucket}/${location.prefix}`.replace(/\/$/, '')
    this.#location = location
    this.#environment = environment
    this.#client = createS3Client(location, environment)
    addWriteMiddleware(this.#client, environment)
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
    const { ChecksumAlgorithm, quote } = await this.#probeOnce(signal)
    const condition =
      replacedVersion === undefined ? { IfNoneMatch: '*' } : { IfMatch: quote + replacedVersion + quote }
    const options = { ...condition, ChecksumAlgorithm }
    await (Symbol.asyncIterator in content
      ? this.#putStream(key, content, options, signal)
      : this.#putBytes(key, content, options, signal))
  }

  /**
   * Parts are sent without a copy, and without a SHA-256 signature of their content, which would cost more CPU than
   * producing the records.
   */
  #putBytes(key: string, content: Buffer | readonly Buffer[], options: WriteOptions, signal?: AbortSignal) {
    const parts = [content].flat()
    const input = {
      ...this.#objectParams(key),
      ...options,
      ContentLength: sumBy(parts, ({ length }) => length),
    }
    // The SDK neither hashes nor reads a body of an unknown type. It would not retry a request with a stream.
    const command = new PutObjectCommand({ ...input, Body: content as never })
    if (!Buffer.isBuffer(content))
      command.middlewareStack.add(
        (next) => (args) =>
          next({ ...args, request: { ...(args.request as object), body: Readable.from(parts) } }),
        INNERMOST,
      )
    const write = this.#client.send(command, optionsFor(signal))
    return this.#confirm(key, write, () => Fingerprint.of(parts, this.#environment), signal)
  }

  async #putStream(key: string, content: AsyncIterable<Buffer>, options: WriteOptions, signal?: AbortSignal) {
    const fingerprint = new Fingerprint()
    const Body = new PassThrough()
    // If its body fails, `Upload` waits for the parts in flight, aborts the upload and throws that error. Its own
    // `abort` would return earlier.
    pipeline(copyChunks(content, fingerprint), Body, { signal }).catch(() => {})
    const params = { ...this.#objectParams(key), ...options, Body }
    const upload = new Upload({
      client: this.#client,
      params,
      partSize: PART_BYTES,
      queueSize: CONCURRENT_PARTS_MAX,
    })
    try {
      await this.#confirm(key, upload.done(), async () => fingerprint, signal)
    } finally {
      // A repeated CreateMultipartUpload leaves an upload whose ID only a listing reveals.
      if (fingerprint.byteLength > PART_BYTES)
        for (const left of await this.listUploads(key.replace(/[^/]*$/, '')).catch(() => []))
          if (left.key === key) await left.abort().catch(() => {})
    }
  }

  /**
   * Waits for a write. After a conflict, the stored bytes tell whether the write has met its own first
   * attempt. Not every store keeps metadata, or derives an ETag from the content.
   */
  #confirm(
    key: string,
    write: Promise<unknown>,
    fingerprint: () => Promise<Fingerprint>,
    signal?: AbortSignal,
  ) {
    const isStored = async () => {
      const expected = await fingerprint()
      return this.#download(key, {}, signal, ({ Body }) => expected.matches(Body as Readable))
    }
    return this.#translateErrors(key, async () => {
      try {
        await write
      } catch (error) {
        if (!isConflict(error)) throw error
        if (!(await isStored().catch(nullIfObjectMissing))) throw error
      }
    })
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
    return this.#download(key, { Range }, signal, async (response) => {
      const bytes = await readRange(response, position, byteLength, spare, this.#environment)
      // A proxy that compresses responses marks their ETags as weak.
      const version = response.ETag?.replace(/^W\/|"/g, '') ?? ''
      return { bytes, version, modifiedMs: response.LastModified?.getTime() }
    })
  }

  /** Calls `read` as part of each attempt, so that the SDK also repeats a download that breaks off. */
  async #download<Result>(
    key: string,
    options: { readonly Range?: string },
    signal: AbortSignal | undefined,
    read: (response: GetObjectCommandOutput) => Promise<Result>,
  ): Promise<Result> {
    const command = new GetObjectCommand({ ...this.#objectParams(key), ...options })
    let result!: Result
    command.middlewareStack.add(
      (next) => async (args) => {
        const attempt = await next(args)
        result = await read(attempt.output!)
        return attempt
      },
      { step: 'deserialize', priority: 'high' },
    )
    await this.#translateErrors(key, () => this.#client.send(command, optionsFor(signal)))
    return result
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

  async probe(signal?: AbortSignal): Promise<void> {
    await this.#probeOnce(signal)
  }

  #probeOnce(signal?: AbortSignal): Promise<S3Dialect> {
    if (this.#dialect !== null && this.#environment.monotonicMs() < this.#nextProbeMs) return this.#dialect
    this.#nextProbeMs = Number.POSITIVE_INFINITY
    const randomText = () => this.#environment.randomBytes(12).toString('hex')
    const key = `probes/${randomText()}`
    this.#dialect = probeStore({
      url: this.url,
      write: (options) => this.#putBytes(key, Buffer.from(randomText()), options, signal),
      version: () => this.versionOf(key, signal),
    }).finally(() => this.delete(key, signal).catch(() => {}))
    this.#dialect.catch((error: unknown) => {
      this.#nextProbeMs =
        this.#environment.monotonicMs() + (error instanceof UnsupportedStoreError ? REFUSAL_MS : 0)
    })
    return this.#dialect
  }

  async listUploads(prefix: string): Promise<UnfinishedUpload[]> {
    const uploads = await this.#listUploads(prefix, this.#objectParams(prefix).Key)
    if (uploads.length > 0 || this.#location.endpoint === undefined) return uploads
    // MinIO finds uploads only by their whole key, or without a prefix, which other stores may deny.
    const candidates = await this.#listUploads(prefix).catch((error) =>
      isStoreError(error, 'rejected') ? [] : Promise.reject(error),
    )
    // That listing includes MinIO's other buckets.
    for (const key of new Set(candidates.map((upload) => upload.key)))
      uploads.push(...(await this.#listUploads(prefix, this.#objectParams(key).Key)))
    return uploads
  }

  async #listUploads(prefix: string, Prefix?: string): Promise<UnfinishedUpload[]> {
    const { Bucket, Key: folder } = this.#objectParams(prefix)
    const uploads: UnfinishedUpload[] = []
    for (let KeyMarker: string | undefined, UploadIdMarker: string | undefined; ; ) {
      const command = new ListMultipartUploadsCommand({ Bucket, Prefix, KeyMarker, UploadIdMarker })
      const page = await this.#translateErrors(prefix, () => this.#client.send(command))
      for (const { Key = '', UploadId } of page.Uploads ?? []) {
        const key = Key.slice(this.#location.prefix.length)
        const send = () => this.#client.send(new AbortMultipartUploadCommand({ Bucket, Key, UploadId }))
        const abort = async () => void (await this.#translateErrors(key, send).catch(nullIfObjectMissing))
        if (Key.startsWith(folder)) uploads.push({ key, abort })
      }
      if (!page.IsTruncated) return uploads
      if (page.NextKeyMarker === KeyMarker && page.NextUploadIdMarker === UploadIdMarker)
        throw new StoreError('unavailable', `${this.url}/${prefix}: the server returned an invalid listing`)
      KeyMarker = page.NextKeyMarker
      UploadIdMarker = page.NextUploadIdMarker
    }
  }

  close(): void {
    this.#client.destroy()
  }

  async lock(holder: string, timeoutMs: number, onWait: (message: string) => void): Promise<StoreLock> {
    const { quote } = await this.#probeOnce()
    const key = 'lock'
    const leaseObject = {
      store: this,
      read: async () => {
        const { bytes, ...state } = await this.#get(key, 0, HOLDER_BYTES)
        return { holder: sanitizeForTerminal(bytes.toString()), ...state }
      },
      write: (text: string, version: string | null) =>
        this.put(key, Buffer.from(text), undefined, version ?? undefined),
      delete: async (version: string) => {
        const command = new DeleteObjectCommand({
          ...this.#objectParams(key),
          IfMatch: quote + version + quote,
        })
        // Many stores ignore this condition, so a retry could delete the lock of the next holder.
        let attempts = 0
        command.middlewareStack.add(
          (next) => async (args) => {
            if (attempts++ > 0 && (await this.versionOf(key)) !== version)
              throw new StoreError('exists', `${this.url}/${key} has a new holder`)
            return next(args)
          },
          INNERMOST,
        )
        await this.#client.send(command)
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
async function* copyChunks(content: AsyncIterable<Buffer>, fingerprint: Fingerprint): AsyncGenerator<Buffer> {
  for await (const bytes of content) {
    fingerprint.add(bytes)
    yield Buffer.from(bytes)
  }
}
