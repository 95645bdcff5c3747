import type { Environment } from '../../base/environment.ts'
import { HandleSet, type ItemHandle } from '../../base/high-churn-set.ts'
import { PeriodicTask } from '../../base/timing.ts'

const CHECK_INTERVAL_MS = 1000

/** A new connection, when tracking started, and whether a check has already found the connection overdue. */
export interface PendingHandshake<Connection> {
  readonly connection: Connection
  readonly sinceMs: number
  isOverdue: boolean
}

/**
 * Times out new connections that do not complete a first step, such as sending data or authenticating. It
 * polls, so there is no cost per byte or request.
 *
 * A connection times out on the second check that finds it overdue. After a process pause, this lets the
 * broker read the data that arrived meanwhile.
 */
export class HandshakeTimeouts<Connection> {
  readonly #environment: Environment
  readonly #timeoutMs: number
  readonly #isComplete: (connection: Connection) => boolean
  readonly #onTimeout: (connection: Connection) => void
  readonly #pending = new HandleSet<PendingHandshake<Connection>>()
  readonly #checks: PeriodicTask

  /**
   * Creates a tracker that times out new connections with an unfinished handshake. A `timeoutMs` of 0
   * disables the timeout. `onTimeout` must lead to a call of `remove`.
   */
  constructor(
    environment: Environment,
    timeoutMs: number,
    isComplete: (connection: Connection) => boolean,
    onTimeout: (connection: Connection) => void,
  ) {
    this.#environment = environment
    this.#timeoutMs = timeoutMs
    this.#isComplete = isComplete
    this.#onTimeout = onTimeout
    this.#checks = new PeriodicTask(environment, CHECK_INTERVAL_MS, this.#check)
  }

  /** Starts tracking a connection. Returns a handle for `remove`, or null if the timeout is disabled. */
  add(connection: Connection): ItemHandle<PendingHandshake<Connection>> | null {
    if (this.#timeoutMs === 0) return null
    this.#checks.start()
    return this.#pending.add({ connection, sinceMs: this.#environment.monotonicMs(), isOverdue: false })
  }

  /** Stops tracking a closed connection. */
  remove(slot: ItemHandle<PendingHandshake<Connection>> | null): void {
    if (slot !== null) this.#pending.remove(slot)
  }

  /** The oldest connection that has not completed its handshake, or null if there is none. */
  get oldest(): Connection | null {
    for (const slot of this.#pending.handles()) {
      const { connection } = slot.item!
      if (!this.#isComplete(connection)) return connection
      this.#pending.remove(slot)
    }
    return null
  }

  close(): void {
    this.#checks.stop()
  }

  readonly #check = (): void => {
    const nowMs = this.#environment.monotonicMs()
    for (const slot of this.#pending.handles()) {
      const handshake = slot.item!
      if (nowMs - handshake.sinceMs < this.#timeoutMs) break
      if (this.#isComplete(handshake.connection)) this.#pending.remove(slot)
      else if (handshake.isOverdue) this.#onTimeout(handshake.connection)
      else handshake.isOverdue = true
    }
    if (this.#pending.size === 0) this.#checks.stop()
  }
}
