import { AssertionError } from '../base/assert.ts'
import type { Timer } from '../base/environment.ts'
import type { LogFields } from '../base/logger.ts'
import { CommandProcessor, type ProcessorSettings } from './command-processor.ts'
import type { HostedMachine } from './hosted-machine.ts'
import { ReplayError } from './log-replay.ts'
import { type MachineLog, TransientLogError } from './machine-log.ts'
import type { Rejected } from './pending-requests.ts'
import { CodecNotLoadedError, type Rejection } from './state-machine.ts'

/** A state machine with its lifecycle hooks. Each load from the log creates a new instance. */
export interface MachineInstance<MachineType, Effect = never> {
  readonly machine: MachineType
  /** Performs or starts a side effect that the state machine requested, once the decision is committed. */
  readonly onEffect?: (effect: Effect) => void
  /** Called once, when the log has been replayed and the state machine starts to serve requests. */
  onLoaded?(): void
  /**
   * Called once, when the state machine is unloaded. Must release resources and stop any work that effects
   * started.
   */
  close?(): void
}

/**
 * A handle to the processor of one state machine instance, for the instance's helpers. Calls never reach a
 * later instance of the same partition.
 */
export interface ProcessorHandle<Command, Reply> {
  submit(command: Command): Promise<Reply | Rejected>
  /** Unloads the state machine so that it is rebuilt from its log. */
  restart(): void
}

interface MachineSupervisorOptions<Command, Event, Reply, Effect, MachineType>
  extends ProcessorSettings<Event> {
  /** The name of the state machine in log messages. */
  readonly name: string
  readonly logFields?: LogFields
  /** Creates an empty state machine, into which the log is then replayed. */
  createMachine(processor: ProcessorHandle<Command, Reply>): MachineInstance<MachineType, Effect>
}

/** The delay before a state machine that became 'unavailable' is loaded again. */
const RELOAD_DELAY_MS = 1_000

/**
 * Keeps a partition's state machine running while this broker is the leader. After an internal error or a
 * transient load failure, a new instance is rebuilt from the log. Loading is not retried if the log is
 * unreadable, or if the replay fails twice at the same offset.
 */
export class MachineSupervisor<
  Command,
  Event,
  Reply,
  Effect,
  MachineType extends HostedMachine<Command, Event, Reply, Effect, Query>,
  Query = never,
> {
  readonly #options: MachineSupervisorOptions<Command, Event, Reply, Effect, MachineType>
  #processor: CommandProcessor<Command, Event, Reply, Effect, Query> | null = null
  #machine: MachineType | null = null
  #closeInstance: () => void = () => {}
  #reloadTimer: Timer | null = null
  #isClosed = false
  /** The offset at which the previous replay failed, or null if it did not fail. */
  #replayErrorOffset: number | null = null

  constructor(options: MachineSupervisorOptions<Command, Event, Reply, Effect, MachineType>) {
    this.#options = options
  }

  /**
   * The state machine, or null while it is loading or unloaded. A reader would mistake the partial state of such an
   * instance for the partition's state.
   */
  get machine(): MachineType | null {
    return this.#processor?.isLoaded ? this.#machine : null
  }

  /** The processor of the current instance, which rejects requests unless it is serving. Null before the first load. */
  get processor(): CommandProcessor<Command, Event, Reply, Effect, Query> | null {
    return this.#processor
  }

  get log(): MachineLog {
    return this.#options.log
  }

  /** Why all commands are currently rejected, or null if the state machine is serving. */
  get rejection(): Rejection | null {
    return this.#processor === null ? 'loading' : this.#processor.rejection
  }

  /**
   * Creates a state machine and replays the log into it. Resolves when the machine is serving, and rejects if
   * the replay fails.
   */
  async load(): Promise<MachineType> {
    const { name, log, environment, logger, logFields } = this.#options
    const createdMs = environment.monotonicMs()
    let hasServed = false
    const instance = this.#options.createMachine({
      submit: (command) => processor.submit(command),
      restart: () => processor.restart(),
    })
    let isInstanceClosed = false
    const closeInstance = (): void => {
      if (!isInstanceClosed) instance.close?.()
      isInstanceClosed = true
    }
    const processor = new CommandProcessor<Command, Event, Reply, Effect, Query>({
      ...this.#options,
      machine: instance.machine,
      onEffect: instance.onEffect,
      onUnloaded: (rejection) => {
        closeInstance()
        // Leader changes are routine and affect many partitions at once, so only other causes log a warning.
        logger[rejection === 'not-leader' ? 'debug' : 'warn'](`${name} unloaded`, {
          ...logFields,
          reason: rejection,
        })
        if (hasServed && rejection === 'unavailable') this.#scheduleReload()
      },
    })
    this.#processor = processor
    this.#machine = instance.machine
    this.#closeInstance = closeInstance
    try {
      await processor.start()
      hasServed = true
      this.#replayErrorOffset = null
      // The instance may have been closed during the replay, or unloaded by its first decision.
      if (!isInstanceClosed) {
        const ms = Math.round(environment.monotonicMs() - createdMs)
        logger.debug(`${name} loaded`, { ...logFields, endOffset: log.endOffset, ms })
        instance.onLoaded?.()
      } else if (processor.rejection === 'unavailable') this.#scheduleReload()
    } catch (error) {
      if (error instanceof CodecNotLoadedError) {
        closeInstance()
        await error.load()
        return this.#isClosed ? instance.machine : this.load()
      }
      if (error instanceof TransientLogError || this.#isNewReplayError(error)) this.#scheduleReload()
      throw error
    }
    return instance.machine
  }

  /**
   * Returns true if `error` is a replay failure at a different offset than the previous failure. Records that
   * offset.
   */
  #isNewReplayError(error: unknown): boolean {
    if (!(error instanceof ReplayError)) return false
    const isFirst = error.offset !== this.#replayErrorOffset
    this.#replayErrorOffset = error.offset
    return isFirst
  }

  #scheduleReload(): void {
    if (this.#isClosed) return
    const { environment, logger, name, logFields } = this.#options
    this.#reloadTimer = environment.setTimer(RELOAD_DELAY_MS, () => {
      this.load().catch((error: unknown) => {
        if (error instanceof AssertionError) throw error
        if (!this.#isClosed)
          logger.error(`failed to load the ${name}`, { ...logFields, error: String(error) })
      })
    })
  }

  /** Unloads the state machine permanently, because this broker is no longer the leader. */
  close(rejection: Rejection = 'not-leader'): void {
    this.#isClosed = true
    this.#reloadTimer?.cancel()
    this.#processor?.close(rejection)
    this.#closeInstance()
  }
}
