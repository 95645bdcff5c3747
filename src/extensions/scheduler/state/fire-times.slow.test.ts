import { expect, it } from 'vitest'
import { seededRandom } from '../../../../test/support/data/seeded-random.ts'
import { SchedulerFixture } from '../../../../test/support/fixtures/scheduler-fixture.ts'
import { sized } from '../../../../test/support/runtime/test-size.ts'
import type { MisfireSettings } from '../definition.ts'
import { MISFIRE_THRESHOLD_MS } from './schedules/misfire-resolver.ts'

const NOON = Date.UTC(2026, 11, 24, 12)
const MINUTE = 60_000
/** The time within which the scheduler detects that the clock was set back and resumes its schedules. */
const CLOCK_CHECK_MS = 10_100

/** Reference model that enumerates the runs of a schedule that fires every `stepMinutes` minutes. */
class ScheduleModel {
  readonly #misfire: MisfireSettings
  stepMinutes = 1
  #handledMs = NOON
  #lastRunMs = 0
  #setBackFromMs = NOON
  readonly #ran = new Set<number>()

  constructor(misfire: MisfireSettings) {
    this.#misfire = misfire
  }

  #between(untilMs: number): number[] {
    const found: number[] = []
    for (let at = Math.floor(this.#handledMs / MINUTE + 1) * MINUTE; at <= untilMs; at += MINUTE)
      if (new Date(at).getUTCMinutes() % this.stepMinutes === 0 && !this.#ran.has(at)) found.push(at)
    return found
  }

  /** Returns the new runs up to `nowMs`. If the broker was not running, the misfire policy applies. */
  runs(nowMs: number, wasRunning: boolean): readonly number[] {
    const [firstMs = nowMs] = this.#between(nowMs)
    if (!wasRunning && nowMs - firstMs > MISFIRE_THRESHOLD_MS && this.#setBackFromMs <= nowMs)
      this.#handledMs = Math.max(this.#handledMs, this.#setBackFromMs)
    const dueTimes = this.#between(nowMs)
    if (dueTimes.length === 0) return dueTimes
    this.#handledMs = dueTimes.at(-1)!
    const ran =
      wasRunning || nowMs - dueTimes[0]! <= MISFIRE_THRESHOLD_MS
        ? dueTimes
        : this.#catchUpRuns(dueTimes, nowMs)
    this.#lastRunMs = ran.at(-1) ?? this.#lastRunMs
    for (const at of ran) this.#ran.add(at)
    return ran
  }

  #catchUpRuns(missed: readonly number[], nowMs: number): readonly number[] {
    const { policy, max = 100, window_ms: windowMs = 0 } = this.#misfire
    if (policy === 'skip') return []
    if (policy === 'fire_once') return missed.slice(-1)
    const newest = missed.slice(-max)
    return policy === 'fire_all' ? newest : newest.filter((at) => nowMs - at <= windowMs)
  }

  /** Sets the clock back. `skewMs` is the sum of the steps that the leader has observed. */
  setBack(nowMs: number, skewMs: number): void {
    const idleMsMax = Math.abs(skewMs) <= 10_000 ? MINUTE : 60 * MINUTE
    this.#handledMs = nowMs
    const future = new Set([...this.#ran].filter((at) => at > nowMs))
    this.#setBackFromMs = Math.max(this.#setBackFromMs, ...future)
    for (const firstMs of [...future].filter((at) => !future.has(at - MINUTE))) {
      const later: number[] = []
      for (let at = firstMs + MINUTE; future.has(at); at += MINUTE) later.push(at)
      if (later.length * MINUTE > idleMsMax) for (const at of later) this.#ran.delete(at)
    }
  }

  /** Changes the interval from `nowMs` onward. */
  change(stepMinutes: number, nowMs: number): void {
    if (stepMinutes !== this.stepMinutes) this.#handledMs = Math.max(this.#lastRunMs, nowMs)
    this.stepMinutes = stepMinutes
  }
}

it.each<MisfireSettings>([
  { policy: 'fire_once' },
  { policy: 'fire_all', max: 7 },
  { policy: 'skip' },
  { policy: 'window', window_ms: 30 * MINUTE, max: 10 },
])('run times match the model under downtime, small clock steps and pattern changes: %j', (misfire) => {
  for (let seed = 0; seed < sized(20, 100); seed++) {
    const random = seededRandom(seed)
    const fixture = new SchedulerFixture(NOON)
    const model = new ScheduleModel(misfire)
    fixture.put('a', { misfire })
    const history: string[] = []
    for (let step = 0; step < 30; step++) {
      const ms = Math.floor(random() ** 3 * 100 * MINUTE)
      const action = Math.floor(random() * 5)
      history.push(`${['pass', 'stop', 'jump', 'back', 'change'][action]} ${ms}`)
      if (action === 0) fixture.pass(ms)
      else if (action === 3) fixture.wallMs -= ms % 2_000
      else if (action === 4) {
        const minutes = 1 + Math.floor(random() * 7)
        model.change(minutes, fixture.wallMs)
        fixture.put('a', { misfire, pattern: minutes === 1 ? '* * * * *' : `*/${minutes} * * * *` })
      } else {
        fixture.wallMs += ms
        if (action === 1) fixture.restart()
        fixture.pass(0)
      }
      const runs = model.runs(fixture.wallMs, action === 0)
      expect(fixture.newRuns('a'), `seed ${seed}: ${history.join(', ')}`).toEqual(runs)
    }
  }
})

it.each<MisfireSettings>([{ policy: 'fire_once' }, { policy: 'fire_all', max: 7 }, { policy: 'skip' }])(
  'a schedule continues after the clock is set back and never repeats a run ID: %j',
  (misfire) => {
    for (let seed = 0; seed < sized(20, 100); seed++) {
      const random = seededRandom(seed)
      const fixture = new SchedulerFixture(NOON)
      const model = new ScheduleModel(misfire)
      fixture.put('a', { misfire })
      const history: string[] = []
      const runIds: string[] = []
      let skewMs = 0
      for (let step = 0; step < 10; step++) {
        const ms = Math.floor(random() ** 3 * 300 * MINUTE)
        const action = Math.floor(random() * 4)
        history.push(`${['pass', 'stop', 'jump', 'back'][action]} ${ms}`)
        skewMs = [skewMs, 0, skewMs + ms, skewMs][action]!
        if (action === 1 || action === 2) fixture.wallMs += ms
        if (action === 1) fixture.restart()
        fixture.pass(action === 0 ? ms : 0)
        const runs = [...model.runs(fixture.wallMs, action === 0 || action === 3)]
        // Wait for the scheduler's next clock check.
        fixture.pass(CLOCK_CHECK_MS)
        runs.push(...model.runs(fixture.wallMs, true))
        if (action === 3) {
          // Land halfway between two runs, so that the timing of the clock check does not matter.
          const toMs = Math.floor((fixture.wallMs - ms) / MINUTE - 2) * MINUTE + 30_000
          skewMs += toMs - fixture.wallMs
          fixture.wallMs = toMs
          model.setBack(toMs, skewMs)
          fixture.pass(CLOCK_CHECK_MS)
        }
        runIds.push(...fixture.fired.map(({ runId }) => runId))
        expect(new Set(runIds).size).toBe(runIds.length)
        expect(fixture.newRuns('a'), `seed ${seed}: ${history.join(', ')}`).toEqual(runs)
      }
    }
  },
)
