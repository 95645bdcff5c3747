import { Eraser } from 'lucide'
import type { ErasureStatus, ErasureSummary } from '../../../../sdk/javascript/src/generated/paths.ts'
import { formatErasureCounts } from '../../../model/broker/erasure-count.ts'
import { formatNumber } from '../../lib/format.ts'
import { href } from '../../lib/router.ts'
import type { Section } from '../../lib/section.ts'
import { useGet } from '../../lib/use-query.ts'
import { Card, Page, Properties } from '../../ui/layout.tsx'
import { Badge, Empty, Loaded, Notice } from '../../ui/status.tsx'
import { listParameters, PagedTable, Table } from '../../ui/table.tsx'
import { Time } from '../../ui/values.tsx'
import { EraseActions } from './erase-action.tsx'

const REASONS_MAX = 5

export const ERASURES_SECTION: Section = {
  path: 'erasures',
  label: 'Erasures',
  icon: Eraser,
  features: ['erasures'],
  View: ({ segments: [id] }) => (id ? <ErasurePage id={id} /> : <ErasureList />),
}

function State({ isDone }: { readonly isDone: boolean }) {
  return <Badge tone={isDone ? 'good' : 'warning'}>{isDone ? 'Done' : 'Pending'}</Badge>
}

/** A request is plainly done only if each of its keys is known to have matched. */
function RequestState({ completed_at_ms, key_count, record_count, unmatched_key_count }: ErasureSummary) {
  if (completed_at_ms === null || key_count === null || unmatched_key_count === 0)
    return <State isDone={completed_at_ms !== null} />
  if (record_count === null) return <Badge tone="neutral">Done, not counted</Badge>
  return (
    <Badge tone="warning">{record_count === 0 ? 'No record matched' : 'Done, some keys not found'}</Badge>
  )
}

function ErasureList() {
  const { cursor, limit } = listParameters()
  return (
    <Page
      title="Erasures"
      description="Requests to remove the records with given keys from every copy."
      actions={<EraseActions />}
    >
      <PagedTable
        label="Erasures"
        query={useGet('/v1/erasures', { query: { cursor, limit } })}
        rows={({ erasures }) => erasures}
        rowKey={({ id }) => id}
        empty={<Empty title="No erasure requests" />}
        columns={[
          { header: 'ID', cell: ({ id }) => <a href={href(['erasures', id])}>{id}</a> },
          { header: 'State', cell: (erasure) => <RequestState {...erasure} /> },
          { header: 'Requested', cell: ({ created_at_ms }) => <Time value={created_at_ms} /> },
          { header: 'Keys', kind: 'number', cell: ({ key_count }) => key_count ?? 'Service state' },
          { header: 'Topics', kind: 'number', cell: ({ topic_count }) => topic_count },
          {
            header: 'Records',
            kind: 'number',
            cell: (erasure) => erasure.key_count && formatErasureCounts(erasure).records,
          },
          {
            header: 'Unmatched keys',
            kind: 'number',
            cell: (erasure) => erasure.key_count && formatErasureCounts(erasure).unmatchedKeys,
          },
        ]}
      />
    </Page>
  )
}

function ErasurePage({ id }: { readonly id: string }) {
  const query = useGet('/v1/erasures/{id}', { path: { id } })
  const status = query.data && <RequestState {...query.data} />
  return (
    <Page title={id} parents={[['Erasures', href(['erasures'])]]} status={status}>
      <Loaded query={query}>{(erasure) => <Status {...erasure} />}</Loaded>
    </Page>
  )
}

function Status({
  copies,
  pending,
  other_copies,
  removed_disks,
  completed_at_ms,
  ...request
}: ErasureStatus) {
  const pendingOf = ({ kind, broker_id }: ErasureStatus['copies'][number]) =>
    pending
      .filter((copy) => copy.kind === kind && copy.broker_id === broker_id && copy.topic !== null)
      .map(({ topic, partition }) => `${topic} [${partition}]`)
  const counts = request.key_count === null ? null : formatErasureCounts(request)
  return (
    <>
      {request.record_count === 0 && (
        <Notice tone="warning">
          The keys matched 0 records: check the keys and topics. The request still applies to the archive,
          backups and mirrors.
        </Notice>
      )}
      {[...new Set(pending.flatMap(({ reason }) => reason ?? []))].slice(0, REASONS_MAX).map((reason) => (
        <Notice key={reason} tone="warning">
          The request is waiting: {reason}
        </Notice>
      ))}
      {removed_disks.map(({ broker_id, directory_id }) => (
        <Notice key={directory_id} tone="warning">
          Disk {directory_id} of the removed broker {broker_id} can still have the records. Wipe it.
        </Notice>
      ))}
      <Card title="Request">
        <Properties
          of={{
            Owner: request.owner,
            Link: request.link,
            Requested: <Time value={request.created_at_ms} />,
            Completed: completed_at_ms !== null && <Time value={completed_at_ms} />,
            Keys: request.key_count ?? 'Service state',
            [completed_at_ms === null ? 'Records to remove' : 'Records removed']: counts?.records,
            'Keys that matched no record': counts?.unmatchedKeys,
            Topics: request.topics.join(', '),
          }}
        />
      </Card>
      <Card title="Copies">
        <Table
          label="Copies"
          rows={copies}
          rowKey={({ kind, broker_id }) => `${kind} ${broker_id}`}
          columns={[
            { header: 'Kind', cell: ({ kind }) => kind },
            { header: 'Broker', cell: ({ broker_id }) => broker_id },
            { header: 'State', cell: (group) => <State isDone={group.pending === 0} /> },
            { header: 'Done', kind: 'number', cell: ({ done }) => formatNumber(done) },
            { header: 'Pending', kind: 'number', cell: (group) => formatNumber(group.pending) },
            { header: 'Waiting for', kind: 'fill', cell: (group) => pendingOf(group).join(', ') || null },
          ]}
        />
      </Card>
      <Card title="Other copies" description="The request does not wait for these.">
        <Table
          label="Other copies"
          rows={other_copies}
          rowKey={({ kind, name }) => `${kind} ${name}`}
          columns={[
            { header: 'Name', cell: ({ name }) => name },
            { header: 'State', cell: ({ state }) => state },
            {
              header: 'Older data expires',
              cell: ({ expires_at_ms }) => expires_at_ms && <Time value={expires_at_ms} />,
            },
            { header: 'How to check', kind: 'wrap', cell: ({ hint }) => hint },
          ]}
        />
      </Card>
    </>
  )
}
