import { AssertionError } from '../base/assert.ts'
import type { Environment, Timer } from '../base/environment.ts'
import type { LogFields, Logger } from '../base/logger.ts'
import type { OverloadCounts, Refused } from './answers.ts'
import type { ProducerIdentity } from './event-batches.ts'
import type { EventCodec, Refusal } from './machine.ts'
import { LogLackError, type MachineLog } from './machine-log.ts'
import { type Caller, type HostedMachine, MachineRuntime, ReplayFault } from './runtime.ts'

/** A machine, and what is made with it for as long as it lives. */
export interface MachineInstance<Hosted, Effect = never> {
  readonly machine: Hosted
  /** Does, or has done, what the machine asks for; see MachineRuntimeOptions. */
  readonly onEffect?: (effect: Effect) => void
  /** Called once, when the machine knows its log and serves. */
  serves?(): void
  /** Called once, when the machine is asked nothing more: gives back what it has taken, ends what its effects have begun. */
  close?(): void
}

/** The runtime of one instance, for what is made with it: no other instance that may follow is asked by it. */
export interface InstanceRuntime<Command, Reply> {
  submit(command: Command): Promise<Reply | Refused>
  /** See MachineRuntime.restart. */
  restart(): void
}

/** The dependencies of a leadership. */
interface LeadershipOptions<Command, Event, Reply, Effect, Hosted> {
  readonly log: MachineLog
  readonly codec: EventCodec<Event>
  readonly environment: Environment
  readonly logger: Logger
  /** The name of its machine, and whose it is, in lines of the log. */
  readonly name: string
  readonly logFields?: LogFields
  readonly batchBytesMax: number
  readonly commitTimeoutMs?: number | undefined
  readonly overloads?: OverloadCounts | undefined
  /** Makes a machine without state. */
  begin(runtime: InstanceRuntime<Command, Reply>): MachineInstance<Hosted, Effect>
  /** See MachineRuntime.followCommitted; `fromOffset` is asked at each beginning. */
  readonly committed?: {
    readonly fromOffset: () => number
    readonly listener: (events: readonly Event[], endOffset: number) => void
  }
}

/** The pause after a machine was dropped as 'unavailable', until it is loaded again. */
const RELOAD_MS = 1_000

/**
 * One leadership of an internal topic's partition, and the machine that runs under it. Where it was dropped for a fault,
 * or something lacked to load it, another begins anew from the log after a moment. A log that can't be read is not tried
 * again, nor one with a record that the machine has not borne twice.
 */
export class Leadership<
  Command,
  Event,
  Reply,
  Effect,
  Hosted extends HostedMachine<Command, Event, Reply, Effect, Query>,
  Query = never,
> {
  readonly #options: LeadershipOptions<Command, Event, Reply, Effect, Hosted>
  #runtime: MachineRuntime<Command, Event, Reply, Effect, Query> | null = null
  #machine: Hosted | null = null
  #endInstance: () => void = () => {}
  #reload: Timer | null = null
  #isClosed = false
  /** The offset where the replay broke off last time. */
  #faultOffset: number | null = null

  constructor(options: LeadershipOptions<Command, Event, Reply, Effect, Hosted>) {
    this.#options = options
  }

  /** The machine that serves, is being loaded or was dropped last; null before `load`. */
  get machine(): Hosted | null {
    return this.#machine
  }

  get log(): MachineLog {
    return this.#options.log
  }

  /** The refusal of all commands; null: they are decided. */
  get refusal(): Refusal | null {
    return this.#runtime === null ? 'loading' : this.#runtime.refusal
  }

  /** Resolves when the machine knows its log and serves. Rejects when the log can't be read. */
  async load(): Promise<Hosted> {
    const { name, log, environment, logger, logFields, committed } = this.#options
    const beganMs = environment.monotonicMs()
    let hasServed = false
    const instance = this.#options.begin({
      submit: (command) => runtime.submit(command),
      restart: () => runtime.restart(),
    })
    let isEnded = false
    const endInstance = (): void => {
      if (!isEnded) instance.close?.()
      isEnded = true
    }
    const runtime = new MachineRuntime<Command, Event, Reply, Effect, Query>({
      ...this.#runtimeOptions(),
      machine: instance.machine,
      ...(instance.onEffect === undefined ? {} : { onEffect: instance.onEffect }),
      onDropped: (refusal) => {
        endInstance()
        // Leaders change, of many partitions at a time: only what else ends a machine is a fault.
        logger[refusal === 'not-leader' ? 'debug' : 'warn'](`${name} unloaded`, {
          ...logFields,
          reason: refusal,
        })
        if (hasServed && refusal === 'unavailable') this.#loadLater()
      },
    })
    this.#runtime = runtime
    this.#machine = instance.machine
    this.#endInstance = endInstance
    if (committed !== undefined) runtime.followCommitted(committed.listener, committed.fromOffset())
    const startedMs = this.#options.environment.monotonicMs()
    try {
      await runtime.start()
      hasServed = true
      const ms = Math.round(this.#options.environment.monotonicMs() - startedMs)
      const { endOffset } = this.#options.log
      logger.debug('state machine loaded', { stateMachine: name, ...logFields, endOffset, ms })
      this.#faultOffset = null
      // It may have been closed while it was loaded, or dropped by its first decision.
      if (!isEnded) {
        const ms = Math.round(environment.monotonicMs() - beganMs)
        logger.debug(`${name} loaded`, { ...logFields, endOffset: log.endOffset, ms })
        instance.serves?.()
      } else if (runtime.refusal === 'unavailable') this.#loadLater()
    } catch (error) {
      if (error instanceof LogLackError || this.#isFirstFault(error)) this.#loadLater()
      throw error
    }
    return instance.machine
  }

  /** Whether the machine has not borne a record, and that for the first time. */
  #isFirstFault(error: unknown): boolean {
    if (!(error instanceof ReplayFault)) return false
    const isFirst = error.offset !== this.#faultOffset
    this.#faultOffset = error.offset
    return isFirst
  }

  #runtimeOptions() {
    const { codec, log, environment, logger, batchBytesMax, commitTimeoutMs, overloads } = this.#options
    return {
      codec,
      log,
      environment,
      logger,
      batchBytesMax,
      ...(commitTimeoutMs === undefined ? {} : { commitTimeoutMs }),
      ...(overloads === undefined ? {} : { overloads }),
    }
  }

  #loadLater(): void {
    if (this.#isClosed) return
    const { environment, logger, name, logFields } = this.#options
    this.#reload = environment.setTimer(RELOAD_MS, () => {
      this.load().catch((error: unknown) => {
        if (error instanceof AssertionError) throw error
        if (!this.#isClosed)
          logger.error(`failed to load the ${name}`, { ...logFields, error: String(error) })
      })
    })
  }

  /** See MachineRuntime.submit. */
  submit(command: Command, caller: Caller<Command> | null = null): Promise<Reply | Refused> {
    return this.#runtime?.submit(command, caller) ?? Promise.resolve({ refused: 'loading' })
  }

  /** See MachineRuntime.query. */
  query(query: Query): Promise<Reply | Refused> {
    return this.#runtime?.query(query) ?? Promise.resolve({ refused: 'loading' })
  }

  /** See MachineRuntime.endTransaction. */
  endTransaction(
    producer: ProducerIdentity,
    coordinatorEpoch: number,
    isCommit: boolean,
  ): Promise<Refused | null> {
    const ended = this.#runtime?.endTransaction(producer, coordinatorEpoch, isCommit)
    return ended ?? Promise.resolve({ refused: 'loading' })
  }

  /** Others lead from now on, or nobody. */
  close(refusal: Refusal = 'not-leader'): void {
    this.#isClosed = true
    this.#reload?.cancel()
    this.#runtime?.close(refusal)
    this.#endInstance()
  }
}
