import { type ProblemKind, problemOf } from './http-problem.ts'
import { type HttpAnswer, type HttpRequest, jsonAnswer } from './http-route.ts'
import { namesVersion, tagOf, type VersionCondition } from './version-condition.ts'

/** The problem type for a failed If-Match or If-None-Match condition. */
export const CHANGED: ProblemKind = {
  name: 'precondition-failed',
  status: 412,
  title: 'Precondition failed',
}

/** The condition of a request, for the command that comes of it: a member `condition`, or nothing. */
export function conditionOf({ headers = {} }: HttpRequest): { readonly condition?: VersionCondition } {
  const { 'if-match': match, 'if-none-match': noneMatch } = headers
  if (match === undefined && noneMatch === undefined) return {}
  return {
    condition: {
      ...(match === undefined ? {} : { match }),
      ...(noneMatch === undefined ? {} : { noneMatch }),
    },
  }
}

/** The refusal of a change of another version than there is; see `versionFault`. */
export function changedProblem(fault: string): HttpAnswer {
  return problemOf(CHANGED, fault)
}

/** An answer in JSON that names the version of what it shows, as its ETag. */
export function versionedAnswer(status: number, value: object, version: string | number): HttpAnswer {
  return { ...jsonAnswer(status, value), headers: { etag: tagOf(version) } }
}

/** The answer to who reads a thing: 304 without it where If-None-Match names the version that there is. */
export function shownAnswer(
  { headers = {} }: HttpRequest,
  value: object,
  version: string | number,
): HttpAnswer {
  const answer = versionedAnswer(200, value, version)
  const isKnown = namesVersion(headers['if-none-match'] ?? '', version)
  return isKnown ? { ...answer, status: 304, body: '' } : answer
}
