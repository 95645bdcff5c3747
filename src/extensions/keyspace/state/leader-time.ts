import { END_OF_ITERATION, type TimerChange } from '../../../state-machine/state-machine.ts'
import type { KeyspaceCommand } from './keyspace-command.ts'

/** After a long request, the next one waits for this multiple of its duration. */
const REST_FACTOR = 3
/** How long a client waits if the next turn belongs to another. */
const RETRY_MS = 25
/** A client that is this late for its retry no longer holds up the others. */
const LATE_MS = 200
/** A client that is this late for its retry loses its position. */
const ABSENT_MS = 5_000
/** No decision starts after others have taken this long in one iteration of the event loop. */
const ITERATION_MS_MAX = 100
/** A shorter decision is not worth a timer. */
const COUNTED_MS_MIN = 4

/**
 * Keeps requests that cannot yield from monopolizing the leader's event loop, and from delaying Raft
 * heartbeats until an election starts (ADR 85). Long requests get a quarter of the time, in turns. A client
 * is one user on one broker.
 */
export class LeaderTime {
  /** Reads a monotonic clock that, unlike the time of a decision's context, advances during the decision. */
  readonly readClockMs: () => number
  /** The clients that wait for a turn, in order, with the time of their next retry. */
  readonly #waiting = new Map<string, number>()
  #restEndMs = Number.NEGATIVE_INFINITY
  #iterationMs = 0

  constructor(readClockMs: () => number) {
    this.readClockMs = readClockMs
  }

  /** True if requests must wait for the next iteration of the event loop. */
  get mustYield(): boolean {
    return this.#iterationMs >= ITERATION_MS_MAX
  }

  /** Counts a decision that started at `startMs`. Returns the timer that leads to `endIteration`, if needed. */
  countDecision(startMs: number): TimerChange<KeyspaceCommand>[] {
    const durationMs = this.readClockMs() - startMs
    if (durationMs < COUNTED_MS_MIN) return []
    const isFirst = this.#iterationMs === 0
    this.#iterationMs += durationMs
    return isFirst ? [{ key: 'yield', delayMs: END_OF_ITERATION, command: { kind: 'yield' } }] : []
  }

  endIteration(): void {
    this.#iterationMs = 0
  }

  /** Returns whether a client may run a long request now. */
  hasTurn(sender: string, user: string, nowMs: number): boolean {
    if (nowMs < this.#restEndMs) return false
    if (this.#waiting.size === 0) return true
    for (const [client, retryMs] of this.#waiting) {
      if (client === clientOf(sender, user)) break
      if (nowMs < retryMs + LATE_MS) return false
      if (nowMs > retryMs + ABSENT_MS) this.#waiting.delete(client)
    }
    return true
  }

  /** Queues a client for a turn, unless it is queued. Returns the delay before it should retry. */
  enqueue(sender: string, user: string, nowMs: number): number {
    const waitMs = Math.max(RETRY_MS, Math.ceil(this.#restEndMs - nowMs))
    this.#waiting.set(clientOf(sender, user), nowMs + waitMs)
    return waitMs
  }

  /** Ends a client's turn, which began at `startMs`. */
  endTurn(sender: string, user: string, startMs: number, durationMs: number): void {
    this.#waiting.delete(clientOf(sender, user))
    this.#restEndMs = startMs + (1 + REST_FACTOR) * durationMs
  }
}

function clientOf(sender: string, user: string): string {
  return `${sender} ${user}`
}
