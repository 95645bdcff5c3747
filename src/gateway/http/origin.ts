import type { HttpAnswer } from '../../base/http-route.ts'
import { problemAnswer } from './problem.ts'

/** A name in it may be one that a web page has pointed at this machine. */
const HOST_WITHOUT_NAME = /^(?:localhost|\d+\.\d+\.\d+\.\d+|\[[0-9a-f:.]+\])(?::\d+)?$/i

/** Whether the header `host` calls this machine by an address or as localhost, as no web page of somebody else's can. */
export function isHostWithoutName(host: string | undefined): boolean {
  return host === undefined || HOST_WITHOUT_NAME.test(host)
}

/**
 * The refusal of a request that a web page of another origin has made; null: none has. A browser names the origin with
 * every request that could change something. It is the same as the host where a page has its own name lead to this
 * machine, so that the host must have none, unless users say who they are: a browser does not do that for such a page.
 */
export function foreignOrigin(
  origin: string | undefined,
  host: string | undefined,
  asksForUsers: boolean,
): HttpAnswer | null {
  if (origin === undefined) return null
  const isOwn = origin.replace(/^https?:\/\//, '') === host?.toLowerCase()
  if (isOwn && (asksForUsers || isHostWithoutName(host))) return null
  return problemAnswer(
    'cross-origin',
    `browser request from ${origin} blocked: the page must be served by this listener, at its IP address or localhost unless authentication is enabled`,
  )
}
