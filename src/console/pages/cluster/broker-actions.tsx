import { api } from '../../lib/api.ts'
import { cliCommand } from '../../lib/cli-command.ts'
import { formatBytes, formatCount } from '../../lib/format.ts'
import { useDenial } from '../../lib/permissions.ts'
import { navigate } from '../../lib/router.ts'
import { useGet } from '../../lib/use-query.ts'
import { Action } from '../../ui/action.tsx'
import { Loaded, Notice } from '../../ui/status.tsx'
import type { Broker } from './brokers.tsx'
import { Rebalance } from './move-actions.tsx'

/** Polls a preview of draining broker `id`: what must move to other brokers, and what blocks the drain. */
export function useDrainPreview(id: number) {
  return useGet('/v1/cluster/brokers/{id}/drain', { path: { id } }, { refreshMs: 30_000 })
}

const changeTo = (id: number, state: Broker['state']) => ({
  permission: ['alter-configs', 'cluster'] as const,
  submit: () => api.PUT('/v1/cluster/brokers/{id}/state', { params: { path: { id } }, body: { state } }),
  onDone: () => navigate(['cluster', 'brokers', id]),
})

/** The button that drains an active broker, or returns another broker to service. */
export function DrainOrReturn({ broker: { id, state } }: { readonly broker: Broker }) {
  const denial = useDenial(['alter', 'cluster'])
  return state === 'active' ? (
    <Action
      label="Drain"
      title={`Drain broker ${id}`}
      description="Moves all replicas to other brokers in the background. Partitions stay available, and the broker stays in the cluster."
      fields={() => <DrainPreview id={id} />}
      command={() => cliCommand('broker drain', [id])}
      success="Drain started"
      {...changeTo(id, 'draining')}
    />
  ) : (
    <Action
      label="Return to service"
      disabledReason={denial}
      title={`Return broker ${id} to service`}
      description="The broker can lead partitions and receive replicas again. Replicas that have already moved return only if you rebalance."
      command={() =>
        state === 'maintenance'
          ? cliCommand('broker maintenance', [id], { disable: true })
          : cliCommand('broker drain', [id], { cancel: true })
      }
      success="Broker returned to service"
      {...changeTo(id, 'active')}
    />
  )
}

/** The buttons that apply to a broker in its current state, such as maintenance, drain and decommission. */
export function BrokerActions({ broker }: { readonly broker: Broker }) {
  const { id, state, online } = broker
  return (
    <>
      {state === 'active' && online && <Rebalance brokerId={id} />}
      {state === 'active' && (
        <Action
          label="Start maintenance"
          description="Other brokers take over as leaders. This broker keeps its replicas, so no data is copied."
          command={() => cliCommand('broker maintenance', [id])}
          success="Maintenance started"
          {...changeTo(id, 'maintenance')}
        />
      )}
      <DrainOrReturn broker={broker} />
      {state !== 'leaving' && (
        <Action
          label="Decommission"
          title={`Decommission broker ${id}`}
          variant="danger"
          description="Drains the broker. When it is empty and stopped, the cluster removes it permanently."
          confirmText={String(id)}
          fields={() => <DrainPreview id={id} />}
          command={() => cliCommand('broker decommission', [id])}
          success="Decommission started"
          {...changeTo(id, 'leaving')}
        />
      )}
      {!online && <Unregister broker={broker} />}
    </>
  )
}

function Unregister({ broker: { id, replicas } }: { readonly broker: Broker }) {
  return (
    <Action
      label="Unregister"
      title={`Unregister broker ${id}`}
      variant="danger"
      description="Removes a permanently stopped broker from the cluster."
      permission={['alter', 'cluster']}
      disabledReason={replicas > 0 ? 'The broker still has replicas. Drain it first.' : null}
      confirmText={String(id)}
      command={() => cliCommand('broker unregister', [id])}
      submit={() => api.DELETE('/v1/cluster/brokers/{id}', { params: { path: { id } } })}
      success="Broker unregistered"
      onDone={() => navigate(['cluster'])}
    />
  )
}

function DrainPreview({ id }: { readonly id: number }) {
  return (
    <Loaded query={useDrainPreview(id)}>
      {({ replicas, bytes, blocked_reason, warning }) =>
        blocked_reason ? (
          <Notice tone="warning" title="This broker cannot be drained yet">
            <p>{blocked_reason}</p>
            <p>A restart needs no drain. In a cluster, use Start maintenance on the broker's page instead.</p>
          </Notice>
        ) : (
          <Notice
            tone={warning ? 'warning' : 'info'}
            title={`${formatCount(replicas, 'replica')}${bytes === null ? '' : ` (${formatBytes(bytes)})`} will move`}
          >
            {warning}
          </Notice>
        )
      }
    </Loaded>
  )
}
