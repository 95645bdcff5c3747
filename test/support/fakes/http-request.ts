import type { HttpRequest } from '../../../src/endpoint/http-route.ts'
import { ANONYMOUS } from '../../../src/model/security/access-control.ts'

/** Builds a route's request from a local client with all permissions. */
export function httpRequest(overrides: Partial<HttpRequest> = {}): HttpRequest {
  return {
    clientHost: '127.0.0.1',
    principal: ANONYMOUS,
    isAllowed: () => true,
    isVisible: () => true,
    parameters: {},
    query: {},
    body: undefined,
    aborted: new AbortController().signal,
    ...overrides,
  }
}
