import { END_OF_TURN, type TicketReply, type TimerChange } from '../../../machine/machine.ts'
import type { SystemDecision, SystemNow } from '../../../machine/system/system-machine.ts'
import type { Definition } from '../definition.ts'
import type { HeldSchedule, HeldSchedules } from '../held-schedules.ts'
import type { Moments } from '../moments.ts'
import {
  type FiredRun,
  isActive,
  NEW_WORK,
  type RunBook,
  type RunEvent,
  runBytes,
  scheduleOf,
  type WorkedRun,
  wakeOf,
} from '../run-book.ts'
import { denialOfSchedule, effectTo, letterOf, unlessBlocked } from '../run-effect.ts'
import { runRecord } from '../run-record.ts'
import { begun, releasedBy } from './overlap.ts'
import type { Ask, WorkCommand, WorkReply } from './work-command.ts'

/** The most workers that wait for one name. */
const WAITERS_MAX = 1_000
/** The part of a worker's error that is kept if the schedule's owner is out of memory. */
const SHORT_ERROR_LENGTH = 100
/** The most requests that are remembered by which runs were given. */
const GIVEN_MAX = 10_000
const ATTEMPTS = 3
/** For a schedule whose runs had no lease when they began. */
const LEASE_MS = 30_000
/** After that it is looked again whether there is a topic to write to. */
const TOPIC_MS = 1_000
const RETRY_MS = 10_000
const RETRY_MS_MAX = 3_600_000

type Decision = SystemDecision<WorkCommand, RunEvent, WorkReply>

/** A worker that waits for a run. */
interface Waiter {
  readonly ask: Ask
  readonly ticket: number
}

const NOTHING: Decision = { events: [] }

/**
 * The work of runs that workers do: who has which. That is in the log before anybody hears of it. How long a worker has a run is known to the leader
 * alone: another one begins to count anew, so that no lease ends early. Who waits is in memory.
 */
export class WorkDesk {
  readonly #schedules: HeldSchedules
  readonly #book: RunBook
  readonly #moments: Moments
  readonly #waiting = new Map<string, Waiter[]>()
  /** The requests by which the last runs were given, for workers that are gone before they hear of it. */
  readonly #givenBy = new Map<string, string>()

  constructor(schedules: HeldSchedules, book: RunBook, moments: Moments) {
    this.#schedules = schedules
    this.#book = book
    this.#moments = moments
  }

  /** Has a run begin that a worker does, or wait for others. null: it is left out. */
  begin(
    { id, definition }: HeldSchedule,
    run: FiredRun,
    now: SystemNow,
    overlap = definition.overlap ?? 'skip',
  ): Decision | null {
    const work = { ...NEW_WORK, worker: definition.target.worker ?? '', priority: definition.priority ?? 0 }
    const fresh: WorkedRun = { ...run, state: 'available', work }
    const changed = begun(this.#book.of(id), fresh, overlap, run.firedMs)
    if (changed === null || !this.#schedules.canGrow(this.#schedules.get(id)!, runBytes(fresh))) return null
    if (!changed.includes(fresh)) return { events: changed.map(ran) }
    const opened = this.#open(fresh, now)
    const others = changed.filter((one) => one !== fresh)
    return { ...opened, events: [...others.map(ran), ...opened.events] }
  }

  decide(command: WorkCommand, ticket: number, now: SystemNow): Decision {
    switch (command.kind) {
      case 'take':
        return this.#take(command.ask, command.waitMs, ticket)
      case 'leave':
        return this.#leave(command.worker, command.askId, ticket)
      case 'waited': {
        const waiter = this.#withdraw(command.worker, command.askId)
        return waiter === undefined ? NOTHING : answer(waiter.ticket, { kind: 'nothing' })
      }
      case 'offer':
        return this.#give(command.worker)
      case 'expire': {
        const run = this.#runOf(command)
        const {
          error = 'the lease expired because the worker did not renew it while processing the schedule run',
        } = command
        return run === undefined ? NOTHING : this.#failed(run, error, now)
      }
    }
    const run = this.#runOf(command)
    if (run === undefined) return answer(ticket, { kind: 'lost' })
    this.#givenBy.delete(run.id)
    // The event is for a new leader: one that has it begins to count no earlier.
    if (command.kind === 'renew') return answered({ events: [ran(run)], timers: [lease(run)] }, run, ticket)
    const decision =
      command.kind === 'fail'
        ? this.#failed(run, this.#fitted(run, command.error), now)
        : this.#over(run, 'completed', null, now)
    return answered(decision, run, ticket)
  }

  /** All that workers have is theirs for as long again as if they had just got it. */
  resume(): Decision {
    return { events: [], timers: Array.from(this.#book.running(), lease) }
  }

  /** The time has come for another try, or the one by which a run has to be over. */
  due(runId: string, moment: number, now: SystemNow): Decision {
    const run = this.#book.find(runId)!
    const wakeMs = wakeOf(run)!
    if (wakeMs > now.wallMs) {
      // The clock has stepped back.
      this.#moments.again(wakeMs, moment)
      return NOTHING
    }
    const { deadlineMs } = run.work
    if (deadlineMs !== null && deadlineMs <= now.wallMs)
      return this.#over(
        run,
        run.work.isCancelled ? 'cancelled' : 'failed',
        'the schedule run exceeded its deadline',
        now,
      )
    return this.#offered(run, now)
  }

  /** The runs of a schedule that would wait for longer than they are to, since a clock was ahead when they began to. */
  hastened({ id, definition }: HeldSchedule, { wallMs }: SystemNow): readonly RunEvent[] {
    const events: RunEvent[] = []
    for (const run of this.#book.of(id)) {
      if (!isActive(run)) continue
      const { attempt, retryMs, deadlineMs } = run.work
      const retryMsMax = wallMs + Math.max(TOPIC_MS, delayBehind(attempt, definition.retry))
      const deadlineMsMax = wallMs + (definition.deadline_ms ?? Number.POSITIVE_INFINITY)
      const isLate = (retryMs ?? 0) > retryMsMax || (deadlineMs ?? 0) > deadlineMsMax
      if (!isLate) continue
      const work = {
        ...run.work,
        retryMs: retryMs && Math.min(retryMs, retryMsMax),
        deadlineMs: deadlineMs && Math.min(deadlineMs, deadlineMsMax),
      }
      events.push(ran({ ...run, work }))
    }
    return events
  }

  #fitted({ id }: WorkedRun, error: string): string {
    const fits = this.#schedules.canGrow(this.#schedules.get(scheduleOf(id))!, 2 * error.length)
    // A slice would retain the whole string.
    return fits ? error : [...error.slice(0, SHORT_ERROR_LENGTH)].join('')
  }

  #runOf({ runId, token }: { readonly runId: string; readonly token: number }): WorkedRun | undefined {
    const run = this.#book.find(runId)
    return run?.state === 'running' && run.work.token === token ? run : undefined
  }

  #take(ask: Ask, waitMs: number, ticket: number): Decision {
    const { worker, id } = ask
    const waiting = this.#waiting.get(worker) ?? []
    if (waiting.length >= WAITERS_MAX) return answer(ticket, { kind: 'too-many-workers' })
    this.#waiting.set(worker, [...waiting, { ask, ticket }])
    const decision = this.#give(worker)
    if (!this.#waiting.get(worker)?.some((waiter) => waiter.ask.id === id)) return decision
    if (waitMs === 0) {
      this.#withdraw(worker, id)
      return answer(ticket, { kind: 'nothing' })
    }
    const command: WorkCommand = { kind: 'waited', worker, askId: id }
    return {
      ...decision,
      timers: [...(decision.timers ?? []), { key: `wait ${id}`, delayMs: waitMs, command }],
    }
  }

  #withdraw(worker: string, askId: string): Waiter | undefined {
    const waiting = this.#waiting.get(worker) ?? []
    const waiter = waiting.find(({ ask }) => ask.id === askId)
    const others = waiting.filter((one) => one !== waiter)
    if (others.length === 0) this.#waiting.delete(worker)
    else this.#waiting.set(worker, others)
    return waiter
  }

  /** Gives runs to those who wait for them, in their order. */
  #give(worker: string): Decision {
    const waiting = this.#waiting.get(worker) ?? []
    const decision = {
      events: [] as RunEvent[],
      replies: [] as TicketReply<WorkReply>[],
      timers: [] as Timer[],
    }
    let count = 0
    for (const run of this.#book.availableTo(worker)) {
      const waiter = waiting[count]
      if (waiter === undefined) break
      count++
      const { owner, leaseMs, id } = waiter.ask
      const { attempt } = run.work
      const token = this.#book.lastToken + count
      const given: WorkedRun = {
        ...run,
        state: 'running',
        work: { ...run.work, attempt: attempt + 1, token, owner, leaseMs },
      }
      const { target } = this.#schedules.get(scheduleOf(run.id))!.definition
      if (this.#givenBy.size === GIVEN_MAX) this.#givenBy.delete(this.#givenBy.keys().next().value!)
      this.#givenBy.set(run.id, id)
      decision.events.push(ran(given))
      decision.replies.push({ ticket: waiter.ticket, reply: { kind: 'taken', run: given, target } })
      decision.timers.push(lease(given), { key: `wait ${id}`, delayMs: null })
    }
    if (count === waiting.length) this.#waiting.delete(worker)
    else this.#waiting.set(worker, waiting.slice(count))
    return decision
  }

  #leave(worker: string, askId: string, ticket: number): Decision {
    const gone = answer(ticket, { kind: 'nothing' })
    const waiter = this.#withdraw(worker, askId)
    if (waiter !== undefined)
      return { ...gone, replies: [...gone.replies!, { ticket: waiter.ticket, reply: { kind: 'nothing' } }] }
    const runId = [...this.#givenBy].find(([, id]) => id === askId)?.[0]
    const run = runId === undefined ? undefined : this.#book.find(runId)
    if (run?.state !== 'running') return gone
    this.#givenBy.delete(run.id)
    const { attempt } = run.work
    const back: WorkedRun = { ...run, state: 'available', work: { ...run.work, attempt: attempt - 1 } }
    return { ...gone, events: [ran(back)], timers: [noLease(run), ...this.#offer(worker)] }
  }

  /** Has a run tried again later, if it may be. */
  #failed(run: WorkedRun, error: string, now: SystemNow): Decision {
    const { attempt, deadlineMs, isCancelled } = run.work
    if (isCancelled) return this.#over(run, 'cancelled', error, now)
    const { retry = {} } = this.#schedules.get(scheduleOf(run.id))!.definition
    const { attempts = ATTEMPTS } = retry
    const retryMs = now.wallMs + delayBehind(attempt, retry)
    if (attempt >= attempts || (deadlineMs !== null && retryMs >= deadlineMs))
      return this.#over(run, 'failed', error, now)
    this.#givenBy.delete(run.id)
    const later: WorkedRun = { ...run, state: 'retrying', work: { ...run.work, retryMs, error } }
    return { events: [ran(later)], timers: [noLease(run)] }
  }

  /** Ends a run for good, and has the next one of its schedule begin that waits for that. */
  #over(
    run: WorkedRun,
    state: 'completed' | 'failed' | 'cancelled',
    error: string | null,
    now: SystemNow,
  ): Decision {
    this.#givenBy.delete(run.id)
    const schedule = scheduleOf(run.id)
    const held = this.#schedules.get(schedule)!
    const work = { ...run.work, retryMs: null, endedMs: now.wallMs, error }
    const next = releasedBy(this.#book.of(schedule).filter(({ id }) => id !== run.id))
    const { events, timers = [], effects = [] } = next === undefined ? NOTHING : this.#open(next, now)
    const over: WorkedRun = { ...run, state, work }
    const letter = state === 'failed' ? letterOf(held, over, now) : null
    return {
      events: [ran(over), ...events],
      timers: [noLease(run), ...timers],
      effects: letter === null ? effects : [...effects, letter],
    }
  }

  /** Has a run begin that waits for nothing any more. Its deadline counts from now on. */
  #open(run: WorkedRun, now: SystemNow): Decision {
    const { deadline_ms: deadlineMs } = this.#schedules.get(scheduleOf(run.id))!.definition
    const work = { ...run.work, deadlineMs: deadlineMs === undefined ? null : now.wallMs + deadlineMs }
    return this.#offered({ ...run, work }, now)
  }

  /** Has workers have a run: those who ask for it, or whoever reads the record that is written of it. */
  #offered(run: WorkedRun, now: SystemNow): Decision {
    const schedule = scheduleOf(run.id)
    const held = this.#schedules.get(schedule)!
    const { target } = held.definition
    const { topic, worker = '', lease_ms: leaseMs = LEASE_MS } = target
    const work = { ...run.work, worker, retryMs: null }
    const denial = denialOfSchedule(held, now.denialOf)
    if (topic === undefined && denial === null)
      return { events: [ran({ ...run, state: 'available', work })], timers: this.#offer(worker) }
    const [attempt, token] = [work.attempt + 1, this.#book.lastToken + 1]
    const told = { 'run-attempt': String(attempt), 'run-token': String(token) }
    const effect =
      denial ?? unlessBlocked(effectTo(topic!, runRecord(target, schedule, run, told), held.owner, now), now)
    if (typeof effect === 'string') {
      const later = { ...work, retryMs: now.wallMs + TOPIC_MS, error: effect }
      return { events: [ran({ ...run, state: 'retrying', work: later })] }
    }
    const given: WorkedRun = { ...run, state: 'running', work: { ...work, attempt, token, leaseMs } }
    return { events: [ran(given)], timers: [lease(given)], effects: [effect] }
  }

  /** Has workers that wait look again, once it is in the book what there is. */
  #offer(worker: string): readonly Timer[] {
    if (!this.#waiting.has(worker)) return []
    return [{ key: `offer ${worker}`, delayMs: END_OF_TURN, command: { kind: 'offer', worker } }]
  }
}

type Timer = TimerChange<WorkCommand>

/** The pause behind a try that has failed. */
function delayBehind(attempt: number, retry: Definition['retry'] = {}): number {
  const { delay_ms: delayMs = RETRY_MS, delay_max_ms: delayMsMax = RETRY_MS_MAX } = retry
  return Math.min(delayMs * 2 ** Math.max(0, attempt - 1), Math.max(delayMs, delayMsMax))
}

function answer(ticket: number, reply: WorkReply): Decision {
  return { events: [], replies: [{ ticket, reply }] }
}

/** Answers with the run as the decision leaves it. */
function answered(decision: Decision, { id }: WorkedRun, ticket: number): Decision {
  const event = decision.events.find((one) => one.kind === 'ran' && one.run.id === id)
  const { run } = event as Extract<RunEvent, { kind: 'ran' }>
  return { ...decision, replies: [{ ticket, reply: { kind: 'run', run: run as WorkedRun } }] }
}

function ran(run: WorkedRun): RunEvent {
  return { kind: 'ran', schedule: scheduleOf(run.id), run }
}

function lease({ id, work: { leaseMs, token } }: WorkedRun): Timer {
  return { key: `lease ${id}`, delayMs: leaseMs, command: { kind: 'expire', runId: id, token } }
}

function noLease({ id }: WorkedRun): Timer {
  return { key: `lease ${id}`, delayMs: null }
}
