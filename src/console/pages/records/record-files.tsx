import { useEffect, useState } from 'preact/hooks'
import { HttpProblemError, type StoredRecord } from '../../../../sdk/javascript/src/client.ts'
import { parseJson } from '../../../base/exact-json.ts'
import { decodeText, nonBlankLines } from '../../../base/text.ts'
import { api, errorMessage, isTemporary } from '../../lib/api.ts'
import type { IdempotencyHeader } from '../../lib/bulk.ts'
import { cliCommand } from '../../lib/cli-command.ts'
import { formatCount } from '../../lib/format.ts'
import { identity } from '../../lib/session.ts'
import { Action } from '../../ui/action.tsx'
import { SelectField, TextField } from '../../ui/fields.tsx'
import { closeDialog, openDialog, showToast } from '../../ui/overlays.tsx'
import { Notice } from '../../ui/status.tsx'
import { recordId } from './record-content.ts'
import { reloadRecords, type SearchQuery } from './use-record-search.ts'

const FORMATS = { jsonl: 'JSON lines (exact, can be imported)', csv: 'CSV (for spreadsheets)' }
const COLUMNS = ['topic', 'partition', 'offset', 'timestamp', 'key', 'value', 'headers'] as const
const FILE_BYTES_MAX = 256 * 1024 * 1024
const REQUEST_RECORDS_MAX = 1000
const REQUEST_CHARACTERS_MAX = 256 * 1024

interface ExportProps {
  readonly topic: string
  readonly query: SearchQuery
}

/** The button that downloads the records of a search. It is hidden if the operator has disabled exports. */
export function ExportRecords(props: ExportProps) {
  if (!identity.value.export_allowed) return null
  return (
    <button
      type="button"
      onClick={() => openDialog({ title: 'Export records', content: <ExportForm {...props} /> })}
    >
      Export
    </button>
  )
}

function ExportForm(props: ExportProps) {
  const [format, setFormat] = useState<keyof typeof FORMATS>('jsonl')
  const [limit, setLimit] = useState('')
  const [{ count, error, warning }, setState] = useState<{
    count?: number
    error?: unknown
    warning?: string
  }>({})
  const [controller] = useState(new AbortController())
  useEffect(() => () => controller.abort(), [])
  async function run(): Promise<void> {
    setState({ count: 0 })
    const countMax = limit === '' ? Number.POSITIVE_INFINITY : Number(limit)
    // One more record shows whether the limit has cut the export short.
    const found = await readRecords(props, countMax + 1, controller.signal, (count) => setState({ count }))
    const records = found.slice(0, countMax)
    const isNewestFirst = props.query.direction === 'backward'
    // An import must write the records in their original order.
    if (isNewestFirst) records.reverse()
    const lines = format === 'csv' ? [COLUMNS.join(), ...records.map(csvLine)] : records.map(jsonLine)
    const href = URL.createObjectURL(new Blob(lines.map((line) => `${line}\n`)))
    Object.assign(document.createElement('a'), { href, download: `${props.topic}.${format}` }).click()
    URL.revokeObjectURL(href)
    if (found.length > countMax) {
      const part = `${isNewestFirst ? 'newest' : 'first'} ${formatCount(countMax, 'record')}`
      return setState({
        warning: `The file has only the ${part}, and more match. Clear the maximum to export all.`,
      })
    }
    showToast(`Exported ${formatCount(records.length, 'record')}`)
    closeDialog()
  }
  function submit(event: Event): void {
    event.preventDefault()
    if (count === undefined) run().catch((error) => setState({ error }))
  }
  return (
    <form class="stack" onSubmit={submit}>
      <p class="muted">
        Downloads the records that match the current search. The file lists the oldest first.
      </p>
      <SelectField label="Format" options={FORMATS} value={format} onChange={setFormat} />
      <TextField
        label="Maximum number of records"
        type="number"
        placeholder="All"
        value={limit}
        onChange={setLimit}
      />
      <div class="dialog-footer">
        {error !== undefined && <Notice tone="bad">{errorMessage(error)}</Notice>}
        {warning !== undefined && <Notice tone="warning">{warning}</Notice>}
        {count !== undefined && <Notice>{formatCount(count, 'record')} so far…</Notice>}
        <button type="button" onClick={closeDialog}>
          Cancel
        </button>
        <button type="submit" class="primary" aria-busy={count !== undefined}>
          Download
        </button>
      </div>
    </form>
  )
}

async function readRecords(
  { topic, query }: ExportProps,
  countMax: number,
  signal: AbortSignal,
  onProgress: (count: number) => void,
) {
  const records: StoredRecord[] = []
  for (let cursor = '', bytes = 0; records.length < countMax; ) {
    const limit = Math.min(REQUEST_RECORDS_MAX, countMax - records.length)
    const params = { path: { topic }, query: { ...query, cursor, limit, shorten: false } }
    const { data } = await api.GET('/v1/topics/{topic}/records/search', { params, signal })
    const {
      skipped: [skipped],
      unavailable_partitions: [unavailable],
    } = data
    if (skipped) throw new Error(`Cannot export record ${recordId(skipped)}: ${skipped.reason}.`)
    if (unavailable !== undefined) throw new Error(`Partition ${unavailable} has no leader. Try again later.`)
    bytes += JSON.stringify(data.records).length
    if (bytes > FILE_BYTES_MAX)
      throw new Error('The export exceeds 256 MiB. Export fewer records, or use millrace consume --json.')
    onProgress(records.push(...data.records))
    if (data.remaining === 0) break
    cursor = data.next
  }
  return records
}

function jsonLine(record: StoredRecord): string {
  return JSON.stringify(Object.fromEntries(COLUMNS.map((name) => [name, record[name]])))
}

/**
 * Formats a record as one CSV line. Prefixes a cell with an apostrophe if a spreadsheet would run it as a
 * formula or round it as a long number.
 */
function csvLine(record: StoredRecord): string {
  return COLUMNS.map((name) => {
    const value = record[name]
    if (value === null || typeof value === 'number') return value
    const text = typeof value === 'string' ? value : JSON.stringify(value)
    return `"${/^(?:[\s=+@＝＋－＠-]|\d{16,}$)/.test(text) ? "'" : ''}${text.replaceAll('"', '""')}"`
  }).join()
}

/** The button that writes the records of a JSON lines file to a topic. */
export function ImportRecords({ topic }: { readonly topic: string }) {
  return (
    <Action
      label="Import"
      title={`Import records into ${topic}`}
      description='Choose an export, or a file with one record per line, such as {"key":"a","value":"b"}. Records keep their partition and timestamp if they have them.'
      permission={['write', 'topic', topic]}
      initial={{ file: undefined as File | undefined, partition: '' }}
      fields={({ set, bind }) => (
        <>
          <div class="field">
            <label for="import-file">JSON lines file</label>
            <input
              id="import-file"
              type="file"
              required
              onChange={(event) => set({ file: event.currentTarget.files?.[0] })}
            />
          </div>
          <TextField
            label="Partition"
            type="number"
            placeholder="As in the file"
            hint="Set it if this topic has fewer partitions than the exported topic."
            {...bind('partition')}
          />
        </>
      )}
      command={({ file, partition }) =>
        cliCommand('produce', [topic], { 'from-json': true, file: file!.name, partition })
      }
      submit={({ file, partition }, header) => importFile(topic, file!, partition, header)}
      success="Records imported"
      onDone={reloadRecords}
    />
  )
}

async function importFile(
  topic: string,
  file: File,
  partition: string,
  header: IdempotencyHeader,
): Promise<void> {
  if (file.size > FILE_BYTES_MAX) throw new Error('The file exceeds 256 MiB. Import it with the CLI command.')
  const batches: StoredRecord[][] = []
  const params = { path: { type: 'topic', name: topic } } as const
  const response = await api.GET('/v1/configs/{type}/{name}', { params }).catch(() => null)
  const configOf = (key: string) => response?.data.configs.find(({ name }) => name === key)?.value
  // The records of a request can form one batch, and a character has up to 3 bytes.
  const lengthMax = Math.min(REQUEST_CHARACTERS_MAX, Number(configOf('max.message.bytes') ?? Infinity) / 4)
  let length = lengthMax
  const text = decodeText(new Uint8Array(await file.arrayBuffer()), file.name)
  for (const { number, text: line } of nonBlankLines(text)) {
    length += line.length
    if (length > lengthMax || batches.at(-1)!.length === REQUEST_RECORDS_MAX) {
      batches.push([])
      length = line.length
    }
    try {
      batches
        .at(-1)!
        .push({ ...(parseJson(line) as StoredRecord), ...(partition && { partition: Number(partition) }) })
    } catch (error) {
      const reason = error instanceof RangeError ? `invalid: ${error.message}` : 'not valid JSON'
      throw new Error(`Line ${number} is ${reason}. No records were imported.`)
    }
  }
  if (batches.length === 0) throw new Error('The file has no records.')
  checkRetention(configOf, batches.flat())
  await checkPartitions(topic, batches.flat())
  let count = 0
  for (const body of batches) {
    const params = { path: { topic }, header: { 'Idempotency-Key': `${header['Idempotency-Key']}-${count}` } }
    await api.POST('/v1/topics/{topic}/records', { params, body }).catch((error) => {
      // The broker writes each partition separately, and returns a receipt for each record that it has stored.
      const { records: receipts = [] } = (error instanceof HttpProblemError ? error.problem : {}) as {
        records?: unknown[]
      }
      const storedCount = receipts.filter(Boolean).length
      const unknown = isTemporary(error)
        ? `, and up to ${body.length - storedCount} more may have been written`
        : ''
      throw new Error(
        `The import stopped after writing ${formatCount(count + storedCount, 'record')}${unknown}: ${errorMessage(error)}`,
      )
    })
    count += body.length
  }
}

/** Rejects records that retention would delete at its next check. A user who may not read the configs gets no check. */
function checkRetention(
  configOf: (key: string) => string | null | undefined,
  records: readonly StoredRecord[],
): void {
  const retentionMs = Number(configOf('retention.ms') ?? -1)
  const expires =
    configOf('cleanup.policy')?.includes('delete') && configOf('message.timestamp.type') === 'CreateTime'
  if (!expires || retentionMs < 0) return
  const expired = records.filter(({ timestamp }) => timestamp > 0 && Date.now() - timestamp > retentionMs)
  if (expired.length > 0)
    throw new Error(
      `Retention would delete ${formatCount(expired.length, 'record')} at once, so none were imported. Raise the topic's retention.ms first.`,
    )
}

async function checkPartitions(topic: string, records: readonly StoredRecord[]): Promise<void> {
  const { data } = await api.GET('/v1/topics/{topic}', { params: { path: { topic } } })
  const outside = records.find(({ partition }) => partition >= data.partitions.length)
  if (outside !== undefined)
    throw new Error(
      `No records were imported. Some are for partition ${outside.partition}, but ${topic} has only ${formatCount(data.partitions.length, 'partition')}. Add partitions, or set Partition.`,
    )
}
