/**
 * The version of Millrace's own formats in data directories, metadata records and backups. Do not raise it: that
 * rejects all existing data, which releases promise to read. A new format needs a feature level instead (ADR 106).
 */
export const FORMAT_VERSION = 13

/** The earlier version whose data directories and backups are converted. See src/storage/migration/. */
export const MIGRATED_FORMAT_VERSION = 12

/**
 * The highest level of the feature `millrace.version` that this release supports. The finalized level decides which
 * formats may be written. A new cluster starts at this level.
 */
export const RELEASE_LEVEL_MAX = 2

/** Returns the error message for `subject`, such as "the backup", whose feature level is above `RELEASE_LEVEL_MAX`. */
export function unsupportedLevelMessage(subject: string, level: number, advice: string): string {
  return `${subject} is at feature level ${level}, but this release supports only levels up to ${RELEASE_LEVEL_MAX}: ${advice}`
}

/** Returns the error message for `subject`, such as "the backup", whose format version is not supported. */
export function unsupportedFormatMessage(subject: string, version: number, adviceIfOlder: string): string {
  const advice =
    // tidy: allow version-name: this is a storage format, not an API version
    version > FORMAT_VERSION
      ? 'It was written by a newer version of Millrace: upgrade to read it'
      : `It was written by an older version of Millrace: ${adviceIfOlder}`
  return `${subject} has format version ${version}, but this release supports only versions ${MIGRATED_FORMAT_VERSION} and ${FORMAT_VERSION}. ${advice}`
}
