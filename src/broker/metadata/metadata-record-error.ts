/** A metadata record cannot be decoded, because it is corrupt or was written by a newer release. */
export class MetadataRecordError extends Error {
  override readonly name: string = 'MetadataRecordError'
}

/**
 * The cluster has finalized a feature level that this release does not support. The message gives the level
 * and which release to run instead.
 */
export class ReleaseTooOldError extends MetadataRecordError {
  override readonly name = 'ReleaseTooOldError'
}
