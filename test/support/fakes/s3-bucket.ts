import { createHash } from 'node:crypto'
import type { IncomingHttpHeaders, IncomingMessage } from 'node:http'
import { buffer } from 'node:stream/consumers'
import { crc32 } from 'node:zlib'
import { crc32c } from '../../../src/protocol/crc32c.ts'
import type { S3Habits } from './s3-habits.ts'

/** A path-style request. `key` is empty for a request to the bucket. */
export interface S3Request {
  readonly method: string
  readonly key: string
  readonly query: URLSearchParams
  /** Includes the trailers of an aws-chunked body. */
  readonly headers: IncomingHttpHeaders
  readonly body: Buffer
}

export type S3Reply = readonly [status: number, body: Buffer | string, headers?: Record<string, string>]

interface S3Object {
  readonly bytes: Buffer
  /** With its quotes. */
  readonly etag: string
  /** The x-amz-meta headers. */
  readonly metadata: Record<string, string>
}

interface MultipartUpload {
  readonly key: string
  readonly metadata: Record<string, string>
  /** In lower case. */
  readonly checksumAlgorithm: string | undefined
  readonly initiated: Date
  readonly parts: Map<number, S3Object>
}

const PART_BYTES_MIN = 5 * 1024 * 1024

const digest = (algorithm: string, bytes: Buffer | string) => createHash(algorithm).update(bytes).digest()
const uint32 = (value: number) => Buffer.from((value >>> 0).toString(16).padStart(8, '0'), 'hex')
const CHECKSUMS: Readonly<Record<string, (bytes: Buffer) => Buffer>> = {
  'content-md5': (bytes) => digest('md5', bytes),
  'x-amz-checksum-crc32': (bytes) => uint32(crc32(bytes)),
  'x-amz-checksum-crc32c': (bytes) => uint32(crc32c(bytes, 0, bytes.length)),
  'x-amz-checksum-sha1': (bytes) => digest('sha1', bytes),
  'x-amz-checksum-sha256': (bytes) => digest('sha256', bytes),
}

/** Returns an XML element for each field that has a value. */
const elements = (fields: Record<string, string | number | boolean | undefined>) =>
  Object.entries(fields)
    .filter(([, value]) => value !== undefined)
    .map(
      ([name, value]) => `<${name}>${`${value}`.replace(/[&<]/g, (c) => `&#${c.charCodeAt(0)};`)}</${name}>`,
    )
    .join('')
const element = (name: string, content: string) => `<${name}>${content}</${name}>`

export const s3Error = (status: number, Code: string, Message = Code, headers = {}): S3Reply => [
  status,
  element('Error', elements({ Code, Message })),
  headers,
]
const NOT_IMPLEMENTED = s3Error(501, 'NotImplemented', 'a header asks for a feature that is not implemented')
const PRECONDITION_FAILED = s3Error(412, 'PreconditionFailed')

export const signedRegion = ({ headers }: S3Request) => headers.authorization?.split('/')[2]

export async function readS3Request(message: IncomingMessage): Promise<S3Request> {
  const { pathname, searchParams: query } = new URL(message.url!, 'http://localhost')
  const key = decodeURIComponent(pathname.split('/').slice(2).join('/'))
  const request = { method: message.method!, key, query, headers: { ...message.headers } }
  let rest = await buffer(message)
  if (!request.headers['content-encoding']?.includes('aws-chunked')) return { ...request, body: rest }
  // Each chunk is `SIZE CRLF BYTES CRLF`. Trailers follow a size of 0.
  const chunks: Buffer[] = []
  for (let size = -1; size !== 0; ) {
    const start = rest.indexOf('\r\n') + 2
    size = Number.parseInt(rest.toString('latin1', 0, start), 16) || 0
    chunks.push(rest.subarray(start, start + size))
    rest = rest.subarray(size === 0 ? start : start + size + 2)
  }
  for (const [, name, value] of rest.toString().matchAll(/(\S+):(\S+)/g)) request.headers[name!] = value
  return { ...request, body: Buffer.concat(chunks) }
}

const metadataOf = ({ headers }: S3Request) =>
  Object.fromEntries(
    Object.entries(headers).flatMap(([name, value]) =>
      name.startsWith('x-amz-meta-') ? [[name, `${value}`]] : [],
    ),
  )

/** An S3 bucket in memory, with the habits of a store. It verifies checksums, but not signatures. */
export class S3Bucket {
  readonly objects = new Map<string, S3Object>()
  /** The multipart uploads that are neither completed nor aborted, by ID. */
  readonly uploads = new Map<string, MultipartUpload>()
  /** The objects that a versioned bucket has replaced or deleted. */
  readonly noncurrentVersions: { readonly key: string; readonly bytes: Buffer }[] = []
  readonly #habits: S3Habits
  #idCount = 0

  constructor(habits: S3Habits = {}) {
    this.#habits = habits
  }

  /** Returns the sorted keys that start with `prefix`. */
  keys(prefix = ''): string[] {
    return [...this.objects.keys()].filter((key) => key.startsWith(prefix)).sort()
  }

  apply(request: S3Request): S3Reply {
    const { method, key, query } = request
    const { region } = this.#habits
    if (region !== undefined && signedRegion(request) !== region) {
      const message = `the region '${signedRegion(request)}' is wrong; expecting '${region}'`
      return s3Error(400, 'AuthorizationHeaderMalformed', message, { 'x-amz-bucket-region': region })
    }
    if (key === '') return method === 'GET' ? this.#list(query) : NOT_IMPLEMENTED
    const invalid = method === 'PUT' ? this.#checkContent(request) : null
    if (invalid !== null) return invalid
    if (query.has('uploads')) return this.#createUpload(request)
    if (query.has('uploadId')) return this.#continueUpload(request)
    if (method === 'DELETE') return this.#delete(request)
    if (method !== 'PUT') return this.#get(request)
    const object = this.#newObject(request.body, metadataOf(request))
    return this.#write(request, object) ?? [200, '', { etag: object.etag }]
  }

  #newObject(bytes: Buffer, metadata = {}, etagSuffix = ''): S3Object {
    const hash = digest('md5', this.#habits.hasOpaqueEtags ? `${this.#idCount++}` : bytes)
    return { bytes, metadata, etag: `"${hash.toString('hex')}${etagSuffix}"` }
  }

  #checkContent({ headers, body }: S3Request): S3Reply | null {
    const names = Object.keys(headers)
    if (names.some((name) => this.#habits.rejectedHeaders?.test(name))) return NOT_IMPLEMENTED
    const sha256 = `${headers['x-amz-content-sha256']}`
    if (/^[\da-f]{64}$/.test(sha256) && sha256 !== digest('sha256', body).toString('hex'))
      return s3Error(400, 'XAmzContentSHA256Mismatch')
    const checksums = names.filter((name) => name in CHECKSUMS)
    if (checksums.length === 0 && this.#habits.requiresChecksum)
      return s3Error(400, 'InvalidRequest', 'Object Lock requires Content-MD5 or an x-amz-checksum header')
    const isIntact = checksums.every((name) => headers[name] === CHECKSUMS[name]!(body).toString('base64'))
    return isIntact ? null : s3Error(400, 'BadDigest')
  }

  #checkIfMatch({ key, headers }: S3Request, support: S3Habits['ifMatch']): S3Reply | null {
    const expected = headers['if-match']
    if (expected === undefined || support === 'ignored') return null
    if (support === 'rejected') return NOT_IMPLEMENTED
    const etag = this.objects.get(key)?.etag
    if (etag === undefined) return s3Error(404, 'NoSuchKey')
    const isMatch = `"${expected}"` === etag || (expected === etag && support !== 'unquoted')
    return isMatch ? null : PRECONDITION_FAILED
  }

  /** Stores an object if the request's conditions hold, and otherwise returns the error. */
  #write(request: S3Request, object: S3Object): S3Reply | null {
    const { key, headers } = request
    const { ifNoneMatch = 'enforced', ifMatch, throttlesReplacements } = this.#habits
    if (headers['if-none-match'] !== undefined) {
      if (ifNoneMatch === 'rejected') return NOT_IMPLEMENTED
      if (ifNoneMatch === 'enforced' && this.objects.has(key)) return PRECONDITION_FAILED
    }
    const mismatch = this.#checkIfMatch(request, ifMatch)
    if (mismatch !== null) return mismatch
    const isFirstAttempt = `${headers['amz-sdk-request']}`.includes('attempt=1;')
    if (throttlesReplacements && isFirstAttempt && this.objects.has(key))
      return s3Error(429, 'TooManyRequests')
    this.#remove(key)
    this.objects.set(key, object)
    return null
  }

  #remove(key: string): void {
    const bytes = this.objects.get(key)?.bytes
    if (bytes !== undefined && this.#habits.isVersioned) this.noncurrentVersions.push({ key, bytes })
    this.objects.delete(key)
  }

  #delete(request: S3Request): S3Reply {
    const mismatch = this.#checkIfMatch(request, this.#habits.conditionalDelete)
    if (mismatch === null) this.#remove(request.key)
    return mismatch ?? [204, '']
  }

  #get({ key, headers }: S3Request): S3Reply {
    const object = this.objects.get(key)
    if (object === undefined) return s3Error(404, 'NoSuchKey')
    const { bytes, etag, metadata } = object
    if (headers.range === undefined) return [200, bytes, { ...metadata, etag }]
    const [first = 0, last = bytes.length] = headers.range.match(/\d+/g)!.map(Number)
    if (first >= bytes.length) return s3Error(416, 'InvalidRange')
    const range = bytes.subarray(first, last + 1)
    const contentRange = `bytes ${first}-${first + range.length - 1}/${bytes.length}`
    return [206, range, { ...metadata, etag, 'content-range': contentRange }]
  }

  #createUpload(request: S3Request): S3Reply {
    const UploadId = `upload-${`${this.#idCount++}`.padStart(8, '0')}`
    this.uploads.set(UploadId, {
      key: request.key,
      metadata: metadataOf(request),
      checksumAlgorithm: request.headers['x-amz-checksum-algorithm']?.toString().toLowerCase(),
      initiated: new Date(),
      parts: new Map(),
    })
    return [200, element('InitiateMultipartUploadResult', elements({ Key: request.key, UploadId }))]
  }

  #continueUpload(request: S3Request): S3Reply {
    const { method, key, query, headers, body } = request
    const id = query.get('uploadId')!
    const upload = this.uploads.get(id)
    if (upload?.key !== key) return s3Error(404, 'NoSuchUpload')
    if (method === 'GET') return NOT_IMPLEMENTED
    if (method === 'POST') return this.#completeUpload(request, id, upload)
    if (method === 'DELETE') {
      this.uploads.delete(id)
      return [204, '']
    }
    const name = Object.keys(CHECKSUMS).find((each) => each.startsWith('x-amz-') && each in headers)
    if (name?.replace('x-amz-checksum-', '') !== upload.checksumAlgorithm)
      return s3Error(400, 'InvalidRequest', 'the part and the upload have different checksum types')
    const part = this.#newObject(body, name === undefined ? {} : { [name]: headers[name] })
    upload.parts.set(Number(query.get('partNumber')), part)
    return [200, '', { ...part.metadata, etag: part.etag }]
  }

  #completeUpload(request: S3Request, id: string, upload: MultipartUpload): S3Reply {
    const contents: Buffer[] = []
    for (const entry of request.body.toString().split('<Part>').slice(1)) {
      const part = upload.parts.get(Number(/<PartNumber>(\d+)/.exec(entry)?.[1]))
      // Each entry repeats the part's ETag and checksum.
      const isNamed =
        part &&
        [part.etag.slice(1, -1), ...Object.values(part.metadata)].every((text) => entry.includes(text))
      if (!isNamed) return s3Error(400, 'InvalidPart')
      contents.push(part.bytes)
    }
    if (contents.length === 0) return s3Error(400, 'MalformedXML')
    const sizes = contents.slice(0, -1).map(({ length }) => length)
    if (sizes.some((size) => size < PART_BYTES_MIN)) return s3Error(400, 'EntityTooSmall')
    if (this.#habits.requiresEqualParts && new Set(sizes).size > 1) return s3Error(400, 'InvalidPart')
    const object = this.#newObject(Buffer.concat(contents), upload.metadata, `-${contents.length}`)
    const failure = this.#write(request, object)
    if (failure !== null) return failure
    this.uploads.delete(id)
    return [200, element('CompleteMultipartUploadResult', elements({ Key: upload.key, ETag: object.etag }))]
  }

  #list(query: URLSearchParams): S3Reply {
    const prefix = query.get('prefix') ?? ''
    if (this.#habits.isDirectoryBucket && !/(^|\/)$/.test(prefix))
      return s3Error(400, 'InvalidRequest', 'the prefix must end with a delimiter')
    if (query.has('delimiter') || query.has('start-after')) return NOT_IMPLEMENTED
    if (query.has('uploads')) return this.#listUploads(prefix, query)
    const after = query.get('continuation-token')
    const entries = this.keys(prefix).map((Key) => ({ Key, position: this.#positionOf(Key) }))
    const { page, last } = this.#pageOf(entries, after ?? '', query.get('max-keys'))
    const contents = page.map(({ Key }) => {
      const { bytes, etag } = this.objects.get(Key)!
      return element('Contents', elements({ Key, ETag: etag, Size: bytes.length }))
    })
    const fields = elements({ IsTruncated: last !== undefined, NextContinuationToken: last?.position })
    return [200, element('ListBucketResult', fields + contents.join(''))]
  }

  #listUploads(prefix: string, query: URLSearchParams): S3Reply {
    const positionOf = (key: string, id: string) => `${this.#positionOf(key)} ${id}`
    const entries = [...this.uploads]
      .filter(([, { key }]) => key.startsWith(prefix))
      .map(([id, { key, initiated }]) => ({ id, key, initiated, position: positionOf(key, id) }))
    const marker = query.get('key-marker')
    const after = marker ? positionOf(marker, query.get('upload-id-marker') ?? '~') : ''
    const { page, last } = this.#pageOf(entries, after, query.get('max-uploads'))
    const uploads = page.map(({ id, key, initiated }) =>
      element('Upload', elements({ Key: key, UploadId: id, Initiated: initiated.toISOString() })),
    )
    const fields = elements({
      IsTruncated: last !== undefined,
      NextKeyMarker: last?.key,
      NextUploadIdMarker: this.#habits.isDirectoryBucket ? undefined : last?.id,
    })
    return [200, element('ListMultipartUploadsResult', fields + uploads.join(''))]
  }

  /** Returns the text by which a listing sorts a key. */
  #positionOf(key: string): string {
    return this.#habits.isDirectoryBucket ? digest('md5', key).toString('hex') : key
  }

  /** Returns the entries that follow the position `after`, and the last of them if more remain. */
  #pageOf<Entry extends { position: string }>(
    entries: Entry[],
    after: string,
    requestedCount: string | null,
  ) {
    const count = Math.min(this.#habits.pageEntriesMax ?? 1000, Number(requestedCount ?? 1000))
    const rest = entries
      .filter(({ position }) => position > after)
      .sort((a, b) => (a.position < b.position ? -1 : 1))
    return { page: rest.slice(0, count), last: rest.length > count ? rest[count - 1] : undefined }
  }
}
