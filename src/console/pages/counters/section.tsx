import { Hash } from 'lucide'
import { api } from '../../lib/api.ts'
import { formatNumber } from '../../lib/format.ts'
import { href } from '../../lib/router.ts'
import type { Section } from '../../lib/section.ts'
import { useGet } from '../../lib/use-query.ts'
import { Page } from '../../ui/layout.tsx'
import { Notice } from '../../ui/status.tsx'
import { EmptyList, Filter, listParameters, PagedTable } from '../../ui/table.tsx'
import { AddToCounter, ClearCounters, EditSettings, useSettings } from './counter-actions.tsx'
import { CounterPage } from './counter-page.tsx'

export const COUNTERS_SECTION: Section = {
  path: 'counters',
  label: 'Counters',
  icon: Hash,
  features: ['counters'],
  pagePermission: (namespace) => ['read', 'counter', namespace],
  View({ segments: [namespace, name] }) {
    if (!namespace) return <NamespaceList />
    return name ? <CounterPage namespace={namespace} name={name} /> : <CounterList namespace={namespace} />
  },
  async search(prefix, signal) {
    const { data } = await api.GET('/v1/counters', { params: { query: { prefix, limit: 5 } }, signal })
    return data.namespaces.map(({ name }) => name)
  },
}

const NoCounters = () => (
  <EmptyList title="No counters yet">
    <p>
      A counter is created when you first add to it. It can also track unique elements, top items and
      quantiles.
    </p>
  </EmptyList>
)

function NamespaceList() {
  const { filter: prefix, ...page } = listParameters()
  const query = useGet('/v1/counters', { query: { prefix, ...page } })
  return (
    <Page
      title="Counters"
      description="Durable 64-bit counters, grouped in namespaces."
      actions={<AddToCounter />}
    >
      <Filter label="Filter by namespace prefix" />
      <PagedTable
        label="Namespaces"
        query={query}
        rows={({ namespaces }) => namespaces}
        rowKey={({ name }) => name}
        empty={<NoCounters />}
        columns={[
          { header: 'Namespace', cell: ({ name }) => <a href={href(['counters', name])}>{name}</a> },
          { header: 'Time windows', cell: ({ settings }) => (settings?.windows ? 'On' : 'Off') },
          {
            header: 'Idle counters expire',
            cell: ({ settings }) => (settings?.ttl ? `After ${settings.ttl}` : 'Never'),
          },
          { header: 'Counters', kind: 'number', cell: ({ counters }) => formatNumber(counters) },
        ]}
      />
    </Page>
  )
}

function CounterList({ namespace }: { readonly namespace: string }) {
  const { filter: prefix, ...page } = listParameters()
  const query = useGet('/v1/counters/{namespace}', { path: { namespace }, query: { prefix, ...page } })
  const saved = useSettings(namespace).data
  return (
    <Page
      title={namespace}
      parents={[['Counters', href(['counters'])]]}
      actions={
        <>
          {saved && <EditSettings {...saved} />}
          <AddToCounter namespace={namespace} />
        </>
      }
    >
      {saved?.settings.blocked_reason && (
        <Notice tone="warning" title="Expiry is paused">
          {saved.settings.blocked_reason}
        </Notice>
      )}
      <Filter label="Filter by name prefix" />
      <PagedTable
        label="Counters"
        query={query}
        rows={({ counters }) => counters}
        rowKey={({ name }) => name}
        empty={<NoCounters />}
        bulkActions={(rows) => <ClearCounters namespace={namespace} names={rows.map(({ name }) => name)} />}
        columns={[
          {
            header: 'Name',
            cell: ({ name }) => <a href={href(['counters', namespace, name])}>{name}</a>,
          },
          { header: 'Value', kind: 'number', cell: ({ value }) => formatNumber(value) },
        ]}
      />
    </Page>
  )
}
