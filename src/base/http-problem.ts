import type { Caller } from './access.ts'
import type { HttpAnswer, HttpRequest } from './http-route.ts'
import { lackText, type Right } from './rights.ts'

/** A kind of problem with a request. `name` is part of its type, so that programs can tell it from others. */
export interface ProblemKind {
  readonly name: string
  readonly status: number
  readonly title: string
}

/** The answer for a problem, as RFC 9457 has it. `detail` says what is wrong here and what to do; `more`: members of its own. */
export function problemOf(
  { name, status, title }: ProblemKind,
  detail: string,
  more: object = {},
): HttpAnswer {
  return {
    status,
    contentType: 'application/problem+json',
    body: `${JSON.stringify({ type: `urn:millrace:problem:${name}`, title, status, detail, ...more })}\n`,
  }
}

/**
 * The way to the answers for problems of these kinds. Whoever hears that something can't be had now is to ask again after a second. `more`:
 * members of its own.
 */
export function problemsOf<Name extends string>(
  kinds: Readonly<Record<Name, Omit<ProblemKind, 'name'>>>,
): (name: Name, detail: string, more?: object) => HttpAnswer {
  return (name, detail, more) => {
    const answer = problemOf({ name, ...kinds[name] }, detail, more)
    return answer.status === 503 ? { ...answer, headers: { 'retry-after': '1' } } : answer
  }
}

/** The problem type for a caller that lacks a permission. */
export const NOT_ALLOWED: ProblemKind = { name: 'permission-denied', status: 403, title: 'Permission denied' }

/** The answer for whoever lacks a right. */
export function notAllowed(caller: Caller, right: Right): HttpAnswer {
  const { operation, type, name } = right
  return problemOf(NOT_ALLOWED, lackText(caller, right), { operation, resource_type: type, resource: name })
}

/** Returns the error response if a client that has waited no longer has its login or a permission, otherwise null. */
export function revokedAccess(request: HttpRequest, right: Right): HttpAnswer | null {
  const isAllowed =
    request.principal.isOver?.() !== true && request.sees(right.operation, right.type, right.name)
  return isAllowed ? null : notAllowed(request, right)
}

/** The error by which a route leaves the answer to whoever serves it. */
export class ProblemError extends Error {
  override readonly name = 'ProblemError'
  readonly answer: HttpAnswer

  constructor(answer: HttpAnswer) {
    super(String(answer.body))
    this.answer = answer
  }
}

/**
 * Call before a change if the request has waited, because its client can control how long.
 * @throws ProblemError with status 403 if the client no longer has its login or the permission
 */
export function requireAccess(request: HttpRequest, right: Right): void {
  const denial = revokedAccess(request, right)
  if (denial !== null) throw new ProblemError(denial)
}
