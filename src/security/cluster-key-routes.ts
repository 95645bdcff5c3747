import { defineRoute } from '../endpoint/define-route.ts'
import { defineProblems } from '../endpoint/http-problem.ts'
import { type HttpRoute, jsonResponse } from '../endpoint/http-route.ts'
import { boolean, object } from '../endpoint/json-schemas.ts'
import type { AuditLog } from './audit/audit-log.ts'

const problem = defineProblems({
  'not-ready': { status: 503, title: 'The cluster key cannot be rotated now' },
})

/** The broker components needed to rotate the cluster key. */
interface ClusterKeyDependencies {
  /** The shared inter-broker secret. `rotate` resolves to null on success, or to an error message. */
  readonly clusterKey: { rotate(): Promise<string | null> }
  readonly audit: AuditLog | null
}

const ROTATION = object('ClusterKeyRotation', {
  description: 'The cluster key was replaced.',
  properties: { rotated: boolean('Always true.') },
})

/**
 * Returns the route that rotates the key with which brokers authenticate to each other. `getDependencies`
 * returns null while the broker is starting.
 */
export function clusterKeyRoute(getDependencies: () => ClusterKeyDependencies | null): HttpRoute {
  return defineRoute('POST', '/v1/cluster-key/rotate', {
    group: 'Access',
    requires: { operation: 'alter', type: 'cluster' },
    isSelfAuditing: true,
    operation: 'rotateClusterKey',
    summary: 'Rotate the cluster key',
    description:
      "Replaces the key with which brokers log in to each other's Kafka listeners, and ends the sessions that used the old key. Brokers reconnect automatically. The key is never returned.",
    example: { response: { rotated: true } },
    responseSchemas: { 200: ROTATION },
    async handle(request) {
      const dependencies = getDependencies()
      if (dependencies === null) return problem('not-ready', 'the broker is still starting; retry shortly')
      dependencies.audit?.recordChange(request, 'rotateClusterKey', [])
      const failure = await dependencies.clusterKey.rotate()
      return failure === null ? jsonResponse(200, { rotated: true }) : problem('not-ready', failure)
    },
  })
}
