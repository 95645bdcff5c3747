import { MetadataRecordError } from './metadata-field-reader.ts'

/**
 * The cluster has finalized a feature level that this release does not support. The message gives the level
 * and which release to run instead.
 */
export class ReleaseTooOldError extends MetadataRecordError {
  override readonly name = 'ReleaseTooOldError'
}
