import { Hourglass } from 'lucide'
import type { DelayedRecord } from '../../../../sdk/javascript/src/client.ts'
import { api } from '../../lib/api.ts'
import { formatNumber } from '../../lib/format.ts'
import { href } from '../../lib/router.ts'
import type { Section } from '../../lib/section.ts'
import { useGet } from '../../lib/use-query.ts'
import { Page, Stat, Stats } from '../../ui/layout.tsx'
import { Badge, Empty, Loaded, Notice, QueryError } from '../../ui/status.tsx'
import { EmptyList, Filter, listParameters, PagedTable, Pager, Table } from '../../ui/table.tsx'
import { revealSpaces, Time } from '../../ui/values.tsx'
import { recordId } from '../records/record-content.ts'
import { Preview, RecordDetails } from '../records/record-view.tsx'
import { useRowData } from '../records/use-row-data.ts'
import { CancelDelivery, CreateDelayTopic, SendDelayedRecord } from './delayed-actions.tsx'

const REFRESH_MS = 10_000

export const DELAYED_SECTION: Section = {
  path: 'delayed',
  label: 'Delayed records',
  icon: Hourglass,
  features: ['delayed'],
  pagePermission: (topic) => ['read', 'topic', topic],
  View: ({ segments: [topic] }) => (topic ? <DelayTopicPage topic={topic} /> : <DelayTopics />),
  async search(search, signal) {
    const { data } = await api.GET('/v1/delayed', { params: { query: { search, limit: 5 } }, signal })
    return data.topics.map(({ name }) => name)
  },
}

function topicLink(name: string | null | undefined) {
  return name && <a href={href(['topics', name])}>{name}</a>
}

function DelayTopics() {
  const { filter: search, ...page } = listParameters()
  const query = useGet('/v1/delayed', { query: { search, ...page } }, { refreshMs: REFRESH_MS })
  const states = useRowData(
    query.data?.topics.map(({ name }) => name),
    (topic, signal) =>
      api.GET('/v1/delayed/{topic}', { params: { path: { topic }, query: { limit: 0 } }, signal }),
    REFRESH_MS,
  )
  return (
    <Page
      title="Delayed records"
      description="A delay topic holds each record until it is due, and then delivers it to a target topic."
      actions={<CreateDelayTopic />}
    >
      <Filter label="Filter by name" />
      <QueryError of={states} />
      <PagedTable
        label="Delay topics"
        query={query}
        rows={({ topics }) => topics.map((topic) => ({ ...topic, state: states.data.get(topic.name) }))}
        rowKey={({ name }) => name}
        empty={
          <EmptyList title="No delay topics">
            <p>
              Create one for reminders, timeouts or retries. Any Kafka client can then write to it with a
              deliver-after header.
            </p>
          </EmptyList>
        }
        columns={[
          { header: 'Delay topic', cell: ({ name }) => <a href={href(['delayed', name])}>{name}</a> },
          { header: 'Delivers to', cell: ({ target }) => topicLink(target) },
          {
            header: 'State',
            cell: ({ state }) =>
              state &&
              (state.blocked_reason ? (
                <Badge tone="warning">Paused</Badge>
              ) : (
                <Badge tone="good">Active</Badge>
              )),
          },
          {
            header: 'Waiting',
            kind: 'number',
            cell: ({ state }) => state && formatNumber(state.waiting),
          },
        ]}
      />
    </Page>
  )
}

function DelayTopicPage({ topic }: { readonly topic: string }) {
  const { cursor, limit } = listParameters()
  const query = useGet('/v1/delayed/{topic}', { path: { topic }, query: { cursor, limit } })
  const listed = useGet('/v1/delayed', { query: { search: topic } }, { refreshMs: null })
  return (
    <Page
      title={topic}
      parents={[['Delayed records', href(['delayed'])]]}
      actions={
        <>
          <a class="button" href={href(['topics', topic])}>
            Open topic
          </a>
          <SendDelayedRecord topic={topic} />
        </>
      }
    >
      <Loaded query={query}>
        {({ waiting, records, blocked_reason: reason }) => (
          <>
            {reason && (
              <Notice tone="warning" title="Delivery is paused">
                {reason}
              </Notice>
            )}
            <Stats>
              <Stat label="Waiting" value={formatNumber(waiting)} />
              <Stat
                label="Delivers to"
                value={topicLink(listed.data?.topics.find(({ name }) => name === topic)?.target)}
              />
            </Stats>
            <DelayedTable topic={topic} records={records} />
          </>
        )}
      </Loaded>
      <Pager next={query.data?.next} />
    </Page>
  )
}

/**
 * Loads a delayed record by its `PARTITION/OFFSET` ID. `data` is null if retention has deleted the record;
 * the broker then delivers its own copy.
 */
async function loadPayload(topic: string, id: string, signal: AbortSignal) {
  const [partition = 0, offset = 0] = id.split('/').map(Number)
  const query = { partition, offset, direction: 'forward', limit: 1 } as const
  const { data } = await api.GET('/v1/topics/{topic}/records/search', {
    params: { path: { topic }, query },
    signal,
  })
  return { data: data.records.find((record) => record.offset === offset) ?? null }
}

function DelayedTable({
  topic,
  records,
}: {
  readonly topic: string
  readonly records: readonly DelayedRecord[]
}) {
  const payloads = useRowData(records.map(recordId), (id, signal) => loadPayload(topic, id, signal), null)
  return (
    <>
      <QueryError of={payloads} />
      <Table
        label="Delayed records"
        rows={records.map((record) => ({ ...record, payload: payloads.data.get(recordId(record)) }))}
        rowKey={recordId}
        empty={
          <Empty title="No records are waiting">
            <p>Send a delayed record here, or produce one with a header such as deliver-after=5m.</p>
          </Empty>
        }
        details={({ payload }) =>
          payload ? (
            <RecordDetails record={payload} />
          ) : (
            payload === null &&
            'The delay topic no longer has this record. The broker delivers it from an internal copy.'
          )
        }
        bulkActions={(rows) => <CancelDelivery topic={topic} ids={rows.map((row) => row.schedule_id)} />}
        columns={[
          { header: 'Schedule ID', cell: (row) => revealSpaces(row.schedule_id) },
          { header: 'Due', cell: (row) => <Time value={row.scheduled_for} isRelative /> },
          { header: 'Due at', cell: (row) => <Time value={row.scheduled_for} /> },
          {
            header: 'Key',
            cell: ({ payload }) => payload && <Preview content={payload.key} keyLength={20} />,
          },
          {
            header: 'Value',
            kind: 'fill',
            cell: ({ payload }) => payload && <Preview content={payload.value} />,
          },
        ]}
        rowActions={(row) => <CancelDelivery topic={topic} ids={[row.schedule_id]} />}
      />
    </>
  )
}
