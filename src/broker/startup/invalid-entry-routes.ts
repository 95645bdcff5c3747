import { bindRoutes, defineRoute } from '../../endpoint/define-route.ts'
import { failWith } from '../../endpoint/http-problem.ts'
import { type HttpRoute, jsonResponse } from '../../endpoint/http-route.ts'
import { object, string } from '../../endpoint/json-schemas.ts'
import { gatewayProblemResponse, STILL_STARTING } from '../../gateway/http/problem.ts'
import { invalidEntryNames } from '../metadata/cluster-entry-types.ts'
import { EntryWriteError, removeEntry } from '../metadata/cluster-entry-writes.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import { WRITE_FENCE_ENTRY } from '../metadata/write-fence.ts'

type GetComponents = () => { readonly metadata: MetadataNode } | null

const NAME = { name: string('The name of the entry, as the health check reports it.', { maxLength: 500 }) }
const EXAMPLE = { name: 'erasure:5d1c0a7be2f94c36a81b07de' }

const DOCS = {
  discardInvalidEntry: {
    summary: 'Discard an invalid metadata entry',
    description:
      'Removes an erasure request, archive state or lineage that does not match its schema. This cannot be undone. The status is 404 if the entry is valid or absent.',
    example: { parameters: EXAMPLE, response: EXAMPLE },
  },
} as const

const discardInvalidEntry = defineRoute('DELETE', '/v1/cluster/invalid-entries/:name', {
  requires: { operation: 'alter', type: 'cluster' },
  parameters: NAME,
  responseSchemas: {
    200: object('DiscardedEntry', { description: 'The entry that was removed.', properties: NAME }),
  },
  async handle({ parameters: { name } }, getComponents: GetComponents) {
    const { metadata } = getComponents() ?? failWith(STILL_STARTING)
    if (!(await metadata.barrier.pass()))
      return gatewayProblemResponse('unavailable', 'the controller is unavailable: retry shortly')
    if (!invalidEntryNames(metadata.image).includes(name))
      return gatewayProblemResponse(
        'not-found',
        "no invalid entry has this name: see 'millrace cluster health'",
      )
    if (name === WRITE_FENCE_ENTRY)
      return gatewayProblemResponse('conflict', "remove the fence with 'millrace cluster unfence'")
    try {
      await removeEntry(metadata, name)
    } catch (error) {
      if (!(error instanceof EntryWriteError)) throw error
      return gatewayProblemResponse(error.kind === 'rejected' ? 'conflict' : 'unavailable', error.message)
    }
    return jsonResponse(200, { name })
  },
})

/** Returns the route of `millrace cluster discard-entry`. */
export function invalidEntryRoutes(getComponents: GetComponents): readonly HttpRoute[] {
  return bindRoutes('Cluster', DOCS, getComponents, { discardInvalidEntry })
}
