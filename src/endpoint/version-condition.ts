/**
 * The HTTP preconditions of a write, for optimistic concurrency. `If-Match: "7"` requires version 7,
 * `If-Match: *` requires that the resource exists, and `If-None-Match: *` requires that it does not. A
 * command carries the condition to the state machine that decides the write.
 */
export interface VersionCondition {
  readonly match?: string
  readonly noneMatch?: string
}

/**
 * Checks If-Match and If-None-Match against the current `version`, which is null if the resource does not
 * exist. Returns an error message for `preconditionFailedResponse`, or null if the condition holds.
 */
export function validateVersionCondition(
  { match, noneMatch }: VersionCondition,
  version: string | number | null,
): string | null {
  if (match !== undefined && !matchesEtag(match, version))
    return version === null
      ? 'If-Match failed: the resource does not exist'
      : `If-Match failed: the resource now has the ETag ${formatEtag(version)}; read it again and retry`
  if (noneMatch !== undefined && matchesEtag(noneMatch, version))
    return `If-None-Match failed: the resource already exists, with the ETag ${formatEtag(version!)}`
  return null
}

/** Formats a resource version as an ETag. */
export function formatEtag(version: string | number): string {
  return `"${version}"`
}

/**
 * Returns whether an If-Match or If-None-Match header matches `version`. Weak ETags are treated as strong,
 * because intermediate caches may weaken them.
 */
export function matchesEtag(header: string, version: string | number | null): boolean {
  if (version === null) return false
  const tags = header.split(',').map((tag) => tag.trim().replace(/^W\//, ''))
  return tags.includes('*') || tags.includes(formatEtag(version))
}
