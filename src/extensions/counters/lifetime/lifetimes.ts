import type { Agenda } from '../../../machine/moments/agenda.ts'
import type { SystemNow } from '../../../machine/system/system-machine.ts'
import type { CounterEvent } from '../counter-event.ts'
import type { Namespace } from '../namespace.ts'
import { type CounterEnd, LIFETIME_BYTES, type Moment } from './lifetime.ts'

/** The counters of which an event of a checkpoint tells. */
const SAID_MAX = 100

/**
 * Deletes the counters of one machine at the times at which they end. Clients put that off again and again, so each counter has one
 * moment on the agenda, and only where it ends earlier than that another.
 */
export class Lifetimes {
  readonly #agenda: Agenda
  /** By id. Those of counters that are gone or end earlier are missing: the agenda tells of them all the same. */
  readonly #moments = new Map<number, Moment>()
  #nextId = 0

  constructor(agenda: Agenda) {
    this.#agenda = agenda
  }

  apply({ namespace, ends }: Extract<CounterEvent, { kind: 'ends' }>, known: Namespace): void {
    for (const [name, endMs] of ends) {
      const before = known.lifetimes.get(name)
      if (before !== undefined && before.moment.dueMs <= endMs && endMs < Number.POSITIVE_INFINITY) {
        known.lifetimes.set(name, { endMs, moment: before.moment })
        continue
      }
      this.forget(known, name)
      if (endMs === Number.POSITIVE_INFINITY) continue
      const moment = { id: this.#nextId++, namespace, name, dueMs: endMs }
      this.#moments.set(moment.id, moment)
      this.#agenda.add(endMs, moment.id)
      known.lifetimes.set(name, { endMs, moment })
      known.memory.add(LIFETIME_BYTES)
    }
  }

  /** Forgets the end of a counter that is gone, or does not end any more. */
  forget({ lifetimes, memory }: Namespace, name: string): void {
    const known = lifetimes.get(name)
    if (known === undefined) return
    this.#moments.delete(known.moment.id)
    lifetimes.delete(name)
    memory.add(-LIFETIME_BYTES)
  }

  /** The name of a moment: the counter, and when that ends. */
  nameOf(id: number, namespaces: Pick<ReadonlyMap<string, Namespace>, 'get'>): string | undefined {
    const moment = this.#moments.get(id)
    if (moment === undefined) return undefined
    const { namespace, name } = moment
    return `${namespace}/${name} ${namespaces.get(namespace)!.endMsOf(name)}`
  }

  /** The events of a moment that has come. */
  due(
    id: number,
    namespaces: Pick<ReadonlyMap<string, Namespace>, 'get'>,
    { wallMs }: SystemNow,
  ): readonly CounterEvent[] {
    const moment = this.#moments.get(id)
    if (moment === undefined) return []
    const { namespace, name } = moment
    const endMs = namespaces.get(namespace)!.endMsOf(name)!
    if (endMs <= wallMs) return [{ kind: 'deleted', namespace, name }]
    moment.dueMs = endMs
    this.#agenda.add(endMs, id)
    return []
  }

  /** Says all of a namespace, for a checkpoint. */
  *said(namespace: string, { lifetimes }: Namespace): Generator<CounterEvent, void, undefined> {
    let ends: CounterEnd[] = []
    for (const [name, { endMs }] of lifetimes.entriesOfNow()) {
      ends.push([name, endMs])
      if (ends.length < SAID_MAX) continue
      yield { kind: 'ends', namespace, ends }
      ends = []
    }
    if (ends.length > 0) yield { kind: 'ends', namespace, ends }
  }
}
