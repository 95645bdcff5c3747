import { AssertionError } from '../../base/assert.ts'
import type { Environment } from '../../base/environment.ts'
import type { AppendEntries, AppendReject } from '../../raft/messages.ts'
import type { Journal } from '../../storage/journal/journal.ts'
import type { Log } from '../../storage/log/log.ts'

/** The delay before the entries are requested again from the leader, if the log could not be discarded. */
const RETRY_MS = 1000

/**
 * The parts of a replica that `PurgeGuard` needs to keep a follower from missing tombstones that the leader
 * has compacted away.
 */
export interface PurgeGuardOptions {
  readonly log: Log
  readonly journal: Journal
  readonly environment: Environment
  /** Returns whether the replica has neither batches nor producer state. */
  isEmpty(): boolean
  /**
   * Discards the log and replaces the replica with an empty one. Resolves to false if that is not possible
   * now.
   */
  rebuild(): Promise<boolean>
}

/**
 * Adds the leader's tombstone purge state to an append message that starts below the offset up to which
 * compaction has purged tombstones.
 */
export function withPurgeState(append: AppendEntries, { batches }: Log): AppendEntries {
  const { purgedEnd, purgeCount } = batches
  if (append.previous.offset >= purgedEnd) return append
  return { ...append, purged: { endOffset: purgedEnd, count: purgeCount } }
}

/**
 * Prevents a follower from skipping a tombstone or transaction marker that compaction has purged from the
 * leader's log (ADR 37). The follower would keep the deleted value, or never end the transaction.
 *
 * Below the leader's purged offset, a follower accepts batches only if it started with an empty log, and all
 * batches come from one leader with no purge in between. Any other follower discards its log first.
 */
export class PurgeGuard {
  readonly #options: PurgeGuardOptions
  readonly #send: (mismatch: AppendReject) => void
  /** The leader's term and its count of tombstone purges when this follower's log was last empty. */
  #source: { readonly term: number; readonly count: number } | null = null
  /**
   * The last Raft append that this follower dropped while it discards its log or persists the leader's
   * tombstone purge offset. Null if it is waiting for neither.
   */
  #dropped: Pick<AppendEntries, 'from' | 'to' | 'term'> | null = null

  constructor(options: PurgeGuardOptions, send: (mismatch: AppendReject) => void) {
    this.#options = options
    this.#send = send
  }

  /**
   * Returns whether this follower can apply a Raft append without missing tombstones that the leader has
   * compacted away. If not, the append is requested again later.
   */
  canAccept(append: AppendEntries): boolean {
    const { log, journal, environment } = this.#options
    const { purged, term } = append
    if (this.#dropped !== null) return this.#drop(append)
    if (purged === undefined || purged.endOffset <= log.endOffset) return true
    if (log.replica.isTruncating || !append.entries.some(({ type }) => type === 'batches')) return true
    if (this.#options.isEmpty()) this.#source = { term, count: purged.count }
    if (this.#source?.term !== term || this.#source.count !== purged.count) {
      const retry = (): void => void environment.setTimer(RETRY_MS, () => this.#requestResend())
      this.#options.rebuild().then(
        (isRebuilt) => (isRebuilt ? this.#requestResend() : retry()),
        (error: unknown) => {
          if (error instanceof AssertionError) throw error
          retry()
        },
      )
      return this.#drop(append)
    }
    if (purged.endOffset <= log.batches.purgedEnd) return true
    // This log inherits the leader's gaps. Persist the purged offset first, because this replica may become
    // leader after a crash.
    this.#drop(append)
    journal.whenDurable(log.batches.raisePurgedEnd(purged.endOffset), () => this.#requestResend())
    return false
  }

  #drop({ from, to, term }: AppendEntries): false {
    this.#dropped = { from, to, term }
    return false
  }

  #requestResend(): void {
    const { from, to, term } = this.#dropped!
    this.#dropped = null
    const hint = this.#options.log.replica.position()
    this.#send({ type: 'append-reject', from: to, to: from, term, hint })
  }
}
