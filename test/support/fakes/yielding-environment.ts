import { type Environment, ManualEnvironment } from '../../../src/base/environment.ts'

/**
 * Creates an environment in which every clock read exhausts the current time slice. `turns` counts the
 * resulting yields.
 */
export function yieldingEnvironment(
  betweenTurns: () => void = () => {},
): Environment & { readonly turns: number } {
  const manual = new ManualEnvironment()
  let turns = 0
  let nowMs = 0
  return {
    get turns() {
      return turns
    },
    wallMs: () => manual.wallMs(),
    monotonicMs: () => {
      nowMs += 100
      return nowMs
    },
    setTimer(_delayMs, callback) {
      turns++
      queueMicrotask(() => {
        betweenTurns()
        callback()
      })
      return { cancel: () => {} }
    },
    randomBytes: (count) => manual.randomBytes(count),
    random: () => manual.random(),
    defer: (callback) => manual.defer(callback),
  }
}
