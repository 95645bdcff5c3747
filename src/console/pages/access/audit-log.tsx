import type { AuditEvent } from '../../../../sdk/javascript/src/client.ts'
import { api } from '../../lib/api.ts'
import { formatCount } from '../../lib/format.ts'
import { bindParameter, href, parameter } from '../../lib/router.ts'
import { refreshQueries, useFilledPage } from '../../lib/use-query.ts'
import { SelectField, TimeField } from '../../ui/fields.tsx'
import { Badge, Empty } from '../../ui/status.tsx'
import { type Column, listParameters, PagedTable } from '../../ui/table.tsx'
import { Code, Time } from '../../ui/values.tsx'
import { NameField } from './access-fields.tsx'

const KINDS = { '': 'All', login: 'Logins', change: 'Changes', access: 'Resource access' }
const OUTCOMES = { '': 'All', true: 'Allowed', false: 'Denied' }
const FILTERS = ['user', 'event', 'allowed', 'since', 'until']

const COLUMNS: readonly Column<AuditEvent>[] = [
  { header: 'Time', cell: ({ time }) => <Time value={time} /> },
  { header: 'Outcome', cell: (event) => <Outcome {...event} /> },
  { header: 'User', cell: ({ user }) => user && <a href={href(['access', user])}>{user}</a> },
  {
    header: 'Event',
    kind: 'fill',
    cell: ({ summary, reason, errors = [], repeats, sample_rate }) => (
      <>
        {summary}{' '}
        <span class="muted">
          {[
            reason,
            ...errors,
            repeats && `repeated ${formatCount(repeats, 'time')}`,
            sample_rate && `sampled 1 in ${sample_rate}`,
          ]
            .filter(Boolean)
            .join(', ')}
        </span>
      </>
    ),
  },
  { header: 'Client address', cell: ({ host }) => host },
]

function explainLink({ event, user, host, operation, type, name }: AuditEvent) {
  if (event !== 'access') return null
  return (
    <a href={href(['access'], { tab: 'permission-check', user, host, operation, type, name })}>Explain</a>
  )
}

function Outcome({ event, allowed, errors }: AuditEvent) {
  if (event === 'lost') return <Badge tone="warning">lost</Badge>
  if (!allowed) return <Badge tone="bad">denied</Badge>
  return errors?.length ? <Badge tone="warning">failed</Badge> : <Badge>allowed</Badge>
}

/** The audit events, newest first, with filters. */
export function AuditLog() {
  const { cursor, limit } = listParameters()
  const filters = FILTERS.map((name) => [name, parameter(name)] as const).filter(([, value]) => value !== '')
  const query = { ...Object.fromEntries(filters), cursor, limit }
  // A filtered request can scan for a second, which is too costly to poll.
  const isLive = filters.length === 0 && cursor === ''
  const page = useFilledPage(
    query,
    'events',
    (query, signal) => api.GET('/v1/audit-events', { params: { query }, signal }),
    { debounceMs: 200, ...(!isLive && { refreshMs: null }) },
  )
  return (
    <>
      <div class="toolbar">
        <NameField kind="User" {...bindParameter('user')} />
        <SelectField label="Kind" options={KINDS} {...bindParameter('event')} />
        <SelectField label="Outcome" options={OUTCOMES} {...bindParameter('allowed')} />
        <TimeField label="From" {...bindParameter('since')} />
        <TimeField label="To" {...bindParameter('until')} />
      </div>
      {!isLive && (
        <div class="row">
          <button type="button" onClick={refreshQueries}>
            Refresh
          </button>
          <span class="muted small">These results do not update automatically.</span>
        </div>
      )}
      <PagedTable
        label="Audit events"
        query={page}
        rows={({ events }) => events}
        rowKey={({ offset }) => offset}
        columns={COLUMNS}
        rowActions={explainLink}
        details={(event) => <Code label="event" text={JSON.stringify(event)} isJson />}
        empty={
          <Empty title={isLive ? 'No audit events' : 'No matching events'}>
            <p>
              If authentication or ACLs are enabled, brokers record logins, changes, denied requests, and a
              sample of reads and writes.
            </p>
          </Empty>
        }
      />
    </>
  )
}
