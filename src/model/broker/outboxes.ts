/* The contract between the outbox routes and the relay service, which stores what the cluster knows about each outbox. */

/** The size of the hash by which the cluster remembers a row. */
export const ROW_HASH_BYTES = 8

/** An outbox that has started no batch for this long has no active relay. An idle relay starts one every 2 s. */
export const CONTACT_TIMEOUT_MS = 15_000
/** This shorter time applies if a relay of the active database reports a problem. */
const OWN_PROBLEM_TIMEOUT_MS = 5_000
/** A relay that cannot work repeats its report well within this time. */
const PROBLEM_TIMEOUT_MS = 30_000

/** The rows in an outbox table. `waiting` includes those behind a rejected row with the same ordering key. */
interface OutboxBacklog {
  readonly waiting: number
  readonly retrying: number
  readonly invalid: number
  readonly in_doubt: number
  /** By the database's clock. 0 if the table is empty. */
  readonly oldest_row_age_ms: number
  /** The most frequent errors of rejected rows. */
  readonly rejections: readonly { readonly error: string; readonly rows: number }[]
}

/** A relay's view of its database. The cluster shows it, and never acts on it. */
interface RelayReport {
  readonly database: string
  /** Why the relay applies no rows. Absent in a report of the active relay. */
  readonly error?: string
  /** Absent if the relay cannot read the table. */
  readonly backlog?: OutboxBacklog
}

type StoredReport = RelayReport & { readonly atMs: number }

/** The cluster's record of one outbox table. */
export interface OutboxEntry {
  readonly id: string
  /** The user that is charged for the memory. */
  readonly user: string
  /** The latest batch. Null if the cluster knows the outbox only from a report. */
  readonly batch: number | null
  /** Whether the history has the final result of the latest batch. Until then, it has all rows that were sent. */
  readonly isSettled: boolean
  /** When a relay last started a batch. */
  readonly contactMs: number
  /** The history has every row that this batch and later ones have applied. */
  readonly rememberedFrom: number
  /** No row that is missing from the history was created later than this, by the database's clock. */
  readonly forgottenUntilMs: number
  readonly report: StoredReport | null
  /** The last report with an error. It is separate, because it may come from a copy of the database. */
  readonly problem: StoredReport | null
}

/** `hashes` has `ROW_HASH_BYTES` for each row. */
export type OutboxCommand = { readonly outbox: string } & (
  | { readonly kind: 'begin'; readonly batch: number; readonly hashes: Buffer; readonly newestMs: number }
  | { readonly kind: 'close'; readonly batch: number }
  | { readonly kind: 'settle'; readonly batch: number; readonly hashes: Buffer }
  | { readonly kind: 'report'; readonly report: RelayReport }
  | { readonly kind: 'delete' }
)

/** A user's outbox whose eviction would free memory, with its latest batch in the partition that is full. */
export interface EvictionCandidate {
  readonly outbox: string
  readonly batch: number
}

/** The reason why a command changed nothing. `closed` also covers a batch that was sent twice. `candidates` starts with the oldest. */
export type OutboxRejection =
  | { readonly batchError: 'closed' | 'superseded' | 'unknown' | 'active' }
  | { readonly batchError: 'full'; readonly limit: string; readonly candidates: readonly EvictionCandidate[] }

/** `unwritten` returns the `ORDERING_HEADER` values of the records that have not reached their topics. */
export type OutboxQuery =
  | { readonly kind: 'unwritten' | 'list' }
  | { readonly kind: 'get'; readonly outbox: string }
  | { readonly kind: 'lookup'; readonly outbox: string; readonly hashes: Buffer }

/** An outbox as the service's leader saw it at `nowMs`. */
export interface OutboxSnapshot extends OutboxEntry {
  readonly nowMs: number
}

/** The successful reply to each command and query. A lookup has the indexes of the hashes that are in the history. */
export interface OutboxReplies {
  readonly unwritten: readonly string[]
  readonly list: readonly OutboxSnapshot[]
  readonly get: OutboxSnapshot
  readonly lookup: OutboxEntry & { readonly found: readonly number[] }
  readonly begin: OutboxSnapshot
  readonly close: OutboxSnapshot
  readonly settle: OutboxSnapshot
  readonly report: OutboxSnapshot
  readonly delete: OutboxSnapshot
}

export type OutboxReply = OutboxReplies[keyof OutboxReplies] | OutboxRejection

/**
 * Returns what operators see of an outbox, in the HTTP API and in the metrics. It is `stopped` if its relay runs but
 * cannot work, and `silent` if no relay is in contact.
 */
export function outboxStatus({ batch, contactMs, report, problem, nowMs }: OutboxSnapshot) {
  // A time from a clock that was ahead must not count as recent for ever.
  const isRecent = (atMs: number, timeoutMs: number) => Math.abs(nowMs - atMs) < timeoutMs
  const currentProblem = problem !== null && isRecent(problem.atMs, PROBLEM_TIMEOUT_MS) ? problem : null
  const hasOwnProblem = currentProblem !== null && currentProblem.database === report?.database
  const isActive =
    batch !== null && isRecent(contactMs, hasOwnProblem ? OWN_PROBLEM_TIMEOUT_MS : CONTACT_TIMEOUT_MS)
  const state = isActive ? 'active' : currentProblem === null ? 'silent' : 'stopped'
  const shown = state === 'stopped' ? currentProblem : report
  // An old report shows rows that are probably still there, but not that the table is empty.
  const stored = state === 'silent' && shown?.backlog?.oldest_row_age_ms === 0 ? undefined : shown?.backlog
  const elapsedMs = stored?.oldest_row_age_ms ? Math.max(0, Math.round(nowMs - shown!.atMs)) : 0
  return {
    state,
    /** An outbox without batches is listed only while its relay reports. */
    isListed: batch !== null || currentProblem !== null,
    database: shown?.database ?? null,
    contactAgeMs: batch === null ? null : Math.abs(nowMs - contactMs),
    backlog: stored ? { ...stored, oldest_row_age_ms: stored.oldest_row_age_ms + elapsedMs } : null,
    problem: currentProblem,
  } as const
}
