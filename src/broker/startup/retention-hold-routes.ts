import { bindRoutes, defineRoute } from '../../endpoint/define-route.ts'
import { failWith } from '../../endpoint/http-problem.ts'
import { type HttpRoute, jsonResponse } from '../../endpoint/http-route.ts'
import { boolean, object } from '../../endpoint/json-schemas.ts'
import { gatewayProblemResponse, STILL_STARTING } from '../../gateway/http/problem.ts'
import { EntryWriteError, removeEntry } from '../metadata/cluster-entry-writes.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import { isRetentionHeld, RETENTION_HOLD_ENTRY } from '../metadata/retention-hold.ts'

type GetComponents = () => { readonly metadata: MetadataNode } | null

const DOCS = {
  releaseRetention: {
    summary: 'Let retention continue after a restore or an import',
    description:
      'Ends the hold that a restore or an import has put on retention. The next checks delete all data that is past its retention, which cannot be undone.',
    example: { response: { released: true } },
  },
} as const

const releaseRetention = defineRoute('DELETE', '/v1/cluster/retention-hold', {
  requires: { operation: 'alter', type: 'cluster' },
  responseSchemas: {
    200: object('RetentionRelease', {
      description: 'The result of a release.',
      properties: { released: boolean('False if retention was not on hold.') },
    }),
  },
  async handle(_request, getComponents: GetComponents) {
    const { metadata } = getComponents() ?? failWith(STILL_STARTING)
    if (!(await metadata.barrier.pass()))
      return gatewayProblemResponse('unavailable', 'the controller is unavailable: retry shortly')
    const released = isRetentionHeld(metadata.image)
    try {
      if (released) await removeEntry(metadata, RETENTION_HOLD_ENTRY)
    } catch (error) {
      if (!(error instanceof EntryWriteError)) throw error
      return gatewayProblemResponse(error.kind === 'rejected' ? 'conflict' : 'unavailable', error.message)
    }
    return jsonResponse(200, { released })
  },
})

/** Returns the route of `millrace cluster release-retention`. */
export function retentionHoldRoutes(getComponents: GetComponents): readonly HttpRoute[] {
  return bindRoutes('Cluster', DOCS, getComponents, { releaseRetention })
}
