import type { RenderableProps } from 'preact'
import { bindParameter, parameter } from '../../lib/router.ts'
import { Segmented } from '../../ui/fields.tsx'
import { Filter, listParameters } from '../../ui/table.tsx'

/** Returns the query of a webhook, schedule or queue list for the state of `DefinitionFilter`. */
export function definitionQuery() {
  const { filter: prefix, ...page } = listParameters()
  return { prefix, ...page, ...(parameter('only') === 'failing' && { only: 'failing' as const }) }
}

/** The controls that filter webhooks, schedules or queues by name and health. */
export function DefinitionFilter({ children }: RenderableProps<object>) {
  return (
    <div class="toolbar">
      <Filter label="Filter by name prefix" />
      <Segmented<string>
        label="Status"
        options={{ '': 'All', failing: 'Failing' }}
        {...bindParameter('only')}
      />
      {children}
    </div>
  )
}
