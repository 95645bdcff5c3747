import { effect, signal } from '@preact/signals'

const STORAGE_KEY = 'millrace.utc'

/** Whether the console shows and reads times in UTC, rather than in the browser's time zone. */
export const isUtc = signal(false)
try {
  isUtc.value = localStorage.getItem(STORAGE_KEY) === 'true'
  effect(() => localStorage.setItem(STORAGE_KEY, String(isUtc.value)))
} catch {
  // A browser that blocks third-party cookies also blocks the storage of an embedded portal.
}

/** Formats epoch milliseconds or an RFC 3339 time as `2026-01-31 14:05:09`, in the selected time zone. */
export function formatTime(time: number | string, { withMs = false } = {}): string {
  const date = new Date(time)
  const shifted = new Date(date.getTime() - (isUtc.value ? 0 : date.getTimezoneOffset() * 60_000))
  if (Number.isNaN(shifted.getTime())) return String(time)
  return shifted
    .toISOString()
    .replace('T', ' ')
    .slice(0, withMs ? -1 : -5)
}

/** Converts the value of a `datetime-local` input in the selected time zone to RFC 3339, or to '' if invalid. */
export function parseTime(text: string): string {
  return new Date(isUtc.value ? `${text}Z` : text).toJSON() ?? ''
}
