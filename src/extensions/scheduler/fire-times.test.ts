import { expect, it } from 'vitest'
import { SchedulerRig } from '../../../test/support/scheduler-rig.ts'
import { seededRandom } from '../../../test/support/seeded-random.ts'
import type { Misfire } from './definition.ts'
import { MISSED_MS } from './past-runs.ts'

const NOON = Date.UTC(2026, 11, 24, 12)
const MINUTE = 60_000
/** After that it was looked whether the clock was set back, and schedules go on. */
const LOOK_MS = 10_100

/** The runs that a schedule for each so many minutes has to have, counted one by one. */
class Expected {
  readonly #misfire: Misfire
  stepMinutes = 1
  #handledMs = NOON
  #lastRunMs = 0
  readonly #ran = new Set<number>()

  constructor(misfire: Misfire) {
    this.#misfire = misfire
  }

  #between(untilMs: number): number[] {
    const found: number[] = []
    for (let at = Math.floor(this.#handledMs / MINUTE + 1) * MINUTE; at <= untilMs; at += MINUTE)
      if (new Date(at).getUTCMinutes() % this.stepMinutes === 0 && !this.#ran.has(at)) found.push(at)
    return found
  }

  /** The runs until a time, while a broker is there, or none was until then. */
  runs(nowMs: number, wasThere: boolean): readonly number[] {
    const all = this.#between(nowMs)
    if (all.length === 0) return all
    this.#handledMs = all.at(-1)!
    const ran = wasThere || nowMs - all[0]! <= MISSED_MS ? all : this.#madeGood(all, nowMs)
    this.#lastRunMs = ran.at(-1) ?? this.#lastRunMs
    for (const at of ran) this.#ran.add(at)
    return ran
  }

  #madeGood(missed: readonly number[], nowMs: number): readonly number[] {
    const { policy, max = 100, window_ms: windowMs = 0 } = this.#misfire
    if (policy === 'skip') return []
    if (policy === 'fire_once') return missed.slice(-1)
    const newest = missed.slice(-max)
    return policy === 'fire_all' ? newest : newest.filter((at) => nowMs - at <= windowMs)
  }

  /** The clock shows an earlier time: from there on all runs for which there was no run. */
  setBack(nowMs: number): void {
    this.#handledMs = nowMs
  }

  /** It has other times from now on. */
  change(stepMinutes: number, nowMs: number): void {
    if (stepMinutes !== this.stepMinutes) this.#handledMs = Math.max(this.#lastRunMs, nowMs)
    this.stepMinutes = stepMinutes
  }
}

it.each<Misfire>([
  { policy: 'fire_once' },
  { policy: 'fire_all', max: 7 },
  { policy: 'skip' },
  { policy: 'window', window_ms: 30 * MINUTE, max: 10 },
])('a schedule runs as it has to under stops, small steps of the clock and changes: %j', (misfire) => {
  for (let seed = 0; seed < 100; seed++) {
    const random = seededRandom(seed)
    const rig = new SchedulerRig(NOON)
    const expected = new Expected(misfire)
    rig.put('a', { misfire })
    const history: string[] = []
    for (let step = 0; step < 30; step++) {
      const ms = Math.floor(random() ** 3 * 100 * MINUTE)
      const deed = Math.floor(random() * 5)
      history.push(`${['pass', 'stop', 'jump', 'back', 'change'][deed]} ${ms}`)
      if (deed === 0) rig.pass(ms)
      else if (deed === 3) rig.wallMs -= ms % 2_000
      else if (deed === 4) {
        const minutes = 1 + Math.floor(random() * 7)
        expected.change(minutes, rig.wallMs)
        rig.put('a', { misfire, pattern: minutes === 1 ? '* * * * *' : `*/${minutes} * * * *` })
      } else {
        rig.wallMs += ms
        if (deed === 1) rig.restart()
        rig.pass(0)
      }
      const runs = expected.runs(rig.wallMs, deed === 0)
      expect(rig.newRuns('a'), `seed ${seed}: ${history.join(', ')}`).toEqual(runs)
    }
  }
})

it.each<Misfire>([{ policy: 'fire_once' }, { policy: 'fire_all', max: 7 }, { policy: 'skip' }])(
  'a schedule goes on where the clock is set back, and runs for no time twice: %j',
  (misfire) => {
    for (let seed = 0; seed < 100; seed++) {
      const random = seededRandom(seed)
      const rig = new SchedulerRig(NOON)
      const expected = new Expected(misfire)
      rig.put('a', { misfire })
      const history: string[] = []
      for (let step = 0; step < 10; step++) {
        const ms = Math.floor(random() ** 3 * 300 * MINUTE)
        const deed = Math.floor(random() * 4)
        history.push(`${['pass', 'stop', 'jump', 'back'][deed]} ${ms}`)
        if (deed === 1 || deed === 2) rig.wallMs += ms
        if (deed === 1) rig.restart()
        rig.pass(deed === 0 ? ms : 0)
        const runs = [...expected.runs(rig.wallMs, deed === 0 || deed === 3)]
        // It is looked at the clock by then.
        rig.pass(LOOK_MS)
        runs.push(...expected.runs(rig.wallMs, true))
        if (deed === 3) {
          // No time is so near that it matters when it was looked at the clock.
          rig.wallMs = Math.floor((rig.wallMs - ms) / MINUTE - 2) * MINUTE + 30_000
          expected.setBack(rig.wallMs)
          rig.pass(LOOK_MS)
        }
        expect(rig.newRuns('a'), `seed ${seed}: ${history.join(', ')}`).toEqual(runs)
      }
    }
  },
)
