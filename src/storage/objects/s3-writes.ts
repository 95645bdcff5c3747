import { createHash } from 'node:crypto'
import { crc32 } from 'node:zlib'
import { type PutObjectCommandInput, type S3Client, S3ServiceException } from '@aws-sdk/client-s3'
import type { Environment } from '../../base/environment.ts'
import { TimeSlice } from '../../base/time-slice.ts'

export type WriteOptions = Pick<PutObjectCommandInput, 'IfMatch' | 'IfNoneMatch' | 'ChecksumAlgorithm'>

/** The statuses with which a repeated write can meet its first attempt: NoSuchUpload, a conflict, a failed condition. */
const CONFLICT_STATUSES = [404, 409, 412]
/** The requests whose condition is only a second safeguard. Some stores implement conditions only for a PUT. */
const OPTIONAL_CONDITION = /^(DeleteObject|CompleteMultipartUpload)Command$/
/** The statuses with which stores refuse a header. Their error codes differ, and a proxy sends none. */
const UNSUPPORTED_STATUSES = [400, 501]
const UPLOAD = /^(PutObject|UploadPart)Command$/

/** The length and CRC-32 of an object's content. */
export class Fingerprint {
  byteLength = 0
  crc = 0

  add(bytes: Buffer): void {
    this.byteLength += bytes.length
    // For an empty buffer, zlib may return its initial value.
    if (bytes.length > 0) this.crc = crc32(bytes, this.crc)
  }

  static async of(parts: readonly Buffer[], environment: Environment): Promise<Fingerprint> {
    const fingerprint = new Fingerprint()
    await new TimeSlice(environment).map(parts, (part) => fingerprint.add(part))
    return fingerprint
  }

  async matches(content: AsyncIterable<Buffer>): Promise<boolean> {
    const other = new Fingerprint()
    for await (const bytes of content) {
      other.add(bytes)
      if (other.byteLength > this.byteLength) return false
    }
    return other.byteLength === this.byteLength && other.crc === this.crc
  }
}

/** Returns whether an earlier attempt may have caused `error`. A proxy can repeat a request without the SDK knowing. */
export function isConflict(error: unknown): boolean {
  return (
    error instanceof S3ServiceException && CONFLICT_STATUSES.includes(error.$metadata.httpStatusCode ?? 0)
  )
}

/** Adds what every write needs to `client`, which includes the requests of a multipart upload. */
export function addWriteMiddleware({ middlewareStack }: S3Client, environment: Environment): void {
  middlewareStack.add(
    (next, { commandName = '' }) =>
      async (args) => {
        const input = args.input as PutObjectCommandInput
        if (UPLOAD.test(commandName))
          return next({ ...args, input: { ...input, ...(await checksumOf(input, environment)) } })
        return next(args).catch((error: Partial<S3ServiceException>) => {
          const isUnsupported = UNSUPPORTED_STATUSES.includes(error.$metadata?.httpStatusCode ?? 0)
          if (!isUnsupported || !OPTIONAL_CONDITION.test(commandName)) throw error
          return next({ ...args, input: { ...input, IfMatch: undefined, IfNoneMatch: undefined } })
        })
      },
    { step: 'initialize' },
  )
  // S3 asks for a retry if another write of the key is in progress, but the SDK makes none.
  middlewareStack.add(
    (next) => (args) =>
      next(args).catch((error: Error) => {
        throw error.name === 'ConditionalRequestConflict' ? Object.assign(error, { $retryable: {} }) : error
      }),
    { step: 'deserialize', priority: 'high' },
  )
}

/** Object Lock requires a checksum. The SDK computes no MD5, and sends that of a stream in a trailer, which many stores reject. */
async function checksumOf({ Body, ChecksumAlgorithm }: PutObjectCommandInput, environment: Environment) {
  const parts = [Body as Buffer | Buffer[]].flat()
  if (ChecksumAlgorithm === undefined) {
    const md5 = createHash('md5')
    await new TimeSlice(environment).map(parts, (part) => md5.update(part))
    return { ContentMD5: md5.digest('base64') }
  }
  const bytes = Buffer.alloc(4)
  bytes.writeUInt32BE((await Fingerprint.of(parts, environment)).crc)
  return { ChecksumCRC32: bytes.toString('base64') }
}
