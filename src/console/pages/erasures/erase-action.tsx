import { useEffect, useState } from 'preact/hooks'
import { decodeText, nonBlankLines } from '../../../base/text.ts'
import { ErasureCount } from '../../../model/broker/erasure-count.ts'
import { api, errorMessage } from '../../lib/api.ts'
import { cliCommand } from '../../lib/cli-command.ts'
import { formatCount, formatNumber } from '../../lib/format.ts'
import { navigate } from '../../lib/router.ts'
import { useQuery } from '../../lib/use-query.ts'
import { Action, type Form } from '../../ui/action.tsx'
import { SelectField, TextField } from '../../ui/fields.tsx'
import { Loaded, Notice } from '../../ui/status.tsx'
import { Table } from '../../ui/table.tsx'
import { KEY_ENCODING_LABELS } from '../records/record-content.ts'

/** `checked` is the selection whose dry run has ended. */
const INITIAL = {
  keys: '',
  key_encoding: 'utf8' as keyof typeof KEY_ENCODING_LABELS,
  topics: '*',
  checked: '',
}
type Values = typeof INITIAL

function selectionOf({ keys, key_encoding, topics }: Values) {
  const lines = [...new Set(nonBlankLines(keys).map(({ text }) => text))]
  return { keys: lines, key_encoding, topics: topics.split(/[\s,]+/).filter((entry) => entry !== '') }
}

const SHARED = {
  variant: 'danger',
  confirmText: 'erase',
  success: 'Erasure started',
  onDone: (_: object, { data }: { readonly data: { readonly id: string } }) =>
    navigate(['erasures', data.id]),
} as const

/** The buttons that start an erasure, each after a typed confirmation. */
export function EraseActions() {
  return (
    <>
      <Action
        {...SHARED}
        label="Erase service state"
        description="Removes the bytes of deleted jobs, Redis keys, counters and other state from the services' logs."
        permission={['alter', 'cluster']}
        command={() => cliCommand('erase', [], { services: true })}
        submit={(_, header) =>
          api.POST('/v1/erasures', { params: { header }, body: { services: true, confirm: true } })
        }
      />
      <Action
        {...SHARED}
        label="Erase keys"
        description="Removes the existing records with these keys from every copy. This cannot be cancelled or undone."
        isWide
        permission={['delete', 'topic']}
        initial={INITIAL}
        fields={EraseFields}
        isReady={(values) => values.checked === JSON.stringify(selectionOf(values))}
        command={(values) => {
          const { keys, key_encoding, topics } = selectionOf(values)
          const source = keys.length > 5 ? { 'keys-file': 'keys.txt' } : { key: keys }
          const encoding = key_encoding !== 'utf8' && key_encoding
          return cliCommand('erase', [], { ...source, 'key-encoding': encoding, topics })
        }}
        submit={(values, header) =>
          api.POST('/v1/erasures', { params: { header }, body: { ...selectionOf(values), confirm: true } })
        }
      />
    </>
  )
}

function EraseFields({ values, set, bind }: Form<Values>) {
  const selection = selectionOf(values)
  const { topics } = selection
  const id = JSON.stringify(selection)
  const [fileError, setFileError] = useState('')
  async function load(file: File | undefined): Promise<void> {
    set({ keys: '' })
    setFileError('')
    if (file) set({ keys: decodeText(new Uint8Array(await file.arrayBuffer()), file.name) })
  }
  const coverage = useQuery(
    topics,
    (signal) => api.POST('/v1/erasures/preview', { body: { topics }, signal }),
    {
      refreshMs: null,
      debounceMs: 300,
    },
  )
  return (
    <>
      <TextField label="Keys" hint="One key per line." rows={4} {...bind('keys')} />
      <label class="row small">
        Load keys from a file
        <input
          type="file"
          onChange={({ currentTarget }) =>
            load(currentTarget.files?.[0]).catch((error) => setFileError(errorMessage(error)))
          }
        />
      </label>
      {fileError && <Notice tone="bad">{fileError}</Notice>}
      <SelectField label="Key encoding" options={KEY_ENCODING_LABELS} {...bind('key_encoding')} />
      <TextField label="Topics" hint="Names or patterns with *, separated by commas." {...bind('topics')} />
      <Loaded query={coverage}>
        {({ topics: covered, denied_topics: denied }) => (
          <Notice
            tone={denied.length > 0 ? 'warning' : 'info'}
            title={`Covers ${formatCount(covered.length, 'topic')}`}
          >
            <p>{abbreviate(covered)}</p>
            {denied.length > 0 && <p>Not covered, for lack of the delete permission: {abbreviate(denied)}</p>}
          </Notice>
        )}
      </Loaded>
      {selection.keys.length > 0 && (
        <DryRun key={id} selection={selection} onEnd={() => values.checked !== id && set({ checked: id })} />
      )}
    </>
  )
}

function abbreviate(names: readonly string[]): string {
  return names.slice(0, 30).join(', ') + (names.length > 30 ? ` and ${names.length - 30} more` : '')
}

interface DryRunProps {
  readonly selection: ReturnType<typeof selectionOf>
  /** Runs when the count has finished or failed, or the user has skipped it. */
  readonly onEnd: () => void
}

/** Counts the matches page by page, and names the keys that look misread. Unmounting it cancels the count. */
function DryRun({ selection, onEnd }: DryRunProps) {
  const [run, setRun] = useState({ number: 0, isSkipped: false })
  const { data, error } = useQuery<ErasureCount>(
    run.isSkipped ? null : [run.number],
    async (signal, count = new ErasureCount()) => {
      const body = { ...selection, cursor: count.next! }
      count.add((await api.POST('/v1/erasures/preview', { body, signal })).data)
      return { data: count, isPartial: count.next !== null }
    },
    { refreshMs: null, debounceMs: 500 },
  )
  const hasEnded = run.isSkipped || error !== undefined || data?.next === null
  useEffect(() => void (hasEnded && onEnd()), [hasEnded])
  const count = data ?? new ErasureCount()
  const { warnings } = count.checkKeys(selection.keys)
  return (
    <>
      <div class="row">
        <button type="button" onClick={() => setRun({ number: run.number + 1, isSkipped: false })}>
          Dry run
        </button>
        {!hasEnded && (
          <button type="button" onClick={() => setRun({ ...run, isSkipped: true })}>
            Skip counting
          </button>
        )}
        {count.recordCount !== null && (
          <span>
            {count.isExact ? 'Found' : 'Found at least'} {formatCount(count.recordCount, 'record')}, with{' '}
            {formatNumber(count.matchedKeys.size)} of {formatCount(selection.keys.length, 'key')}.
          </span>
        )}
      </div>
      {error !== undefined && <Notice tone="bad">{errorMessage(error)}</Notice>}
      {hasEnded && warnings.length > 0 && (
        <Notice tone="warning" title="Keys must match exactly">
          {warnings.map((warning) => (
            <p key={warning}>{warning}</p>
          ))}
        </Notice>
      )}
      {data && (
        <Table
          label="Matches"
          rows={[...count.topics.values()].filter(({ count, warning }) => count !== 0 || warning !== null)}
          rowKey={({ topic }) => topic}
          columns={[
            { header: 'Topic', cell: ({ topic }) => topic },
            { header: 'Matches', kind: 'number', cell: ({ count }) => count && formatNumber(count) },
            { header: 'Warning', kind: 'wrap', cell: ({ warning }) => warning },
          ]}
        />
      )}
    </>
  )
}
