import { boundedString, objectOf, type PeerSchema } from '../../../base/peer-schemas.ts'
import { defineProblems, ProblemError } from '../../../endpoint/http-problem.ts'
import { type HttpRequest, type HttpRoute, jsonResponse } from '../../../endpoint/http-route.ts'
import { LINK_ACL_TOPIC } from '../../../model/broker/link.ts'
import type { ServiceLinks } from '../linked-resource.ts'

const problem = defineProblems({ 'wrong-cluster': { status: 421, title: 'Request for another cluster' } })
const isAddressed = objectOf({ cluster: boundedString(100) })

/**
 * Returns the route that serves `LinkedResource.post` (ADR 100). The request body names the cluster that the
 * link expects. `handle` runs only in that cluster or in one that was restored from it. The route is not part
 * of the public API, and needs the link permission in addition to its own.
 */
export function defineLinkRoute<Body>(
  port: { readonly links: ServiceLinks },
  route: Pick<HttpRoute, 'path' | 'requires' | 'parameters' | 'extraPermissions' | 'bodyBytesMax'> & {
    readonly isIdempotent: boolean
  },
  schema: PeerSchema<Body>,
  handle: (body: Body, request: HttpRequest) => Promise<object>,
): HttpRoute {
  return {
    ...route,
    method: 'POST',
    // `schema` validates the body.
    body: {},
    isUnlisted: true,
    rejectsFencing: true,
    extraPermissions: (request) => [
      ...(route.extraPermissions?.(request) ?? []),
      { operation: 'read', type: 'topic', name: LINK_ACL_TOPIC },
    ],
    async handle(request) {
      const { body } = request
      if (!isAddressed(body) || !schema(body))
        return problem('bad-request', 'the body is not a valid request of a link')
      const lineage = port.links.lineage()
      if (!lineage.includes(body.cluster))
        return problem('wrong-cluster', `this is cluster ${lineage.at(-1)}, not ${body.cluster}`)
      try {
        return jsonResponse(200, { ...(await handle(body, request)), lineage })
      } catch (error) {
        if (error instanceof ProblemError) return error.response
        throw error
      }
    },
  }
}
