import { StateMap } from '../../machine/state-map.ts'
import type { Moments } from './moments.ts'
import { OrderedNames } from './ordered-names.ts'

/**
 * The states of a run. One that writes a record is `completed` at once. One that a worker does is `buffered` until others of its schedule are over,
 * then `available`, `running`, perhaps `retrying`, and in the end `completed`, `failed` or `cancelled`.
 */
export const RUN_STATES = [
  'buffered',
  'available',
  'running',
  'retrying',
  'completed',
  'failed',
  'cancelled',
] as const
export type RunState = (typeof RUN_STATES)[number]

/** A run that is fired. Times are ms since 1970. */
export interface FiredRun {
  readonly id: string
  /** The time for which it runs, and the time at which it was fired. */
  readonly forMs: number
  readonly firedMs: number
}

/** A run of a schedule. */
export interface Run extends FiredRun {
  readonly state: RunState
  /** Where others depend on its schedule: the last one of them that has heard of its end, '' at first. */
  readonly toldTo?: string
  /** Of a run that a worker does, or whose record could not be written. */
  readonly work?: Work
}

/** The work of a run that a worker does. */
interface Work {
  /** The name under which workers ask for it. */
  readonly worker: string
  readonly priority: number
  /** The number of times that it was begun. */
  readonly attempt: number
  /** Larger than that of whoever had any run before; 0: nobody has had it. */
  readonly token: number
  readonly owner: string
  readonly leaseMs: number
  /** True: its worker is told to stop. */
  readonly isCancelled: boolean
  readonly deadlineMs: number | null
  readonly retryMs: number | null
  readonly endedMs: number | null
  readonly error: string | null
}

/** The work of a run that nobody has had yet. */
export const NEW_WORK = {
  worker: '',
  priority: 0,
  attempt: 0,
  token: 0,
  owner: '',
  leaseMs: 0,
  isCancelled: false,
  deadlineMs: null,
  retryMs: null,
  endedMs: null,
  error: null,
}

export type WorkedRun = Run & { readonly work: Work }

/** The events of runs. */
export type RunEvent =
  /** A run as it is now. */
  | { readonly kind: 'ran'; readonly schedule: string; readonly run: Run }
  /** All that is known of a schedule's runs. */
  | { readonly kind: 'runs'; readonly schedule: string; readonly runs: readonly Run[] }
  /** The last token that was given to anybody. */
  | { readonly kind: 'token'; readonly token: number }

/** The most runs of a schedule that are remembered once they are over. */
export const REMEMBERED_MAX = 10

/**
 * The runs of one schedule that are known. Those that are over are in no cache where there are many schedules: none of them is touched when
 * a new run comes.
 */
interface Known {
  /** In the order in which they were fired. */
  readonly runs: readonly Run[]
  /** None of them is for a later time than this. */
  readonly latestMs: number
  /** The number of those that are not to be forgotten. */
  readonly keptCount: number
  /** See `RunBook.bytesOf`. */
  readonly byteLength: number
}

const NOTHING_KNOWN: Known = { runs: [], latestMs: Number.NEGATIVE_INFINITY, keptCount: 0, byteLength: 0 }

/** The runs of each schedule: those that are not over, and the last ones that are. */
export class RunBook {
  readonly #moments: Moments
  readonly #runs = new StateMap<string, Known>()
  /** The runs that workers may have, by the worker and in the order in which they get them. */
  readonly #available = new Map<string, OrderedNames>()
  /** The moments that runs wait for, by their ids. */
  readonly #waiting = new Map<string, number>()
  #lastToken: number

  constructor(moments: Moments, leastToken: number) {
    this.#lastToken = leastToken
    this.#moments = moments
  }

  get lastToken(): number {
    return this.#lastToken
  }

  /** The memory of a schedule's runs that have work. The other runs are part of the schedule's fixed size. */
  bytesOf(schedule: string): number {
    return this.#knownOf(schedule).byteLength
  }

  /** The runs of a schedule, in the order in which they were fired. */
  of(schedule: string): readonly Run[] {
    return this.#knownOf(schedule).runs
  }

  #knownOf(schedule: string): Known {
    return this.#runs.get(schedule) ?? NOTHING_KNOWN
  }

  get(id: string): Run | undefined {
    return this.of(scheduleOf(id)).find((run) => run.id === id)
  }

  /** A run as it was before an event. */
  before({ schedule, run }: Extract<RunEvent, { kind: 'ran' }>): Run | undefined {
    const known = this.#knownOf(schedule)
    return known.runs[indexIn(known, run)]
  }

  /** The run of an id, where it is one that a worker does. */
  find(id: string): WorkedRun | undefined {
    const run = this.get(id)
    return run?.work === undefined ? undefined : (run as WorkedRun)
  }

  /** The runs that a worker may have, the next one first. */
  *availableTo(worker: string): Generator<WorkedRun, void, undefined> {
    for (const place of this.#available.get(worker)?.from('') ?? [])
      yield this.find(place.slice(PLACE_DIGITS))!
  }

  *running(): Generator<WorkedRun, void, undefined> {
    for (const [, { runs }] of this.#runs.entries())
      for (const run of runs) if (run.state === 'running') yield run as WorkedRun
  }

  apply(event: RunEvent): void {
    if (event.kind === 'token') {
      this.#lastToken = Math.max(this.#lastToken, event.token)
      return
    }
    const { schedule } = event
    const known = this.#knownOf(schedule)
    if (event.kind === 'runs') {
      for (const run of known.runs) this.#replace(run, null)
      for (const run of event.runs) this.#replace(null, run)
      this.#runs.set(schedule, knownFrom(event.runs))
      return
    }
    const { run } = event
    const at = indexIn(known, run)
    const before = known.runs[at] ?? null
    this.#replace(before, run)
    this.#runs.set(schedule, {
      runs: at < 0 ? [...known.runs, run] : known.runs.with(at, run),
      latestMs: Math.max(known.latestMs, run.forMs),
      keptCount: known.keptCount + Number(isKept(run)) - Number(before !== null && isKept(before)),
      byteLength: known.byteLength + runBytes(run) - (before === null ? 0 : runBytes(before)),
    })
    this.#forgetOld(schedule)
  }

  /**
   * Removes a schedule's runs from the queue of any worker group but `worker`, and makes them due to be offered again. A
   * worker receives the current payload with its run, and only the current target is authorized for that.
   */
  retarget(schedule: string, worker = ''): void {
    for (const run of this.of(schedule)) {
      if (run.state !== 'available' || run.work!.worker === worker) continue
      const work = { ...run.work!, retryMs: run.firedMs }
      this.apply({ kind: 'ran', schedule, run: { ...run, state: 'retrying', work } })
    }
  }

  /** Leaves out the first ones of those that are over, where they are too many. */
  #forgetOld(schedule: string): void {
    const known = this.#runs.get(schedule)!
    const { runs, keptCount } = known
    let surplus = runs.length - keptCount - REMEMBERED_MAX
    if (surplus <= 0) return
    const left = keptCount === 0 ? runs.slice(surplus) : runs.filter((run) => isKept(run) || --surplus < 0)
    this.#runs.set(schedule, {
      ...known,
      runs: left,
      byteLength: known.byteLength === 0 ? 0 : totalBytes(left),
    })
  }

  /** Forgets the runs of a schedule that is gone. */
  forget(schedule: string): void {
    for (const run of this.of(schedule)) this.#replace(run, null)
    this.#runs.delete(schedule)
  }

  *checkpoint(): Generator<RunEvent, void, undefined> {
    yield { kind: 'token', token: this.#lastToken }
    for (const [schedule, { runs }] of this.#runs.entriesOfNow()) yield { kind: 'runs', schedule, runs }
  }

  /** Keeps up what is known of runs that are not over. null: there was none, or is none any more. */
  #replace(before: Run | null, after: Run | null): void {
    if (isPlain(before) && isPlain(after)) return
    const [old, young] = [before, after].map((run) => (run !== null && isActive(run) ? run : null))
    this.#lastToken = Math.max(this.#lastToken, after?.work?.token ?? 0)
    if (old?.state === 'available') {
      const places = this.#available.get(old.work.worker)!
      places.delete(placeOf(old))
      if (places.isEmpty) this.#available.delete(old.work.worker)
    }
    if (young?.state === 'available') {
      const places = this.#available.get(young.work.worker) ?? new OrderedNames()
      places.add(placeOf(young))
      this.#available.set(young.work.worker, places)
    }
    const [oldMs, wakeMs] = [before, after].map((run) => (run ? wakeOf(run) : null))
    if (oldMs === wakeMs) return
    const { id } = (after ?? before)!
    const moment = this.#waiting.get(id)
    if (moment !== undefined) this.#moments.cancel(moment)
    if (typeof wakeMs === 'number') this.#waiting.set(id, this.#moments.add(wakeMs, id))
    else this.#waiting.delete(id)
  }
}

/** The memory of a run that has work, including its timers. */
export function runBytes({ id, work }: Run): number {
  return work === undefined ? 0 : 700 + 2 * (id.length + work.owner.length + (work.error?.length ?? 0))
}

function totalBytes(runs: readonly Run[]): number {
  return runs.reduce((bytes, run) => bytes + runBytes(run), 0)
}

/** Whether two are states of one run. Numbers are compared sooner than names that begin with the same letters. */
function isSame(one: Run, other: Run): boolean {
  return one.forMs === other.forMs && one.id === other.id
}

/** Whether a run is not over. */
export function isActive(run: Run): run is WorkedRun {
  return run.work !== undefined && run.work.endedMs === null
}

/** The time at which something comes of a run by itself; null: nothing does. */
export function wakeOf({ work, toldTo }: Run): number | null {
  // At once.
  if (toldTo !== undefined) return 0
  if (work === undefined || work.endedMs !== null) return null
  const { deadlineMs, retryMs } = work
  if (deadlineMs === null || retryMs === null) return deadlineMs ?? retryMs
  return Math.min(deadlineMs, retryMs)
}

/** The schedule of a run. */
export function scheduleOf(runId: string): string {
  return runId.slice(0, runId.indexOf('@'))
}

/** A digit for the priority, and as many for the time. */
const PLACE_DIGITS = 16

/** A text by which runs are in the order in which workers get them. */
function placeOf({ id, firedMs, work: { priority } }: WorkedRun): string {
  return `${9 - priority}${String(firedMs).padStart(PLACE_DIGITS - 1, '0')}${id}`
}

/** Whether a run is to be remembered however many there are. */
function isKept(run: Run): boolean {
  return isActive(run) || run.toldTo !== undefined
}

/** Whether nothing has to be kept up for a run, as for one that was over when its record was written. */
function isPlain(run: Run | null): boolean {
  return run === null || (run.work === undefined && run.toldTo === undefined)
}

/** The place of a run, however its state was; −1: it is new. */
function indexIn({ runs, latestMs }: Known, run: Run): number {
  return run.forMs > latestMs ? -1 : runs.findIndex((one) => isSame(one, run))
}

function knownFrom(runs: readonly Run[]): Known {
  return {
    runs,
    latestMs: runs.reduce((latest, { forMs }) => Math.max(latest, forMs), Number.NEGATIVE_INFINITY),
    keptCount: runs.filter(isKept).length,
    byteLength: totalBytes(runs),
  }
}
