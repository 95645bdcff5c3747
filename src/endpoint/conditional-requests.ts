import { createProblemResponse, type ProblemKind, type ProblemResponse } from './http-problem.ts'
import { type HttpRequest, type HttpResponse, jsonResponse } from './http-route.ts'
import { formatEtag, matchesEtag, type VersionCondition } from './version-condition.ts'

/** The problem type for a failed If-Match or If-None-Match condition. */
export const PRECONDITION_FAILED: ProblemKind = {
  name: 'precondition-failed',
  status: 412,
  title: 'Precondition failed',
}

/**
 * Returns a request's If-Match and If-None-Match headers as `{ condition }`, to be spread into a command.
 * Returns `{}` if both are absent.
 */
export function parseVersionCondition({ headers = {} }: HttpRequest): {
  readonly condition?: VersionCondition
} {
  const { 'if-match': match, 'if-none-match': noneMatch } = headers
  if (match === undefined && noneMatch === undefined) return {}
  return {
    condition: {
      ...(match === undefined ? {} : { match }),
      ...(noneMatch === undefined ? {} : { noneMatch }),
    },
  }
}

/** Creates the 412 response for an error message from `validateVersionCondition`. */
export function preconditionFailedResponse(detail: string): ProblemResponse {
  return createProblemResponse(PRECONDITION_FAILED, detail)
}

/** Creates a JSON response whose ETag is the resource's version. */
export function versionedResponse<Json>(
  status: number,
  value: Json,
  version: string | number,
): HttpResponse<Json> {
  return jsonResponse(status, value, { etag: formatEtag(version) })
}

/**
 * Creates the response to a GET: 304 without a body if If-None-Match matches `version`, otherwise 200 with
 * `value`.
 */
export function conditionalGetResponse<Json>(
  { headers = {} }: HttpRequest,
  value: Json,
  version: string | number,
): HttpResponse<Json> {
  const response = versionedResponse(200, value, version)
  const isNotModified = matchesEtag(headers['if-none-match'] ?? '', version)
  return isNotModified ? { ...response, status: 304, body: '' } : response
}
