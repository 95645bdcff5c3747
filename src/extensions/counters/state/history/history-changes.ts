import { getOrCreate } from '../../../../base/collections.ts'
import type { Int64 } from '../../../../base/int64.ts'
import type { ServiceContext, TopicPositions } from '../../../../state-machine/service/service-machine.ts'
import type { CounterEvent } from '../counter-event.ts'
import type { MemoryReservations } from '../memory-reservations.ts'
import type { NamespaceState } from '../namespace-state.ts'
import { StagedMap } from '../staged-map.ts'
import {
  type CounterHistory,
  type HistoryPeriod,
  historyBytes,
  withDirectIncrement,
  wrappedSum,
} from './counter-history.ts'

/** The staged changes to one counter's history. */
interface StagedHistory {
  readonly history: CounterHistory
  /**
   * Whether this batch replaces the counter's history. If so, the entire history is written to the log,
   * rather than only the amount added.
   */
  readonly isReplaced: boolean
  /** The sum of this batch's increments to an existing history. */
  readonly added: Int64
}

/**
 * The maximum total size of the history periods that one batch starts. Each period stores an offset for every
 * partition of the source topic.
 */
const NEW_PERIOD_BYTES_MAX = 1024 * 1024

/** Stages the updates to counter histories for one batch of counter operations. */
export class HistoryChanges {
  readonly #context: ServiceContext
  readonly #isDirect: boolean
  readonly #memory: MemoryReservations
  #newPeriodBytes = 0
  /** The staged histories by namespace and counter name. Null marks a deleted counter. */
  readonly #staged = new StagedMap<StagedHistory | null>()
  readonly #positions = new Map<string, TopicPositions | null>()

  /**
   * Creates the staging area for one batch's updates to counter histories.
   * @param isDirect True for client requests, false for topic records.
   */
  constructor(context: ServiceContext, isDirect: boolean, memory: MemoryReservations) {
    this.#context = context
    this.#memory = memory
    this.#isDirect = isDirect
  }

  /**
   * Records an increment in the counter's history. `before` is the counter's previous value, or undefined for
   * a new counter.
   */
  add(stored: NamespaceState, name: string, by: Int64, before: Int64 | undefined): void {
    const byName = this.#staged.in(stored.name)
    const staged =
      byName.get(name) ?? this.#startStaging(stored, byName.has(name) ? undefined : name, before ?? 0)
    if (staged === null) return
    byName.set(name, this.#isDirect ? withIncrement(staged, by) : staged)
  }

  /**
   * Returns the counter's history, with a new period if it has none or the last period is older than the
   * retention time. If a size limit is reached, returns the history unchanged, or null if there is none. A
   * later increment can then start the period from the value at that time.
   */
  #startStaging(stored: NamespaceState, name: string | undefined, value: Int64): StagedHistory | null {
    const nowS = Math.floor(this.#context.wallMs / 1_000)
    const before = name === undefined ? [] : stored.historyOf(name)
    const last = before.at(-1)
    const unchanged = last === undefined ? null : { history: before, isReplaced: false, added: 0 }
    if (last !== undefined && nowS < last.sinceS + stored.settings!.historyRetentionS!) return unchanged
    const next = this.#createPeriod(stored, value)
    const history = last === undefined ? [next] : [last, next]
    const bytes = historyBytes(history)
    if (
      this.#newPeriodBytes + bytes > NEW_PERIOD_BYTES_MAX ||
      !this.#memory.reserveGrowth(stored.name, bytes)
    )
      return unchanged
    this.#newPeriodBytes += bytes
    return { history, isReplaced: true, added: 0 }
  }

  #createPeriod({ name: namespace, settings }: NamespaceState, value: Int64): HistoryPeriod {
    const sinceS = Math.floor(this.#context.wallMs / 1_000)
    const from = getOrCreate(this.#positions, namespace, () => this.#context.positionsOf(namespace))
    return { sinceS, revision: settings!.historyRevision, value, from, directSum: 0 }
  }

  /** Replaces the history of a reset counter with a new period that starts at 0. */
  reset(stored: NamespaceState, name: string): void {
    const next = this.#createPeriod(stored, 0)
    // A counter without a history gets one at a later increment, if there is no memory now.
    const fits = stored.histories.has(name) || this.#memory.reserveGrowth(stored.name, historyBytes([next]))
    this.#staged.in(stored.name).set(name, fits ? { history: [next], isReplaced: true, added: 0 } : null)
  }

  delete(stored: NamespaceState, name: string): void {
    this.#staged.in(stored.name).set(name, null)
  }

  /**
   * Yields the log events for the staged history changes. They must follow the events for the counter values.
   */
  *events(): Generator<CounterEvent, void, undefined> {
    for (const [namespace, byName] of this.#staged) {
      const added: (readonly [string, Int64])[] = []
      for (const [name, staged] of byName)
        if (staged?.isReplaced === true) yield { kind: 'history', namespace, name, history: staged.history }
        else if (staged !== null && staged.added !== 0) added.push([name, staged.added])
      if (added.length > 0) yield { kind: 'direct-increments', namespace, added }
    }
  }
}

function withIncrement(staged: StagedHistory, by: Int64): StagedHistory {
  if (staged.isReplaced) return { ...staged, history: withDirectIncrement(staged.history, by) }
  return { ...staged, added: wrappedSum(staged.added, by) }
}
