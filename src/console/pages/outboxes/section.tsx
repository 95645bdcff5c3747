import { DatabaseZap } from 'lucide'
import type { OutboxStatus } from '../../../../sdk/javascript/src/generated/paths.ts'
import { api } from '../../lib/api.ts'
import { cliCommand } from '../../lib/cli-command.ts'
import { formatDuration, formatNumber } from '../../lib/format.ts'
import { href, navigate } from '../../lib/router.ts'
import type { Section } from '../../lib/section.ts'
import { useGet } from '../../lib/use-query.ts'
import { Action } from '../../ui/action.tsx'
import { Card, Page, Stat, Stats } from '../../ui/layout.tsx'
import { Badge, Empty, Loaded, Notice } from '../../ui/status.tsx'
import { EmptyList, Filter, listParameters, PagedTable, Table } from '../../ui/table.tsx'

export const OUTBOXES_SECTION: Section = {
  path: 'outboxes',
  label: 'Outboxes',
  icon: DatabaseZap,
  features: ['outbox'],
  pagePermission: (id) => ['describe', 'transactional-id', id],
  View: ({ segments: [id] }) => (id ? <OutboxPage id={id} /> : <OutboxList />),
}

const UNKNOWN = 'Unknown'
const ROW_STATES = { waiting: 'Waiting', retrying: 'Retrying', invalid: 'Invalid', in_doubt: 'In doubt' }

const stateOf = ({ state, warnings }: OutboxStatus) => (
  <Badge tone={state !== 'active' ? 'bad' : warnings.length > 0 ? 'warning' : 'good'}>{state}</Badge>
)
const lastContact = ({ last_contact_age_ms: ageMs }: OutboxStatus) =>
  ageMs === null ? UNKNOWN : `${formatDuration(ageMs)} ago`
const oldestRow = ({ backlog }: OutboxStatus) =>
  !backlog ? UNKNOWN : backlog.oldest_row_age_ms === 0 ? 'None' : formatDuration(backlog.oldest_row_age_ms)

function OutboxList() {
  const { filter: prefix, ...page } = listParameters()
  return (
    <Page title="Outboxes" description="Outbox tables in PostgreSQL, as their relays last reported them.">
      <Filter label="Filter by ID prefix" />
      <PagedTable
        label="Outboxes"
        query={useGet('/v1/outboxes', { query: { prefix, ...page } })}
        rows={({ outboxes }) => outboxes}
        rowKey={({ id }) => id}
        empty={
          <EmptyList title="No outboxes that you may access">
            <p>
              An outbox appears here when you start <code>millrace outbox relay</code>.
            </p>
          </EmptyList>
        }
        columns={[
          // An ID is as wide as a phone's screen.
          { header: 'State', cell: stateOf },
          { header: 'Outbox', cell: ({ id }) => <a href={href(['outboxes', id])}>{id}</a> },
          { header: 'Database', cell: ({ database }) => database ?? UNKNOWN },
          { header: 'Last contact', kind: 'number', cell: lastContact },
          { header: 'Oldest row', kind: 'number', cell: oldestRow },
          {
            header: 'Error',
            kind: 'fill',
            cell: ({ problem, backlog }) =>
              problem?.error ?? (backlog ? backlog.rejections[0]?.error : UNKNOWN),
          },
        ]}
      />
    </Page>
  )
}

function OutboxPage({ id }: { readonly id: string }) {
  const query = useGet('/v1/outboxes/{outbox}', { path: { outbox: id } })
  return (
    <Page
      title={id}
      description={query.data && `Database: ${query.data.database ?? 'unknown'}`}
      parents={[['Outboxes', href(['outboxes'])]]}
      status={query.data && stateOf(query.data)}
      actions={query.data && <DeleteOutbox outbox={query.data} />}
    >
      <Loaded query={query}>
        {(outbox) => (
          <>
            {outbox.warnings.map(({ kind, message, next_step }) => (
              <Notice key={kind} tone="warning" title={message.replace(id, 'This outbox')}>
                {next_step}
              </Notice>
            ))}
            <Stats>
              <Stat label="Last contact" value={lastContact(outbox)} />
              <Stat label="Oldest row" value={oldestRow(outbox)} />
              {Object.entries(ROW_STATES).map(([state, label]) => (
                <Stat
                  key={state}
                  label={label}
                  note={outbox.backlog && outbox.state === 'silent' && 'At the last report'}
                  value={
                    outbox.backlog ? formatNumber(outbox.backlog[state as keyof typeof ROW_STATES]) : UNKNOWN
                  }
                />
              ))}
            </Stats>
            <Card title="Rejected rows" description="The most frequent reasons.">
              <Table
                label="Rejected rows"
                rows={outbox.backlog?.rejections ?? []}
                rowKey={({ error }) => error}
                empty={
                  <Empty title={outbox.backlog ? 'No rejected rows' : 'Unknown until a relay reports'} />
                }
                columns={[
                  { header: 'Reason', kind: 'wrap', cell: ({ error }) => error },
                  { header: 'Rows', kind: 'number', cell: ({ rows }) => formatNumber(rows) },
                ]}
              />
            </Card>
          </>
        )}
      </Loaded>
    </Page>
  )
}

function DeleteOutbox({ outbox: { id, state } }: { readonly outbox: OutboxStatus }) {
  return (
    <Action
      label="Delete"
      title={`Delete ${id}`}
      variant="danger"
      description="The cluster forgets which rows it has applied. The table in PostgreSQL is unchanged. If the relay returns, it stops until you reset the outbox."
      permission={['write', 'transactional-id', id]}
      disabledReason={state === 'active' ? 'Stop the relay first.' : null}
      confirmText={id}
      command={() => cliCommand('outbox delete', [id])}
      submit={() => api.DELETE('/v1/outboxes/{outbox}', { params: { path: { outbox: id } } })}
      success="Outbox deleted"
      onDone={() => navigate(['outboxes'])}
    />
  )
}
