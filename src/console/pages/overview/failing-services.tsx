import type { Run, Schedule, Webhook } from '../../../sdk/http/client.ts'
import { api } from '../../lib/api.ts'
import { formatNumber } from '../../lib/format.ts'
import { href } from '../../lib/router.ts'
import { useQuery } from '../../lib/use-query.ts'
import { Card } from '../../ui/layout.tsx'
import { Badge, Empty, Loaded } from '../../ui/status.tsx'
import { Table } from '../../ui/table.tsx'

const CHECKED_MAX = 200
const SHOWN_MAX = 5
const SECTIONS = { Webhook: 'webhooks', Schedule: 'schedules' }

/** The webhooks and schedules that fail, each with the reason. */
export function FailingServices() {
  const query = useQuery([], loadFailures, { refreshMs: 5_000 })
  const { failures = [], isPartial } = query.data ?? {}
  const notes = [
    failures.length > SHOWN_MAX && `Showing ${SHOWN_MAX} of ${failures.length}.`,
    isPartial && `Only the first ${CHECKED_MAX} of each kind were checked.`,
  ]
  return (
    <Card title="Failing webhooks and schedules" description={notes.filter(Boolean).join(' ')}>
      <Loaded query={query}>
        {() => (
          <Table
            label="Failures"
            rows={failures.slice(0, SHOWN_MAX)}
            rowKey={({ kind, id }) => `${kind} ${id}`}
            empty={<Empty title="No failures found" />}
            columns={[
              { header: 'Name', cell: ({ kind, id }) => <a href={href([SECTIONS[kind], id])}>{id}</a> },
              { header: 'Kind', cell: ({ kind }) => <Badge tone="bad">{kind}</Badge> },
              { header: 'Problem', kind: 'wrap', cell: ({ problem }) => problem },
            ]}
          />
        )}
      </Loaded>
    </Card>
  )
}

async function loadFailures(signal: AbortSignal) {
  const query = { limit: CHECKED_MAX }
  const [webhooks, schedules, failed] = await Promise.all([
    api.GET('/v1/webhooks', { params: { query }, signal }),
    api.GET('/v1/schedules', { params: { query }, signal }),
    api.GET('/v1/runs', { params: { query: { ...query, state: 'failed' } }, signal }),
  ])
  const failures = [
    ...webhooks.data.webhooks.map(
      (each) => ({ kind: 'Webhook', id: each.id, problem: webhookProblem(each) }) as const,
    ),
    ...schedules.data.schedules.map(
      (each) =>
        ({ kind: 'Schedule', id: each.id, problem: scheduleProblem(each, failed.data.runs) }) as const,
    ),
  ].filter(({ problem }) => problem !== null)
  return {
    data: { failures, isPartial: [webhooks, schedules, failed].some(({ data }) => data.next !== null) },
  }
}

function webhookProblem({ state }: Webhook): string | null {
  if (state.reason === 'paused') return null
  if (state.blocked_reason) return state.blocked_reason
  if (state.reason === 'gone') return 'Disabled: the endpoint returned 410 Gone'
  if (state.reason === 'failing') return 'Disabled after repeated failures'
  if (state.reason !== null) return 'Delivery is blocked'
  if (state.missing_topics.length > 0) return `Topic ${state.missing_topics[0]} does not exist`
  if (state.breaker === 'open') return 'Deliveries fail, circuit breaker open'
  return state.failing_since === null
    ? null
    : `Deliveries fail, ${formatNumber(state.waiting)} waiting for a retry`
}

function scheduleProblem({ id, state }: Schedule, failed: readonly Run[]): string | null {
  if (state.blocked_reason) return state.blocked_reason
  const latest = failed
    .filter((run) => run.schedule_id === id)
    .sort((a, b) => b.fired_at.localeCompare(a.fired_at))[0]
  return state.paused || latest === undefined
    ? null
    : `A recent run failed: ${(latest.error ?? 'no reason given').slice(0, 120)}`
}
