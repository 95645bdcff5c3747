import type { Environment, Timer } from '../base/environment.ts'
import { RoundRobin } from '../base/round-robin.ts'
import { END_OF_ITERATION, type TimerChange } from './state-machine.ts'

export const STEPS_TIME_SLICE_MS = 2

/** The in-memory timeouts of one state machine, by key. Each timer submits a command when it fires. */
export class MachineTimers<Command> {
  readonly #environment: Environment
  readonly #fire: (key: string, command: Command) => void
  readonly #timers = new Map<string, Timer>()
  readonly #steps: RoundRobin

  constructor(
    environment: Environment,
    fire: (key: string, command: Command) => void,
    steps = new RoundRobin(environment, STEPS_TIME_SLICE_MS),
  ) {
    this.#environment = environment
    this.#fire = fire
    this.#steps = steps
  }

  set(change: TimerChange<Command>): void {
    const { key } = change
    this.#timers.get(key)?.cancel()
    this.#timers.delete(key)
    if (change.delayMs === null) return
    const { command, delayMs, queue } = change
    let timer: Timer
    const run = () => {
      if (this.#timers.get(key) !== timer) return
      this.#timers.delete(key)
      this.#fire(key, command)
    }
    const fire = queue === undefined ? run : () => this.#steps.add(queue, run)
    timer = delayMs === END_OF_ITERATION ? { cancel: () => {} } : this.#environment.setTimer(delayMs, fire)
    this.#timers.set(key, timer)
    if (delayMs === END_OF_ITERATION) this.#environment.defer(fire)
  }

  close(): void {
    for (const timer of this.#timers.values()) timer.cancel()
    this.#timers.clear()
  }
}
