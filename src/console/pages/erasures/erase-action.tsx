import { useEffect, useState } from 'preact/hooks'
import type { ErasureMatches } from '../../../../sdk/javascript/src/generated/paths.ts'
import { api, errorMessage } from '../../lib/api.ts'
import { cliCommand } from '../../lib/cli-command.ts'
import { formatCount, formatNumber } from '../../lib/format.ts'
import { navigate } from '../../lib/router.ts'
import { useQuery } from '../../lib/use-query.ts'
import { Action, type Form } from '../../ui/action.tsx'
import { SelectField, TextField } from '../../ui/fields.tsx'
import { Loaded, Notice } from '../../ui/status.tsx'
import { Table } from '../../ui/table.tsx'

const ENCODINGS = { utf8: 'Text', base64: 'Base64', hex: 'Hexadecimal' }
const INITIAL = { keys: '', key_encoding: 'utf8' as keyof typeof ENCODINGS, topics: '*' }
type Values = typeof INITIAL

function selectionOf({ keys, key_encoding, topics }: Values) {
  const lines = keys.split(/\r?\n/).filter((line) => line !== '')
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
  const { topics } = selectionOf(values)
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
          onChange={async ({ currentTarget }) =>
            set({ keys: (await currentTarget.files?.[0]?.text()) ?? '' })
          }
        />
      </label>
      <SelectField label="Key encoding" options={ENCODINGS} {...bind('key_encoding')} />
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
      <DryRun key={JSON.stringify(values)} values={values} />
    </>
  )
}

function abbreviate(names: readonly string[]): string {
  return names.slice(0, 30).join(', ') + (names.length > 30 ? ` and ${names.length - 30} more` : '')
}

/** Counts the matches page by page. Closing the dialog or changing a field cancels the count. */
function DryRun({ values }: { readonly values: Values }) {
  const [isRunning, setRunning] = useState(false)
  const [result, setResult] = useState<{ rows?: ErasureMatches[]; isDone?: boolean; error?: string }>({})
  useEffect(() => {
    if (!isRunning) return
    const controller = new AbortController()
    const { signal } = controller
    const totals = new Map<string, ErasureMatches>()
    async function countFrom(cursor: string): Promise<void> {
      const { data } = await api.POST('/v1/erasures/preview', {
        body: { ...selectionOf(values), cursor },
        signal,
      })
      for (const { topic, count, warning } of data.matches) {
        const total = totals.get(topic)
        const sum = count === null ? null : count + (total?.count ?? 0)
        totals.set(topic, { topic, count: sum, warning: warning ?? total?.warning ?? null })
      }
      setResult({ rows: [...totals.values()], isDone: data.next === null })
      if (data.next !== null) return countFrom(data.next)
    }
    countFrom('')
      .catch((error) => signal.aborted || setResult({ error: errorMessage(error) }))
      .finally(() => signal.aborted || setRunning(false))
    return () => controller.abort()
  }, [isRunning])
  return (
    <>
      <div class="row">
        <button type="button" disabled={values.keys === ''} onClick={() => setRunning(!isRunning)}>
          {isRunning ? 'Stop the dry run' : 'Dry run'}
        </button>
        {result.isDone === false && <span class="muted">The counts are incomplete.</span>}
      </div>
      {result.error && <Notice tone="bad">{result.error}</Notice>}
      {result.rows && (
        <Table
          label="Matches"
          rows={result.rows.filter(({ count, warning }) => count !== 0 || warning !== null)}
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
