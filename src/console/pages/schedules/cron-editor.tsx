import { useState } from 'preact/hooks'
import { useGet } from '../../lib/use-query.ts'
import { type Binding, TextField } from '../../ui/fields.tsx'
import { Loaded, Notice } from '../../ui/status.tsx'
import { Time } from '../../ui/values.tsx'
import type { Texts } from '../definitions/definition-form.tsx'

/** The display names of common cron patterns. */
export const PRESETS: Texts = {
  '@every 10s': 'Every 10 seconds',
  '* * * * *': 'Every minute',
  '*/15 * * * *': 'Every 15 minutes',
  '0 * * * *': 'Every hour',
  '0 0 * * *': 'Every day at midnight',
  '0 9 * * MON-FRI': 'Weekdays at 09:00',
  '0 0 1 * *': 'The first of each month',
  '@manually': 'Only on demand',
}
const DATE_PARTS = { weekday: 'short', day: '2-digit', month: 'short', year: 'numeric' } as const
const PART_LABELS = ['Second', 'Minute', 'Hour', 'Day of month', 'Month', 'Day of week', 'Year']

/** One labelled input for each field of a cron expression. Renders nothing for other patterns. */
export function CronParts({ value, onChange }: Binding<string>) {
  // An input that the user has emptied stays empty, and counts as `*`.
  const [typed, setTyped] = useState<readonly string[]>([])
  const join = (parts: readonly string[]) => parts.map((part) => part || '*').join(' ')
  const parts = join(typed) === value ? typed : value.trim().split(/\s+/)
  if (/[@=]/.test(value) || parts.length < 5 || parts.length > PART_LABELS.length) return null
  const labels = PART_LABELS.slice(parts.length === 5 ? 1 : 0)
  function change(index: number, text: string): void {
    const changed = parts.with(index, text.replace(/\s/g, ''))
    setTyped(changed)
    onChange(join(changed))
  }
  return (
    <div class="cron-parts">
      {parts.map((part, index) => (
        <TextField
          key={labels[index]}
          label={labels[index]!}
          placeholder="*"
          value={part}
          onChange={(text) => change(index, text)}
        />
      ))}
      <p class="muted small">
        Use * for every value, 1,15 for a list, MON-FRI for a range and */5 for every fifth.
      </p>
    </div>
  )
}

/** The next runs of the schedule in a form, as the broker computes them. */
export function CronPreview({ texts }: { readonly texts: Texts }) {
  const { id: name, pattern, zone, dialect, dst, start, end, exclude } = texts
  const entries = Object.entries({ name, pattern, zone, dialect, dst, start, end, exclude })
  const query = Object.fromEntries(entries.filter(([, text]) => text))
  const preview = useGet('/v1/cron/preview', { query }, { debounceMs: 150 })
  return (
    <section class="cron-preview" aria-label="Next runs">
      <strong>Next runs</strong>
      {(texts['limit'] || texts['jitter_ms']) && <span class="muted"> without the run limit and jitter</span>}
      <Loaded query={preview}>
        {({ local_times: times, error }) =>
          error ? <Notice tone="warning">{error}</Notice> : <RunTimes times={times} />
        }
      </Loaded>
    </section>
  )
}

/** Formats a time at its own UTC offset, because the browser's time zone data can differ from the broker's. */
function formatAtOffset(time: string): string {
  const local = new Date(`${time.slice(0, -6)}Z`)
  const offset = time.slice(-6).replace('+00:00', '')
  return `${local.toLocaleTimeString('en-GB', { timeZone: 'UTC', ...DATE_PARTS })} UTC${offset}`
}

/** A list of upcoming times in a schedule's own time zone. Each ends with its UTC offset. */
export function RunTimes({ times }: { readonly times: readonly string[] }) {
  if (times.length === 0) return <p class="muted">No runs are scheduled.</p>
  return (
    <ol class="run-times">
      {times.map((time) => (
        <li key={time}>
          {formatAtOffset(time)}{' '}
          <span class="muted">
            <Time value={time} isRelative />
          </span>
        </li>
      ))}
    </ol>
  )
}
