/**
 * The version of Millrace's own formats in data directories, metadata records and backups. Do not raise it: that
 * rejects all existing data, which releases promise to read. A new format needs a feature level instead (ADR 106).
 */
export const FORMAT_VERSION = 12

/** Returns the error message for `subject`, such as "the backup", whose format version is not supported. */
export function unsupportedFormatMessage(subject: string, version: number, adviceIfOlder: string): string {
  const advice =
    // tidy: allow version-name: this is a storage format, not an API version
    version > FORMAT_VERSION
      ? 'It was written by a newer version of Millrace: upgrade to read it'
      : `It was written by an older version of Millrace: ${adviceIfOlder}`
  return `${subject} has format version ${version}, but this release supports only version ${FORMAT_VERSION}. ${advice}`
}
