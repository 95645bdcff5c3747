import { expect } from 'vitest'
import type { Uuid } from '../../src/base/uuid.ts'
import type { Definition } from '../../src/extensions/scheduler/definition.ts'
import { SchedulerMachine } from '../../src/extensions/scheduler/machine.ts'
import type {
  SchedulerCommand,
  SchedulerEvent,
  SchedulerQuery,
  SchedulerReply,
} from '../../src/extensions/scheduler/schedule-command.ts'
import { END_OF_TURN } from '../../src/machine/machine.ts'
import type { Effect, EffectRecord } from '../../src/machine/system/system-machine.ts'
import { systemNow } from './system-now.ts'

/** A run, as the record of it tells. */
interface Fired {
  readonly id: string
  readonly forMs: number
  readonly atMs: number
  readonly runId: string
  /** Of a run that whoever reads it has to end. */
  readonly token?: number
}

const TOPIC = { topicId: 'the topic of runs' as Uuid, partition: 0 }

/** The machine of schedules on a clock that is moved by hand, with its log, and what it has fired. */
export class SchedulerRig {
  readonly events: SchedulerEvent[] = []
  readonly fired: Fired[] = []
  readonly effects: Effect[] = []
  /** The records of the topic of runs. */
  readonly history: { readonly run_id: string; readonly state: string; readonly error: string | null }[] = []
  wallMs: number
  hasTopic = true
  machine: SchedulerMachine
  /** The answers to commands, by their tickets. */
  readonly answers: SchedulerReply[] = []
  #ticket = 0
  /** Goes on with the clock, and is never set. */
  #monotonicMs = 0
  readonly #timers = new Map<string, { readonly dueMs: number; readonly command: SchedulerCommand }>()
  #moments: { readonly dueMs: number; readonly id: number }[] = []
  #uniqueCount = 0

  constructor(wallMs: number) {
    this.wallMs = wallMs
    this.machine = this.#begin()
  }

  #begin(): SchedulerMachine {
    this.#moments = []
    return new SchedulerMachine({ add: (dueMs, id) => void this.#moments.push({ dueMs, id }) })
  }

  /** Has another leader go on from the log. */
  restart(): void {
    this.machine = this.#begin()
    this.#timers.clear()
    for (const event of this.events) this.machine.apply(event)
    this.#take(this.machine.resume(this.#now()))
  }

  #now() {
    const uniqueId = () => `unique${this.#uniqueCount++}`
    const now = systemNow(this.wallMs, this.hasTopic ? TOPIC : null)
    return { ...now, monotonicMs: this.#monotonicMs, uniqueId }
  }

  /** Has a command decided that is answered at once. */
  do(command: SchedulerCommand): SchedulerReply {
    const ticket = this.submit(command)
    expect(this.answers[ticket]).toBeDefined()
    return this.answers[ticket]!
  }

  /** Returns the ticket under which its answer is, or will be. */
  submit(command: SchedulerCommand): number {
    const ticket = this.#ticket++
    this.#take(this.machine.decide(command, ticket, this.#now()))
    return ticket
  }

  /** Gives back all records that were sent to other topics: these were deleted before. Returns the topics that are to be made. */
  giveBack(): readonly string[] {
    const missing: string[] = []
    for (const { target, records } of this.effects.splice(0))
      for (const record of records) {
        const decision = this.machine.undeliverable({ target, records: [record] }, this.#now())
        if (decision.missingTopic === undefined) this.#take(decision)
        else missing.push(decision.missingTopic.name)
      }
    return missing
  }

  ask(query: SchedulerQuery): SchedulerReply {
    return this.machine.answer(query, this.#now())
  }

  put(id: string, definition: Partial<Definition>): SchedulerReply {
    const whole = { pattern: '* * * * *', target: { topic: 'runs' }, ...definition }
    return this.do({ kind: 'put', schedules: [{ id, definition: whole, endMs: null }] })
  }

  /** Lets the clock go on, and tells each moment and timer when it has come. */
  pass(ms: number): void {
    const untilMs = this.wallMs + ms
    for (;;) {
      const leftMs = untilMs - this.wallMs
      const moment = firstOf(this.#moments, ({ dueMs }) => Math.max(0, dueMs - this.wallMs))
      const timer = firstOf([...this.#timers], ([, { dueMs }]) => dueMs - this.#monotonicMs)
      const inMs = Math.min(moment?.inMs ?? leftMs + 1, timer?.inMs ?? leftMs + 1)
      if (inMs > leftMs) break
      this.#goOn(inMs)
      if (moment !== null && moment.inMs === inMs) {
        this.#moments = this.#moments.filter((one) => one !== moment.found)
        this.#take(this.machine.due(moment.found.id, this.#now()))
      } else {
        const [key, { command }] = timer!.found
        this.#timers.delete(key)
        this.#take(this.machine.decide(command, -1, this.#now()))
      }
    }
    this.#goOn(untilMs - this.wallMs)
  }

  #goOn(ms: number): void {
    this.wallMs += ms
    this.#monotonicMs += ms
  }

  #take({ events, effects = [], replies = [], timers = [] }: ReturnType<SchedulerMachine['decide']>): void {
    for (const event of events) {
      this.machine.apply(event)
      this.events.push(event)
    }
    this.effects.push(...effects)
    for (const { records } of effects)
      for (const record of records)
        if (record.headers === undefined) this.history.push(JSON.parse(String(record.value)))
        else this.fired.push(firedOf(record))
    for (const { ticket, reply } of replies) {
      expect(this.answers[ticket], 'a pending request must get only one response').toBeUndefined()
      this.answers[ticket] = reply
    }
    for (const timer of timers)
      if (timer.delayMs === null) this.#timers.delete(timer.key)
      else if (timer.delayMs === END_OF_TURN) this.#take(this.machine.decide(timer.command, -1, this.#now()))
      else
        this.#timers.set(timer.key, {
          dueMs: this.#monotonicMs + timer.delayMs,
          command: timer.command,
        })
  }

  /** The times for which a schedule has run since it was asked the last time. */
  newRuns(id: string): readonly number[] {
    const own = this.fired.filter((run) => run.id === id)
    for (const run of own) this.fired.splice(this.fired.indexOf(run), 1)
    return own.map(({ forMs }) => forMs)
  }
}

/** The thing that is there first, and in how many ms. */
function firstOf<Thing>(
  things: readonly Thing[],
  inMsOf: (thing: Thing) => number,
): { readonly found: Thing; readonly inMs: number } | null {
  let first: { readonly found: Thing; readonly inMs: number } | null = null
  for (const found of things) {
    const inMs = inMsOf(found)
    if (first === null || inMs < first.inMs) first = { found, inMs }
  }
  return first
}

function firedOf({ headers = [] }: EffectRecord): Fired {
  const texts = Object.fromEntries(headers.map(({ key, value }) => [key, String(value)]))
  return {
    id: texts['schedule-id']!,
    forMs: Date.parse(texts['scheduled-for']!),
    atMs: Date.parse(texts['fired-at']!),
    runId: texts['run-id']!,
    ...(texts['run-token'] === undefined ? {} : { token: Number(texts['run-token']) }),
  }
}
