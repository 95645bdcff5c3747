import { Gauge } from 'lucide'
import { api } from '../../lib/api.ts'
import { formatNumber } from '../../lib/format.ts'
import { href, parameter, setParameters } from '../../lib/router.ts'
import type { Section } from '../../lib/section.ts'
import { useGet, useQuery } from '../../lib/use-query.ts'
import { SelectField } from '../../ui/fields.tsx'
import { Page } from '../../ui/layout.tsx'
import { Badge, Empty, Loaded } from '../../ui/status.tsx'
import { EmptyList, Filter, Table } from '../../ui/table.tsx'
import { ALGORITHMS, DEFAULT_DOMAIN, SaveLimit } from './limit-form.tsx'
import { formatAllowance } from './limit-overrides.tsx'
import { ChecksChart, LIVE, LimitBadges, LimitPage } from './limit-page.tsx'

export const LIMITS_SECTION: Section = {
  path: 'limits',
  label: 'Rate limits',
  icon: Gauge,
  features: ['limits'],
  pagePermission: () => ['describe', 'limit', parameter('domain', DEFAULT_DOMAIN)],
  View: ({ segments: [name] }) =>
    name ? <LimitPage name={name} domain={parameter('domain', DEFAULT_DOMAIN)} /> : <LimitList />,
  async search(text, signal) {
    if (!(await loadDomains(signal)).data.domains.includes(DEFAULT_DOMAIN)) return []
    const { data } = await api.GET('/v1/limits', { signal })
    return data.limits.map(({ name }) => name).filter((name) => name.includes(text))
  },
}

function loadDomains(signal: AbortSignal) {
  return api.GET('/v1/limit-domains', { params: { query: { limit: 1_000 } }, signal })
}

function LimitList() {
  const query = useQuery([], loadDomains)
  const domains = query.data?.domains ?? []
  const domain = parameter(
    'domain',
    domains.includes(DEFAULT_DOMAIN) ? DEFAULT_DOMAIN : (domains[0] ?? DEFAULT_DOMAIN),
  )
  const choices = [...new Set([...domains, domain])]
  return (
    <Page
      title="Rate limits"
      description="Allow or deny requests by user, IP address or any other key."
      actions={<SaveLimit domain={domain} />}
    >
      <Loaded query={query}>
        {() =>
          domains.length === 0 ? (
            <Empty title="No rate limits yet">
              <p>
                Create a limit, such as 5 logins per minute. Your application then checks each request against
                it over HTTP, Redis or gRPC.
              </p>
            </Empty>
          ) : (
            <>
              <div class="toolbar">
                <Filter label="Filter by name" />
                {choices.join() !== DEFAULT_DOMAIN && (
                  <SelectField
                    label="Domain"
                    options={choices}
                    value={domain}
                    onChange={(domain) => setParameters({ domain })}
                  />
                )}
                <PartitioningBadge domain={domain} />
              </div>
              <DomainLimits domain={domain} />
            </>
          )
        }
      </Loaded>
    </Page>
  )
}

function PartitioningBadge({ domain }: { readonly domain: string }) {
  const { data } = useGet('/v1/limit-domains/{domain}', { path: { domain } })
  return data?.partition_by === 'key' ? <Badge>Partitioned by key</Badge> : null
}

function DomainLimits({ domain }: { readonly domain: string }) {
  const query = useGet('/v1/limits', { query: { domain } }, LIVE)
  return (
    <Loaded query={query}>
      {({ limits }) => (
        <>
          <Table
            label="Rate limits"
            rowKey={({ name }) => name}
            rows={limits
              .filter(({ name }) => name.includes(parameter('filter')))
              .sort((a, b) => a.name.localeCompare(b.name))}
            empty={<EmptyList title="This domain has no rate limits" />}
            columns={[
              {
                header: 'Name',
                cell: (limit) => (
                  <>
                    <a href={href(['limits', limit.name], { domain })}>{limit.name}</a>{' '}
                    <LimitBadges limit={limit} />
                  </>
                ),
              },
              { header: 'Limit per key', cell: formatAllowance },
              { header: 'Algorithm', cell: ({ algorithm = 'token_bucket' }) => ALGORITHMS[algorithm].label },
              { header: 'Keys', kind: 'number', cell: ({ counts }) => formatNumber(counts.keys) },
              { header: 'Allowed', kind: 'number', cell: ({ counts }) => formatNumber(counts.allowed) },
              { header: 'Denied', kind: 'number', cell: ({ counts }) => formatNumber(counts.rejected) },
            ]}
          />
          <p class="muted small">Allowed and Denied count checks since the last restart or failover.</p>
          <ChecksChart of={limits} />
        </>
      )}
    </Loaded>
  )
}
