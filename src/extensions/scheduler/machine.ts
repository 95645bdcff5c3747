import { isSameOwner } from '../../base/owner.ts'
import type { Uuid } from '../../base/uuid.ts'
import { versionFault } from '../../base/version-condition.ts'
import type { Agenda } from '../../machine/moments/agenda.ts'
import { ClockWatch } from '../../machine/moments/clock-watch.ts'
import { MemoryPool } from '../../machine/system/memory-account.ts'
import type { DefinitionStatus, Denials } from '../../machine/system/service-access.ts'
import type { Effect, SystemDecision, SystemMachine, SystemNow } from '../../machine/system/system-machine.ts'
import type { SystemSample } from '../../machine/system/system-metric.ts'
import { startBackfill } from './backfill.ts'
import { Backlogs, type Settlement } from './backlog.ts'
import { dueTime, nextRun } from './cron/next-run.ts'
import { joined } from './dag/dependencies.ts'
import { dependencyFault } from './dag/dependents.ts'
import { SharedTimes } from './dag/shared-times.ts'
import { answer, CHECK_CLOCK, checkTimes, type Decision, moved, NOTHING, withProgress } from './decision.ts'
import { isSameTiming, isWorked, type NamedDefinition, type OverlapPolicy } from './definition.ts'
import {
  type Backfill,
  type HeldSchedule,
  HeldSchedules,
  NEW_PROGRESS,
  type OwedRun,
  type Progress,
  seenFrom,
  withOwed,
} from './held-schedules.ts'
import { Moments } from './moments.ts'
import { MISSED_MS, withPastRun } from './past-runs.ts'
import { nextNewRun, withRun } from './ran-times.ts'
import { blockingDependent } from './rights.ts'
import { type FiredRun, isActive, type Run, RunBook, type RunEvent, scheduleOf } from './run-book.ts'
import {
  BLOCKED,
  denialOfSchedule,
  effectOf,
  hindranceOf,
  stateOf,
  waitsForDeadLetters,
} from './run-effect.ts'
import { RunHistory } from './run-history.ts'
import { runPage } from './run-page.ts'
import { rememberingTimeText, runIdOf, runRecord } from './run-record.ts'
import type { SchedulerCommand, SchedulerEvent, SchedulerQuery, SchedulerReply } from './schedule-command.ts'
import { countOf, type SchedulerCounts } from './scheduler-metrics.ts'
import { Timetables } from './timetables.ts'
import { undelivered } from './undelivered.ts'
import type { WorkCommand, WorkReply } from './work/work-command.ts'
import { WorkDesk } from './work/work-desk.ts'

/** After that it is looked again whether there is a topic to write to, or room for a run. */
const LATER_MS = 1_000

/** The schedules whose times are looked at again together: some milliseconds of work. */
const CHECKED_AT_A_TIME = 50

/**
 * The schedules of a cluster, and when each runs. A run, and the time for which the schedule runs next, are one decision: so there is one run
 * for each time, whatever fails.
 */
export class SchedulerMachine
  implements SystemMachine<SchedulerCommand, SchedulerEvent, SchedulerReply, SchedulerQuery>
{
  readonly #moments: Moments
  readonly #held: HeldSchedules
  readonly #runs: RunBook
  readonly #desk: WorkDesk
  readonly #history: RunHistory
  readonly #shared: SharedTimes
  readonly #timetables = new Timetables()
  readonly #textOf = rememberingTimeText()
  readonly #backlogs = new Backlogs()
  readonly #counts = { runs: 0, missed: 0, latenessMs: 0, setBack: 0 }
  readonly #clock = new ClockWatch()
  /** The time from which on schedules go on, since the clock was set back; null: it was not. */
  #setBackMs: number | null = null

  constructor(agenda: Agenda, leastToken = 0, memory = new MemoryPool()) {
    this.#moments = new Moments(agenda)
    this.#held = new HeldSchedules(this.#moments, memory)
    this.#runs = new RunBook(this.#moments, leastToken)
    this.#desk = new WorkDesk(this.#held, this.#runs, this.#moments)
    this.#shared = new SharedTimes(this.#held, this.#timetables)
    this.#history = new RunHistory(this.#runs, this.#textOf)
  }

  decide(command: SchedulerCommand, ticket: number, now: SystemNow): Decision {
    this.#lookAtClock(now)
    return this.#history.telling(this.#decide(command, ticket, now), now)
  }

  #decide(command: SchedulerCommand, ticket: number, now: SystemNow): Decision {
    if (command.kind === 'put') return this.#put(command, ticket, now)
    if (command.kind === 'clock') return this.#checkClock()
    if (command.kind === 'clocks') return this.#checkTimes(command.after, command.fromMs, now)
    if (command.kind === 'work') return this.#worked(this.#desk.decide(command.work, ticket, now))
    const known = this.#held.get(command.id)
    if (command.kind === 'delete' && command.condition !== undefined) {
      const fault = versionFault(command.condition, known?.version ?? null)
      if (fault !== null) return answer(ticket, { kind: 'changed', fault })
    }
    if (known === undefined) return answer(ticket, { kind: 'unknown' })
    const startsRuns = command.kind === 'trigger' || command.kind === 'backfill'
    const denial = startsRuns ? denialOfSchedule(known, now.denialOf) : null
    if (denial !== null) return answer(ticket, { kind: 'refused', problem: 'denied', detail: denial })
    switch (command.kind) {
      case 'delete': {
        const dependent = blockingDependent(known.id, this.#held.dependents, command.client, now.denialOf)
        if (dependent !== undefined) {
          const detail = `cannot delete schedule ${known.id} because ${dependent} depends on it: delete or change ${dependent} first`
          return answer(ticket, { kind: 'refused', problem: 'wrong-dependencies', detail, dependent })
        }
        const reply = { kind: 'schedule', state: stateOf(known, now) } as const
        return { events: [{ kind: 'gone', id: known.id }], replies: [{ ticket, reply }] }
      }
      case 'trigger':
        return this.#trigger(known, ticket, now)
      case 'pause':
        return this.#pause(known, true, ticket, now)
      case 'resume':
        return this.#pause(known, false, ticket, now)
      case 'backfill':
        return startBackfill(known, command, ticket, now)
    }
  }

  answer(query: SchedulerQuery, now: SystemNow): SchedulerReply {
    if (query.kind === 'show') {
      const schedule = this.#held.get(query.id)
      return schedule === undefined
        ? { kind: 'unknown' }
        : { kind: 'schedule', state: stateOf(schedule, now, this.#shared) }
    }
    if (query.kind === 'runs') return runPage(query, this.#held, this.#runs)
    const { found, hasMore } = this.#held.page(query.page)
    return { kind: 'schedules', states: found.map((one) => stateOf(one, now, this.#shared)), hasMore }
  }

  /** Times on clocks are looked at again: this broker may know other rules for them than the one that has found them. */
  resume(now: SystemNow): Decision {
    const { events, timers = [] } = this.#worked(this.#desk.resume())
    this.#lookAtClock(now)
    return {
      events,
      timers: this.#held.count === 0 ? timers : [...timers, checkTimes('', null), CHECK_CLOCK],
    }
  }

  #lookAtClock(now: SystemNow): void {
    this.#setBackMs = this.#clock.look(now)?.sinceMs ?? this.#setBackMs
  }

  /** Where the clock was set back, schedules have been waiting since then for times that it showed before. */
  #checkClock(): Decision {
    if (this.#held.count === 0) return NOTHING
    const fromMs = this.#setBackMs
    if (fromMs === null) return { events: [], timers: [CHECK_CLOCK] }
    this.#setBackMs = null
    this.#counts.setBack++
    return { events: [], timers: [checkTimes('', fromMs), CHECK_CLOCK] }
  }

  #checkTimes(after: string, sinceMs: number | null, now: SystemNow): Decision {
    const fromMs = sinceMs ?? now.wallMs
    const events: SchedulerEvent[] = []
    let count = 0
    for (const id of this.#held.namesFrom(after)) {
      if (id === after) continue
      const held = this.#held.get(id)!
      events.push(...this.#desk.hastened(held, now))
      const { nextMs, isPaused } = held.progress
      if (!isPaused && (nextMs === null || nextMs > now.wallMs)) {
        const progress = this.#behind(held, seenFrom(held.progress, fromMs, now.wallMs), fromMs)
        if (progress.nextMs !== nextMs) events.push(moved(held, progress))
      }
      if (++count === CHECKED_AT_A_TIME) return { events, timers: [checkTimes(id, sinceMs)] }
    }
    return { events }
  }

  apply(event: SchedulerEvent): void {
    if (event.kind === 'ran' || event.kind === 'runs' || event.kind === 'token') this.#runs.apply(event)
    else if (event.kind === 'history') this.#history.apply(event)
    else this.#held.apply(event)
    if (event.kind === 'gone') this.#runs.forget(event.id)
    if (event.kind === 'held') this.#runs.retarget(event.schedule.id, event.schedule.definition.target.worker)
    if (event.kind === 'ran' && event.run.state === 'available') {
      // A worker can give a run back after the target has changed.
      const target = this.#held.get(event.schedule)?.definition.target
      if (target !== undefined) this.#runs.retarget(event.schedule, target.worker)
    }
    if (event.kind === 'ran' || event.kind === 'runs')
      this.#held.chargeRuns(event.schedule, this.#runs.bytesOf(event.schedule))
  }

  *checkpoint(): Generator<SchedulerEvent, void, undefined> {
    yield* this.#held.checkpoint()
    yield* this.#runs.checkpoint()
    yield this.#history.checkpoint()
  }

  /** By what waits, and what it waits for: it may have been changed since the machine threw. */
  nameOf(moment: number): string | undefined {
    const name = this.#moments.nameOf(moment)
    if (name === undefined) return undefined
    const held = this.#held.get(name)
    if (held !== undefined) {
      const { backfill, owed } = held.progress
      const { nextMs } = backfill ?? held.progress
      return `${name} ${held.version} ${nextMs} ${owed?.[0]?.id}`
    }
    const { state, work, toldTo } = this.#runs.get(name)!
    return `${name} ${state} ${work?.attempt} ${toldTo}`
  }

  due(moment: number, now: SystemNow): Decision {
    this.#lookAtClock(now)
    return this.#history.telling(this.#due(moment, now), now)
  }

  #due(moment: number, now: SystemNow): Decision {
    const name = this.#moments.nameOf(moment)
    if (name === undefined) return NOTHING
    const held = this.#held.get(name)
    if (held === undefined) {
      const run = this.#runs.get(name)!
      return run.toldTo === undefined
        ? this.#worked(this.#desk.due(name, moment, now))
        : this.#tellNext(run, run.toldTo, moment, now)
    }
    const { progress } = held
    const { backfill, owed: [owed, ...others] = [] } = progress
    const isDue = progress.dueMs !== null && progress.dueMs <= now.wallMs
    if (owed !== undefined && !isDue) return this.#runOwed(held, owed, others, moment, now)
    if (backfill !== null && !isDue) return this.#fillNext(held, backfill, moment, now)
    const [nextMs, dueMs] = [progress.nextMs!, progress.dueMs!]
    if (!isDue) {
      // The clock has stepped back.
      this.#moments.again(dueMs, moment)
      return NOTHING
    }
    const run = { id: runIdOf(held.id, nextMs, this.#textOf), forMs: nextMs, firedMs: now.wallMs }
    const begun = this.#begin(held, run, now)
    if (typeof begun === 'string') {
      this.#moments.again(now.wallMs + LATER_MS, moment)
      return NOTHING
    }
    if (nextMs > progress.madeGoodMs && now.wallMs - dueMs > MISSED_MS) {
      const settlement = this.#backlogs.settle(held, this.#timetables.of(held), now)
      if (settlement !== null) return { events: [this.#settled(held, settlement)] }
      this.#moments.again(now.wallMs, moment)
      return NOTHING
    }
    if (begun !== null && nextMs > progress.madeGoodMs) this.#counts.latenessMs += now.wallMs - dueMs
    const ran = withRun(this.#timetables.of(held), progress.ran ?? [], nextMs)
    const after = { ...this.#counted(progress, begun), lastMs: nextMs, ran }
    return withProgress(begun, held, this.#behind(held, after, nextMs))
  }

  /** Has the first run begin that has waited for a topic. */
  #runOwed(
    held: HeldSchedule,
    run: OwedRun,
    owed: readonly OwedRun[],
    moment: number,
    now: SystemNow,
  ): Decision {
    const begun = this.#begin(held, { ...run, firedMs: now.wallMs }, now)
    if (typeof begun === 'string') {
      this.#moments.again(now.wallMs + LATER_MS, moment)
      return NOTHING
    }
    return withProgress(begun, held, { ...this.#counted(held.progress, begun), lastMs: run.forMs, owed })
  }

  /** Runs the next one of past times. */
  #fillNext(held: HeldSchedule, backfill: Backfill, moment: number, now: SystemNow): Decision {
    const { nextMs, endMs, name } = backfill
    const run = { id: `${runIdOf(held.id, nextMs)}-${name}`, forMs: nextMs, firedMs: now.wallMs }
    const begun = this.#begin(held, run, now, 'buffer_all')
    // There may be room for it when others are over.
    if (typeof begun === 'string' || begun === null) {
      this.#moments.again(now.wallMs + LATER_MS, moment)
      return NOTHING
    }
    const followingMs = nextRun(this.#timetables.of(held), nextMs)
    const isOver = followingMs === null || followingMs >= endMs
    const left = isOver ? null : { ...backfill, nextMs: followingMs }
    return withProgress(begun, held, { ...this.#counted(held.progress, begun), backfill: left })
  }

  /** Has a run begin. null: it is left out, since others are not over. A text: why it has to wait. */
  #begin(
    held: HeldSchedule,
    run: FiredRun,
    now: SystemNow,
    overlap?: OverlapPolicy,
  ): Decision | string | null {
    const denial = denialOfSchedule(held, now.denialOf)
    if (denial !== null) return denial
    const { target } = held.definition
    if (isWorked(target)) {
      const hindrance = target.topic === undefined ? null : hindranceOf(held, now)
      if (hindrance !== null) return hindrance
      if (waitsForDeadLetters(held, now)) return BLOCKED
      const decision = this.#desk.begin(held, run, now, overlap)
      return decision === null ? null : this.#worked(decision)
    }
    const effect = effectOf(held, runRecord(target, held.id, run, {}, this.#textOf), now)
    if (typeof effect === 'string') return effect
    const ran = { kind: 'ran', schedule: held.id, run: { ...run, state: 'completed' } } as const
    return { events: [this.#toBeTold(ran)], effects: [effect] }
  }

  /** Tells the next schedule that depends on a run of its end, and has it run if it is time. */
  #tellNext(run: Run, toldTo: string, moment: number, now: SystemNow): Decision {
    const { toldTo: _, ...told } = run
    const schedule = scheduleOf(run.id)
    const child = this.#held.dependents.next(schedule, toldTo)
    if (child === undefined) return { events: [{ kind: 'ran', schedule, run: told }] }
    this.#moments.again(now.wallMs, moment)
    const event = { kind: 'ran', schedule, run: { ...run, toldTo: child } } as const
    const held = this.#held.get(child)!
    const { joins, runs } = joined(held.definition.depends_on!, held.progress.joins, schedule, run)
    const progress = { ...held.progress, joins }
    if (!runs || progress.isPaused) {
      const isMissed = !progress.isPaused && this.#shared.problemOf(held, now) !== null
      return { events: [event, moved(held, isMissed ? this.#counted(progress, null) : progress)] }
    }
    // A run that somebody has asked for is told from others, and so is what comes of it.
    const own = { id: `${child}${run.id.slice(schedule.length)}`, forMs: run.forMs }
    const begun = progress.owed?.length ? '' : this.#begin(held, { ...own, firedMs: now.wallMs }, now)
    if (typeof begun === 'string') {
      const owing = withOwed(progress, own)
      this.#counts.missed += owing.missed - progress.missed
      return { events: [event, moved(held, owing)] }
    }
    const after = { ...this.#counted(progress, begun), lastMs: run.forMs }
    const { events, ...rest } = withProgress(begun, held, after)
    return { ...rest, events: [event, ...events] }
  }

  /** Has the schedules told that depend on a run, where it is over. */
  #toBeTold(event: RunEvent): RunEvent {
    if (event.kind !== 'ran' || isActive(event.run)) return event
    if (!this.#held.dependents.has(event.schedule)) return event
    return { ...event, run: { ...event.run, toldTo: '' } }
  }

  /** A decision about work, as the machine has it. */
  #worked({ timers = [], events, ...decision }: SystemDecision<WorkCommand, RunEvent, WorkReply>): Decision {
    const wrapped = timers.map((timer) =>
      timer.delayMs === null ? timer : { ...timer, command: { kind: 'work', work: timer.command } as const },
    )
    return { ...decision, events: events.map((event) => this.#toBeTold(event)), timers: wrapped }
  }

  #counted(progress: Progress, begun: Decision | null): Progress {
    if (begun === null) {
      this.#counts.missed++
      return { ...progress, missed: progress.missed + 1 }
    }
    this.#counts.runs++
    return { ...progress, runs: progress.runs + 1 }
  }

  undeliverable(effect: Effect, now: SystemNow): Decision {
    return undelivered(effect, { held: this.#held, book: this.#runs, history: this.#history }, now)
  }

  topicGone(topicId: Uuid): readonly SchedulerEvent[] {
    return this.#history.topicGone(topicId)
  }

  *statuses({ denialOf }: Denials): Iterable<DefinitionStatus> {
    for (const held of this.#held.all()) yield [held.id, denialOfSchedule(held, denialOf)]
  }

  *samples(metric: string): Generator<SystemSample, void, undefined> {
    const { latenessMs, ...others } = this.#counts
    const failed = this.#history.failedCount
    const counts: SchedulerCounts = {
      ...others,
      failed,
      held: this.#held.count,
      lateness: latenessMs / 1_000,
    }
    yield { labels: {}, value: counts[countOf(metric)] }
  }

  #put(
    { schedules, condition }: Extract<SchedulerCommand, { kind: 'put' }>,
    ticket: number,
    now: SystemNow,
  ): Decision {
    const changed: HeldSchedule[] = []
    const all: HeldSchedule[] = []
    let newCount = 0
    for (const named of schedules) {
      const known = this.#held.get(named.id)
      const fault = condition === undefined ? null : versionFault(condition, known?.version ?? null)
      if (fault !== null) return answer(ticket, { kind: 'changed', fault })
      // The route has authorized the owner. If this broker's ACLs lag behind, the schedule starts paused.
      const hindrance = denialOfSchedule(named, now.denialOf) === null ? hindranceOf(named, now) : null
      if (hindrance !== null)
        return answer(ticket, {
          kind: 'refused',
          problem: 'no-target',
          detail: `schedule ${named.id}: ${hindrance}`,
        })
      const schedule = withPastRun(this.#heldAs(named, known, now), known, this.#timetables, now.wallMs)
      if (typeof schedule === 'string')
        return answer(ticket, { kind: 'refused', problem: 'past', detail: schedule })
      all.push(schedule)
      if (schedule !== known) changed.push(schedule)
      if (known === undefined) newCount++
    }
    const fault = dependencyFault(schedules, (id) => this.#held.get(id))
    if (fault !== null)
      return answer(ticket, { kind: 'refused', problem: 'wrong-dependencies', detail: fault })
    const detail = this.#held.rejection(schedules)
    if (detail !== null) return answer(ticket, { kind: 'refused', problem: 'too-many-schedules', detail })
    // The dependencies of a schedule in a batch may not be stored yet.
    const states = all.map((schedule) => stateOf(schedule, now, all.length === 1 ? this.#shared : undefined))
    return {
      events: changed.map((schedule) => ({ kind: 'held', schedule })),
      replies: [{ ticket, reply: { kind: 'put', newCount, states } }],
      timers: this.#held.count === 0 ? [CHECK_CLOCK] : [],
    }
  }

  /** The schedule that comes of a definition: the known one where it is the same. */
  #heldAs(named: NamedDefinition, known: HeldSchedule | undefined, now: SystemNow): HeldSchedule {
    const { wallMs } = now
    if (known === undefined) {
      const begun = { ...NEW_PROGRESS, sinceMs: wallMs }
      return { ...named, version: now.uniqueId(), progress: this.#behind(named, begun, wallMs) }
    }
    if (JSON.stringify(known.definition) === JSON.stringify(named.definition))
      return isSameOwner(known.owner, named.owner) ? known : { ...known, owner: named.owner }
    const [before, after] = [known, named].map((one) => JSON.stringify(one.definition.depends_on))
    const progress = before === after ? known.progress : { ...known.progress, joins: [] }
    const changed = { ...named, version: now.uniqueId(), progress }
    if (isSameTiming(known, named) || progress.isPaused) return changed
    const { nextMs } = progress
    // Its time has come: only jitter, or a broker that was not there, has it wait.
    if (nextMs !== null && nextMs <= wallMs)
      return { ...changed, progress: { ...progress, sinceMs: wallMs, madeGoodMs: nextMs } }
    const since = { ...progress, sinceMs: wallMs }
    return { ...changed, progress: this.#behind(named, since, wallMs) }
  }

  #trigger(held: HeldSchedule, ticket: number, now: SystemNow): Decision {
    const { wallMs } = now
    const run = { id: `${runIdOf(held.id, wallMs)}-${now.uniqueId()}`, forMs: wallMs, firedMs: wallMs }
    const begun = this.#begin(held, run, now)
    if (typeof begun === 'string')
      return answer(ticket, { kind: 'refused', problem: 'no-target', detail: begun })
    if (begun === null) {
      const detail = `cannot trigger schedule ${held.id}: an earlier run is unfinished and no more runs can be queued; wait, or change the overlap policy`
      return answer(ticket, { kind: 'refused', problem: 'under-way', detail })
    }
    const decision = withProgress(begun, held, this.#counted(held.progress, begun))
    return { ...decision, replies: [{ ticket, reply: { kind: 'triggered', runId: run.id } }] }
  }

  /** Pauses a schedule or has it go on. What it leaves out meanwhile is not missed. */
  #pause(held: HeldSchedule, isPaused: boolean, ticket: number, now: SystemNow): Decision {
    let { progress } = held
    if (isPaused !== progress.isPaused) {
      const since = { ...progress, isPaused, sinceMs: now.wallMs }
      // Whoever has it go on wants it to, whatever a clock that was ahead has had it run for.
      progress = isPaused
        ? { ...since, nextMs: null, dueMs: null, owed: [] }
        : this.#behind(held, { ...since, ran: [] }, now.wallMs)
    }
    const reply = { kind: 'schedule', state: stateOf({ ...held, progress }, now) } as const
    const events = progress === held.progress ? [] : [moved(held, progress)]
    return { events, replies: [{ ticket, reply }] }
  }

  /** The progress of a schedule that runs next for the first time behind `atMs`. */
  #behind(named: NamedDefinition, progress: Progress, atMs: number): Progress {
    const schedule = this.#timetables.of(named)
    const nextMs = nextNewRun(schedule, progress.ran ?? [], Math.max(atMs, progress.sinceMs))
    return { ...progress, nextMs, dueMs: nextMs === null ? null : dueTime(schedule, nextMs) }
  }

  #settled(held: HeldSchedule, { missed, madeGood, lastMs }: Settlement): SchedulerEvent {
    this.#counts.missed += missed
    const progress = { ...held.progress, missed: held.progress.missed + missed }
    if (madeGood === null) return moved(held, this.#behind(held, progress, lastMs))
    const [nextMs, madeGoodMs] = madeGood
    const dueMs = dueTime(this.#timetables.of(held), nextMs)
    return moved(held, { ...progress, nextMs, dueMs, madeGoodMs })
  }
}
