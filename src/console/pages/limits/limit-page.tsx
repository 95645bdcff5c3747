import { useMemo } from 'preact/hooks'
import type {
  BatchCheckResponse,
  BatchCheckResult,
  LimitWithCounts,
} from '../../../../sdk/javascript/src/client.ts'
import { API_URL, api } from '../../lib/api.ts'
import { shellQuote } from '../../lib/cli-command.ts'
import { formatCompact, formatDuration, formatNumber } from '../../lib/format.ts'
import { href, parameter, setParameters } from '../../lib/router.ts'
import { useGet, useQuery } from '../../lib/use-query.ts'
import { withVersion } from '../../lib/versions.ts'
import { Chart, useHistory } from '../../ui/chart.tsx'
import { Segmented } from '../../ui/fields.tsx'
import { Card, Page, Properties, Stat, Stats } from '../../ui/layout.tsx'
import { Requires } from '../../ui/requires.tsx'
import { Badge, Empty, Loaded, Notice } from '../../ui/status.tsx'
import { Filter, LoadedTable } from '../../ui/table.tsx'
import { Code, revealSpaces } from '../../ui/values.tsx'
import { DeleteLimit, KeyActions, type LimitRef, TestLimit } from './limit-actions.tsx'
import { ALGORITHMS, formatPairs, SaveLimit } from './limit-form.tsx'
import { formatAllowance, Overrides, SaveOverride } from './limit-overrides.tsx'

/** The polling interval of the rate limit charts. */
export const LIVE = { refreshMs: 1_000 }
const TOP_KEY_COUNT = 20
const SINCE_RESTART = 'Since restart or failover'

export function LimitBadges({ limit }: { readonly limit: LimitWithCounts }) {
  return limit.shadow ? <Badge tone="warning">Shadow mode</Badge> : null
}

/** The statistics, busiest keys and definition of one rate limit. */
export function LimitPage(props: LimitRef) {
  const { name, domain } = props
  const query = useQuery(
    [name, domain],
    (signal) =>
      api
        .GET('/v1/limits/{name}', { params: { path: { name }, query: { domain } }, signal })
        .then(withVersion),
    LIVE,
  )
  const saved = query.data
  return (
    <Page
      title={name}
      parents={[['Rate limits', href(['limits'], { domain })]]}
      status={saved && <LimitBadges limit={saved.definition} />}
      actions={
        saved && (
          <>
            <TestLimit {...props} limit={saved.definition.limit} />
            <SaveOverride label="Add override" domain={domain} limit={saved.definition} />
            <SaveLimit domain={domain} saved={saved} />
            <DeleteLimit {...props} version={saved.version} />
          </>
        )
      }
    >
      <Loaded query={query}>
        {({ definition: limit }) => (
          <>
            {limit.blocked_reason && (
              <Notice tone="warning" title="Events are paused">
                {limit.blocked_reason}
              </Notice>
            )}
            <Stats>
              <Stat label="Limit per key" value={formatAllowance(limit)} />
              <Stat label="Allowed" value={formatNumber(limit.counts.allowed)} note={SINCE_RESTART} />
              <Stat
                label={limit.shadow ? 'Would be denied' : 'Denied'}
                value={formatNumber(limit.shadow ? limit.counts.shadow : limit.counts.rejected)}
                note={SINCE_RESTART}
              />
              <Stat label="Tracked keys" value={formatNumber(limit.counts.keys)} />
            </Stats>
            <ChecksChart of={limit} />
            {!limit.envoy && (
              <Requires permission={['write', 'limit', domain]}>
                <KeyLookup {...props} isShadow={limit.shadow === true} />
              </Requires>
            )}
            <Requires permission={['read', 'limit', domain]}>
              <TopKeys domain={domain} limit={limit} />
              <Overrides domain={domain} limit={limit} />
            </Requires>
            <Definition limit={limit} domain={domain} />
          </>
        )}
      </Loaded>
    </Page>
  )
}

/** A live chart of allowed and denied checks, from successive readings of one or several rate limits. */
export function ChecksChart({ of }: { readonly of: LimitWithCounts | LimitWithCounts[] }) {
  const sum = (count: 'allowed' | 'rejected') =>
    [of].flat().reduce((total, { counts }) => total + counts[count], 0)
  const history = useHistory(useMemo(() => ({ allowed: sum('allowed'), rejected: sum('rejected') }), [of]))
  const points = history.slice(1).map(({ timeMs, sample }, index) => {
    const last = history[index]!
    // The counts restart at zero after a failover.
    const rate = (count: keyof typeof sample) =>
      (Math.max(0, sample[count] - last.sample[count]) * 1_000) /
      Math.max(timeMs - last.timeMs, LIVE.refreshMs)
    return { timeMs, rate }
  })
  return (
    <Card title="Checks per second">
      <Chart
        label="Allowed and denied checks"
        points={points}
        format={(rate) => `${formatCompact(rate)}/s`}
        series={[
          { label: 'Allowed', tone: 'info', value: ({ rate }) => rate('allowed') },
          { label: 'Denied', tone: 'bad', value: ({ rate }) => rate('rejected') },
        ]}
      />
    </Card>
  )
}

/** Shows the state of any key, with a check that costs nothing. Top keys lists only the recent ones. */
function KeyLookup({ name, domain, isShadow }: LimitRef & { readonly isShadow: boolean }) {
  const key = parameter('key')
  // A single check would report a blocked key with an error status.
  const request = { params: { query: { domain } }, body: [{ name, key, cost: 0 }] }
  const query = useQuery(
    key ? [request] : null,
    (signal) => api.POST('/v1/limit-checks', { ...request, signal }),
    { debounceMs: 200 },
  )
  return (
    <Card title="Find a key" actions={<Filter label="The whole key" name="key" />}>
      {key && (
        <LoadedTable
          label="Key"
          query={query}
          rows={(data) => (data as BatchCheckResponse).results}
          rowKey={() => key}
          columns={[
            { header: 'Key', kind: 'fill', cell: () => revealSpaces(key) },
            {
              header: 'State',
              cell: (result) => result.error ?? (isShadow ? 'Allowed in shadow mode' : stateOf(result)),
            },
            { header: 'Remaining', kind: 'number', cell: ({ remaining }) => remaining },
            {
              header: 'Full again in',
              kind: 'number',
              cell: ({ reset_ms }) => (reset_ms ? formatDuration(reset_ms) : null),
            },
          ]}
          rowActions={() => <KeyActions name={name} domain={domain} limitKey={key} isShadow={isShadow} />}
        />
      )}
    </Card>
  )
}

function stateOf({ allowed, remaining, retry_after_ms: waitMs }: BatchCheckResult) {
  if (!allowed) return <Badge tone="bad">Denied for {formatDuration(waitMs ?? 0)}</Badge>
  return remaining === 0 ? <Badge tone="warning">Exhausted</Badge> : <Badge tone="good">Allowed</Badge>
}

function TopKeys({ limit, domain }: { readonly limit: LimitWithCounts; readonly domain: string }) {
  const { name } = limit
  const by = parameter('by') === 'rejected' ? 'rejected' : 'used'
  const query = useGet('/v1/limits/{name}/top', { path: { name }, query: { domain, by } })
  return (
    <Card
      title="Top keys"
      description="Units of cost in the last one to two minutes"
      actions={
        <Segmented
          label="Order"
          options={{ used: 'Most allowed', rejected: 'Most denied' }}
          value={by}
          onChange={(by) => setParameters({ by })}
        />
      }
    >
      <LoadedTable
        label="Top keys"
        query={query}
        rows={({ keys }) => keys.slice(0, TOP_KEY_COUNT)}
        rowKey={({ key }) => key}
        empty={
          <Empty title="No recent checks">
            <p>Use Send test checks to see the limit work.</p>
          </Empty>
        }
        columns={[
          { header: 'Key', kind: 'fill', cell: ({ key }) => revealSpaces(key) || null },
          {
            header: 'Override',
            kind: 'number',
            cell: ({ override }) => override && formatAllowance({ ...limit, limit: override }),
          },
          { header: 'Allowed', kind: 'number', cell: ({ used }) => formatNumber(used) },
          { header: 'Denied', kind: 'number', cell: ({ rejected }) => formatNumber(rejected) },
        ]}
        rowActions={({ key, override }) => (
          <>
            {key !== '' && override === undefined && (
              <SaveOverride label="Override" domain={domain} limit={limit} limitKey={key} />
            )}
            <KeyActions name={name} domain={domain} limitKey={key} isShadow={limit.shadow === true} />
          </>
        )}
      />
    </Card>
  )
}

function Definition({ limit, domain }: { readonly limit: LimitWithCounts; readonly domain: string }) {
  const check = shellQuote(JSON.stringify({ name: limit.name, key: 'alice' }))
  return (
    <Card title="Definition">
      <Properties
        of={{
          Domain: domain,
          Algorithm: ALGORITHMS[limit.algorithm ?? 'token_bucket'].label,
          Burst: limit.burst,
          Lease: limit.lease,
          'Time zone': limit.zone,
          Matches: formatPairs(limit.match),
          Replaces: limit.replaces?.join(', '),
          'Priority shares': formatPairs(limit.shares),
          Consistency: limit.mode ?? 'strict',
          'If unavailable': limit.on_error ?? 'allow',
          'Events topic': limit.events && <a href={href(['topics', limit.events])}>{limit.events}</a>,
          Owner: limit.owner,
        }}
      />
      <h3>Check it from your application</h3>
      <Code
        label="example request"
        text={`curl --json ${check} ${shellQuote(`${API_URL}/v1/limit-checks?domain=${domain}`)}`}
      />
    </Card>
  )
}
