import { rethrowAssertion } from '../../base/assert.ts'
import type { RaftMessage } from '../../raft/messages.ts'
import type { RaftGroup } from '../../raft/raft-group.ts'
import type { Log } from '../../storage/log/log.ts'

/** The parts of a replica that `DamageGuard` needs to truncate a corrupt log. */
export interface DamageGuardOptions {
  readonly log: Log
  /** Truncates the log and replaces the replica. Resolves to false if that is not possible now. */
  rebuild(): Promise<boolean>
  /** Called after a corrupt log has been truncated in place, without replacing the replica. */
  onDamageTruncated(): void
}

/**
 * Truncates a damaged log, but only when the partition has a leader (ADR 43). A leader has every committed
 * record. Without a leader, the intact records after the damage may be the last copies, so the files are left
 * unchanged. Until the truncation, the replica votes, but neither campaigns nor accepts entries.
 */
export class DamageGuard {
  readonly #options: DamageGuardOptions
  readonly #send: (message: RaftMessage) => void
  /**
   * Whether the log was already damaged when it was opened. If so, none of its entries are known to be
   * committed.
   */
  #isDamagedSinceOpen: boolean
  #isTruncating = false

  constructor(options: DamageGuardOptions, send: (message: RaftMessage) => void) {
    this.#options = options
    this.#send = send
    this.#isDamagedSinceOpen = options.log.damage !== null
  }

  /**
   * Returns the message to pass to the Raft group. While the log is damaged, a message that would change it
   * is replaced with a heartbeat. The entries are requested again after the truncation.
   */
  filter(message: RaftMessage, { commit }: RaftGroup): RaftMessage {
    if (this.#options.log.damage === null && !this.#isTruncating) return message
    const { type, from, to, term } = message
    if (type !== 'append' && type !== 'reset' && type !== 'data-loss') return message
    return { type: 'heartbeat', from, to, term, commit, startOffset: 0 }
  }

  /**
   * Starts truncating a corrupt log if this replica is a follower with a known leader. Must be called after
   * every call into the Raft group.
   */
  check(group: RaftGroup): void {
    const { log } = this.#options
    if (log.damage === null || this.#isTruncating || group.role !== 'follower' || group.leader === null)
      return
    if (log.appendRejection() !== 'damaged' || log.replica.isTruncating) return
    this.#isTruncating = true
    // A storage error has already failed the data directory.
    this.#truncate(group).catch(rethrowAssertion)
  }

  async #truncate(group: RaftGroup): Promise<void> {
    const { log } = this.#options
    if (!this.#isDamagedSinceOpen) {
      // The commit position of a Raft group cannot move back, so the replica needs a new group.
      this.#isTruncating = await this.#options.rebuild()
      return
    }
    await log.replica.truncateDamage()
    this.#isDamagedSinceOpen = false
    this.#isTruncating = false
    this.#options.onDamageTruncated()
    const { self, leader, term } = group
    if (leader !== null && leader !== self)
      this.#send({ type: 'append-reject', from: self, to: leader, term, hint: log.replica.position() })
  }
}
