import { AssertionError } from '../../base/assert.ts'
import type { RaftGroup } from '../../raft/group.ts'
import type { Message } from '../../raft/messages.ts'
import type { Log } from '../../storage/log/log.ts'

/** The parts of a replica that DamageGuard uses. */
export interface DamageGuardOptions {
  readonly log: Log
  /** Truncates the log and replaces the replica. Resolves to false if that is not possible now. */
  rebuild(): Promise<boolean>
  /** Called after the guard has truncated the log in place. */
  damageCut(): void
}

/**
 * Truncates a damaged log, but only when the partition has a leader (ADR 43). A leader has every committed record.
 * Without one, the intact records after the damage may be the last copies, so the files stay as they are. Until the
 * truncation, the replica votes, but it neither stands for election nor accepts entries.
 */
export class DamageGuard {
  readonly #options: DamageGuardOptions
  readonly #send: (message: Message) => void
  /** Whether the log has been damaged since it was opened. Then nothing in it is known to be committed. */
  #isUnused: boolean
  #isCutting = false

  constructor(options: DamageGuardOptions, send: (message: Message) => void) {
    this.#options = options
    this.#send = send
    this.#isUnused = options.log.damage !== null
  }

  /**
   * The message for the Raft group. While the log is damaged, a message that would change it counts only as a heartbeat.
   * The leader is asked for its entries again after the truncation.
   */
  filter(message: Message, { commit }: RaftGroup): Message {
    if (this.#options.log.damage === null && !this.#isCutting) return message
    const { type, from, to, term } = message
    if (type !== 'append' && type !== 'reset' && type !== 'reminder') return message
    return { type: 'heartbeat', from, to, term, commit, startOffset: 0 }
  }

  /** Starts the truncation if it is due. Must be called after every call into the Raft group. */
  check(group: RaftGroup): void {
    const { log } = this.#options
    if (log.damage === null || this.#isCutting || group.role !== 'follower' || group.leader === null) return
    if (log.refusal() !== 'damaged' || log.replica.isCutting) return
    this.#isCutting = true
    this.#cut(group).catch((error: unknown) => {
      // A storage error has already failed the data directory.
      if (error instanceof AssertionError) throw error
    })
  }

  async #cut(group: RaftGroup): Promise<void> {
    const { log } = this.#options
    if (!this.#isUnused) {
      // The commit position of a Raft group cannot move back, so the replica needs a new group.
      this.#isCutting = await this.#options.rebuild()
      return
    }
    await log.replica.cutDamage()
    this.#isUnused = false
    this.#isCutting = false
    this.#options.damageCut()
    const { self, leader, term } = group
    if (leader !== null && leader !== self)
      this.#send({ type: 'mismatch', from: self, to: leader, term, hint: log.replica.position() })
  }
}
