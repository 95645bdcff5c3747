import { type DecisionContext, EMPTY_DECISION, SHARED_BATCH_BYTES_MAX } from '../../state-machine.ts'
import { effectRecordBytes, type OutputBuffer } from '../output-buffer/output-buffer.ts'
import type { IdempotencyStore } from '../requests/idempotency-store.ts'
import { expiryTimerOf, type SessionTable } from '../requests/session-table.ts'
import type { Effect, ServiceContext, ServiceDecision } from '../service-machine.ts'
import { toValueBlocks } from '../values/value-block.ts'
import type { ValueStore } from '../values/value-store.ts'
import { type AdapterDecision, type OutgoingEffects, toAdapterTimer } from './adapter-command.ts'
import type { AdapterEvent } from './adapter-event.ts'
import type { BackgroundInput, PoisonPills } from './poison-pills.ts'
import type { ServiceContextFactory } from './service-context-factory.ts'

interface DecisionBuilderOptions<Command, Reply> {
  readonly outputBuffer: OutputBuffer
  readonly idempotency: IdempotencyStore<Command, Reply>
  readonly sessions: SessionTable
  readonly values: ValueStore | null
  readonly contextFactory: ServiceContextFactory
  readonly poisonPills: PoisonPills
  readonly batchBytesMax: number
}

/** The fraction of a batch that is reserved for trailing progress events, up to TRAILER_BYTES_MAX. */
const TRAILER_SHARE = 1 / 4
const TRAILER_BYTES_MAX = 1_000
const NONE: readonly never[] = []

/**
 * Turns a service's decisions into atomic groups of log events. If a decision throws or exceeds a batch, the
 * failure counts against the input that caused it.
 */
export class DecisionBuilder<Command, Event, Reply> {
  /** The record or timer being processed, or null while a command is processed. */
  currentInput: BackgroundInput | null = null
  readonly #options: DecisionBuilderOptions<Command, Reply>

  constructor(options: DecisionBuilderOptions<Command, Reply>) {
    this.#options = options
  }

  /** Adds the events that store a decision's values, idempotent replies and effects. */
  build(
    decision: ServiceDecision<Command, Event, Reply>,
    context: DecisionContext,
  ): AdapterDecision<Command, Event, Reply> {
    const { idempotency, sessions, values: valueStore } = this.#options
    const { timers = NONE, effects = NONE, values, itemReplies, next } = decision
    const events = decision.events.map((event): AdapterEvent<Event> => ({ internal: null, event }))
    if (values !== undefined)
      for (const internal of toValueBlocks(values)) events.push({ internal, event: null })
    const internal = itemReplies && sessions.itemsEvent(itemReplies, context)
    if (internal) events.push({ internal, event: null })
    const ownTimers = timers.length === 0 ? NONE : timers.map(toAdapterTimer)
    let replies = decision.replies ?? NONE
    if (replies.length > 0 && idempotency.hasPending)
      replies = idempotency.storeReplies(replies, events, context)
    if (valueStore?.hasMisses)
      replies = replies.map((entry) => ({ ...entry, reply: this.withValues(entry.reply) }))
    return {
      events,
      replies,
      timers: internal ? [...ownTimers, expiryTimerOf(internal)] : ownTimers,
      effects: effects.length === 0 ? NONE : this.#addEffects(effects, events, context.wallMs),
      next: next && (() => this.build(next(), context)),
    }
  }

  #addEffects(effects: readonly Effect[], events: AdapterEvent<Event>[], wallMs: number): OutgoingEffects[] {
    this.#options.contextFactory.verify(effects)
    return Array.from(this.#options.outputBuffer.eventsFor(effects, wallMs), (internal) => {
      events.push({ internal, event: null })
      return { target: internal.target, lastSequence: internal.firstSequence + internal.records.length - 1 }
    })
  }

  /**
   * Replaces a reply with a promise if stored values must be read first. The processor resolves the caller's
   * promise with the reply, so the caller waits for both the commit and the read.
   */
  withValues(reply: Reply): Reply {
    return this.#options.values?.hasMisses ? (this.#options.values.whenLoaded(reply) as Reply) : reply
  }

  /**
   * Processes inputs one at a time, in atomic groups that each fit in a batch.
   * @param trailer Returns the decision that ends the group of inputs in [from, end).
   * @param principal The user whose request has the inputs. Null for background work.
   */
  decideEach<Input>(
    inputs: readonly Input[],
    context: DecisionContext,
    decide: (input: Input, context: ServiceContext) => ServiceDecision<Command, Event, Reply> | undefined,
    trailer: (from: number, end: number) => AdapterDecision<Command, Event, Reply>,
    principal: string | null = null,
  ): AdapterDecision<Command, Event, Reply> {
    const serviceContext = this.#options.contextFactory.create(context, principal)
    // The next input may add half a batch, and the last quarter is reserved for the trailer.
    const groupBytes = Math.min(this.#options.batchBytesMax, SHARED_BATCH_BYTES_MAX) / 4
    const decideGroup = (from: number): AdapterDecision<Command, Event, Reply> => {
      const effects: Effect[] = []
      let effectBytes = 0
      const step = (index: number, byteLength: number): AdapterDecision<Command, Event, Reply> => {
        this.checkSize(byteLength)
        if (index === inputs.length || byteLength + effectBytes > groupBytes) {
          const pending = this.build({ events: [], effects }, context)
          const last = (bytes: number) => {
            this.checkSize(bytes)
            return trailer(from, index)
          }
          if (index === inputs.length) return { ...pending, next: last }
          return {
            ...pending,
            next: (bytes) => ({ ...last(bytes), endsAtomicGroup: true, next: () => decideGroup(index) }),
          }
        }
        const next = (bytes: number) => step(index + 1, bytes)
        const decision = decide(inputs[index]!, serviceContext)
        if (decision === undefined) return { ...EMPTY_DECISION, next }
        for (const effect of decision.effects ?? []) {
          effects.push(effect)
          for (const record of effect.records) effectBytes += effectRecordBytes(record)
        }
        return { ...this.build({ ...decision, effects: [] }, context), next }
      }
      return step(from, 0)
    }
    return decideGroup(0)
  }

  /**
   * Runs `work` for one record or timer. If it throws, counts the failure against that input and rethrows.
   */
  withInput<Result>(input: BackgroundInput, work: () => Result): Result {
    this.currentInput = input
    try {
      return work()
    } catch (error) {
      this.#options.poisonPills.recordFailure(input)
      throw error
    }
  }

  /**
   * Throws if the events exceed the batch limit. The failure counts against the last input, because a retry
   * would fail in the same way.
   */
  checkSize(byteLength: number): void {
    const trailerBytes = Math.min(TRAILER_BYTES_MAX, this.#options.batchBytesMax * TRAILER_SHARE)
    if (this.currentInput === null || byteLength <= this.#options.batchBytesMax - trailerBytes) return
    this.withInput(this.currentInput, () => {
      throw new RangeError(
        `one request, record or timer of a built-in service (such as counters or webhooks) produced ${byteLength} bytes of state changes, more than the batch limit of ${this.#options.batchBytesMax} bytes`,
      )
    })
  }
}
