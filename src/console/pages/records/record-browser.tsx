import { useLayoutEffect, useState } from 'preact/hooks'
import type { FoundRecord } from '../../../../sdk/javascript/src/client.ts'
import { api } from '../../lib/api.ts'
import { cliCommand } from '../../lib/cli-command.ts'
import { formatBytes } from '../../lib/format.ts'
import { useMissingPermission } from '../../lib/permissions.ts'
import { parameter, setParameters } from '../../lib/router.ts'
import { Segmented, SelectField, TextField, TimeField } from '../../ui/fields.tsx'
import { Empty, Loaded, Notice } from '../../ui/status.tsx'
import { Table } from '../../ui/table.tsx'
import { Code } from '../../ui/values.tsx'
import { ProduceRecord } from './produce-actions.tsx'
import { KEY_ENCODING_LABELS, recordId } from './record-content.ts'
import { ExportRecords, ImportRecords } from './record-files.tsx'
import { Preview, RecordDetails, RecordLink, RecordTime } from './record-view.tsx'
import { SearchResults } from './search-results.tsx'
import { reloadRecords, type SearchQuery } from './use-record-search.ts'

const STARTS = { '': 'Newest', oldest: 'Oldest', offset: 'Offset', time: 'Time' }
const FIELDS = [
  'start',
  'offset',
  'time',
  'partition',
  'text',
  'key_equals',
  'key_encoding',
  'header',
  'path',
  'equals',
] as const
type Fields = Record<(typeof FIELDS)[number], string>

function toQuery({ start, offset, time, partition, ...conditions }: Fields): SearchQuery {
  return {
    ...Object.fromEntries(Object.entries(conditions).filter(([, value]) => value !== '')),
    direction: start === '' ? 'backward' : 'forward',
    ...(partition !== '' && { partition: Number(partition) }),
    ...(start === 'offset' && { offset: Number(offset) }),
    ...(start === 'time' && { timestamp: Date.parse(time) || 0 }),
  }
}

/** Browses, searches and tails the records of a topic. The search is in the URL. */
export function RecordBrowser({ topic }: { readonly topic: string }) {
  const fields = Object.fromEntries(FIELDS.map((name) => [name, parameter(name)])) as Fields
  const isLive = parameter('mode') === 'live'
  const query = toQuery(isLive ? { ...fields, start: '' } : fields)
  const denial = useMissingPermission(['read', 'topic', topic])
  if (denial !== null)
    return (
      <Loaded query={{ data: denial }}>
        {() => (
          <Notice tone="neutral" actions={<ProduceRecord topic={topic} />}>
            {denial}
          </Notice>
        )}
      </Loaded>
    )
  return (
    <>
      <div class="heading">
        <Segmented
          label="Mode"
          options={{ '': 'Browse', live: 'Live tail' }}
          value={isLive ? 'live' : ''}
          onChange={(mode) => setParameters({ mode, cursor: '', back: '' })}
        />
        <div class="row">
          <ExportRecords topic={topic} query={query} />
          <ImportRecords topic={topic} />
          <ProduceRecord topic={topic} />
        </div>
      </div>
      <SearchForm applied={fields} isLive={isLive} />
      <SearchResults
        query={query}
        isLive={isLive}
        load={(query, signal) =>
          api.GET('/v1/topics/{topic}/records/search', { params: { path: { topic }, query }, signal })
        }
        empty={
          <Empty title="No records yet">
            <p>Write one with Produce record, with any Kafka client, or from a terminal:</p>
            <Code label="command" text={`echo hello | ${cliCommand('produce', [topic])}`} />
          </Empty>
        }
      >
        {(rows) => <RecordTable rows={rows} />}
      </SearchResults>
    </>
  )
}

function RecordTable({ rows }: { readonly rows: readonly FoundRecord[] }) {
  return (
    <Table
      label="Records"
      rows={rows}
      rowKey={recordId}
      details={(record) => <RecordDetails record={record} />}
      columns={[
        { header: 'Partition/offset', cell: RecordLink },
        { header: 'Time', cell: RecordTime },
        { header: 'Key', cell: ({ key }) => <Preview content={key} keyLength={36} /> },
        { header: 'Value', kind: 'fill', cell: ({ value }) => <Preview content={value} /> },
        { header: 'Size', kind: 'number', cell: ({ value_bytes }) => formatBytes(value_bytes) },
      ]}
    />
  )
}

function SearchForm({ applied, isLive }: { readonly applied: Fields; readonly isLive: boolean }) {
  const [fields, setFields] = useState(applied)
  const [hasMore] = useState(Boolean(applied.partition || applied.header || applied.path))
  useLayoutEffect(() => setFields(applied), Object.values(applied))
  const bind = (name: keyof Fields) => ({
    value: fields[name],
    onChange: (value: string) => setFields((last) => ({ ...last, [name]: value })),
  })
  function apply(values: Record<string, string>, event?: Event): void {
    event?.preventDefault()
    setParameters({ ...values, cursor: '', back: '' }, 'push')
    reloadRecords()
  }
  return (
    <form class="stack" aria-label="Record search" onSubmit={(event) => apply(fields, event)}>
      <div class="toolbar stretch">
        <TextField label="Contains" placeholder="In key, value or headers" {...bind('text')} />
        <TextField label="Key is" placeholder="The whole key" {...bind('key_equals')} />
        <SelectField<string>
          label="Key encoding"
          options={KEY_ENCODING_LABELS}
          {...bind('key_encoding')}
          value={fields.key_encoding || 'utf8'}
        />
        {!isLive && (
          <SelectField<string>
            label="Start from"
            options={STARTS}
            value={fields.start}
            onChange={(start) => apply({ ...fields, start })}
          />
        )}
        {!isLive && fields.start === 'offset' && (
          <TextField label="Offset" type="number" {...bind('offset')} />
        )}
        {!isLive && fields.start === 'time' && <TimeField label="Time" {...bind('time')} />}
        <button type="submit">Search records</button>
        {Object.values(applied).some(Boolean) && (
          <button type="button" onClick={() => apply(Object.fromEntries(FIELDS.map((name) => [name, ''])))}>
            Clear
          </button>
        )}
      </div>
      <details open={hasMore}>
        <summary>Filter by partition, header or JSON field</summary>
        <div class="toolbar stretch">
          <TextField label="Partition" type="number" placeholder="All" {...bind('partition')} />
          <TextField label="Header" placeholder="name=text" {...bind('header')} />
          <TextField
            label="JSON path"
            placeholder="$.user.id"
            required={fields.equals !== ''}
            {...bind('path')}
          />
          <TextField label="Equals" placeholder="Any value" {...bind('equals')} />
        </div>
      </details>
    </form>
  )
}
