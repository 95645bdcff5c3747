import { defineRoute } from '../endpoint/define-route.ts'
import { defineProblems } from '../endpoint/http-problem.ts'
import { type HttpRoute, jsonResponse } from '../endpoint/http-route.ts'
import { boolean, object } from '../endpoint/json-schemas.ts'
import type { AuditLog } from './audit/audit-log.ts'
import { entryRemovals, type SecurityStore } from './security-store.ts'

const problem = defineProblems({
  'not-ready': { status: 503, title: 'The cluster key cannot be rotated now' },
})

/** The broker components needed to rotate the cluster key. */
interface ClusterKeyDependencies {
  /** The shared inter-broker secret. `rotate` resolves to null on success, or to an error message. */
  readonly clusterKey: { rotate(): Promise<string | null> }
  readonly tables: SecurityStore
  readonly audit: AuditLog | null
}

/**
 * Deletes every console session, API key and delegation token. A compromised broker can write these for any user
 * and with any expiry, so they can outlive a password change. Resolves to null on success, or to an error message.
 */
async function revokeCredentials(store: SecurityStore): Promise<string | null> {
  const tables = ['session', 'api-key', 'delegation-token'] as const
  const errors = await store.change(tables.flatMap((table) => entryRemovals(store, table, () => true)))
  return errors.find((error) => error !== null) ?? null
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
    query: {
      revoke_credentials: boolean(
        'Also delete all API keys, delegation tokens and console sessions, as after a compromise of a broker.',
        { default: false },
      ),
    },
    example: { response: { rotated: true } },
    responseSchemas: { 200: ROTATION },
    async handle(request) {
      const dependencies = getDependencies()
      if (dependencies === null) return problem('not-ready', 'the broker is still starting; retry shortly')
      const isRevoking = request.query.revoke_credentials
      dependencies.audit?.recordChange(request, 'rotateClusterKey', isRevoking ? ['revoke_credentials'] : [])
      const { clusterKey, tables } = dependencies
      // The rotation comes first, because it brings this broker's copy of the tables up to date.
      const rotateAndRevoke = async () => (await clusterKey.rotate()) ?? revokeCredentials(tables)
      // The second round deletes the API keys that a session created during the first.
      const failure = isRevoking
        ? ((await rotateAndRevoke()) ?? (await rotateAndRevoke()))
        : await clusterKey.rotate()
      return failure === null ? jsonResponse(200, { rotated: true }) : problem('not-ready', failure)
    },
  })
}
