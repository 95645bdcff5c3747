import type { Schedule, Webhook } from '../../../../sdk/javascript/src/client.ts'
import type { Queue, Run } from '../../../../sdk/javascript/src/generated/paths.ts'
import { api } from '../../lib/api.ts'
import { formatCount, formatNumber } from '../../lib/format.ts'
import { isUnrestricted } from '../../lib/permissions.ts'
import { href } from '../../lib/router.ts'
import { useQuery } from '../../lib/use-query.ts'
import { Card } from '../../ui/layout.tsx'
import { Badge, Empty } from '../../ui/status.tsx'
import { LoadedTable } from '../../ui/table.tsx'
import { TenantLink } from '../webhooks/webhook-table.tsx'

const PER_KIND_MAX = 4
/** The number of failing queues from which the worst are chosen. */
const RANKED_QUEUES_MAX = 100
const ERROR_LENGTH_MAX = 120
/** Every run waits briefly, even if a worker is free. */
const RUN_WAIT_MS_MIN = 5_000
const SECTIONS = { Queue: 'queues', Webhook: 'webhooks', Schedule: 'schedules' }

interface Failure {
  readonly kind: keyof typeof SECTIONS
  readonly id: string
  readonly problem: string
  readonly tenant?: string | undefined
}

/** The job queues, webhooks and schedules that fail, each with the reason. */
export function FailingServices() {
  const query = useQuery([], loadFailures, { refreshMs: 5_000 })
  const none = isUnrestricted() ? 'Nothing is failing' : 'Nothing that you may access is failing'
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
        empty={<Empty title={query.error ? 'The current state is unknown' : none} />}
        columns={[
          {
            header: 'Name',
            cell: ({ kind, id, tenant }) => (
              <>
                <a href={href([SECTIONS[kind], id])}>{id}</a>
                {tenant && (
                  <p class="muted small">
                    Tenant <TenantLink tenant={tenant} />
                  </p>
                )}
              </>
            ),
          },
          {
            header: 'Problem',
            kind: 'wrap',
            cell: ({ kind, problem }) => (
              <>
                <Badge tone="bad">{kind}</Badge> {problem}
              </>
            ),
          },
        ]}
      />
    </Card>
  )
}

async function loadFailures(signal: AbortSignal) {
  const params = { query: { only: 'failing', limit: PER_KIND_MAX } } as const
  const [{ data: queues }, { data: webhooks }, { data: schedules }, runs] = await Promise.all([
    api.GET('/v1/queues', { params: { query: { ...params.query, limit: RANKED_QUEUES_MAX } }, signal }),
    api.GET('/v1/webhooks', { params, signal }),
    api.GET('/v1/schedules', { params, signal }),
    api.GET('/v1/runs', { params: { query: { state: 'available', limit: 1_000 } }, signal }),
  ])
  const worst = queues.queues
    .toSorted(
      (a, b) =>
        Number(b.status.stalled) - Number(a.status.stalled) ||
        b.status.recently_failed - a.status.recently_failed,
    )
    .slice(0, PER_KIND_MAX)
  // The browser's clock can differ from the broker's.
  const nowMs = Date.parse(runs.response.headers.get('date') ?? '') || Date.now()
  const overdue = runs.data.runs.filter((run) => nowMs - Date.parse(run.fired_at) >= RUN_WAIT_MS_MIN)
  const troubled = scheduleFailures(schedules.schedules, overdue)
  const failures: Failure[] = [
    ...worst.map((each) => ({ kind: 'Queue', id: each.name, problem: queueProblem(each) }) as const),
    ...webhooks.webhooks.map(
      (each) =>
        ({ kind: 'Webhook', id: each.id, tenant: each.tenant, problem: webhookProblem(each) }) as const,
    ),
    ...troubled.slice(0, PER_KIND_MAX),
  ]
  const isPartial =
    worst.length < queues.queues.length ||
    troubled.length > PER_KIND_MAX ||
    [queues, webhooks, schedules, runs.data].some(({ next }) => next !== null)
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
  if (state.reason === 'dead_letters_full') return 'Disabled: too many dead letters'
  if (state.reason !== null) return 'Delivery is blocked'
  if (state.throttled_until) return 'The receiver has requested a pause'
  if (state.breaker === 'open') return 'Deliveries are on hold after repeated failures'
  return state.waiting === 0
    ? 'The last delivery failed'
    : `${formatNumber(state.waiting)} waiting for a retry`
}

function scheduleFailures(failing: readonly Schedule[], waiting: readonly Run[]): Failure[] {
  const problems = new Map(failing.map((each) => [each.id, scheduleProblem(each)]))
  for (const id of new Set(waiting.map((run) => run.schedule_id))) {
    const runs = waiting.filter((run) => run.schedule_id === id)
    const wait = `${formatCount(runs.length, 'run')} waiting for a worker of queue ${runs[0]!.queue}`
    problems.set(id, problems.has(id) ? `${wait}. ${problems.get(id)}` : wait)
  }
  return Array.from(problems, ([id, problem]) => ({ kind: 'Schedule', id, problem }))
}

function scheduleProblem({ state }: Schedule): string {
  return state.blocked_reason ?? (state.last_run?.error?.slice(0, ERROR_LENGTH_MAX) || 'The last run failed')
}
