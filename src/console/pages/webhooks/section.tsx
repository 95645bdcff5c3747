import { Webhook } from 'lucide'
import { api } from '../../lib/api.ts'
import type { Section } from '../../lib/section.ts'
import { Page } from '../../ui/layout.tsx'
import { CreateLink, TenantPage } from './tenant-page.tsx'
import { SaveWebhook } from './webhook-actions.tsx'
import { WebhookPage } from './webhook-page.tsx'
import { WebhookTable } from './webhook-table.tsx'

export const WEBHOOKS_SECTION: Section = {
  path: 'webhooks',
  label: 'Webhooks',
  icon: Webhook,
  features: ['webhooks'],
  pagePermission: (id, tenant) => (tenant ? null : ['describe', 'webhook', id]),
  View: ({ segments: [id, tenant] }) =>
    tenant ? <TenantPage tenant={tenant} /> : id ? <WebhookPage id={id} /> : <WebhookList />,
  search: findWebhooks,
}

/** Returns the first webhook names that start with `prefix`. */
export async function findWebhooks(prefix: string, signal: AbortSignal): Promise<string[]> {
  const { data } = await api.GET('/v1/webhooks', { params: { query: { prefix, limit: 5 } }, signal })
  return data.webhooks.map(({ id }) => id)
}

function WebhookList() {
  return (
    <Page
      title="Webhooks"
      description="Deliver records to HTTP endpoints, with signatures and retries."
      actions={
        <>
          <CreateLink />
          <SaveWebhook />
        </>
      }
    >
      <WebhookTable />
    </Page>
  )
}
