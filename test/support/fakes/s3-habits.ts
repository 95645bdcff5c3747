/** How a store treats a condition on a write. `rejected` is status 501. */
type ConditionSupport = 'enforced' | 'ignored' | 'rejected'

/** The ways in which a store differs from a plain bucket of Amazon S3. */
export interface S3Habits {
  readonly ifNoneMatch?: ConditionSupport
  /** With `unquoted`, the store returns ETags in quotes, and matches them only without. */
  readonly ifMatch?: ConditionSupport | 'unquoted'
  readonly conditionalDelete?: ConditionSupport
  /** ETags are not the MD5 of the content, and differ for each write. */
  readonly hasOpaqueEtags?: boolean
  /** The headers of an upload that get status 501. */
  readonly rejectedHeaders?: RegExp
  /** An object or part needs Content-MD5 or an x-amz-checksum header. */
  readonly requiresChecksum?: boolean
  /** All parts but the last must have the same size. */
  readonly requiresEqualParts?: boolean
  /** Listings are not sorted, and their prefix must end with a slash. */
  readonly isDirectoryBucket?: boolean
  /** The most entries in a page of a listing. Default: 1,000. */
  readonly pageEntriesMax?: number
  /** Replaced and deleted objects remain as noncurrent versions. */
  readonly isVersioned?: boolean
  /** The only region for which a request may be signed. */
  readonly region?: string
  /** The first attempt to replace an object gets status 429. */
  readonly throttlesReplacements?: boolean
  /** The first write of each kind takes effect, but its connection closes before the response. */
  readonly losesResponses?: boolean
}

/** The documented or reported habits of real stores. None was recorded from the store itself. */
export const S3_HABITS = {
  // A page may have fewer keys than requested (API reference, ListObjectsV2). Another region's signature gets
  // AuthorizationHeaderMalformed (Error responses). A retry meets its first attempt (aws/aws-sdk-java-v2#6580).
  amazon: { region: 'eu-west-1', pageEntriesMax: 2, losesResponses: true },
  // API reference: PutObject (Content-MD5), and Object (the ETag with SSE-KMS).
  amazonObjectLock: { isVersioned: true, requiresChecksum: true, hasOpaqueEtags: true },
  // API reference: the notes on directory buckets in ListObjectsV2, ListMultipartUploads, PutObject and UploadPart.
  amazonExpress: {
    isDirectoryBucket: true,
    pageEntriesMax: 2,
    hasOpaqueEtags: true,
    rejectedHeaders: /^content-md5$/,
  },
  // cloud.google.com/storage/docs/request-preconditions: ETag conditions apply only to reads.
  google: { ifNoneMatch: 'ignored', ifMatch: 'ignored', conditionalDelete: 'ignored' },
  // slatedb/slatedb#1818, block/buzz#3002.
  ceph: { ifMatch: 'unquoted', conditionalDelete: 'ignored' },
  // sathinduga/obsidian-s3-sync-and-backup#78.
  backblaze: { ifNoneMatch: 'rejected', ifMatch: 'rejected', conditionalDelete: 'rejected' },
  // developers.cloudflare.com/r2: S3 API compatibility, Limits (one write per second to a key), and Error codes.
  cloudflare: { conditionalDelete: 'rejected', requiresEqualParts: true, throttlesReplacements: true },
  // The s3api middleware accepts `If-None-Match: *` since Swift 2.36, and no other condition on a PUT.
  swift: { ifMatch: 'rejected', conditionalDelete: 'ignored' },
} as const satisfies Record<string, S3Habits>
