import type { Environment } from '../../base/environment.ts'
import type { LockTokens, TokensOf } from '../../base/fence.ts'
import { ERROR_CODES } from '../../protocol/error-codes.ts'
import { FenceHeaders } from '../../protocol/fence-headers.ts'
import { RecordCursor } from '../../protocol/record-cursor.ts'
import type { TopicConfig } from '../options/topic-config.ts'
import { type BatchRefusal, type RecordError, unpackLimits } from './record-verdicts.ts'

/** The most locks that a partition knows. It asks again for one that it has forgotten. */
const LOCKS_MAX = 10_000
const ERRORS_MAX = 1_000
const NO_RECORD_ERRORS: readonly RecordError[] = []
/** The time for which an answer counts: shorter than any lock lasts, so that it is asked anew about whoever was halted for so long. */
const FRESH_MS = 500
/** The longest that a batch waits for one answer, and with it those behind it. */
const ANSWER_MS_MAX = 1_000
/** A batch under more locks than are known at a time would be asked about for ever. */
const TRIES_MAX = 4

/** The last answer about a lock, and what was written under it since. */
interface KnownLock {
  /** The smallest token that is taken. */
  readonly oldest: number
  /** The largest that was given; null: nobody could say. */
  readonly newest: number | null
  /** The number of the question. */
  readonly question: number
  /** Monotonic. */
  readonly askedMs: number
}

/** A batch that waits for answers. */
interface Waiting {
  /** The last question before it came: a later one tells of all tokens that it can have. */
  readonly question: number
  readonly tries: number
}

/**
 * The fence of one partition: it takes no record under a token that is smaller than one under which records were written before, or
 * under which nobody holds the lock any more. In memory only. A new leader of the partition asks who holds the lock, before it takes a
 * record under that: whoever wrote to the partition before had been given the lock by then, so that the answer is no smaller than what
 * was forgotten.
 */
export class Fence {
  readonly #tokensOf: TokensOf
  readonly #environment: Environment
  readonly #known = new Map<string, KnownLock>()
  /** The locks that are being asked for, and when each is answered. */
  #asked = new Map<string, Promise<void>>()
  #lastQuestion = 0
  readonly #waiting = new WeakMap<Buffer, Waiting>()
  /** The leadership in which all that was learned. */
  #leaderEpoch = -1
  readonly #headers = new FenceHeaders()

  constructor(tokensOf: TokensOf, environment: Environment) {
    this.#tokensOf = tokensOf
    this.#environment = environment
  }

  /**
   * Looks whether the records of a batch, which has been judged, may be written; null: they are, at once. Where it has to ask about a lock
   * it says until when, and is to be given the same batch again then.
   */
  refusal(batch: Buffer, config: TopicConfig, leaderEpoch: number): BatchRefusal | null {
    if (leaderEpoch !== this.#leaderEpoch) {
      this.#known.clear()
      this.#asked = new Map()
      this.#leaderEpoch = leaderEpoch
    }
    const headers = this.#headers
    const waiting = this.#waiting.get(batch) ?? { question: this.#lastQuestion, tries: 0 }
    const written = new Map<string, number>()
    const toAsk = new Set<string>()
    const recordErrors: RecordError[] = []
    let isKnown = true
    const record = new RecordCursor(batch, 0, unpackLimits(config))
    for (let index = 0; record.next() && recordErrors.length < ERRORS_MAX; index++) {
      const fault = headers.read(record)
      if (fault === 'missing' && !config.requiresFence) continue
      if (fault !== null) {
        recordErrors.push({ batchIndex: index, message: MESSAGES[fault] })
        continue
      }
      const { lock, token } = headers
      const known = this.#known.get(lock)
      const oldest = written.get(lock) ?? known?.oldest ?? 0
      if (token < oldest) recordErrors.push({ batchIndex: index, message: outOfDate(lock, token, oldest) })
      else if (known === undefined || this.#isDoubtful(known, token, waiting)) toAsk.add(lock)
      else if (known.newest === null) isKnown = false
      else if (token > known.newest)
        recordErrors.push({ batchIndex: index, message: neverGiven(lock, token) })
      else written.set(lock, token)
    }
    if (recordErrors.length > 0)
      return {
        errorCode: ERROR_CODES.POLICY_VIOLATION,
        message: `rejected by fence.enable: ${recordErrors[0]!.message}`,
        recordErrors,
      }
    if (toAsk.size > 0 && waiting.tries < TRIES_MAX) {
      this.#waiting.set(batch, { ...waiting, tries: waiting.tries + 1 })
      return { ...UNKNOWN, answered: Promise.all(Array.from(toAsk, (lock) => this.#ask(lock))) }
    }
    if (toAsk.size > 0 || !isKnown) return UNKNOWN
    for (const [lock, token] of written) this.#learn(lock, { ...this.#known.get(lock)!, oldest: token })
    return null
  }

  /** Whether a batch under this token, which is not too small, has to wait for a new answer. */
  #isDoubtful({ question, newest, askedMs }: KnownLock, token: number, waiting: Waiting): boolean {
    if (question > waiting.question) return false
    return newest === null || token > newest || this.#environment.monotonicMs() - askedMs >= FRESH_MS
  }

  #ask(lock: string): Promise<void> {
    const asked = this.#asked
    const known = asked.get(lock)
    if (known !== undefined || asked.size >= LOCKS_MAX) return known ?? Promise.resolve()
    const question = ++this.#lastQuestion
    const askedMs = this.#environment.monotonicMs()
    const answer: Promise<void> = new Promise((resolve) => {
      const settle = (tokens: LockTokens | null): void => {
        timer.cancel()
        // An answer may come late, when it has been asked again; and what was asked in another leadership does not tell what was written since.
        if (asked === this.#asked && asked.get(lock) === answer) {
          asked.delete(lock)
          const oldest = Math.max(tokens?.oldest ?? 0, this.#known.get(lock)?.oldest ?? 0)
          this.#learn(lock, { oldest, newest: tokens?.newest ?? null, question, askedMs })
        }
        resolve()
      }
      const timer = this.#environment.setTimer(ANSWER_MS_MAX, () => settle(null))
      void this.#tokensOf(lock).then(settle)
    })
    asked.set(lock, answer)
    return answer
  }

  #learn(lock: string, known: KnownLock): void {
    this.#known.delete(lock)
    this.#known.set(lock, known)
    if (this.#known.size <= LOCKS_MAX) return
    const [oldest] = this.#known.keys()
    this.#known.delete(oldest!)
  }
}

function outOfDate(lock: string, token: number, oldest: number): string {
  return `fencing token ${token} for lock ${lock} is stale: the oldest valid token is ${oldest}`
}

function neverGiven(lock: string, token: number): string {
  return `fencing token ${token} was never issued for lock ${lock}`
}

const MESSAGES = {
  missing: 'the record must have the headers fence.lock and fence.token (a lock name and its fencing token)',
  malformed: 'the fence.lock header must be a valid lock name, and fence.token must be a positive integer',
} as const

const UNKNOWN: BatchRefusal = {
  errorCode: ERROR_CODES.NOT_ENOUGH_REPLICAS,
  message: "cannot verify the records' fencing token yet because the lock's state is unavailable: retry",
  recordErrors: NO_RECORD_ERRORS,
}
