import { MillraceError } from '../../../sdk/javascript/src/errors.ts'
import type { FailedOutboxRow, OutboxRow } from '../../../sdk/javascript/src/generated/paths.ts'
import { Transport } from '../../../sdk/javascript/src/transport/transport.ts'
import { backoffMs } from '../../base/backoff.ts'
import { messageOf } from '../../base/errors.ts'
import { sleep } from '../../base/timing.ts'
import { BATCH_ROWS_MAX, ROW_BODY_BYTES_MAX } from '../../model/formats/outbox-rows.ts'
import type { HttpContext } from '../common/command-context.ts'
import {
  type OutboxPosition,
  OutboxTable,
  primaryKeyOf,
  printable,
  type ReadyRow,
  SESSION_TIMEOUT_MS,
} from './outbox-table.ts'

/** The interval at which a relay checks for rows without a notification, for due retries, and for the lock. */
const POLL_MS = 1_000
/** After this time without rows, an empty batch frees the broker's receipts. */
const IDLE_MS = 10_000
/** A lasting problem is logged again after this time. */
const LOG_INTERVAL_MS = 60_000
const TOO_LARGE = 413
/** The statuses that one row can cause for its whole batch, for example in a web application firewall. */
const CONTENT_STATUSES: ReadonlySet<number | undefined> = new Set([400, 403, 406, TOO_LARGE, 500])

/** The fixes for the errors that protect against a repeated or misdirected row. */
const ADVICE: Readonly<Record<string, string>> = {
  'urn:millrace:problem:outbox-batch-superseded':
    'If this persists, the database was restored or copied, and its rows may have been applied already. Check them, then run: UPDATE millrace_outbox_state SET id = DEFAULT',
  'urn:millrace:problem:outbox-other-cluster':
    'Check --http. To move the outbox to this cluster, run: UPDATE millrace_outbox_state SET cluster_id = NULL',
}

/**
 * Applies the rows of an outbox table exactly once (ADR 117). It never sends a batch twice. After any failure, it
 * starts a new session, which closes the current batch and so learns which of its rows were applied.
 */
export class Relay {
  /** Whether this relay holds the lock and has reached the cluster. */
  isActive = false
  appliedCount = 0
  failureCount = 0
  readonly #context: HttpContext
  readonly #databaseUrl: string
  readonly #transport: Transport
  readonly #stopped: AbortSignal
  /** Aborted when there may be new rows. */
  #wakeUp = new AbortController()
  #failuresInRow = 0
  /** Shrinks while a broker or proxy rejects whole requests. */
  #rowsMax = BATCH_ROWS_MAX
  readonly #logged = new Map<string, { readonly atMs: number; readonly identity: string }>()

  constructor(context: HttpContext, databaseUrl: string, stopped: AbortSignal) {
    this.#context = context
    this.#databaseUrl = databaseUrl
    this.#stopped = stopped
    const timeoutMs = SESSION_TIMEOUT_MS / 2
    const options = { ...context.http.sdkOptions, requestTimeoutMs: timeoutMs, retryTimeoutMs: timeoutMs }
    this.#transport = new Transport(options, context.io.environment)
    stopped.addEventListener('abort', () => this.#wakeUp.abort())
  }

  /** Runs until the relay is stopped. No failure of PostgreSQL or the cluster ends it. */
  async run(): Promise<void> {
    const { environment } = this.#context.io
    while (!this.#stopped.aborted) {
      const table = new OutboxTable(this.#databaseUrl)
      try {
        await this.#runSession(table)
      } catch (error) {
        this.failureCount++
        const advice = error instanceof MillraceError && ADVICE[String(error.problem?.type)]
        const message = messageOf(this.#context.http.explain(error))
        this.#log('state', advice ? `${message}. ${advice}` : `${message}; retrying`)
      }
      this.isActive = false
      table.close()
      await sleep(
        environment,
        backoffMs(this.#failuresInRow++, 100, 2 * POLL_MS, environment.random()),
        this.#stopped,
      )
    }
    this.#transport.close()
  }

  async #runSession(table: OutboxTable): Promise<void> {
    const { environment } = this.#context.io
    await table.connect()
    for (let attempt = 0; !(await table.tryLock()); attempt++) {
      if (attempt === 0) this.#log('state', 'standing by: another relay is active')
      await sleep(environment, POLL_MS, this.#stopped)
      if (this.#stopped.aborted) return
    }
    await table.listen(() => this.#wakeUp.abort())
    let position = await this.#closeBatch(table, await table.position(), [])
    this.isActive = true
    this.#log('state', `relaying ${position.outbox} to cluster ${position.clusterId}`)
    let retryAtMs = 0
    let idleAtMs = environment.monotonicMs() + IDLE_MS
    while (!this.#stopped.aborted) {
      this.#wakeUp = new AbortController()
      const nowMs = environment.monotonicMs()
      const isRetryDue = nowMs >= retryAtMs
      if (isRetryDue) await table.releaseLines()
      const hasRetries = isRetryDue && (await table.releaseRetries())
      const { rows, heldCount } = await table.readRows(this.#rowsMax)
      const { sendable, oversized } = splitOversized(rows)
      const { applied, failed } = await this.#send(position, sendable)
      // Retries that keep failing get one batch per interval, so that they cannot starve newer rows.
      const hasFailedRetries = failed.length > 0 && rows.some((row) => row.isRetry)
      if (hasFailedRetries || (isRetryDue && !hasRetries)) retryAtMs = environment.monotonicMs() + POLL_MS
      if (rows.length > 0) {
        // A delayed copy of the request could still apply a row that has no receipt.
        position = await (applied.length < rows.length
          ? this.#closeBatch(table, position, [...oversized, ...failed])
          : this.#finishBatch(table, position, applied, []))
        idleAtMs = nowMs + IDLE_MS
      } else if (nowMs >= idleAtMs) {
        position = await this.#closeBatch(table, position, [])
        idleAtMs = Number.POSITIVE_INFINITY
      } else if (heldCount === 0) await sleep(environment, POLL_MS, this.#wakeUp.signal)
      this.#failuresInRow = 0
    }
  }

  async #send(
    { outbox, batch, clusterId }: OutboxPosition,
    rows: OutboxRow[],
  ): Promise<{ applied: readonly string[]; failed: readonly FailedOutboxRow[] }> {
    if (rows.length === 0) return { applied: [], failed: [] }
    try {
      const input = { path: { outbox, batch }, body: { cluster_id: clusterId!, rows } }
      const result = await this.#transport.call('post', '/v1/outboxes/{outbox}/batches/{batch}', input, {
        resend: 'never',
      })
      this.#rowsMax = Math.min(BATCH_ROWS_MAX, Math.ceil(this.#rowsMax * 1.25))
      return result
    } catch (error) {
      // A proxy may also close the connection on a large request.
      this.#rowsMax = Math.ceil(rows.length / 2)
      const status = error instanceof MillraceError ? error.status : undefined
      if (!CONTENT_STATUSES.has(status)) throw error
      // Smaller batches isolate the row. If the cause is not a row, closing the batch fails too.
      if (rows.length > 1) return { applied: [], failed: [] }
      return {
        applied: [],
        failed: [{ id: rows[0]!.id, error: messageOf(error), is_temporary: status !== TOO_LARGE }],
      }
    }
  }

  async #closeBatch(
    table: OutboxTable,
    position: OutboxPosition,
    failed: readonly FailedOutboxRow[],
  ): Promise<OutboxPosition> {
    const { outbox, batch, clusterId } = position
    const input = { path: { outbox, batch }, body: clusterId === null ? {} : { cluster_id: clusterId } }
    const closed = await this.#transport.call('post', '/v1/outboxes/{outbox}/batches/{batch}/close', input, {
      resend: 'as-is',
    })
    const applied = new Set(closed.applied)
    const remaining = failed.filter(({ id }) => !applied.has(id))
    return this.#finishBatch(
      table,
      { outbox, batch, clusterId: closed.cluster_id },
      closed.applied,
      remaining,
    )
  }

  async #finishBatch(
    table: OutboxTable,
    position: OutboxPosition,
    applied: readonly string[],
    failed: readonly FailedOutboxRow[],
  ): Promise<OutboxPosition> {
    const next = await table.finishBatch(position, applied, failed)
    this.appliedCount += applied.length
    const [first] = failed
    if (first !== undefined) {
      const outcome = first.is_temporary ? 'will be retried' : 'is invalid and stays in the table'
      const others = failed.length > 1 ? ` (${failed.length - 1} more rows were rejected)` : ''
      this.#log(
        outcome,
        `row ${primaryKeyOf(first.id)} ${outcome}: ${printable(first.error)}${others}`,
        first.error,
      )
    }
    return next
  }

  /** Logs a message, unless the last one on this subject was recent and had the same `identity`. */
  #log(subject: string, message: string, identity = message): void {
    const { io } = this.#context
    const atMs = io.environment.monotonicMs()
    const last = this.#logged.get(subject)
    if (last?.identity === identity && atMs - last.atMs < LOG_INTERVAL_MS) return
    this.#logged.set(subject, { atMs, identity })
    io.log(message)
  }
}

/** Rejects the rows whose body is too large, and omits the later rows with their ordering keys. */
function splitOversized(rows: readonly ReadyRow[]) {
  const sendable: OutboxRow[] = []
  const oversized: FailedOutboxRow[] = []
  const heldKeys = new Set<string | undefined>()
  for (const { body, isRetry: _isRetry, ...row } of rows) {
    if (heldKeys.has(row.ordering_key)) continue
    if (body !== null) sendable.push({ ...row, body })
    else {
      oversized.push({
        id: row.id,
        error: `the body exceeds ${ROW_BODY_BYTES_MAX} bytes`,
        is_temporary: false,
      })
      if (row.ordering_key !== undefined) heldKeys.add(row.ordering_key)
    }
  }
  return { sendable, oversized }
}
