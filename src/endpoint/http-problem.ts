import type { Caller } from '../model/security/access-control.ts'
import { type Permission, permissionDeniedMessage } from '../model/security/permissions.ts'
import type { HttpRequest, HttpResponse } from './http-route.ts'

/**
 * An RFC 9457 problem type. `name` is the last part of the `type` URN, by which clients identify the error.
 */
export interface ProblemKind {
  readonly name: string
  readonly status: number
  readonly title: string
}

/** An RFC 9457 error response. Every route may return one, whatever its response schemas. */
export type ProblemResponse = HttpResponse<never>

/** RFC 9457 problem types, by the last part of their `type` URN. */
type ProblemTable<Name extends string> = Readonly<Record<Name, Omit<ProblemKind, 'name'>>>

/**
 * Creates an RFC 9457 problem response. `detail` describes the error and its fix. `extensions` adds members
 * to the body.
 */
export function createProblemResponse(
  { name, status, title }: ProblemKind,
  detail: string,
  extensions: object = {},
): ProblemResponse {
  return {
    status,
    contentType: 'application/problem+json',
    body: `${JSON.stringify({ type: `urn:millrace:problem:${name}`, title, status, detail, ...extensions })}\n`,
  }
}

/**
 * Returns a function that creates RFC 9457 responses for the given problem types and for `bad-request`.
 * Responses with status 503 get `Retry-After: 1`.
 */
export function defineProblems<Name extends string>(table: ProblemTable<Name>) {
  const kinds = { 'bad-request': { status: 400, title: 'Invalid request' }, ...table }
  return (name: Name | 'bad-request', detail: string, extensions?: object): ProblemResponse => {
    const response = createProblemResponse({ name, ...kinds[name] }, detail, extensions)
    return response.status === 503 ? { ...response, headers: { 'retry-after': '1' } } : response
  }
}

/** The problem type for a caller that lacks a permission. */
export const PERMISSION_DENIED: ProblemKind = {
  name: 'permission-denied',
  status: 403,
  title: 'Permission denied',
}

/** Creates the 403 response for a caller that lacks `permission`. */
export function permissionDeniedResponse(caller: Caller, permission: Permission): ProblemResponse {
  const { operation, type, name } = permission
  return createProblemResponse(PERMISSION_DENIED, permissionDeniedMessage(caller, permission), {
    operation,
    resource_type: type,
    resource: name,
  })
}

/**
 * Checks access again after a request has waited. Returns a 403 response if the credential or the permission
 * was revoked, otherwise null.
 */
export function recheckAccess(request: HttpRequest, permission: Permission): ProblemResponse | null {
  const isAllowed =
    request.principal.isRevoked?.() !== true &&
    request.isVisible(permission.operation, permission.type, permission.name)
  return isAllowed ? null : permissionDeniedResponse(request, permission)
}

/** Thrown by a route handler to make the HTTP listener send `response`. */
export class ProblemError extends Error {
  override readonly name = 'ProblemError'
  readonly response: HttpResponse

  constructor(response: HttpResponse) {
    super(String(response.body))
    this.response = response
  }
}

/**
 * Checks access again. Call before a write if the request has waited, because the client can control the
 * length of the wait.
 * @throws ProblemError with status 403 if the credential or the permission was revoked
 */
export function requireAccess(request: HttpRequest, permission: Permission): void {
  const denial = recheckAccess(request, permission)
  if (denial !== null) throw new ProblemError(denial)
}

/** Ends the current HTTP request with an error response, by throwing a `ProblemError`. */
export function failWith(response: ProblemResponse): never {
  throw new ProblemError(response)
}
