import { ANONYMOUS } from '../../base/access.ts'
import type { Uuid } from '../../base/uuid.ts'
import type { CheckpointSizes } from '../checkpoint-cycle.ts'
import type { Now } from '../machine.ts'
import type { HostedMachine } from '../runtime.ts'
import { DecisionContext } from './decision-context.ts'
import { Inbox, type SourcePosition, type SourceSlice } from './inbox.ts'
import { KeptAnswers, type UserKey } from './kept-answers.ts'
import { LogStart } from './log-start.ts'
import { type PartitionMemory, unlimitedMemory } from './memory-budget.ts'
import { Outbox, type OwedRecord, partitionKey, recordBytes } from './outbox.ts'
import { OutboxShares } from './outbox-shares.ts'
import { done, eventsOf, type Outcome, type OutgoingEffects, wrapped } from './outcome.ts'
import type { OwnEvent, ShellEvent } from './own-event.ts'
import type { PoisonPills, Thing } from './poison-pills.ts'
import { ProgressCommitter } from './progress-committer.ts'
import { type KnownFence, SeenTokens } from './seen-tokens.ts'
import {
  type Actor,
  type DefinitionStatus,
  type Denials,
  OPEN_ACCESS,
  type ServiceAccess,
} from './service-access.ts'
import type { ShellCommand, ShellQuery, ShellReply, SourceStart } from './shell-command.ts'
import type {
  Effect,
  FoundRecord,
  PartitionId,
  RecordReference,
  RouteOf,
  SystemDecision,
  SystemMachine,
  SystemNow,
} from './system-machine.ts'
import type { SystemSample } from './system-metric.ts'
import { SYSTEM_SIZES, type SystemSizes } from './system-sizes.ts'

type Asked<Command> = Extract<ShellCommand<Command>, { kind: 'command' }>

/** Above this part of what an outbox may hold, what is done is noted at once, since until then it is kept. */
const NOTE_SHARE = 1 / 8
/** The part of a batch that is for what lies behind the events of things, and the most of it. */
const END_SHARE = 1 / 4
const END_BYTES_MAX = 1_000
/** Some milliseconds of work. */
const HANDED_BACK_MAX = 1_000

/**
 * The shell of a system's machine, the same for all of them: an outbox of what it owes to other partitions, an inbox with
 * how far it has taken its sources, and its agenda. All of it is state in the one log, so that whatever comes of a record
 * or command is decided together with it, and pure: who sends, reads and waits is in SystemHost.
 */
export class MachineShell<Command, Event, Reply, Query = never>
  implements
    HostedMachine<
      ShellCommand<Command>,
      ShellEvent<Event>,
      Reply | ShellReply,
      OutgoingEffects,
      ShellQuery<Query>
    >
{
  readonly isAtomic = true
  readonly checkpointSizes?: CheckpointSizes
  readonly memory: PartitionMemory
  readonly outbox: Outbox
  readonly shares: OutboxShares
  /** Topics that the machine would write to, for whoever makes them and takes them out. */
  readonly missingTopics = new Map<string, Actor>()
  readonly inbox = new Inbox()
  readonly logStart = new LogStart()
  readonly #answers: KeptAnswers<Reply>
  readonly #tokens: SeenTokens
  readonly #machine: SystemMachine<Command, Event, Reply, Query>
  readonly #context: DecisionContext
  readonly #batchBytesMax: number
  readonly #sizes: SystemSizes
  readonly #pills: PoisonPills
  /** The thing that is being decided about; null: a command is. */
  #thing: Thing | null = null
  readonly #progress = new ProgressCommitter(this.inbox)

  constructor(
    machine: SystemMachine<Command, Event, Reply, Query>,
    routeOf: RouteOf,
    pills: PoisonPills,
    batchBytesMax: number,
    sizes: SystemSizes = SYSTEM_SIZES,
    memory = unlimitedMemory(),
    access: ServiceAccess = OPEN_ACCESS,
  ) {
    this.#pills = pills
    this.#machine = machine
    this.#batchBytesMax = batchBytesMax
    this.#sizes = sizes
    this.memory = memory
    this.outbox = new Outbox(memory.outbox)
    this.shares = new OutboxShares(this.outbox, memory.outbox)
    this.#answers = new KeptAnswers(memory.responses)
    this.#tokens = new SeenTokens(memory.fences)
    const { inbox, shares } = this
    this.#context = new DecisionContext({ routeOf, access, inbox, shares, isKept: this.#answers.isKept })
    if (sizes.checkpoint !== undefined) this.checkpointSizes = sizes.checkpoint
  }

  refuses(command: ShellCommand<Command>): boolean {
    const { kind } = command
    if (
      kind === 'take' &&
      this.#machine.isFull?.(command.slice.digest, this.#context.userOf(command.slice.source)) === true
    )
      return true
    const bringsMore = kind === 'command' || kind === 'take' || kind === 'due' || kind === 'timer'
    return bringsMore && this.outbox.byteLength > this.#sizes.outboxBytesMax
  }

  decide(command: ShellCommand<Command>, ticket: number, now: Now): Outcome<Command, Event, Reply> {
    this.#thing = null
    this.#context.reset()
    if (command.kind === 'command')
      return command.fence === undefined
        ? this.#decideCommand(command, ticket, now)
        : this.#decideFenced(command, command.fence, ticket, now)
    if (command.kind === 'take') return this.#take(command.slice, ticket, now)
    if (command.kind === 'source-start') return this.#heardOfStart(command, ticket, this.#context.nowOf(now))
    const outcome = this.#work(command, now)
    if (ticket < 0) return outcome
    return { ...outcome, replies: [...outcome.replies, { ticket, reply: { position: null } }] }
  }

  #decideCommand(request: Asked<Command>, ticket: number, time: Now): Outcome<Command, Event, Reply> {
    const now = this.#context.nowOf(time, request.principal)
    return request.asked === undefined
      ? this.#outcomeOf(this.#machine.decide(request.command, ticket, now), now)
      : this.#decideOnce(request.command, { ...request.asked, user: userOf(request) }, ticket, now)
  }

  /** The token lies in the same batch as what came of the command, so that nothing of an earlier holder can follow that. */
  #decideFenced(
    command: Asked<Command>,
    fence: KnownFence,
    ticket: number,
    now: Now,
  ): Outcome<Command, Event, Reply> {
    // What was decided before is answered as it was then, whoever has the lock by now.
    const user = userOf(command)
    if (command.asked !== undefined && this.#answers.knows({ ...command.asked, user }, now.wallMs))
      return this.#decideCommand(command, ticket, now)
    const refusal = this.#tokens.refusal(fence)
    if (refusal !== null) return { ...done([]), replies: [{ ticket, reply: refusal }] }
    const outcome = this.#decideCommand(command, ticket, now)
    const seen = this.#tokens.seen(fence, user)
    return seen === null ? outcome : { ...outcome, events: [...outcome.events, { own: seen, event: null }] }
  }

  #decideOnce(
    command: Command,
    asked: UserKey,
    ticket: number,
    now: SystemNow,
  ): Outcome<Command, Event, Reply> {
    const known = this.#answers.begin(asked, ticket, now.wallMs)
    if (known !== null) return { ...done([]), replies: [{ ticket, reply: known }] }
    const outcome = this.#outcomeOf(this.#machine.decide(command, ticket, now), now)
    const parked = outcome.events.length === 0 ? null : this.#answers.parked(ticket, now.wallMs)
    return parked === null
      ? outcome
      : { ...outcome, events: [...outcome.events, { own: parked, event: null }] }
  }

  #work(
    command: Exclude<ShellCommand<Command>, { kind: 'command' | 'take' | 'source-start' }>,
    now: Now,
  ): Outcome<Command, Event, Reply> {
    switch (command.kind) {
      case 'due':
        return this.#each(
          this.#pills.isEmpty ? command.ids : command.ids.filter((id) => !this.#pills.has(this.#moment(id))),
          now,
          (id, at) => this.#about(this.#moment(id), () => this.#due(id, at, command.records?.get(id))),
          () => done([]),
        )
      case 'timer':
        // Others will ask for other things at the end of a turn: whoever asks for this one is refused, and nothing else.
        if (command.isOfTurn)
          return this.#outcomeOf(this.#machine.decide(command.command, -1, this.#context.nowOf(now)), now)
        if (this.#pills.has(command.key)) return done([])
        return this.#about(command.key, () =>
          this.#outcomeOf(this.#machine.decide(command.command, -1, this.#context.nowOf(now)), now),
        )
      case 'answered':
        this.shares.acknowledged(command.target)
        this.#progress.acknowledged(command.target, command.sequence)
        return this.shares.isBusy || this.outbox.byteLength > this.#sizes.outboxBytesMax * NOTE_SHARE
          ? this.#progress.commit()
          : this.#progress.schedule()
      case 'forgotten': {
        const restart = this.outbox.restartOf(command.target, command.sequence)
        return restart === null ? done([]) : done([restart])
      }
      case 'topic-gone':
        return this.topicIds().has(command.topicId) ? this.#handBack(command.topicId, now) : done([])
      case 'limit':
        return done(this.inbox.limitEvents(command))
      case 'producer':
        return done(this.outbox.producerId === null ? [command] : [])
      case 'note':
        return this.#progress.timerFired()
    }
  }

  #moment(id: number): Thing {
    return { moment: this.#machine.nameOf?.(id) ?? String(id) }
  }

  #due(
    id: number,
    now: SystemNow,
    record: FoundRecord | null | undefined,
  ): SystemDecision<Command, Event, Reply> {
    const decision = this.#machine.due!(id, now, record)
    if (decision.missingTopic !== undefined)
      this.missingTopics.set(decision.missingTopic.name, decision.missingTopic.actor)
    return decision
  }

  #heardOfStart(
    { source, startOffset, wantedStart, isFormer, isWanted = false, isPausedOnly }: SourceStart,
    ticket: number,
    now: SystemNow,
  ): Outcome<Command, Event, Reply> {
    // What it has not taken, it needs, if it is to take it.
    const taken = isFormer ? Number.POSITIVE_INFINITY : (this.inbox.positionOf(source)?.offset ?? 0)
    const neededFrom = Math.min(taken, this.#machine.neededFrom?.(source, startOffset, isPausedOnly) ?? taken)
    const events = this.#machine.deletedBefore?.(source, startOffset, isWanted) ?? []
    const isPartial = events.length > 0
    if (neededFrom < wantedStart) this.#machine.makeRoom?.(source, startOffset, wantedStart, now)
    return { ...eventsOf(events), replies: [{ ticket, reply: { neededFrom, isPartial } }] }
  }

  apply({ own, event }: ShellEvent<Event>): void {
    if (own === null) {
      if (this.#thing === null) this.#machine.apply(event)
      else this.#about(this.#thing, () => this.#machine.apply(event))
    } else {
      this.outbox.apply(own)
      this.inbox.apply(own)
      this.#answers.apply(own)
      this.#tokens.apply(own)
      this.logStart.apply(own)
    }
  }

  /** Has the machine do what is about one thing, and remembers the thing where it throws. */
  #about<Result>(thing: Thing, work: () => Result): Result {
    this.#thing = thing
    try {
      return work()
    } catch (error) {
      this.#pills.threwAt(thing)
      throw error
    }
  }

  answer(query: ShellQuery<Query>, now: Now): Reply | ShellReply {
    if (query.kind === 'anybody') return { position: null }
    if (query.kind === 'limits')
      return { limits: this.inbox.limitsOf(query.source), version: this.inbox.limitsVersion(now.uniqueId) }
    if (query.kind === 'position') return { position: this.inbox.positionOf(query.source) }
    return this.#machine.answer!(query.query, this.#context.nowOf(now))
  }

  /** See SystemMachine.recordFor; undefined: the machine asks for none. */
  recordFor(id: number): RecordReference | null | undefined {
    return this.#machine.recordFor?.(id)
  }

  resume(now: Now): Outcome<Command, Event, Reply> {
    this.#answers.forgetOld(now.wallMs)
    const resumed = this.#machine.resume?.(this.#context.nowOf(now))
    const outcome = resumed === undefined ? done<Command, Event, Reply>([]) : this.#outcomeOf(resumed, now)
    const owed = [...this.outbox.openTargets()].flatMap((target) => this.#owed(target))
    const events = [
      ...this.logStart.acceptanceEvents().map((own) => ({ own, event: null })),
      ...outcome.events,
    ]
    return { ...outcome, events, effects: [...owed, ...(outcome.effects ?? [])] }
  }

  isComplete(startOffset: number): boolean {
    return this.logStart.isComplete(startOffset)
  }

  *checkpoint(startOffset = 0): Generator<ShellEvent<Event> | null, void, undefined> {
    for (const own of this.outbox.checkpoint()) yield { own, event: null }
    for (const own of this.inbox.checkpoint()) yield { own, event: null }
    for (const own of this.#answers.checkpoint()) yield { own, event: null }
    for (const own of this.#tokens.checkpoint()) yield { own, event: null }
    const events = this.#machine.checkpoint()
    for (let next = events.next(); next.done !== true; next = events.next())
      yield next.value === null ? null : { own: null, event: next.value }
    if (startOffset > 0) yield { own: { kind: 'checkpoint', startOffset }, event: null }
  }

  /** See SystemMachine.samples. */
  samples(metric: string): Iterable<SystemSample> {
    return this.#machine.samples!(metric)
  }

  /** See SystemMachine.statuses. */
  statuses(denials: Denials, partition: number): Iterable<DefinitionStatus> {
    return this.#machine.statuses?.(denials, partition) ?? []
  }

  /** The topics that it has written to or read. */
  topicIds(): ReadonlySet<Uuid> {
    return new Set([...this.outbox.topicIds(), ...this.inbox.topicIds()])
  }

  /**
   * Hands back to the machine what a deleted topic was owed; not all of it at once, and not what that then owes to the same topic. As
   * long as something is left, the sender asks for more.
   */
  #handBack(topicId: Uuid, now: Now): Outcome<Command, Event, Reply> {
    const owed = this.outbox.owedTo(topicId, HANDED_BACK_MAX, (record) => this.#pills.has(record))
    /** The partitions of which the machine takes nothing more back before there is another topic. */
    const kept = new Map<string, number>()
    return this.#each(
      owed,
      now,
      (owing, at) => this.#about(owing, () => this.#takeBack(owing, kept, at)),
      (from, end) => {
        const taken = owed
          .slice(from, end)
          .filter((one) => !(one.sequence >= kept.get(partitionKey(one.target))!))
        const last = new Map(taken.map((one) => [partitionKey(one.target), one]))
        const settled = [...last.values()].map(
          ({ target, sequence }): OwnEvent => ({ kind: 'done', target, sequence }),
        )
        if (end < owed.length) return done(settled)
        return { ...done(settled), next: () => this.#forget(topicId) }
      },
    )
  }

  #takeBack({ target, sequence, record }: OwedRecord, kept: Map<string, number>, now: SystemNow) {
    if (kept.has(partitionKey(target))) return undefined
    const decision = this.#machine.undeliverable?.({ target, records: [record] }, now)
    if (decision?.missingTopic === undefined) return decision
    this.missingTopics.set(decision.missingTopic.name, decision.missingTopic.actor)
    kept.set(partitionKey(target), sequence)
    return undefined
  }

  #forget(topicId: Uuid): Outcome<Command, Event, Reply> {
    if (this.outbox.owedTo(topicId, 1).length > 0) return done([])
    // Sequences begin again where the topic is owed something even now, by a decision that has not heard of its end.
    this.#progress.forget(topicId)
    const events = this.#machine.topicGone?.(topicId) ?? []
    return { ...done([{ kind: 'gone', topicId }]), next: () => eventsOf(events) }
  }

  /** Each record is decided on the state that the one before has left; behind them, in the same batch, lies how far they go. */
  #take(slice: SourceSlice, ticket: number, now: Now): Outcome<Command, Event, Reply> {
    const { source, fromOffset, startOffset } = slice
    const known = this.inbox.positionOf(source)
    const from = known?.offset ?? fromOffset
    const fresh = slice.records.filter(({ offset }) => offset >= from)
    const poison = fresh.findIndex((record) => this.#pills.has(record))
    const records = poison < 0 ? fresh : fresh.slice(0, poison)
    const endOffset = poison < 0 ? slice.endOffset : fresh[poison]!.offset
    const isGap = fromOffset > Math.max(from, startOffset)
    const isPartlyTaken = slice.digest !== undefined && from > fromOffset
    const isPoison = slice.digest !== undefined && this.#pills.has({ source, offset: fromOffset })
    if (isGap || isPartlyTaken || isPoison || (known !== null && endOffset <= from))
      return { ...done([]), replies: [{ ticket, reply: { position: known } }] }
    const missed = (known?.missed ?? 0) + Math.max(0, Math.min(startOffset, endOffset) - from)
    const isNoted = () => known === null || missed > known.missed
    const digested = slice.digest === undefined ? [] : this.#digested(slice, now)
    if (digested === null)
      return { ...done([]), replies: [{ ticket, reply: { position: known, isTooCoarse: true } }] }
    return this.#each(
      records,
      now,
      (record, at) => this.#about(record, () => this.#machine.take?.(record, at)),
      (_from, end, hasEvents) => {
        const isLast = end === records.length
        const offset = isLast ? endOffset : records[end]!.offset
        const position: SourcePosition = { source, offset, missed }
        const replies = isLast ? [{ ticket, reply: { position } }] : []
        if (hasEvents || isNoted()) return { ...done([{ kind: 'position', ...position }]), replies }
        this.inbox.see(position)
        return { ...this.#progress.schedule<Command, Event, Reply>(), replies }
      },
      digested,
    )
  }

  /** The events that come of a digest; null: it is too coarse. */
  #digested({ source, fromOffset, digest }: SourceSlice, now: Now): readonly Event[] | null {
    const decide = () =>
      this.#machine.takeDigest!(digest, this.#context.nowOf(now, this.#context.userOf(source)))
    return this.#about({ source, offset: fromOffset }, decide)
  }

  /**
   * Decides about one thing after the other, in parts that fit in a batch. `end` says what lies behind a part, which has come of the
   * things from `from` to before `end`. `more`: events that are there already, where there are no things.
   */
  #each<Thing>(
    things: readonly Thing[],
    now: Now,
    decide: (thing: Thing, now: SystemNow) => SystemDecision<Command, Event, Reply> | undefined,
    end: (from: number, end: number, hasEvents: boolean) => Outcome<Command, Event, Reply>,
    more: readonly Event[] = [],
  ): Outcome<Command, Event, Reply> {
    const systemNow = this.#context.nowOf(now)
    const part = (from: number): Outcome<Command, Event, Reply> => {
      const effects: Effect[] = []
      let hasEvents = false
      let owedBytes = 0
      const step = (index: number, byteLength: number): Outcome<Command, Event, Reply> => {
        this.#checkSize(byteLength)
        // One thing more may bring half a batch, and the rest is for what `end` says.
        if (index === things.length || byteLength + owedBytes > this.#batchBytesMax / 4) {
          hasEvents ||= more.length > 0
          const owed = this.#outcomeOf({ events: more, effects }, now)
          const last = (bytes: number) => {
            this.#checkSize(bytes)
            return end(from, index, hasEvents || effects.length > 0)
          }
          if (index === things.length) return { ...owed, next: last }
          return { ...owed, next: (bytes) => ({ ...last(bytes), isWhole: true, next: () => part(index) }) }
        }
        const next = (bytes: number) => step(index + 1, bytes)
        const decision = decide(things[index]!, systemNow)
        if (decision === undefined) return { ...done([]), next }
        for (const effect of decision.effects ?? []) {
          effects.push(effect)
          for (const record of effect.records) owedBytes += recordBytes(record)
        }
        hasEvents ||= decision.events.length > 0
        return { ...this.#outcomeOf({ ...decision, effects: [] }, now), next }
      }
      return step(from, 0)
    }
    return part(0)
  }

  /** Blames the thing that was decided last where there is no room for what has come of it: it would be the same the next time. */
  #checkSize(byteLength: number): void {
    const endBytes = Math.min(END_BYTES_MAX, this.#batchBytesMax * END_SHARE)
    if (this.#thing === null || byteLength <= this.#batchBytesMax - endBytes) return
    this.#about(this.#thing, () => {
      throw new RangeError(
        `one request, record or timer of a built-in service (such as counters or webhooks) produced ${byteLength} bytes of state changes, more than the batch limit of ${this.#batchBytesMax} bytes`,
      )
    })
  }

  #outcomeOf(
    { events, replies = [], timers = [], effects }: SystemDecision<Command, Event, Reply>,
    now: Now,
  ): Outcome<Command, Event, Reply> {
    const all: ShellEvent<Event>[] = events.map((event) => ({ own: null, event }))
    const outcome = {
      events: all,
      replies: this.#answers.isAsked ? this.#answers.keep(replies, all, now.wallMs) : replies,
      timers: timers.length === 0 ? [] : timers.map(wrapped),
    }
    if (effects === undefined || effects.length === 0) return outcome
    this.#context.verify(effects)
    const outgoing: OutgoingEffects[] = []
    for (const own of this.outbox.eventsFor(effects, now.wallMs)) {
      all.push({ own, event: null })
      outgoing.push({ target: own.target, lastSequence: own.firstSequence + own.records.length - 1 })
    }
    return { ...outcome, effects: outgoing }
  }

  /** The effects that are pending for a target, to be sent. */
  #owed(target: PartitionId): OutgoingEffects[] {
    const range = this.outbox.rangeOf(target)
    return range === null ? [] : [{ target, lastSequence: range.nextSequence - 1 }]
  }
}

function userOf({ principal }: Asked<unknown>): string {
  return principal ?? ANONYMOUS.name
}
