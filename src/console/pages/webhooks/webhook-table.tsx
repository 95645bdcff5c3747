import type { Webhook } from '../../../../sdk/javascript/src/generated/paths.ts'
import { formatNumber } from '../../lib/format.ts'
import { href, parameter } from '../../lib/router.ts'
import { useGet } from '../../lib/use-query.ts'
import { EmptyList, Filter, PagedTable } from '../../ui/table.tsx'
import { BulkChanges } from '../definitions/definition-actions.tsx'
import { DefinitionFilter, definitionQuery } from '../definitions/definition-filter.tsx'
import { WebhookStatus } from './webhook-status.tsx'

/** Returns the path segments of a tenant's page. */
export function tenantPath(tenant: string): string[] {
  return ['webhooks', 'tenants', tenant]
}

/** The name of a tenant, as a link to its page. */
export function TenantLink({ tenant }: { readonly tenant: string }) {
  return <a href={href(tenantPath(tenant))}>{tenant}</a>
}

/** The webhooks of `tenant`, or all webhooks with a filter by tenant. */
export function WebhookTable({ tenant }: { readonly tenant?: string }) {
  const query = definitionQuery()
  const selected = tenant ?? parameter('tenant').trim()
  const list = useGet('/v1/webhooks', { query: { ...query, ...(selected && { tenant: selected }) } })
  return (
    <>
      <DefinitionFilter>
        {tenant === undefined && <Filter label="Filter by tenant" name="tenant" />}
        {tenant === undefined && selected && (
          <a class="button" href={href(tenantPath(selected))}>
            Open tenant
          </a>
        )}
      </DefinitionFilter>
      <PagedTable
        label="Webhooks"
        query={list}
        rows={({ webhooks }) => webhooks}
        rowKey={({ id }) => id}
        empty={
          query.only ? (
            <EmptyList title="No webhooks are failing" />
          ) : selected ? (
            <EmptyList title={`Tenant ${selected} has no webhooks`} />
          ) : (
            <EmptyList title="No webhooks yet">
              <p>Create a webhook to send each record of a topic to a URL, without writing a consumer.</p>
            </EmptyList>
          )
        }
        bulkActions={(rows) => <BulkChanges type="webhook" of={rows} />}
        columns={[
          { header: 'Name', cell: ({ id }) => <a href={href(['webhooks', id])}>{id}</a> },
          { header: 'Status', cell: (webhook) => <WebhookStatus webhook={webhook} /> },
          tenant === undefined &&
            (list.data?.webhooks ?? []).some((each) => each.tenant) && {
              header: 'Tenant',
              cell: ({ tenant }) => tenant && <TenantLink tenant={tenant} />,
            },
          { header: 'Topics', cell: (webhook) => <TopicLinks webhook={webhook} /> },
          { header: 'URL', kind: 'fill', cell: ({ url }) => url },
          { header: 'Queued', kind: 'number', cell: ({ state }) => formatNumber(state.waiting) },
          { header: 'Delivered', kind: 'number', cell: ({ state }) => formatNumber(state.delivered) },
          { header: 'Failed attempts', kind: 'number', cell: ({ state }) => formatNumber(state.failed) },
          { header: 'Dead-lettered', kind: 'number', cell: ({ state }) => formatNumber(state.dead) },
        ]}
      />
      {list.data?.webhooks[0] && (
        <p class="muted small">The last three columns count since the last restart or failover.</p>
      )}
    </>
  )
}

/** The topics of a webhook, with links to those that exist. */
export function TopicLinks({ webhook: { topics, state } }: { readonly webhook: Webhook }) {
  return (
    <>
      {topics.map((topic, index) => (
        <span key={topic}>
          {index > 0 && ', '}
          {state.missing_topics.includes(topic) ? topic : <a href={href(['topics', topic])}>{topic}</a>}
        </span>
      ))}
    </>
  )
}
