import { parseDuration } from '../../../base/units.ts'
import { api } from '../../lib/api.ts'
import { requireNoneCreated } from '../../lib/bulk.ts'
import { cliCommand } from '../../lib/cli-command.ts'
import { NAME_LIST } from '../../lib/name-list.ts'
import { href, navigate } from '../../lib/router.ts'
import { useGet } from '../../lib/use-query.ts'
import { Action } from '../../ui/action.tsx'
import { CheckField, TextField } from '../../ui/fields.tsx'
import { Page, Tabs } from '../../ui/layout.tsx'
import { Requires } from '../../ui/requires.tsx'
import { Empty, Notice } from '../../ui/status.tsx'
import { LoadedTable } from '../../ui/table.tsx'
import { Code, Time } from '../../ui/values.tsx'
import { TenantAttempts } from './attempts.tsx'
import { tenantPath, WebhookTable } from './webhook-table.tsx'

interface Props {
  readonly tenant: string
}

/** The page of one tenant: its webhooks, their delivery attempts, and its portal links. */
export function TenantPage({ tenant }: Props) {
  return (
    <Page
      title={`Tenant ${tenant}`}
      parents={[['Webhooks', href(['webhooks'])]]}
      actions={<CreateLink tenant={tenant} />}
    >
      <Tabs
        tabs={{
          Webhooks: <WebhookTable tenant={tenant} />,
          Attempts: (
            <Requires permission={['read', 'tenant', tenant]}>
              <TenantAttempts tenant={tenant} />
            </Requires>
          ),
          'Portal links': (
            <Requires permission={['describe', 'tenant', tenant]}>
              <Links tenant={tenant} />
            </Requires>
          ),
        }}
      />
    </Page>
  )
}

function Links({ tenant }: Props) {
  const query = useGet('/v1/tenants/{tenant}/portal-links', { path: { tenant } })
  return (
    <>
      {Boolean(query.data?.links.length) && (
        <div class="row">
          <RevokeLinks tenant={tenant} />
        </div>
      )}
      <LoadedTable
        label="Portal links"
        query={query}
        rows={({ links }) => links}
        rowKey={({ id }) => id}
        empty={<Empty title="No valid portal links" />}
        columns={[
          { header: 'ID', kind: 'fill', cell: ({ id }) => id },
          { header: 'Expires', cell: ({ expires_at }) => <Time value={expires_at} isRelative /> },
        ]}
        rowActions={({ id }) => <RevokeLinks tenant={tenant} link={id} />}
      />
    </>
  )
}

/** The button that creates a portal link. Without `tenant`, the user enters one. */
export function CreateLink({ tenant }: Partial<Props>) {
  return (
    <Action
      label="Create portal link"
      description="Anyone who has the link can manage the tenant's endpoints and read its events until the link expires."
      permission={tenant === undefined ? ['alter', 'tenant'] : ['alter', 'tenant', tenant]}
      initial={{ tenant: tenant ?? '', ttl: '', topics: '', types: '', isSvix: false }}
      fields={({ bind }) => (
        <>
          {tenant === undefined && <TextField label="Tenant" required {...bind('tenant')} />}
          <TextField label="Valid for" placeholder="1h" {...bind('ttl')} />
          <TextField
            label="Topics"
            placeholder="webhook-events"
            hint="New endpoints subscribe to these topics."
            {...bind('topics')}
          />
          <TextField
            label="Event types"
            hint="The types that the customer can choose from. Default: any."
            {...bind('types')}
          />
          <CheckField label="Send Svix headers to new endpoints" {...bind('isSvix')} />
        </>
      )}
      command={({ tenant, ttl, topics, types, isSvix }) =>
        cliCommand('webhook portal', [tenant], {
          ttl,
          topic: NAME_LIST.parse(topics),
          'event-type': NAME_LIST.parse(types),
          mode: isSvix && 'svix',
        })
      }
      submit={async ({ tenant, ttl, topics, types, isSvix }, header) => {
        const params = { path: { tenant } }
        const { links } = (await api.GET('/v1/tenants/{tenant}/portal-links', { params })).data
        await requireNoneCreated(header, 'link', links)
        return api.POST('/v1/tenants/{tenant}/portal-links', {
          params,
          body: {
            ...(ttl && { ttl_ms: parseDuration(ttl) }),
            ...(topics && { topics: NAME_LIST.parse(topics) }),
            ...(types && { event_types: NAME_LIST.parse(types) }),
            ...(isSvix && { endpoint_settings: { mode: 'svix' as const } }),
          },
        })
      }}
      success="Portal link created"
      result={({ data }) => (
        <>
          <Notice tone="warning" title="Copy the link now">
            It is shown only once, and expires <Time value={data.expires_at} isRelative />.
          </Notice>
          <Code label="portal link" text={data.url} />
        </>
      )}
      onDone={({ tenant }) => navigate(tenantPath(tenant), { tab: 'portal-links' })}
    />
  )
}

function RevokeLinks({ tenant, link }: Props & { readonly link?: string }) {
  return (
    <Action
      label={link === undefined ? 'Revoke all' : 'Revoke'}
      description="Open portal pages lose their access. The tenant's endpoints keep receiving events."
      variant="danger"
      permission={['alter', 'tenant', tenant]}
      command={() =>
        cliCommand('webhook portal', [tenant], { revoke: link, 'revoke-all': link === undefined })
      }
      submit={async (_, header) => {
        if (link === undefined)
          await api.DELETE('/v1/tenants/{tenant}/portal-links', { params: { path: { tenant }, header } })
        else
          await api.DELETE('/v1/tenants/{tenant}/portal-links/{link}', {
            params: { path: { tenant, link }, header },
          })
      }}
      success="Revoked"
    />
  )
}
