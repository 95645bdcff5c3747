import type { QueueActivity, QueueJobName } from '../../../../sdk/javascript/src/generated/paths.ts'
import { formatCompact, formatDuration, formatNumber } from '../../lib/format.ts'
import { href, parameter } from '../../lib/router.ts'
import type { Query } from '../../lib/use-query.ts'
import { Chart } from '../../ui/chart.tsx'
import { Card } from '../../ui/layout.tsx'
import { Badge, Empty, Notice } from '../../ui/status.tsx'
import { EmptyList, Filter, LoadedTable } from '../../ui/table.tsx'
import { Time } from '../../ui/values.tsx'
import { countColumns, NO_NAME } from './job-status.tsx'

const SPAN_MS_MIN = 10 * 60_000
/** The limits of the broker's response. */
const HISTORY_MINUTES = 60
const LISTED_WORKERS_MAX = 200
const HANDLERS = {
  present: ['Available', 'good'],
  partial: ['Only some workers', 'warning'],
  missing: ['No handler', 'bad'],
  unknown: ['Unknown', 'neutral'],
} as const

interface Props {
  readonly activity: Query<QueueActivity>
}

/** Charts of the throughput, failures and waiting time of a queue in the last hour. */
export function QueueCharts({ history }: Pick<QueueActivity, 'history'>) {
  const points = history.map((minute) => ({ ...minute, timeMs: Date.parse(minute.started_at) }))
  const shared = { points, spanMsMin: SPAN_MS_MIN }
  return (
    <>
      <div class="charts">
        <Card title="Jobs per minute">
          <Chart
            label="Throughput"
            {...shared}
            // The incomplete minute would look like a drop.
            points={points.length > 1 ? points.slice(0, -1) : points}
            format={formatCompact}
            series={[
              { label: 'Enqueued', tone: 'info', value: ({ enqueued }) => enqueued },
              { label: 'Completed', tone: 'warning', value: ({ completed }) => completed },
            ]}
          />
        </Card>
        <Card title="Failed attempts per minute">
          <Chart
            label="Failures"
            {...shared}
            format={formatCompact}
            series={[
              { label: 'Retried', tone: 'warning', value: ({ retried }) => retried },
              { label: 'Permanent', tone: 'bad', value: ({ failed }) => failed },
            ]}
          />
        </Card>
        <Card title="Waiting time of started jobs">
          <Chart
            label="Waiting time"
            {...shared}
            format={formatDuration}
            series={[
              { label: 'Mean', tone: 'info', value: (minute) => minute.wait_mean_ms },
              { label: 'Longest', tone: 'warning', value: (minute) => minute.wait_max_ms },
            ]}
          />
        </Card>
      </div>
      {points[0] && points.length < HISTORY_MINUTES && (
        <p class="muted small">
          The queue's leader has no data from before <Time value={points[0].timeMs} />.
        </p>
      )}
    </>
  )
}

/** The workers that wait for a job or hold a lease. `count` includes those that the broker does not list. */
export function QueueWorkers({ activity, count }: Props & { readonly count: number }) {
  return (
    <>
      {count > LISTED_WORKERS_MAX && (
        <Notice tone="neutral">Only the first {LISTED_WORKERS_MAX} workers are shown.</Notice>
      )}
      <LoadedTable
        label="Workers"
        query={activity}
        rows={({ workers }) => workers}
        rowKey={({ owner }) => owner}
        empty={<Empty title="No worker waits for a job or runs one" />}
        columns={[
          { header: 'Worker', cell: ({ owner }) => owner || NO_NAME },
          {
            header: 'Status',
            cell: ({ running, polling }) =>
              polling ? (
                <Badge tone="good">{running > 0 ? 'Ready for more' : 'Idle'}</Badge>
              ) : (
                <Badge tone="info">Busy</Badge>
              ),
          },
          { header: 'Running jobs', kind: 'number', cell: ({ running }) => formatNumber(running) },
          {
            header: 'Longest running',
            kind: 'number',
            cell: ({ longest_running_ms: runMs }) => (runMs === null ? null : formatDuration(runMs)),
          },
          {
            header: 'Has no handler for',
            kind: 'wrap',
            cell: (worker) => worker.missing_handlers.map((name) => name || NO_NAME).join(', ') || null,
          },
        ]}
      />
    </>
  )
}

/** The job counts of a queue by name. Names that a worker cannot handle come first, and then those with failed jobs. */
export function JobNames({ queue, activity }: Props & { readonly queue: string }) {
  const filter = parameter('filter').toLowerCase()
  const lacking = new Set(activity.data?.workers.flatMap((worker) => worker.missing_handlers))
  const isPartial = ({ name, handler }: QueueJobName) => handler === 'present' && lacking.has(name)
  const urlOf = ({ name }: QueueJobName, state?: string) =>
    href(['queues', queue], { name: name || NO_NAME, state })
  return (
    <>
      <Filter label="Filter names" />
      <LoadedTable
        label="Job names"
        query={activity}
        rows={({ names }) =>
          names
            .filter(({ name }) => name.toLowerCase().includes(filter))
            .sort(
              (a, b) =>
                Number(b.handler === 'missing') - Number(a.handler === 'missing') ||
                Number(isPartial(b)) - Number(isPartial(a)) ||
                b.counts.failed - a.counts.failed,
            )
        }
        rowKey={({ name }) => name}
        empty={<EmptyList title="No jobs" />}
        columns={[
          { header: 'Name', kind: 'fill', cell: (row) => <a href={urlOf(row)}>{row.name || NO_NAME}</a> },
          {
            header: 'Handler',
            cell: (row) => {
              const [label, tone] = HANDLERS[isPartial(row) ? 'partial' : row.handler]
              return <Badge tone={tone}>{label}</Badge>
            },
          },
          ...countColumns(urlOf),
        ]}
      />
    </>
  )
}
