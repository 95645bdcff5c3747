import type { ComponentChildren } from 'preact'
import type { ClusterRates } from '../../../../sdk/javascript/src/client.ts'
import { formatCompact, formatCount, formatNumber } from '../../lib/format.ts'
import { href } from '../../lib/router.ts'
import { useGet } from '../../lib/use-query.ts'
import { Chart } from '../../ui/chart.tsx'
import { Card } from '../../ui/layout.tsx'
import { Badge, type Tone } from '../../ui/status.tsx'
import type { RateHistory } from './traffic-charts.tsx'

type Figures = ClusterRates['services']
type Service = keyof Figures

interface ServiceCard<Field extends PropertyKey> {
  readonly title: string
  /** The path of the service's section. */
  readonly path: string
  readonly series: readonly (readonly [field: Field, label: string, tone: Tone])[]
  summary(figures: Readonly<Record<Field, number>>): ComponentChildren
}

const CARDS: { readonly [Name in Service]: ServiceCard<keyof Figures[Name]> } = {
  jobs: {
    title: 'Job queues',
    path: 'queues',
    series: [
      ['enqueued', 'Enqueued', 'neutral'],
      ['completed', 'Completed', 'good'],
      ['failed', 'Errors', 'bad'],
    ],
    summary: (jobs) =>
      `${formatCount(jobs.waiting_count, 'job')} waiting, ${formatNumber(jobs.failed_count)} failed`,
  },
  schedules: {
    title: 'Schedules',
    path: 'schedules',
    series: [
      ['fired', 'Fired', 'info'],
      ['missed', 'Missed', 'warning'],
      ['failed', 'Failed', 'bad'],
    ],
    summary: () => 'Runs of all schedules',
  },
  webhooks: {
    title: 'Webhooks',
    path: 'webhooks',
    series: [
      ['delivered', 'Delivered', 'good'],
      ['failed', 'Failed', 'bad'],
    ],
    summary: () => 'Delivery attempts',
  },
  limits: {
    title: 'Rate limits',
    path: 'limits',
    series: [
      ['allowed', 'Allowed', 'good'],
      ['rejected', 'Denied', 'bad'],
    ],
    summary: () => 'Checks of all limits',
  },
  counters: {
    title: 'Counters',
    path: 'counters',
    series: [
      ['increments', 'Increments', 'info'],
      ['skipped', 'Invalid records', 'bad'],
    ],
    summary: () => 'All namespaces',
  },
  locks: {
    title: 'Locks',
    path: 'locks',
    series: [
      ['acquired', 'Acquired', 'info'],
      ['expired', 'Expired', 'bad'],
    ],
    summary: (locks) =>
      `${formatNumber(locks.held_count)} held, ${formatNumber(locks.waiting_count)} waiting`,
  },
  keyspace: {
    title: 'Redis keys',
    path: 'keyspace',
    series: [
      ['commands', 'Commands', 'info'],
      ['rolled_back', 'Rolled back', 'bad'],
    ],
    summary: ({ key_count }) => formatCount(key_count, 'key'),
  },
  outbox: {
    title: 'Outboxes',
    path: 'outboxes',
    series: [
      ['applied', 'Applied', 'good'],
      ['failed', 'Failed', 'bad'],
    ],
    summary: () => <OutboxSummary />,
  },
}

/** The state of the relays, because the chart is flat both for a dead relay and for an idle one. */
function OutboxSummary() {
  const { data, error } = useGet('/v1/outboxes', { query: { limit: 1_000 } })
  if (data === undefined || error) return <>The state of the relays is unknown</>
  const { outboxes } = data
  if (outboxes.length === 0) return <>No outboxes that you may access</>
  const inactive = outboxes.filter(({ state }) => state !== 'active').length
  const warned = outboxes.filter(({ warnings }) => warnings.length > 0).length
  if (inactive > 0)
    return (
      <Badge tone="bad">
        {inactive} of {outboxes.length} without an active relay
      </Badge>
    )
  if (warned > 0)
    return (
      <Badge tone="warning">
        {warned} of {outboxes.length} with warnings
      </Badge>
    )
  return <>{formatCount(outboxes.length, 'active relay')}</>
}

export const SERVICES = Object.keys(CARDS) as Service[]

/** A live chart of one service's traffic and errors. Unknown values leave a gap. */
export function ServiceChart({
  service,
  points,
}: {
  readonly service: Service
  readonly points: RateHistory
}) {
  const { title, path, series, summary }: ServiceCard<string> = CARDS[service]
  const figuresOf = ({ sample }: RateHistory[number]): Record<string, number | null> =>
    sample.services[service]
  const latest = points.at(-1)
  const figures = latest && figuresOf(latest)
  return (
    <Card
      title={title}
      description={
        figures === undefined
          ? 'No data yet'
          : Object.values(figures).includes(null)
            ? 'Unknown: not all brokers reported'
            : summary(figures as Record<string, number>)
      }
      actions={
        <a class="small" href={href([path])} aria-label={`View ${title}`}>
          View
        </a>
      }
    >
      <Chart
        label={`${title} traffic`}
        points={points}
        height={110}
        format={(rate) => `${formatCompact(rate)}/s`}
        series={series.map(([field, label, tone]) => ({
          label,
          tone,
          value: (point: RateHistory[number]) => figuresOf(point)[field] ?? null,
        }))}
      />
    </Card>
  )
}
