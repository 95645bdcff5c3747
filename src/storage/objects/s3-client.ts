import { Readable } from 'node:stream'
import { S3Client, S3ServiceException } from '@aws-sdk/client-s3'
import { StoreError, sanitizeForTerminal } from './object-store.ts'
import { readDocument } from './s3-responses.ts'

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
/** Places a middleware next to the HTTP handler, so that it runs for each attempt, after signing. */
export const INNERMOST = { step: 'deserialize', priority: 'low' } as const
const ERROR_LENGTH_MAX = 300
/** Matches signatures, secret keys and session tokens, which a server or a credential helper may quote. */
const CREDENTIAL = /(Credential|Signature)=\S+|[\w+/=]{40,}/g

/** The part of the AWS SDK's HTTP response that a middleware uses. */
export interface RawResponse {
  readonly statusCode: number
  body: Readable
}

export function createS3Client({ endpoint, region }: S3Location): S3Client {
  const hasCustomEndpoint = endpoint !== undefined
  // The SDK warns that its next release needs a newer Node.js, which is irrelevant to users and is not JSON.
  // tidy: allow process: the SDK has no option for this
  process.env['AWS_SDK_JS_NODE_VERSION_SUPPORT_WARNING_DISABLED'] ??= 'true'
  const client = new S3Client({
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
  client.middlewareStack.add(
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
  return client
}

/** Names of AWS SDK errors that indicate a configuration mistake. */
const CONFIG_ERROR_NAMES = new Set(['CredentialsProviderError', 'NoSuchBucket'])

/** Omits the SDK's error as the cause, because that can hold the signed request with its session token. */
export function toStoreError(error: Error, location: string): StoreError {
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
