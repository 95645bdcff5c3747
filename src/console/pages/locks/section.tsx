import { Lock } from 'lucide'
import { api } from '../../lib/api.ts'
import { formatDuration, formatNumber } from '../../lib/format.ts'
import { href } from '../../lib/router.ts'
import type { Section } from '../../lib/section.ts'
import { useGet } from '../../lib/use-query.ts'
import { Card, Page, Stat, Stats } from '../../ui/layout.tsx'
import { Empty, Loaded } from '../../ui/status.tsx'
import { EmptyList, Filter, listParameters, PagedTable, Table } from '../../ui/table.tsx'
import { AcquireLock, HolderActions } from './lock-actions.tsx'

export const LOCKS_SECTION: Section = {
  path: 'locks',
  label: 'Locks',
  icon: Lock,
  features: ['locks'],
  pagePermission: (name) => ['describe', 'lock', name],
  View: ({ segments: [name] }) => (name ? <LockPage name={name} /> : <LockList />),
  async search(prefix, signal) {
    const { data } = await api.GET('/v1/locks', { params: { query: { prefix, limit: 5 } }, signal })
    return data.locks.map(({ name }) => name)
  },
}

function LockList() {
  const { filter: prefix, ...page } = listParameters()
  const query = useGet('/v1/locks', { query: { prefix, ...page } })
  return (
    <Page
      title="Locks"
      description="Distributed locks and semaphores that are held right now."
      actions={<AcquireLock />}
    >
      <Filter label="Filter by name prefix" />
      <PagedTable
        label="Locks"
        query={query}
        rows={({ locks }) => locks}
        rowKey={({ name }) => name}
        empty={
          <EmptyList title="No locks are held">
            <p>A lock lets one process at a time run a job. It appears here while it has a holder.</p>
          </EmptyList>
        }
        columns={[
          { header: 'Name', cell: ({ name }) => <a href={href(['locks', name])}>{name}</a> },
          {
            header: 'Held by',
            cell: ({ holders }) => holders.map(({ owner }) => owner || 'unnamed').join(', '),
          },
          {
            header: 'Holders',
            kind: 'number',
            cell: ({ holders }) => holders[0] && `${holders.length} of ${holders[0].limit}`,
          },
          { header: 'Waiting', kind: 'number', cell: ({ waiting }) => formatNumber(waiting) },
          {
            header: 'Last lease expires in',
            kind: 'number',
            cell: ({ holders }) =>
              holders[0] && formatDuration(Math.max(...holders.map((holder) => holder.expires_in_ms))),
          },
        ]}
      />
    </Page>
  )
}

function LockPage({ name }: { readonly name: string }) {
  const query = useGet('/v1/locks/{name}', { path: { name } })
  return (
    <Page title={name} parents={[['Locks', href(['locks'])]]} actions={<AcquireLock name={name} />}>
      <Loaded query={query}>
        {({ holders, waiting, waiters = [] }) => (
          <>
            <Stats>
              <Stat label="Holders" value={holders.length} />
              <Stat label="Holder limit" value={holders[0]?.limit} />
              <Stat label="Waiting" value={formatNumber(waiting)} />
            </Stats>
            <Card title="Holders">
              <Table
                label="Holders"
                rows={holders}
                rowKey={({ token }) => token}
                empty={<Empty title="This lock is free" />}
                columns={[
                  { header: 'Owner', cell: ({ owner }) => owner || null },
                  { header: 'Data', kind: 'wrap', cell: ({ data }) => data || null },
                  { header: 'Fencing token', kind: 'number', cell: ({ token }) => token },
                  { header: 'Lease', kind: 'number', cell: ({ ttl_ms }) => formatDuration(ttl_ms) },
                  {
                    header: 'Expires in',
                    kind: 'number',
                    cell: (holder) => formatDuration(holder.expires_in_ms),
                  },
                ]}
                rowActions={({ token }) => <HolderActions name={name} token={token} />}
              />
            </Card>
            <Card
              title="Waiters"
              description={
                waiting > waiters.length && `The first ${waiters.length} of ${formatNumber(waiting)}`
              }
            >
              <Table
                label="Waiters"
                rows={[...waiters.entries()]}
                rowKey={([index]) => index}
                columns={[
                  { header: 'Position', cell: ([index]) => index + 1 },
                  { header: 'Owner', cell: ([, { owner }]) => owner || null },
                  { header: 'Data', kind: 'fill', cell: ([, { data }]) => data || null },
                ]}
              />
            </Card>
          </>
        )}
      </Loaded>
    </Page>
  )
}
