import type { Schedule, Webhook } from '../../../../sdk/javascript/src/client.ts'
import type { Queue } from '../../../../sdk/javascript/src/generated/paths.ts'
import { api } from '../../lib/api.ts'
import { formatCount, formatNumber } from '../../lib/format.ts'
import { href } from '../../lib/router.ts'
import { useQuery } from '../../lib/use-query.ts'
import { Card } from '../../ui/layout.tsx'
import { Badge, Empty } from '../../ui/status.tsx'
import { LoadedTable } from '../../ui/table.tsx'

const PER_KIND_MAX = 4
/** The number of failing queues from which the worst are chosen. */
const RANKED_QUEUES_MAX = 100
const ERROR_LENGTH_MAX = 120
const SECTIONS = { Queue: 'queues', Webhook: 'webhooks', Schedule: 'schedules' }

/** The job queues, webhooks and schedules that fail, each with the reason. */
export function FailingServices() {
  const query = useQuery([], loadFailures, { refreshMs: 5_000 })
  return (
    <Card
      title="Failing queues, webhooks and schedules"
      description={
        query.data?.isPartial &&
        `Only ${PER_KIND_MAX} of each kind are shown. The Job queues, Webhooks and Schedules pages list the rest.`
      }
    >
      <LoadedTable
        label="Failures"
        query={query}
        rows={({ failures }) => failures}
        rowKey={({ kind, id }) => `${kind} ${id}`}
        empty={<Empty title={query.error ? 'The current state is unknown' : 'Nothing is failing'} />}
        columns={[
          { header: 'Name', cell: ({ kind, id }) => <a href={href([SECTIONS[kind], id])}>{id}</a> },
          { header: 'Kind', cell: ({ kind }) => <Badge tone="bad">{kind}</Badge> },
          { header: 'Problem', kind: 'wrap', cell: ({ problem }) => problem },
        ]}
      />
    </Card>
  )
}

async function loadFailures(signal: AbortSignal) {
  const params = { query: { only: 'failing', limit: PER_KIND_MAX } } as const
  const [{ data: queues }, { data: webhooks }, { data: schedules }] = await Promise.all([
    api.GET('/v1/queues', { params: { query: { ...params.query, limit: RANKED_QUEUES_MAX } }, signal }),
    api.GET('/v1/webhooks', { params, signal }),
    api.GET('/v1/schedules', { params, signal }),
  ])
  const worst = queues.queues
    .toSorted(
      (a, b) =>
        Number(b.status.stalled) - Number(a.status.stalled) ||
        b.status.recently_failed - a.status.recently_failed,
    )
    .slice(0, PER_KIND_MAX)
  const failures = [
    ...worst.map((each) => ({ kind: 'Queue', id: each.name, problem: queueProblem(each) }) as const),
    ...webhooks.webhooks.map(
      (each) => ({ kind: 'Webhook', id: each.id, problem: webhookProblem(each) }) as const,
    ),
    ...schedules.schedules.map(
      (each) => ({ kind: 'Schedule', id: each.id, problem: scheduleProblem(each) }) as const,
    ),
  ]
  const isPartial =
    worst.length < queues.queues.length || [queues, webhooks, schedules].some(({ next }) => next !== null)
  return { data: { failures, isPartial } }
}

function queueProblem({ counts, status }: Queue): string {
  const waiting = `${formatCount(counts.waiting, 'waiting job')} and ${formatCount(status.workers, 'worker')}`
  return [
    status.recently_failed > 0 && `${formatCount(status.recently_failed, 'failed job')} in the last hour`,
    status.stalled && `Stalled with ${waiting}`,
    status.unhandled > 0 && `No worker has a handler for ${formatCount(status.unhandled, 'job')}`,
  ]
    .filter(Boolean)
    .join('. ')
}

function webhookProblem({ state }: Webhook): string {
  if (state.blocked_reason) return state.blocked_reason
  if (state.reason === 'gone') return 'Disabled: the endpoint returned 410 Gone'
  if (state.reason === 'failing') return 'Disabled after repeated failures'
  if (state.reason !== null) return 'Delivery is blocked'
  if (state.breaker === 'open') return 'Deliveries are on hold after repeated failures'
  return state.waiting === 0
    ? 'The last delivery failed'
    : `${formatNumber(state.waiting)} waiting for a retry`
}

function scheduleProblem({ state }: Schedule): string {
  return state.blocked_reason ?? (state.last_run?.error?.slice(0, ERROR_LENGTH_MAX) || 'The last run failed')
}
