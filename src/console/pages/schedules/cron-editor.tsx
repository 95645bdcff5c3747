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
        {({ times, error }) =>
          error ? (
            <Notice tone="warning">{error}</Notice>
          ) : (
            <RunTimes times={times} zone={zoneOf(pattern!, zone)} />
          )
        }
      </Loaded>
    </section>
  )
}

/** Returns the time zone of a schedule, which a `CRON_TZ=` prefix in the pattern can set. */
export function zoneOf(pattern: string, zone: string | undefined): string {
  return /^\s*(?:CRON_)?TZ=(\S+)/.exec(pattern)?.[1] ?? (zone || 'UTC')
}

function formatInZone(time: string, timeZone: string): string {
  try {
    return new Date(time).toLocaleTimeString('en-GB', { timeZone, ...DATE_PARTS, timeZoneName: 'short' })
  } catch {
    // The browser's time zone database can be older than the broker's.
    return time
  }
}

/** A list of upcoming times in a schedule's own time zone. */
export function RunTimes({ times, zone }: { readonly times: readonly string[]; readonly zone: string }) {
  if (times.length === 0) return <p class="muted">No runs are scheduled.</p>
  return (
    <ol class="run-times">
      {times.map((time) => (
        <li key={time}>
          {formatInZone(time, zone)}{' '}
          <span class="muted">
            <Time value={time} isRelative />
          </span>
        </li>
      ))}
    </ol>
  )
}
