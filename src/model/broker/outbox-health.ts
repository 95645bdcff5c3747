import { type OutboxSnapshot, outboxStatus } from './outboxes.ts'

/** The alert MillraceOutboxRowOld has the same threshold. */
const ROW_AGE_MINUTES_MAX = 5
/** Retries need no operator while every row is younger than this. */
const RETRY_GRACE_MS = 60_000

/** An outbox as the HTTP API, the CLI and `cluster health` show it. */
export type OutboxJson = ReturnType<typeof outboxJson>

/** Returns an outbox with its warnings. The CLI and the console display these, and derive none of their own. */
export function outboxJson(outbox: OutboxSnapshot) {
  const status = outboxStatus(outbox)
  const { state, database, contactAgeMs, backlog, problem } = status
  return {
    id: outbox.id,
    state,
    database,
    batch: outbox.batch,
    last_contact_age_ms: contactAgeMs && Math.round(contactAgeMs),
    ...(backlog && { backlog: { ...backlog, rejections: [...backlog.rejections] } }),
    ...(problem && { problem: { database: problem.database, error: problem.error! } }),
    warnings: outboxWarnings(outbox.id, status),
  }
}

function outboxWarnings(id: string, { state, backlog, problem }: ReturnType<typeof outboxStatus>) {
  const warnings: { kind: string; message: string; next_step: string }[] = []
  const warn = (kind: string, message: string, nextStep: string) =>
    warnings.push({ kind: `outbox-${kind}`, message: `${id} ${message}`, next_step: nextStep })
  const rows = (count: number) => (count === 1 ? '1 row' : `${count} rows`)
  if (state === 'silent')
    warn(
      'no-contact',
      'has no relay in contact',
      `Start 'millrace outbox relay', or check its log. If the database is gone for good, stop its relays and run 'millrace outbox delete ${id}'.`,
    )
  if (problem !== null && state === 'stopped')
    warn(
      'relay-stopped',
      `is stopped, because its relay on ${problem.database} reports: ${problem.error}`,
      'Run the command in this message, or fix the cause. The relay then continues without a restart.',
    )
  else if (problem !== null)
    warn(
      'relay-problem',
      `is active, but a relay on ${problem.database} reports: ${problem.error}`,
      'If that database is a copy, such as staging, stop its relay. Otherwise run the command in this message, or fix the cause.',
    )
  if (backlog === null) return warnings
  const { in_doubt: inDoubt, invalid, retrying, oldest_row_age_ms: ageMs } = backlog
  const errors = backlog.rejections.map(({ error }) => `"${error}"`).join(', ')
  const reason = errors && ` Errors of all rejected rows: ${errors}.`
  if (inDoubt > 0)
    warn(
      'rows-in-doubt',
      `has ${rows(inDoubt)} in doubt, which may have been applied already`,
      "List them with 'millrace outbox resume --dry-run'. Then run 'millrace outbox resume' with '--in-doubt apply' or '--in-doubt delete'.",
    )
  if (invalid > 0)
    warn(
      'rows-invalid',
      `has ${rows(invalid)} rejected as invalid`,
      `Correct or delete them. To find them, run: SELECT id, error FROM millrace.outbox WHERE retry_at = 'infinity'.${reason}`,
    )
  if (retrying > 0 && ageMs > RETRY_GRACE_MS)
    warn(
      'rows-retrying',
      `has ${rows(retrying)} waiting for a retry`,
      `Fix the cause, such as a missing queue or permission.${reason}`,
    )
  if (ageMs > ROW_AGE_MINUTES_MAX * 60_000)
    warn(
      'row-old',
      `has a row that is older than ${ROW_AGE_MINUTES_MAX} minutes`,
      warnings.length > 0
        ? 'Resolve the other warnings of this outbox first.'
        : 'The relay is behind. Check its log, and the load of PostgreSQL and the brokers.',
    )
  return warnings
}
