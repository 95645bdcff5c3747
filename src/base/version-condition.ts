/**
 * The version of a thing that a request means to change, as its headers say: `If-Match: "7"` wants version 7, `If-Match: *` any,
 * `If-None-Match: *` none, so that only what is new is made. A command carries it to where the change is decided.
 */
export interface VersionCondition {
  readonly match?: string
  readonly noneMatch?: string
}

/** The reason why a version (null: there is no such thing yet) may not be changed, for `changedProblem`; null: it may. */
export function versionFault(
  { match, noneMatch }: VersionCondition,
  version: string | number | null,
): string | null {
  if (match !== undefined && !namesVersion(match, version))
    return version === null
      ? 'If-Match failed: the resource does not exist'
      : `If-Match failed: the resource now has the ETag ${tagOf(version)}; read it again and retry`
  if (noneMatch !== undefined && namesVersion(noneMatch, version))
    return `If-None-Match failed: the resource already exists, with the ETag ${tagOf(version!)}`
  return null
}

/** A version as an ETag. */
export function tagOf(version: string | number): string {
  return `"${version}"`
}

/** Whether a header has the version in its list. Weak tags count as strong ones: caches on the way make them of ours. */
export function namesVersion(header: string, version: string | number | null): boolean {
  if (version === null) return false
  const tags = header.split(',').map((tag) => tag.trim().replace(/^W\//, ''))
  return tags.includes('*') || tags.includes(tagOf(version))
}
