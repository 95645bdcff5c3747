import { hostname } from 'node:os'
import { MillraceError } from '../../../sdk/javascript/src/errors.ts'
import type { FailedOutboxRow } from '../../../sdk/javascript/src/generated/paths.ts'
import { Transport } from '../../../sdk/javascript/src/transport/transport.ts'
import { backoffMs } from '../../base/backoff.ts'
import { messageOf } from '../../base/errors.ts'
import { sleep } from '../../base/timing.ts'
import { BATCH_ROWS_MAX } from '../../model/formats/outbox-rows.ts'
import { CliError } from '../common/cli-error.ts'
import type { HttpContext } from '../common/command-context.ts'
import type { Database } from './database-url.ts'
import {
  LEASE_MS,
  type OutboxPosition,
  type OutboxState,
  OutboxTable,
  primaryKeyOf,
  printable,
  type ReadyRows,
} from './outbox-table.ts'
import { type RelayStatus, sendReports } from './relay-reports.ts'

/** The interval at which the active relay checks for new rows. It also limits the rate of its commits. */
const POLL_MS = 20
/** The interval at which it checks for due retries and for rows that a poll has missed. */
const SCAN_MS = 1_000
/** A scan after this time without a batch sends an empty one, which renews the lease and the last contact. */
const HEARTBEAT_MS = 1_500
const STANDBY_POLL_MS = 250
const RECONNECT_MS_MAX = 2_000
const REQUEST_TIMEOUT_MS = 7_500
/** After this time without rows, closing a batch frees the broker's receipts. */
const IDLE_MS = 10_000
/** A failure is reported to the cluster when it has occurred this many times in a row. */
const REPORTED_FAILURES_MIN = 3
/** A lasting problem is logged again after this time. */
const LOG_INTERVAL_MS = 60_000
const TOO_LARGE = 413
/** The statuses that one row can cause for its whole batch, for example in a web application firewall. */
const CONTENT_STATUSES: ReadonlySet<number | undefined> = new Set([400, 403, 406, TOO_LARGE, 500])

const RESUME_OR_RESET =
  "After a restore or a failover, run 'millrace outbox resume'. In a copy, such as staging, run 'millrace outbox reset --in-doubt delete'"
/** The causes and fixes of the responses that protect against a repeated or misdirected row. */
const STOP_REASONS: Readonly<Record<string, string>> = {
  'urn:millrace:problem:outbox-batch-superseded': `the cluster has batches that this database has missed, so its rows may have been applied. ${RESUME_OR_RESET}`,
  'urn:millrace:problem:outbox-not-found':
    "the cluster has deleted or evicted this outbox, so its rows may have been applied. To continue, run 'millrace outbox reset'",
  'urn:millrace:problem:outbox-other-cluster':
    "the outbox belongs to another cluster. Check the broker's address. If Millrace was restored or has switched to its standby, run 'millrace outbox resume'",
}

/** The position and the timers of a relay while it has the lease. Times are monotonic. */
interface Session {
  position: OutboxPosition
  /** Whether the last read suggests more rows, so that the next read needs no poll. */
  isBusy: boolean
  scanAtMs: number
  heartbeatAtMs: number
  /** When to close the batch if no more rows arrive. */
  idleAtMs: number
}

/** The relay applies no rows until an operator runs a command. */
class Stopped extends CliError {}
/** The state row is not as this relay left it. The next session finds out why. */
class Displaced extends Error {}

/**
 * Applies the rows of an outbox table exactly once (ADR 117 and ADR 124). It never sends a batch twice. After any
 * failure, it starts a new session, which closes the current batch and so learns which of its rows were applied.
 */
export class Relay implements RelayStatus {
  isActive = false
  problem: string | null = null
  outbox: string | null = null
  appliedCount = 0
  failureCount = 0
  readonly #context: HttpContext
  readonly #database: Database
  readonly #table: OutboxTable
  readonly #transport: Transport
  readonly #stopped: AbortSignal
  readonly #name: string
  #failuresInRow = 0
  /** The position that this relay last saw another one at, and since when. */
  #watched = { position: '', sinceMs: 0 }
  /** Shrinks while a broker or proxy rejects whole requests. */
  #rowsMax = BATCH_ROWS_MAX
  readonly #logged = new Map<string, { readonly atMs: number; readonly identity: string }>()

  constructor(context: HttpContext, database: Database, stopped: AbortSignal) {
    const { environment } = context.io
    this.#context = context
    this.#database = database
    this.#table = new OutboxTable(database)
    this.#stopped = stopped
    this.#name = printable(`${hostname()}/${process.pid}/${environment.randomBytes(4).toString('hex')}`)
    const timeouts = { requestTimeoutMs: REQUEST_TIMEOUT_MS, retryTimeoutMs: REQUEST_TIMEOUT_MS }
    this.#transport = new Transport({ ...context.http.sdkOptions, ...timeouts }, environment)
  }

  /** Runs until the relay is stopped. No failure of PostgreSQL or the cluster ends it. */
  async run(): Promise<void> {
    const { environment } = this.#context.io
    const reports = sendReports(this, this.#database, this.#transport, environment, this.#stopped)
    while (!this.#stopped.aborted) {
      await this.#runSession().catch((error) => this.#onFailure(error))
      this.isActive = false
      this.#table.close()
      await sleep(
        environment,
        backoffMs(this.#failuresInRow++, 100, RECONNECT_MS_MAX, environment.random()),
        this.#stopped,
      )
    }
    this.#transport.close()
    await reports
  }

  #onFailure(error: unknown): void {
    if (error instanceof Displaced) return
    this.failureCount++
    const message = messageOf(this.#context.http.explain(error))
    this.#log('state', error instanceof Stopped ? `stopped: ${message}` : `${message}; retrying`)
    if (this.#failuresInRow + 1 >= REPORTED_FAILURES_MIN) this.problem = message
  }

  async #runSession(): Promise<void> {
    const state = await this.#awaitTurn()
    if (state === null) return
    const position = await this.#takeOver(state)
    this.isActive = true
    this.#log('state', `relaying ${position.outbox} to cluster ${position.clusterId}`)
    // This frees the broker's receipts, and lets another relay take over at once.
    await this.#closeBatch({ ...(await this.#relayRows(position)), relay: null }, [])
  }

  /** Waits until no other relay advances the state. Resolves to null if this one is shut down first. */
  async #awaitTurn(): Promise<OutboxState | null> {
    const { environment } = this.#context.io
    for (
      let checkAtMs = 0;
      !this.#stopped.aborted;
      await sleep(environment, STANDBY_POLL_MS, this.#stopped)
    ) {
      const state = await this.#table.state()
      const { outbox, batch, relay, address } = state
      this.outbox = outbox
      if (state.mayBeCopy && address === this.#table.address)
        throw new Stopped(
          "this database was restored, so its rows may have been applied. Run 'millrace outbox resume'",
        )
      if (state.mayBeCopy)
        throw new Stopped(`this database may be a copy of ${address ?? 'another one'}. ${RESUME_OR_RESET}`)
      const position = `${outbox} ${batch}`
      const nowMs = environment.monotonicMs()
      if (position !== this.#watched.position) this.#watched = { position, sinceMs: nowMs }
      if (relay === null || relay === this.#name || nowMs - this.#watched.sinceMs >= LEASE_MS) return state
      if (nowMs >= checkAtMs) {
        // A wrong broker address or credential must show before this relay is needed.
        await this.#transport.call('get', '/v1/outboxes/{outbox}', { path: { outbox } })
        checkAtMs = nowMs + LOG_INTERVAL_MS
      }
      this.#log('state', `standing by: relay ${printable(relay)} has the lease`)
      this.problem = null
      this.#failuresInRow = 0
    }
    return null
  }

  async #takeOver(state: OutboxState): Promise<OutboxPosition> {
    try {
      return await this.#closeBatch({ ...state, relay: this.#name }, [], state.isNewServer)
    } catch (error) {
      const reason = error instanceof MillraceError && STOP_REASONS[String(error.problem?.type)]
      if (!reason) throw error
      // Another relay of this database may have advanced since the state was read.
      throw isSamePosition(await this.#table.state(), state) ? new Stopped(reason) : new Displaced()
    }
  }

  /** Applies rows until the relay is shut down, and returns the last position. */
  async #relayRows(start: OutboxPosition): Promise<OutboxPosition> {
    const { environment } = this.#context.io
    const table = this.#table
    const session: Session = {
      position: start,
      isBusy: false,
      scanAtMs: 0,
      heartbeatAtMs: 0,
      idleAtMs: Number.POSITIVE_INFINITY,
    }
    while (!this.#stopped.aborted) {
      const nowMs = environment.monotonicMs()
      const isScanDue = nowMs >= session.scanAtMs
      if (isScanDue) {
        await table.releaseLines()
        const hasReleased = await table.releaseRetries()
        if (!hasReleased) session.scanAtMs = nowMs + SCAN_MS
      }
      if (session.isBusy || isScanDue || (await table.poll(session.position)))
        await this.#relayReadyRows(session, nowMs)
      this.#failuresInRow = 0
      this.problem = null
      const remainingMs = nowMs + POLL_MS - environment.monotonicMs()
      if (remainingMs > 0) await sleep(environment, remainingMs, this.#stopped)
    }
    return session.position
  }

  /** Applies one batch of rows. Without rows, closes an idle batch or sends a heartbeat if either is due. */
  async #relayReadyRows(session: Session, nowMs: number): Promise<void> {
    const ready = await this.#table.readRows(this.#rowsMax)
    if (!isSamePosition(ready.state, session.position) || ready.state.mayBeCopy) throw new Displaced()
    const hasRows = ready.rows.length > 0
    session.isBusy = hasRows || ready.hasMore
    if (!hasRows && nowMs >= session.idleAtMs) {
      session.position = await this.#closeBatch(session.position, [])
      session.idleAtMs = Number.POSITIVE_INFINITY
      return
    }
    if (!hasRows && nowMs < session.heartbeatAtMs) return
    const { next, hasFailures } = await this.#runBatch(session.position, ready)
    session.position = next
    // Retries that keep failing get one batch per interval, so that they cannot starve newer rows.
    if (hasFailures && ready.hasRetries)
      session.scanAtMs = this.#context.io.environment.monotonicMs() + SCAN_MS
    if (hasRows) session.idleAtMs = nowMs + IDLE_MS
    session.heartbeatAtMs = nowMs + HEARTBEAT_MS
  }

  async #runBatch(position: OutboxPosition, ready: ReadyRows) {
    const { applied, failed } = await this.#send(position, ready)
    // A delayed copy of the request could still apply a row that has no receipt.
    const next = await (applied.length < ready.rows.length
      ? this.#closeBatch(position, failed)
      : this.#finishBatch(position, applied, []))
    return { next, hasFailures: failed.length > 0 }
  }

  async #send(
    { outbox, batch, clusterId }: OutboxPosition,
    { rows, newestMs }: ReadyRows,
  ): Promise<{ applied: readonly string[]; failed: readonly FailedOutboxRow[] }> {
    try {
      const input = {
        path: { outbox, batch },
        body: { cluster_id: clusterId!, rows, newest_row_ms: newestMs },
      }
      const result = await this.#transport.call('post', '/v1/outboxes/{outbox}/batches/{batch}', input, {
        resend: 'never',
      })
      this.#rowsMax = Math.min(BATCH_ROWS_MAX, Math.ceil(this.#rowsMax * 1.25))
      return result
    } catch (error) {
      if (rows.length === 0) throw error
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
    position: OutboxPosition,
    failed: readonly FailedOutboxRow[],
    isNewServer = false,
  ): Promise<OutboxPosition> {
    const { outbox, batch, clusterId } = position
    const input = { path: { outbox, batch }, body: clusterId === null ? {} : { cluster_id: clusterId } }
    const closed = await this.#transport.call('post', '/v1/outboxes/{outbox}/batches/{batch}/close', input, {
      resend: 'as-is',
    })
    if (isNewServer && closed.applied.length > 0)
      await this.#table.awaitPrepared(this.#context.io.environment)
    const applied = new Set(closed.applied)
    const remaining = failed.filter(({ id }) => !applied.has(id))
    return this.#finishBatch({ ...position, clusterId: closed.cluster_id }, closed.applied, remaining)
  }

  async #finishBatch(
    position: OutboxPosition,
    applied: readonly string[],
    failed: readonly FailedOutboxRow[],
  ): Promise<OutboxPosition> {
    const next = await this.#table.finishBatch(position, applied, failed)
    if (next === null) throw new Displaced()
    this.appliedCount += applied.length
    const [first] = failed
    if (first !== undefined) {
      const outcome = first.is_temporary ? 'will be retried' : 'is invalid and stays in the table'
      const others = failed.length > 1 ? ` (${failed.length} rows were rejected in this batch)` : ''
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

function isSamePosition(a: OutboxPosition, b: OutboxPosition): boolean {
  return (['outbox', 'batch', 'clusterId', 'relay', 'server'] as const).every(
    (field) => a[field] === b[field],
  )
}
