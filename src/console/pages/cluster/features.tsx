import { api } from '../../lib/api.ts'
import { cliCommand } from '../../lib/cli-command.ts'
import { useGet } from '../../lib/use-query.ts'
import { Action } from '../../ui/action.tsx'
import { Card } from '../../ui/layout.tsx'
import { Loaded } from '../../ui/status.tsx'
import { Table } from '../../ui/table.tsx'

/** The feature levels of the cluster, and the button that finalizes a rolling upgrade. */
export function Features() {
  return (
    <Loaded query={useGet('/v1/cluster/features', {})}>
      {({ features }) => (
        <Card
          title="Feature levels"
          description="After a rolling upgrade, you can roll back to the previous release until the new levels are finalized."
          actions={
            <Action
              label="Finalize upgrade"
              description="Activates the highest levels that all brokers support. You cannot roll back afterwards."
              permission={['alter', 'cluster']}
              disabledReason={
                features.some((each) => each.supported_level > each.level)
                  ? null
                  : 'No higher level is supported by all brokers.'
              }
              confirmText="finalize"
              command={() => cliCommand('cluster features', [], { upgrade: true })}
              submit={() => api.POST('/v1/cluster/features/upgrade')}
              success="Upgrade finalized"
            />
          }
        >
          <Table
            label="Features"
            rows={features}
            rowKey={({ name }) => name}
            columns={[
              { header: 'Feature', cell: ({ name }) => name },
              { header: 'Status', kind: 'wrap', cell: ({ status }) => status },
              { header: 'Active level', kind: 'number', cell: ({ level }) => level },
              { header: 'Supported level', kind: 'number', cell: (feature) => feature.supported_level },
            ]}
          />
        </Card>
      )}
    </Loaded>
  )
}
