import { END_OF_TURN } from '../../machine/machine.ts'
import type { Agenda } from '../../machine/moments/agenda.ts'
import { StateMap } from '../../machine/state-map.ts'
import { type MemoryPool, NO_USER } from '../../machine/system/memory-account.ts'
import { unlimitedMemory } from '../../machine/system/memory-budget.ts'
import type { DefinitionStatus, Denials } from '../../machine/system/service-access.ts'
import type { SourceTopic } from '../../machine/system/source-topics.ts'
import type { SystemDecision, SystemMachine, SystemNow } from '../../machine/system/system-machine.ts'
import type { SystemSample } from '../../machine/system/system-metric.ts'
import { type Change, type Changed, Changes, counterBytes, type TopicAdditions, weightOf } from './changes.ts'
import type { CounterCommand, CounterQuery, CounterReply, CounterValue } from './counter-command.ts'
import type { Count, CounterEvent } from './counter-event.ts'
import { ADDITIONS, PASSED_OVER, SKETCHES } from './counter-metrics.ts'
import { Lifetimes } from './lifetime/lifetimes.ts'
import { Namespace, namespaceAccount } from './namespace.ts'
import { namespacePage } from './namespaces/namespace-page.ts'
import { PageScan } from './page-scan.ts'
import { NO_PARTS, partsBytes } from './parts/parts.ts'
import { Reservations } from './reservations.ts'
import { expire, firstExpiryTimer } from './settings/expiry.ts'
import { SettingsKeeper } from './settings/keeper.ts'
import { expiryDenial } from './settings/settings.ts'
import { SketchChanges } from './sketches/sketch-changes.ts'
import { Sketches } from './sketches/sketches.ts'
import { SUMS_BYTES } from './time-sums.ts'
import { TraceKeeper } from './trace-keeper.ts'

type Decision = SystemDecision<CounterCommand, CounterEvent, CounterReply>
type ChangeCommand = Extract<CounterCommand, { kind: 'change' }>
type PageCommand = Extract<CounterCommand, { kind: 'page' }>
type CatchUpCommand = Extract<CounterCommand, { kind: 'catch-up' }>

/** So many changes are decided at once, though the turn is not over: some milliseconds of work, and of a batch a part. */
const CHANGES_MAX = 4_000
/** The counters of which an event of a checkpoint tells. */
const SAID_MAX = 100
/** The time between two looks at a counter. */
const WATCH_MS = 1_000
/** The time between two looks at how far a topic is taken, and the longest that anybody waits for it. */
const CATCH_UP_MS = 5
const CATCH_UP_MS_MAX = 5_000
/** The namespaces that a metric reports one by one. The others are summed, because there can be tens of thousands. */
const SAMPLES_MAX = 200

/**
 * Counters by namespace and name. The changes of one turn of the event loop are decided at its end, together, so that a counter that
 * many add to at a time is written down once.
 */
export class CounterMachine
  implements SystemMachine<CounterCommand, CounterEvent, CounterReply, CounterQuery>
{
  readonly #namespaces = new StateMap<string, Namespace>()
  readonly #memory: MemoryPool
  readonly #reservations: Reservations
  readonly #sketches = new Sketches()
  readonly #traces = new TraceKeeper()
  readonly #settings: SettingsKeeper
  readonly #lifetimes: Lifetimes
  /** The changes of this turn, with the tickets to answer. */
  #waiting: { readonly ticket: number; readonly command: ChangeCommand; readonly user: string }[] = []
  #waitingWeight = 0
  /** The additions since the machine began, by namespace. */
  readonly #additions = new Map<string, number>()
  /** Records of topics that could not be counted, since the machine began. */
  #passedOver = 0

  /** `agenda`: without one counters that are over are not seen any more, but stay until somebody changes them. */
  constructor(agenda: Agenda = { add: () => {} }, memory = unlimitedMemory()) {
    this.#memory = memory.state
    this.#reservations = new Reservations(memory.state, this.#namespaces)
    this.#settings = new SettingsKeeper(this.#namespaces, memory.settings)
    this.#lifetimes = new Lifetimes(agenda)
  }

  decide(command: CounterCommand, ticket: number, now: SystemNow): Decision {
    if (command.kind === 'settle') return this.#settle(now)
    if (command.kind === 'catch-up') return this.#catchUp(command, ticket, now)
    if (command.kind === 'page') return this.#page(command, ticket)
    if (command.kind === 'namespaces') {
      const namespaces = namespacePage(this.#namespaces, command.page)
      return { events: [], replies: [{ ticket, reply: { namespaces } }] }
    }
    if (command.kind === 'time') return this.#time(command.namespace, command.name, ticket, now)
    if (command.kind === 'account') {
      const { namespace, names } = command
      const accounts = this.#namespaces.get(namespace)?.accountsOf(names) ?? []
      return { events: [], replies: [{ ticket, reply: { accounts, until: now.positionsOf(namespace) } }] }
    }
    if (command.kind === 'parts') return this.#parts(command, ticket, now)
    if (command.kind === 'expire') return expire(command, this.#namespaces.get(command.namespace), now)
    if (command.kind === 'configure' || command.kind === 'adopt' || command.kind === 'settings')
      return this.#settings.decide(command, ticket, now)
    if (command.kind === 'snapshot-settings' || command.kind === 'adopt-snapshot')
      return this.#settings.decideSnapshot(command, ticket, now)
    if (command.kind === 'watch') {
      const { asked, namespace, name } = command
      if (asked !== undefined)
        return { events: [], replies: [{ ticket: asked, reply: this.#value(namespace, name, now) }] }
      const again: CounterCommand = { ...command, asked: ticket }
      return { events: [], timers: [{ key: `watch ${ticket}`, delayMs: WATCH_MS, command: again }] }
    }
    this.#waiting.push({ ticket, command, user: now.principal ?? NO_USER })
    for (const change of command.changes) this.#waitingWeight += weightOf(change)
    if (this.#waitingWeight >= CHANGES_MAX) return this.#settle(now)
    if (this.#waiting.length > 1) return { events: [] }
    return { events: [], timers: [{ key: 'settle', delayMs: END_OF_TURN, command: { kind: 'settle' } }] }
  }

  get settings(): SettingsKeeper {
    return this.#settings
  }

  /**
   * A digest is counted whole, so a namespace can exceed its share by one digest. After that, only digests that add to existing counters
   * are taken.
   */
  isFull(digest: unknown, user: string | null): boolean {
    if (digest === undefined) return false
    const { namespace, additions } = digest as TopicAdditions
    const known = this.#namespaces.get(namespace)
    const isOwned = known !== undefined && (known.memory.user !== NO_USER || user === null)
    const account = isOwned ? known.memory : this.#memory.of(user)
    if (account.fits(1)) return false
    const isGrowth = additions.some(({ name, notes }) => notes.length > 0 || known?.counts.has(name) !== true)
    return isGrowth && account.rejection(1) !== null
  }

  /** Records of a topic that counts: its namespace is the topic. */
  takeDigest(digest: unknown, now: SystemNow): readonly CounterEvent[] | null {
    const { namespace, additions, faultCount } = digest as TopicAdditions
    const changes = this.#changes(now, false)
    this.#reservations.user = now.principal ?? NO_USER
    this.#reservations.canOverdraw = true
    let added = 0
    let passedOver = faultCount
    for (const one of additions) {
      const changed = changes.addAll(namespace, one, now.wallMs)
      if (changed === null) {
        this.#reservations.release()
        return null
      }
      if ('fault' in changed) passedOver += one.count
      else {
        added += one.count
        for (const notes of one.notes)
          if (notes.some((note) => 'fault' in changes.make(namespace, note, now.wallMs))) passedOver++
      }
    }
    this.#passedOver += passedOver
    this.#countAdditions(namespace, added)
    return [...changes.events(now.wallMs), ...this.#reservations.release()]
  }

  nameOf(id: number): string | undefined {
    return this.#lifetimes.nameOf(id, this.#namespaces)
  }

  /** Deletes a counter at the time at which it ends. */
  due(id: number, now: SystemNow): Decision {
    return { events: this.#lifetimes.due(id, this.#namespaces, now) }
  }

  /** Looks for counters that have outlived their time, as before. */
  resume(): Decision {
    const mortal = [...this.#namespaces.entries()].filter(([, { isMortal }]) => isMortal)
    return {
      events: [],
      timers: mortal.map(([namespace, { settings }], index) =>
        firstExpiryTimer(namespace, settings!.ttlS!, index),
      ),
    }
  }

  #make(changes: Changes, namespace: string, change: Change, atMs: number): Changed {
    const changed = changes.make(namespace, change, atMs)
    if (change.kind === 'add' && 'value' in changed) this.#countAdditions(namespace, 1)
    return changed
  }

  #countAdditions(namespace: string, count: number): void {
    if (count > 0) this.#additions.set(namespace, (this.#additions.get(namespace) ?? 0) + count)
  }

  /** `isDirect`: they come of requests. */
  #changes(now: SystemNow, isDirect: boolean): Changes {
    const memory = this.#reservations
    const sketches = new SketchChanges(this.#sketches, memory)
    return new Changes(this.#namespaces, memory, this.#traces.begin(now, isDirect, memory), sketches)
  }

  #catchUp(command: CatchUpCommand, ticket: number, now: SystemNow): Decision {
    const { topicId, ends, asked = ticket } = command
    const untilMs = command.untilMs ?? now.monotonicMs + CATCH_UP_MS_MAX
    const offsets = offsetsOf({ topicId, partitionCount: ends.length }, now)
    const isBehind = ends.some((end, partition) => offsets[partition]! < end)
    if (!isBehind || now.monotonicMs >= untilMs)
      return { events: [], replies: [{ ticket: asked, reply: { isBehind } }] }
    const again: CounterCommand = { ...command, asked, untilMs }
    return { events: [], timers: [{ key: `catch up ${asked}`, delayMs: CATCH_UP_MS, command: again }] }
  }

  #time(namespace: string, name: string, ticket: number, now: SystemNow): Decision {
    const known = this.#namespaces.get(namespace)
    const answer = (reply: CounterReply, events: readonly CounterEvent[] = []) => ({
      events,
      replies: [{ ticket, reply }],
    })
    if (known?.timeSums.has(name) === true) return answer({ isTimed: true })
    if (known?.counts.has(name) !== true) return answer({ isTimed: false })
    const limit = known.memory.rejection(SUMS_BYTES)
    if (limit !== null) return answer({ isTimed: false, limit })
    return answer({ isTimed: true }, [this.#traces.timing(namespace, known, name, now)])
  }

  #parts(command: Extract<CounterCommand, { kind: 'parts' }>, ticket: number, now: SystemNow): Decision {
    const known = this.#namespaces.get(command.namespace)
    const { parts, events } = this.#traces.partsOf(known, command, now)
    const limit = events.length === 0 ? null : known!.memory.rejection(partsBytes(NO_PARTS))
    if (limit !== null) return { events: [], replies: [{ ticket, reply: { parts: null, limit } }] }
    return { events, replies: [{ ticket, reply: { parts } }] }
  }

  #settle(now: SystemNow): Decision {
    const changes = this.#changes(now, true)
    const replies = this.#waiting.map(({ ticket, user, command: { namespace, changes: asked } }) => {
      this.#reservations.user = user
      return {
        ticket,
        reply: { changed: asked.map((change) => this.#make(changes, namespace, change, now.wallMs)) },
      }
    })
    this.#waiting = []
    this.#waitingWeight = 0
    return { events: [...changes.events(now.wallMs), ...this.#reservations.release()], replies }
  }

  #page(command: PageCommand, ticket: number): Decision {
    const { begun, namespace, page } = command
    const known = this.#namespaces.get(namespace)
    const scan = begun?.scan ?? (known === undefined ? null : new PageScan(known, page))
    const asked = begun?.asked ?? ticket
    const counts = scan === null ? [] : scan.step()
    if (scan === null || counts !== null)
      return { events: [], replies: [{ ticket: asked, reply: { counts: counts ?? [] } }] }
    const again: CounterCommand = { ...command, begun: { scan, asked } }
    return {
      events: [],
      timers: [{ key: `page ${asked}`, delayMs: END_OF_TURN, command: again, queue: namespace }],
    }
  }

  answer(query: CounterQuery, now: SystemNow): CounterValue {
    const { namespace, name, source, lengthS, sketch, sinceS = 0 } = query
    const known = this.#namespaces.get(namespace)
    const window = lengthS === null ? null : this.#traces.over(known, name, lengthS, now)
    const found = { ...this.#value(namespace, name, now), offsets: source && offsetsOf(source, now), window }
    if (sketch === undefined) return found
    const sketched = { ...found, packed: this.#sketches.packed(sketch, namespace, name) }
    if (sketch !== 'uniques' || window === null) return sketched
    const recent = this.#traces.elementsSince(known!, name, Math.max(window.sinceS, sinceS))
    return { ...sketched, recent }
  }

  #value(namespace: string, name: string, { wallMs }: SystemNow): CounterValue {
    const value = this.#namespaces.get(namespace)?.valueAt(name, wallMs) ?? null
    return { value, offsets: null, window: null }
  }

  apply(event: CounterEvent): void {
    const { namespace } = event
    const known =
      this.#namespaces.get(namespace) ?? new Namespace(namespaceAccount(this.#memory, NO_USER, namespace))
    if (!this.#sketches.apply(event, known)) this.#applyTo(known, event)
    if (known.isEmpty) {
      known.memory.clear()
      this.#namespaces.delete(namespace)
      this.#additions.delete(namespace)
    } else if (!this.#namespaces.has(namespace)) this.#namespaces.set(namespace, known)
  }

  #applyTo(known: Namespace, event: CounterEvent): void {
    if (event.kind === 'owned') {
      const { usedBytes } = known.memory
      known.memory.clear()
      known.memory = namespaceAccount(this.#memory, event.user, event.namespace, usedBytes)
    } else if (event.kind === 'counted')
      for (const [name, value] of event.counts) {
        const { size } = known.counts
        known.counts.set(name, value)
        if (known.counts.size > size) known.memory.add(counterBytes(name))
      }
    else if (event.kind === 'deleted') {
      // In a replay there may be traces of a counter whose value is said later.
      if (known.counts.delete(event.name)) known.memory.add(-counterBytes(event.name))
      this.#traces.forget(known, event.name)
      this.#lifetimes.forget(known, event.name)
    } else if (event.kind === 'configured') this.#settings.apply(event, known)
    else if (event.kind === 'ends') this.#lifetimes.apply(event, known)
    else this.#traces.apply(event, known)
  }

  /** Every machine has a copy of the settings, so only one reports them. */
  *statuses({ denialOf }: Denials, partition: number): Iterable<DefinitionStatus> {
    if (partition !== 0) return
    for (const [name, { settings }] of this.#namespaces.entries())
      if (settings !== null) yield [`${name} (ttl)`, expiryDenial(name, settings, denialOf)]
  }

  *checkpoint(): Generator<CounterEvent, void, undefined> {
    yield* this.#sketches.checkpoint()
    yield* this.#settings.saidOfGone()
    for (const [namespace, known] of this.#namespaces.entriesOfNow()) {
      yield* this.#settings.said(namespace, known)
      let counts: Count[] = []
      for (const count of known.counts.entriesOfNow()) {
        counts.push(count)
        if (counts.length < SAID_MAX) continue
        yield { kind: 'counted', namespace, counts }
        counts = []
      }
      if (counts.length > 0) yield { kind: 'counted', namespace, counts }
      yield* this.#traces.said(namespace, known)
      yield* this.#lifetimes.said(namespace, known)
      // The namespace may have been deleted and created again by another user in the meantime.
      const user = this.#namespaces.get(namespace)?.memory.user ?? NO_USER
      if (user !== NO_USER) yield { kind: 'owned', namespace, user }
    }
    // Counters may have gone before it was their turn.
    yield* this.#traces.saidOfGone()
  }

  *samples(metric: string): Iterable<SystemSample> {
    if (metric === PASSED_OVER) return yield { labels: {}, value: this.#passedOver }
    if (metric === SKETCHES) return yield* this.#sketches.samples()
    let [index, rest] = [0, 0]
    for (const [namespace, { counts }] of this.#namespaces.entries()) {
      const value = metric === ADDITIONS ? (this.#additions.get(namespace) ?? 0) : counts.size
      if (index++ < SAMPLES_MAX) yield { labels: { namespace }, value }
      else rest += value
    }
    if (index > SAMPLES_MAX) yield { labels: {}, value: rest }
  }
}

/** The offsets before which all of each partition of a topic is counted. */
function offsetsOf({ topicId, partitionCount }: SourceTopic, now: SystemNow): readonly number[] {
  return Array.from({ length: partitionCount }, (_, partition) => now.positionOf({ topicId, partition }) ?? 0)
}
