import { assert } from '../base/assert.ts'
import type { Environment, Timer } from '../base/environment.ts'
import type { Refusal } from './machine.ts'
import type { MachineLog } from './machine-log.ts'

/** A refusal of the runtime: the command was not decided, or its answer was lost and it may have happened. */
export interface Refused {
  readonly refused: Refusal
}

export function isRefused(answer: unknown): answer is Refused {
  return typeof answer === 'object' && answer !== null && 'refused' in answer
}

/** The numbers of commands that were refused as 'overloaded', for whoever counts them. */
export interface OverloadCounts {
  /** Number of refusals because all callers together had too many unanswered. */
  queue: number
  /** Number of refusals because one caller had more than its share. */
  share: number
}

type AnswersLog = Pick<MachineLog, 'endOffset' | 'highWatermark' | 'confirmLeadership'>

type Answer<Reply> = (answer: Reply | Refused) => void

/** A command from when it is taken until its caller has heard. */
interface Asked<Reply> {
  readonly answer: Answer<Reply>
  readonly client: object | null
  /** The end offset of the log when it was taken: a commit beyond that proves that nobody else led by then. */
  readonly takenAtOffset: number
  /** Whether the broker still led when the reply was there; null: nobody has to be asked. */
  leadership: Promise<boolean> | null
  /** Called before it is answered. */
  unfollow: (() => void) | null
  reply: Reply | null
  /** The end offset that must be committed before the reply may leave. */
  endOffset: number
  /** The time at which the reply was there; monotonic, ms. */
  sinceMs: number
}

/** Largest share of all unanswered commands that one client may have. */
const CLIENT_SHARE = 1 / 8
/** Held replies that were let go are cut off the array from here on. */
const HELD_TRIM_MIN = 1_024

/**
 * The purgatory of a machine: commands that it has parked, by ticket, and replies that are held until what they tell is
 * committed. A reply that waits longer than `commitTimeoutMs` is dropped as 'unavailable'.
 *
 * A leader may have been deposed and not know it. So a reply with nothing written for it, such as a value that is read or a change that
 * changes nothing, also waits until others have confirmed the leadership (Raft's ReadIndex, Ongaro 2014, section 6.4). That needs no timer:
 * a leader that nobody follows gives up within an election timeout.
 */
export class Answers<Reply> {
  readonly #environment: Environment
  readonly #log: AnswersLog
  readonly #commitTimeoutMs: number
  readonly #unansweredMax: number
  readonly #overloads: OverloadCounts
  #nextTicket = 0
  readonly #parked = new Map<number, Asked<Reply>>()
  /** The held replies in order of their end offsets; those before `#heldStart` are gone. */
  #held: Asked<Reply>[] = []
  #heldStart = 0
  /** Replies that are committed, and wait for the proof of leadership. */
  readonly #unproven = new Set<Asked<Reply>>()
  readonly #byClient = new Map<object, number>()
  /** Rings when the oldest held reply has waited too long; null while none is held. */
  #commitTimer: Timer | null = null

  constructor(options: {
    environment: Environment
    log: AnswersLog
    commitTimeoutMs: number
    unansweredMax: number
    overloads: OverloadCounts
  }) {
    this.#environment = options.environment
    this.#log = options.log
    this.#commitTimeoutMs = options.commitTimeoutMs
    this.#unansweredMax = options.unansweredMax
    this.#overloads = options.overloads
  }

  /** Commands that wait for the machine, for commit, or for a proof. */
  get count(): number {
    return this.#parked.size + this.#unproven.size + this.#held.length - this.#heldStart
  }

  /** A ticket for a command; null: there are too many, or too many of this client. */
  take(answer: Answer<Reply>, client: object | null): number | null {
    if (this.count >= this.#unansweredMax) {
      this.#overloads.queue++
      return null
    }
    if (client !== null) {
      const own = this.#byClient.get(client) ?? 0
      if (own >= Math.max(1, this.#unansweredMax * CLIENT_SHARE)) {
        this.#overloads.share++
        return null
      }
      this.#byClient.set(client, own + 1)
    }
    const ticket = this.#nextTicket++
    this.#parked.set(ticket, {
      answer,
      client,
      takenAtOffset: this.#log.endOffset,
      leadership: null,
      unfollow: null,
      reply: null,
      endOffset: 0,
      sinceMs: 0,
    })
    return ticket
  }

  /** Whether the machine has not answered the ticket yet. */
  isParked(ticket: number): boolean {
    return this.#parked.has(ticket)
  }

  /** Has `unfollow` called when the parked command is answered. */
  follow(ticket: number, unfollow: () => void): void {
    this.#parked.get(ticket)!.unfollow = unfollow
  }

  /** The machine has answered; the caller hears when the high watermark reaches `endOffset`, and at once where that is null. */
  reply(ticket: number, reply: Reply, endOffset: number | null): void {
    const asked = this.#parked.get(ticket)
    assert(asked !== undefined, 'a pending request must get only one response')
    this.#parked.delete(ticket)
    asked.reply = reply
    if (endOffset !== null && endOffset <= asked.takenAtOffset)
      asked.leadership = this.#log.confirmLeadership()
    if (
      endOffset === null ||
      (this.#heldStart === this.#held.length && endOffset <= this.#log.highWatermark)
    ) {
      this.#tellReply(asked)
      return
    }
    asked.endOffset = endOffset
    asked.sinceMs = this.#environment.monotonicMs()
    this.#held.push(asked)
    this.#watchCommits()
  }

  /** Lets go what is committed. */
  committed(highWatermark: number): void {
    this.#letGo((held) => held.endOffset <= highWatermark, null)
  }

  /** Refuses everybody who waits; held ones hear it first. */
  refuseAll(refused: Refusal): void {
    this.#commitTimer?.cancel()
    const all = [...this.#unproven, ...this.#held.slice(this.#heldStart), ...this.#parked.values()]
    this.#held = []
    this.#heldStart = 0
    this.#parked.clear()
    this.#unproven.clear()
    for (const asked of all) this.#tell(asked, { refused })
  }

  #tellReply(asked: Asked<Reply>): void {
    const { leadership, reply } = asked
    if (leadership === null) {
      this.#tell(asked, reply!)
      return
    }
    this.#unproven.add(asked)
    void leadership.then((isLed) => {
      if (this.#unproven.delete(asked)) this.#tell(asked, isLed ? reply! : { refused: 'not-leader' })
    })
  }

  #tell(asked: Asked<Reply>, answer: Reply | Refused): void {
    const { client } = asked
    if (client !== null) {
      const left = this.#byClient.get(client)! - 1
      if (left === 0) this.#byClient.delete(client)
      else this.#byClient.set(client, left)
    }
    asked.unfollow?.()
    asked.answer(answer)
  }

  #watchCommits(): void {
    const oldest = this.#held[this.#heldStart]
    if (this.#commitTimer !== null || oldest === undefined) return
    const delayMs = oldest.sinceMs + this.#commitTimeoutMs - this.#environment.monotonicMs()
    this.#commitTimer = this.#environment.setTimer(delayMs, () => {
      this.#commitTimer = null
      const nowMs = this.#environment.monotonicMs()
      // Summed as the delay was: a fraction of a millisecond apart it would be due at once, again and again.
      this.#letGo((held) => held.sinceMs + this.#commitTimeoutMs <= nowMs, 'unavailable')
      this.#watchCommits()
    })
  }

  /** Lets go of held replies, oldest first, as long as `isDue`: as they are, or refused. */
  #letGo(isDue: (held: Asked<Reply>) => boolean, refused: Refusal | null): void {
    while (this.#heldStart < this.#held.length && isDue(this.#held[this.#heldStart]!)) {
      const asked = this.#held[this.#heldStart++]!
      if (refused === null) this.#tellReply(asked)
      else this.#tell(asked, { refused })
    }
    if (this.#heldStart === this.#held.length || this.#heldStart >= HELD_TRIM_MIN) {
      this.#held = this.#held.slice(this.#heldStart)
      this.#heldStart = 0
    }
  }
}
