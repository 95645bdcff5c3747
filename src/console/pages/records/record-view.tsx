import { useMemo, useState } from 'preact/hooks'
import type { FoundRecord, StoredRecord } from '../../../../sdk/javascript/src/client.ts'
import { formatBytes } from '../../lib/format.ts'
import { href, parameter } from '../../lib/router.ts'
import { useGet } from '../../lib/use-query.ts'
import { Segmented } from '../../ui/fields.tsx'
import { Card, Page, Properties } from '../../ui/layout.tsx'
import { Badge, Loaded } from '../../ui/status.tsx'
import { Code, revealSpaces, Time } from '../../ui/values.tsx'
import { ResendRecord } from './produce-actions.tsx'
import { bytesOf, type Content, hexDump, recordId, toHex } from './record-content.ts'

type RecordAddress = Pick<StoredRecord, 'topic' | 'partition' | 'offset'>

const VIEWS = { json: 'JSON', text: 'Text', hex: 'Hex' }

/** A link to the page of one record. */
export function RecordLink({ topic, partition, offset }: RecordAddress) {
  return <a href={href(['topics', topic, 'records', partition, offset])}>{recordId({ partition, offset })}</a>
}

/** A record timestamp, which is negative if the producer set none. */
export function RecordTime({ timestamp }: Pick<StoredRecord, 'timestamp'>) {
  return timestamp < 0 ? <span class="muted">none</span> : <Time value={timestamp} withMs />
}

/** The start of a key or value, on one line. */
export function Preview({ content, keyLength }: { readonly content: Content; readonly keyLength?: number }) {
  const length = keyLength ?? 200
  if (!content) return <span class="muted">{content === null ? 'null' : 'empty'}</span>
  const isText = typeof content === 'string'
  const text = isText
    ? keyLength
      ? revealSpaces(content)
      : content
    : toHex(bytesOf(content).subarray(0, length))
  return (
    <>
      {!isText && <Badge>binary</Badge>}{' '}
      <span class="mono">{text.length > length ? `${text.slice(0, length)}…` : text}</span>
    </>
  )
}

/** The page of one record. With the query parameter `next`, it is the first record at or after the offset. */
export function RecordPage({ topic, partition, offset: wanted }: RecordAddress) {
  const query = { partition, offset: wanted, direction: 'forward', limit: 1 } as const
  const isNext = parameter('next') !== ''
  const next = useGet('/v1/topics/{topic}/records/search', isNext ? { path: { topic }, query } : null, {
    refreshMs: null,
  })
  if (isNext && next.data === undefined) return <Loaded query={next}>{() => null}</Loaded>
  const offset = next.data?.records[0]?.offset ?? wanted
  return (
    <Page
      title={`Record ${recordId({ partition, offset })}`}
      parents={[
        ['Topics', href(['topics'])],
        [topic, href(['topics', topic])],
      ]}
      actions={
        <a class="button" href={href(['topics', topic], { start: 'offset', partition, offset })}>
          Browse from here
        </a>
      }
    >
      <Card title={`Partition ${partition}, offset ${offset}`}>
        <WholeRecord topic={topic} partition={partition} offset={offset} />
      </Card>
    </Page>
  )
}

/** All fields of a search result. Loads the whole record if the result was shortened. */
export function RecordDetails({ record }: { readonly record: FoundRecord }) {
  const { topic, partition, offset } = record
  return record.shortened ? (
    <WholeRecord topic={topic} partition={partition} offset={offset} />
  ) : (
    <RecordView record={record} />
  )
}

function WholeRecord(path: RecordAddress) {
  const query = useGet(
    '/v1/topics/{topic}/partitions/{partition}/records/{offset}',
    { path },
    { refreshMs: null },
  )
  return <Loaded query={query}>{(record) => <RecordView record={record} />}</Loaded>
}

function RecordView({ record }: { readonly record: StoredRecord }) {
  const { key, value, headers, timestamp } = record
  return (
    <>
      <div class="heading">
        <Properties
          of={{
            Time: <RecordTime timestamp={timestamp} />,
            Key: !key && <Preview content={key} />,
            Value: value === null ? 'null (a tombstone)' : value === '' && 'empty',
          }}
        />
        <ResendRecord record={record} />
      </div>
      {key && <ContentView label="Key" content={key} />}
      {value && <ContentView label="Value" content={value} />}
      {headers.length > 0 && (
        <>
          <strong>Headers</strong>
          <Code label="headers" text={headers.map(headerLine).join('\n')} />
        </>
      )}
    </>
  )
}

function headerLine({ key, value }: StoredRecord['headers'][number]): string {
  if (typeof value === 'string') return `${key}: ${value}`.replaceAll('\n', '\n  ')
  return `${key}: ${value === null ? '(null)' : `(binary) ${toHex(bytesOf(value))}`}`
}

function ContentView({ label, content }: { readonly label: string; readonly content: Content }) {
  const isText = typeof content === 'string'
  const [view, setView] = useState<keyof typeof VIEWS>(
    !isText ? 'hex' : /^\s*[[{]/.test(content) ? 'json' : 'text',
  )
  const bytes = useMemo(() => bytesOf(content), [content])
  const text = useMemo(
    () => (view === 'hex' ? hexDump(bytes) : isText ? content : new TextDecoder().decode(bytes)),
    [bytes, view],
  )
  return (
    <>
      <div class="heading">
        <p>
          <strong>{label}</strong> <span class="muted small">{formatBytes(bytes.length)}</span>
        </p>
        <Segmented label={`${label} view`} options={VIEWS} value={view} onChange={setView} />
      </div>
      <Code label={label.toLowerCase()} text={text} isJson={view === 'json'} />
    </>
  )
}
