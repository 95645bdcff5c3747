import { Server } from 'lucide'
import { api } from '../../lib/api.ts'
import type { Section } from '../../lib/section.ts'
import { Page, Tabs } from '../../ui/layout.tsx'
import { Requires } from '../../ui/requires.tsx'
import { Backups } from './backups.tsx'
import { BrokerList } from './broker-list.tsx'
import { BrokerPage } from './broker-page.tsx'
import { Clients } from './clients.tsx'
import { Features } from './features.tsx'
import { Moves } from './moves.tsx'
import { Quotas } from './quotas.tsx'
import { ReplicaMap } from './replica-map.tsx'
import { Transactions } from './transactions.tsx'

const DESCRIBE = ['describe', 'cluster'] as const

export const CLUSTER_SECTION: Section = {
  path: 'cluster',
  label: 'Cluster',
  icon: Server,
  pagePermission: () => DESCRIBE,
  View({ segments }) {
    // The global search links to "Broker 2", and other pages to "brokers/2".
    const id = /\d+$/.exec(segments.join('/'))?.[0]
    return id === undefined ? <ClusterPage /> : <BrokerPage id={Number(id)} />
  },
  searchPermission: DESCRIBE,
  async search(text, signal) {
    const { data } = await api.GET('/v1/cluster/brokers', { signal })
    return data.brokers
      .filter(({ id, host }) => `broker ${id} ${host}`.includes(text.toLowerCase()))
      .map(({ id }) => `Broker ${id}`)
  },
}

function ClusterPage() {
  return (
    <Page
      title="Cluster"
      description="The brokers, the replicas that they hold, and the clients that use them."
    >
      <Tabs
        tabs={{
          Brokers: (
            <Requires permission={DESCRIBE}>
              <BrokerList />
            </Requires>
          ),
          Replicas: (
            <Requires permission={DESCRIBE}>
              <ReplicaMap />
            </Requires>
          ),
          Moves: (
            <Requires permission={DESCRIBE}>
              <Moves />
            </Requires>
          ),
          Transactions: <Transactions />,
          Clients: (
            <Requires permission={DESCRIBE}>
              <Clients />
            </Requires>
          ),
          Quotas: (
            <Requires permission={['describe-configs', 'cluster']}>
              <Quotas />
            </Requires>
          ),
          Backups: (
            <Requires permission={DESCRIBE}>
              <Backups />
            </Requires>
          ),
          Features: <Features />,
        }}
      />
    </Page>
  )
}
