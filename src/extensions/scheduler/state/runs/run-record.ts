import { getOrCreate } from '../../../../base/collections.ts'
import { SCHEDULE_ID } from '../../../../model/formats/delay-headers.ts'
import { WEBHOOK_ENDPOINT_HEADER, WEBHOOK_ID_HEADER } from '../../../../model/formats/service-records.ts'
import { textHeader } from '../../../../protocol/record-fields.ts'
import type { EffectRecord } from '../../../../state-machine/service/service-machine.ts'
import type { ScheduleTarget } from '../../definition.ts'
import type { FiredRun } from './run-store.ts'

/**
 * Returns the ID of a run. It is derived from the schedule name and the scheduled time, so each time has
 * exactly one ID.
 */
export function runIdOf(scheduleId: string, scheduledMs: number, formatTime = formatRunTime): string {
  return `${scheduleId}@${formatTime(scheduledMs)}`
}

/** Formats Unix milliseconds as an RFC 3339 timestamp in UTC. */
export function formatRunTime(ms: number): string {
  return new Date(ms).toISOString()
}

/** The maximum number of formatted timestamps in the cache. */
const CACHED_TIMES_MAX = 100

/**
 * Returns a version of `formatRunTime` that caches recent results, because many runs share their scheduled
 * time and fire time.
 */
export function createCachedTimeFormatter(): (ms: number) => string {
  const cache = new Map<number, string>()
  return (ms) => {
    if (cache.size > CACHED_TIMES_MAX) cache.clear()
    return getOrCreate(cache, ms, () => formatRunTime(ms))
  }
}

/**
 * Builds the record that a schedule run writes. The scheduler's headers override custom headers with the same
 * name.
 */
export function runRecord(
  { key = null, value = null, headers: customHeaders, webhook }: ScheduleTarget,
  scheduleId: string,
  { id, scheduledMs, firedMs }: FiredRun,
  formatTime = formatRunTime,
): EffectRecord {
  const headers = [
    textHeader(SCHEDULE_ID, scheduleId),
    textHeader('run-id', id),
    textHeader('scheduled-for', formatTime(scheduledMs)),
    textHeader('fired-at', formatTime(firedMs)),
  ]
  if (webhook !== undefined)
    headers.push(
      textHeader(WEBHOOK_ID_HEADER, webhookMessageId(id)),
      textHeader(WEBHOOK_ENDPOINT_HEADER, webhook),
    )
  const custom = Object.entries(customHeaders ?? {})
    .filter(([name]) => !headers.some((header) => header.key === name))
    .map(([name, text]) => textHeader(name, text))
  return {
    key: key === null ? null : Buffer.from(key),
    value: value === null ? null : Buffer.from(value),
    headers: custom.length === 0 ? headers : [...custom, ...headers],
  }
}

/**
 * Converts a run ID to a webhook message ID, which must not contain dots. Schedule names contain no tildes,
 * so the result is unique.
 */
function webhookMessageId(runId: string): string {
  return runId.replaceAll('.', '~')
}

/** Returns whether a scheduler record is addressed to a webhook. */
export function isWebhookCall({ headers = [] }: EffectRecord): boolean {
  return headers.at(-1)?.key === WEBHOOK_ENDPOINT_HEADER
}

/** Extracts the run from the headers of a scheduler record. */
export function parseRunRecord({ headers = [] }: EffectRecord): FiredRun {
  // Skip the custom headers, which come first and may use the same names.
  const runHeaders = headers.slice(headers.findLastIndex(({ key }) => key === SCHEDULE_ID))
  const values = Object.fromEntries(runHeaders.map(({ key, value }) => [key, String(value)]))
  return {
    id: values['run-id']!,
    scheduledMs: Date.parse(values['scheduled-for']!),
    firedMs: Date.parse(values['fired-at']!),
  }
}
