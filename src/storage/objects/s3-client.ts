import { Readable } from 'node:stream'
import { S3Client, S3ServiceException } from '@aws-sdk/client-s3'
import { loadConfig, NODE_REGION_CONFIG_FILE_OPTIONS, NODE_REGION_CONFIG_OPTIONS } from '@smithy/core/config'
import { ConfiguredRetryStrategy, NODE_MAX_ATTEMPT_CONFIG_OPTIONS } from '@smithy/core/retry'
import type { Environment } from '../../base/environment.ts'
import { StoreError, sanitizeForTerminal } from './object-store.ts'
import { LISTING_BYTES_MAX, readDocument } from './s3-responses.ts'

/** An S3 bucket and its connection settings. */
export interface S3Location {
  readonly bucket: string
  /** Prefix of all object keys. Either empty or ends with a slash. */
  readonly prefix: string
  /**
   * URL of an S3-compatible service, or undefined for AWS. A custom endpoint uses path-style bucket
   * addressing.
   */
  readonly endpoint: string | undefined
  /** Default: from the AWS environment variables and config files. */
  readonly region: string | undefined
}

const CONNECT_TIMEOUT_MS = 10_000
const IDLE_TIMEOUT_MS = 60_000
/** The region of the first request if none is configured. The response names the bucket's region if that differs. */
const DEFAULT_REGION = 'us-east-1'
const ATTEMPTS_MAX = 5
/** Spreads five attempts over 5 s. The SDK's delays end within a second, before a restart or Cloudflare R2's write limit does. */
const retryDelayMs = (failureCount: number): number => Math.min(50 * failureCount ** 3, 20_000)
/** The client passes its options to the credential providers, which would read each file only once. */
const CREDENTIAL_OPTIONS = { ignoreCache: true }
/** How long another program may take to renew credentials that the store has begun to reject. */
const RENEWAL_MS_MAX = 600_000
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

/** The fields of the AWS SDK's errors and of network errors that classify a failure. */
interface RequestError extends Error, Partial<Pick<S3ServiceException, '$metadata' | '$response'>> {
  readonly code?: string
  /** The bucket's region, from the error document. */
  readonly Region?: string
  /** Whether the store has rejected credentials that worked before, and which another program may be renewing. */
  mayBeRenewed?: boolean
}

// The SDK warns that its next release needs a newer Node.js, which is irrelevant to users and is not JSON.
// tidy: allow process: the SDK has no option for this
process.env['AWS_SDK_JS_NODE_VERSION_SUPPORT_WARNING_DISABLED'] ??= 'true'

/** Resolves to the endpoint that the AWS environment variables or config files specify for S3, if any. */
export const configuredEndpoint = async () => new S3Client().config.serviceConfiguredEndpoint?.()

/** Returns a provider of the region that the AWS CLI would use. Unlike the SDK, the CLI reads AWS_DEFAULT_REGION. */
function regionProvider({ endpoint, region }: S3Location): () => Promise<string> {
  const instanceRegion = NODE_REGION_CONFIG_OPTIONS.default as () => Promise<string>
  return loadConfig(
    {
      ...NODE_REGION_CONFIG_OPTIONS,
      environmentVariableSelector: (env) =>
        region || env['AWS_REGION'] || env['AWS_DEFAULT_REGION'] || undefined,
      // Outside EC2, the request for the instance's region takes a second to fail.
      default: endpoint === undefined ? () => instanceRegion().catch(() => DEFAULT_REGION) : DEFAULT_REGION,
    },
    NODE_REGION_CONFIG_FILE_OPTIONS,
  )
}

/** Creates a client that follows its bucket to another region, and reloads credentials that the store rejects. */
export function createS3Client(location: S3Location, environment: Environment): S3Client {
  const { endpoint } = location
  let region = regionProvider(location)
  /** The monotonic time until which rejected credentials may be renewed. Null while they work. */
  let renewalEndMs: number | null = Number.NEGATIVE_INFINITY
  let isFixed = false
  const client = new S3Client({
    // By default, the SDK waits forever on a connection that has silently failed.
    requestHandler: { connectionTimeout: CONNECT_TIMEOUT_MS, socketTimeout: IDLE_TIMEOUT_MS },
    ...(endpoint === undefined
      ? {}
      : { endpoint, forcePathStyle: true, responseChecksumValidation: 'WHEN_REQUIRED' }),
    // The probe selects the checksum of uploads, because not every store accepts the SDK's.
    requestChecksumCalculation: 'WHEN_REQUIRED',
    maxAttempts: loadConfig({ ...NODE_MAX_ATTEMPT_CONFIG_OPTIONS, default: ATTEMPTS_MAX }),
    region: () => region(),
    ...CREDENTIAL_OPTIONS,
  })
  // A shared strategy stops all retries after 35 failures, and counts a write that meets its first attempt as one.
  client.config.retryStrategy = async () =>
    new ConfiguredRetryStrategy(client.config.maxAttempts, retryDelayMs)
  // The SDK's followRegionRedirects repeats the redirect for every request, and ignores AuthorizationHeaderMalformed.
  // The SDK also never reloads credentials that have no expiry, such as those in a file.
  client.middlewareStack.add(
    (next) => async (args) => {
      const usedRegion = await region()
      const result = await next(args)
        .catch(async (error: RequestError) => {
          const status = error.$metadata?.httpStatusCode ?? 0
          const bucketRegion = error.$response?.headers['x-amz-bucket-region'] ?? error.Region ?? ''
          if (status <= 400 && bucketRegion !== usedRegion && /^[\w-]{1,63}$/.test(bucketRegion))
            region = async () => bucketRegion
          else if (status === 403 || (status !== 0 && CREDENTIALS_ERROR.test(error.name)))
            isFixed = isFromVariables(await client.config.credentials({ forceRefresh: true }))
          else throw error
          return next(args)
        })
        .catch((error: RequestError) => {
          if (isFixed || !CREDENTIALS_ERROR.test(error.name)) throw error
          renewalEndMs ??= environment.monotonicMs() + RENEWAL_MS_MAX
          error.mayBeRenewed = environment.monotonicMs() < renewalEndMs
          throw error
        })
      renewalEndMs = null
      return result
    },
    { step: 'initialize' },
  )
  // The SDK would buffer an XML document of any size.
  client.middlewareStack.add(
    (next, { commandName }) =>
      async (args) => {
        const result = await next(args)
        const response = result.response as RawResponse
        const isContent = commandName === 'GetObjectCommand' && response.statusCode < 300
        // Only the CLI lists uploads, so the time to parse a long listing delays no broker.
        const bytesMax = commandName === 'ListMultipartUploadsCommand' ? LISTING_BYTES_MAX : undefined
        // `scan` limits a listing itself.
        if (!isContent && commandName !== 'ListObjectsV2Command')
          response.body = Readable.from([await readDocument(response.body, bytesMax)])
        return result
      },
    INNERMOST,
  )
  return client
}

/** No other program can change the environment variables of this process. */
const isFromVariables = (credentials: object) =>
  'CREDENTIALS_ENV_VARS' in ((credentials as { $source?: object }).$source ?? {})

/** Matches the names of the errors for credentials that are missing, unknown or expired. */
const CREDENTIALS_ERROR =
  /^(CredentialsProviderError|(Expired|Invalid)Token|TokenRefresh|InvalidAccessKeyId|SignatureDoesNotMatch|Unauthorized)/
/** Matches the name, code or message of an error in the configuration, including a TLS error. */
const CONFIG_ERROR =
  /^(CredentialsProviderError|NoSuchBucket|Region not accepted|ERR_INVALID_URL|EPROTO$|UNABLE_TO_VERIFY|[A-Z_]*CERT)/
/** Matches the names of the errors that are transient despite a status of 400 or 403. */
const TRANSIENT_ERROR = /^(RequestTime|BadDigest|IncompleteBody|SlowDown)|Throttl/

/** Omits the SDK's error as the cause, because that can hold the signed request with its session token. */
export function toStoreError(error: RequestError, location: string): StoreError {
  const status = error.$metadata?.httpStatusCode ?? 0
  const isConfigError = [error.name, error.code, error.message].some((text) => CONFIG_ERROR.test(`${text}`))
  if (error instanceof S3ServiceException && !isConfigError) {
    if (status === NOT_FOUND) return new StoreError('missing', `${location} does not exist`)
    if (status === RANGE_NOT_SATISFIABLE) return new StoreError('corrupt', `${location} is truncated`)
    if (status === PRECONDITION_FAILED) return new StoreError('exists', `${location} already exists`)
    // The competing write can still fail.
    if (status === CONFLICT) return new StoreError('locked', `another process is writing ${location}`)
  }
  const isTransient =
    status === 408 || status === 429 || TRANSIENT_ERROR.test(error.name) || error.mayBeRenewed
  const isPermanent = !isTransient && (isConfigError || (status >= 300 && status < 500) || status === 501)
  const reason = `${error.name}: ${error.message}`.replace(CREDENTIAL, '[hidden]').slice(0, ERROR_LENGTH_MAX)
  return new StoreError(
    isPermanent ? 'rejected' : 'unavailable',
    `${location}: ${sanitizeForTerminal(reason)}`,
  )
}
