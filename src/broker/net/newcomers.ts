import type { Environment, Timer } from '../../base/environment.ts'
import { type Place, Roster } from '../../base/roster.ts'

const LOOK_MS = 1000

/** A newcomer since when, and whether a look has found it late. */
export interface Watched<Kind> {
  readonly newcomer: Kind
  readonly sinceMs: number
  isLate: boolean
}

/**
 * Finds connections that do not do in time what is expected of new ones: say something, or who they are. One is given up at the second
 * look that finds it late: in a process that stood still, what has come meanwhile is read between the two. Nothing is done for each byte
 * or request.
 */
export class Newcomers<Kind> {
  readonly #environment: Environment
  readonly #lateMs: number
  readonly #hasDone: (newcomer: Kind) => boolean
  readonly #giveUp: (newcomer: Kind) => void
  readonly #all = new Roster<Watched<Kind>>()
  #timer: Timer | null = null

  /** `lateMs` of 0: none is given up. `giveUp` ends in `forget`. */
  constructor(
    environment: Environment,
    lateMs: number,
    hasDone: (newcomer: Kind) => boolean,
    giveUp: (newcomer: Kind) => void,
  ) {
    this.#environment = environment
    this.#lateMs = lateMs
    this.#hasDone = hasDone
    this.#giveUp = giveUp
  }

  /** null: none is watched. */
  add(newcomer: Kind): Place<Watched<Kind>> | null {
    if (this.#lateMs === 0) return null
    this.#timer ??= this.#environment.setTimer(LOOK_MS, this.#look)
    return this.#all.enter({ newcomer, sinceMs: this.#environment.monotonicMs(), isLate: false })
  }

  /** Forgets a newcomer that is gone. */
  forget(place: Place<Watched<Kind>> | null): void {
    if (place !== null) this.#all.leave(place)
  }

  /** The oldest newcomer that has yet to do what is expected. */
  get oldest(): Kind | null {
    for (const place of this.#all.places()) {
      const { newcomer } = place.item!
      if (!this.#hasDone(newcomer)) return newcomer
      this.#all.leave(place)
    }
    return null
  }

  close(): void {
    this.#timer?.cancel()
    this.#timer = null
  }

  readonly #look = (): void => {
    this.#timer = null
    const nowMs = this.#environment.monotonicMs()
    for (const place of this.#all.places()) {
      const watched = place.item!
      if (nowMs - watched.sinceMs < this.#lateMs) break
      if (this.#hasDone(watched.newcomer)) this.#all.leave(place)
      else if (watched.isLate) this.#giveUp(watched.newcomer)
      else watched.isLate = true
    }
    if (this.#all.size > 0) this.#timer = this.#environment.setTimer(LOOK_MS, this.#look)
  }
}
