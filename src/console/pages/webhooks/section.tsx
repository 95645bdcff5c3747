import { Webhook } from 'lucide'
import { api } from '../../lib/api.ts'
import { formatNumber } from '../../lib/format.ts'
import { href } from '../../lib/router.ts'
import type { Section } from '../../lib/section.ts'
import { useGet } from '../../lib/use-query.ts'
import { Page } from '../../ui/layout.tsx'
import { EmptyList, PagedTable } from '../../ui/table.tsx'
import { BulkChanges } from '../definitions/definition-actions.tsx'
import { DefinitionFilter, definitionQuery } from '../definitions/definition-filter.tsx'
import { SaveWebhook } from './webhook-actions.tsx'
import { TopicLinks, WebhookPage } from './webhook-page.tsx'
import { WebhookStatus } from './webhook-status.tsx'

export const WEBHOOKS_SECTION: Section = {
  path: 'webhooks',
  label: 'Webhooks',
  icon: Webhook,
  pagePermission: (id) => ['describe', 'webhook', id],
  View: ({ segments: [id] }) => (id ? <WebhookPage id={id} /> : <WebhookList />),
  search: findWebhooks,
}

/** Returns the first webhook names that start with `prefix`. */
export async function findWebhooks(prefix: string, signal: AbortSignal): Promise<string[]> {
  const { data } = await api.GET('/v1/webhooks', { params: { query: { prefix, limit: 5 } }, signal })
  return data.webhooks.map(({ id }) => id)
}

function WebhookList() {
  const query = definitionQuery()
  const list = useGet('/v1/webhooks', { query })
  return (
    <Page
      title="Webhooks"
      description="Deliver records to HTTP endpoints, with signatures and retries."
      actions={<SaveWebhook />}
    >
      <DefinitionFilter />
      <PagedTable
        label="Webhooks"
        query={list}
        rows={({ webhooks }) => webhooks}
        rowKey={({ id }) => id}
        empty={
          query.only ? (
            <EmptyList title="No webhooks are failing" />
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
          { header: 'Topics', cell: (webhook) => <TopicLinks webhook={webhook} /> },
          { header: 'URL', kind: 'fill', cell: ({ url }) => url },
          { header: 'Queued', kind: 'number', cell: ({ state }) => formatNumber(state.waiting) },
          { header: 'Delivered', kind: 'number', cell: ({ state }) => formatNumber(state.delivered) },
          { header: 'Failed attempts', kind: 'number', cell: ({ state }) => formatNumber(state.failed) },
          { header: 'Dead-lettered', kind: 'number', cell: ({ state }) => formatNumber(state.dead) },
        ]}
      />
    </Page>
  )
}
