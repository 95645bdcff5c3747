import { problemsOf } from '../base/http-problem.ts'
import { type HttpRoute, jsonAnswer } from '../base/http-route.ts'
import type { AuditLog } from './audit/audit-log.ts'

const problem = problemsOf({
  'not-ready': { status: 503, title: 'The cluster key cannot be rotated now' },
})

/** The parts of a broker that a rotation of the cluster key uses. */
interface ClusterKeyPorts {
  /** Resolves to null on success, or to the reason for the failure. */
  readonly clusterKey: { rotate(): Promise<string | null> }
  readonly audit: AuditLog | null
}

const ROTATION = {
  title: 'ClusterKeyRotation',
  type: 'object',
  description: 'The cluster key was replaced.',
  required: ['rotated'],
  properties: { rotated: { type: 'boolean', description: 'Always true.' } },
} as const

/** The route that rotates the cluster key. `ports` returns null while the broker is starting. */
export function clusterKeyRoute(ports: () => ClusterKeyPorts | null): HttpRoute {
  return {
    method: 'POST',
    path: '/v1/cluster-key/rotate',
    group: 'Access',
    needs: { operation: 'alter', type: 'cluster' },
    notesChanges: true,
    operation: 'rotateClusterKey',
    summary: 'Rotate the cluster key',
    description:
      "Replaces the key with which brokers log in to each other's Kafka listeners, and ends the sessions that used the old key. Brokers reconnect automatically. The key is never returned.",
    example: { response: { rotated: true } },
    answers: { 200: ROTATION },
    async handle(request) {
      const present = ports()
      if (present === null) return problem('not-ready', 'the broker is still starting; retry shortly')
      present.audit?.noteChange(request, 'rotateClusterKey', [])
      const failure = await present.clusterKey.rotate()
      return failure === null ? jsonAnswer(200, { rotated: true }) : problem('not-ready', failure)
    },
  }
}
