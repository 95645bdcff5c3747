import { AssertionError } from '../base/assert.ts'
import { TimeSlice } from '../base/time-slice.ts'
import { withTimeout } from '../base/timing.ts'
import type { CommandProcessor, ProcessorSettings } from './command-processor.ts'
import type { ProducerIdentity } from './event-batcher.ts'
import type { Caller, HostedMachine } from './hosted-machine.ts'
import type { InternalTopic } from './internal-topic.ts'
import type { MachineLog } from './machine-log.ts'
import { type MachineInstance, MachineSupervisor, type ProcessorHandle } from './machine-supervisor.ts'
import { partitionOfRoute, type Route } from './partition-of-key.ts'
import { isRejected, type OverloadCounts, type Rejected } from './pending-requests.ts'
import type { Rejection } from './state-machine.ts'

interface MachineHostOptions<Command, Event, Reply, Effect, MachineType>
  extends Omit<ProcessorSettings<Event>, 'log' | 'overloads'> {
  /** The name of the state machine in log messages. */
  readonly name: string
  readonly topic: InternalTopic
  /**
   * Returns the command that cancels a forwarded command if the forwarding broker disconnects, or null if
   * there is nothing to cancel.
   */
  cancellationOf?(command: Command): Command | null
  /** Restores a command that another broker has packed. */
  unpackCommand?(command: Command): Command
  /** Packs the reply to a forwarded command. */
  packReply?(reply: Reply | Rejected, command: Command): unknown
  /** Creates an empty state machine for one partition. Called before each replay of the partition's log. */
  createMachine(
    leaderEpoch: number,
    processor: ProcessorHandle<Command, Reply>,
    partition: number,
    log: MachineLog,
  ): MachineInstance<MachineType, Effect>
}

const ENSURE_TOPIC_TIMEOUT_MS = 1_000

/** A command or query that is forwarded to the broker that leads the state machine's partition. */
type ForwardedRequest<Command, Query> = { readonly command: Command } | { readonly query: Query }

/**
 * Runs one state machine for each partition of an internal topic that this broker leads, and finds the
 * processor or the broker for each request.
 */
export class MachineHost<
  Command,
  Event,
  Reply,
  Effect,
  MachineType extends HostedMachine<Command, Event, Reply, Effect, Query>,
  Query = never,
> {
  /** Counts the requests that were rejected because too many were pending. */
  readonly overloads: OverloadCounts = { queue: 0, share: 0 }
  isClosed = false
  readonly #options: MachineHostOptions<Command, Event, Reply, Effect, MachineType>
  readonly #supervisors = new Map<
    number,
    MachineSupervisor<Command, Event, Reply, Effect, MachineType, Query>
  >()

  constructor(options: MachineHostOptions<Command, Event, Reply, Effect, MachineType>) {
    this.#options = options
  }

  /**
   * Loads and starts the state machine of a partition that this broker now leads. Resolves when loading has
   * succeeded or failed. Load errors are logged; only an AssertionError rejects the promise.
   */
  async lead(partition: number, log: MachineLog): Promise<void> {
    this.resign(partition)
    const { createMachine, topic: _, cancellationOf: __, ...options } = this.#options
    const supervisor = new MachineSupervisor<Command, Event, Reply, Effect, MachineType, Query>({
      ...options,
      overloads: this.overloads,
      log,
      logFields: { partition },
      createMachine: (processor) => createMachine(log.leaderEpoch, processor, partition, log),
    })
    this.#supervisors.set(partition, supervisor)
    try {
      await supervisor.load()
    } catch (error) {
      if (error instanceof AssertionError) throw error
      options.logger.error(`failed to load the ${options.name}`, { partition, error: String(error) })
    }
  }

  /**
   * Unloads a partition's state machine after a leader change or at shutdown, and rejects its pending
   * requests.
   */
  resign(partition: number): void {
    this.#supervisors.get(partition)?.close()
    this.#supervisors.delete(partition)
  }

  /** Unloads all state machines at once, as a failover would. Resolves when they have been loaded again. */
  async reload(): Promise<void> {
    await Promise.all([...this.#supervisors].map(([partition, { log }]) => this.lead(partition, log)))
  }

  /** Makes a partition's state machine write a checkpoint and trim its log to at least `offset`. Repeat it until then. */
  checkpoint(partition: number, offset: number): void {
    this.processorOf(partition)?.checkpoint(offset)
  }

  /** Unloads all state machines. */
  close(): void {
    this.isClosed = true
    for (const partition of [...this.#supervisors.keys()]) this.resign(partition)
  }

  /** The partitions that this broker leads. */
  get partitions(): Iterable<number> {
    return this.#supervisors.keys()
  }

  /**
   * Yields the loaded state machines of the partitions that this broker leads. Use them only in the current event
   * loop iteration.
   */
  *machines(): Iterable<MachineType> {
    for (const { machine } of this.#supervisors.values()) if (machine !== null) yield machine
  }

  /** Yields the same state machines as `machines`, each with its partition. */
  *entries(): Iterable<readonly [number, MachineType]> {
    for (const [partition, { machine }] of this.#supervisors) if (machine !== null) yield [partition, machine]
  }

  /** Returns true if this broker leads a partition and has loaded its state machine. */
  isLoaded(partition: number): boolean {
    return (this.#supervisors.get(partition)?.machine ?? null) !== null
  }

  /** Yields, for each partition that this broker leads, why it rejects requests, or null if it is serving. */
  *rejections(): Iterable<Rejection | null> {
    for (const { rejection } of this.#supervisors.values()) yield rejection
  }

  /**
   * Returns the partitions that this broker leads but cannot serve because the start of their log is missing.
   */
  truncatedLogs(): readonly { readonly partition: number; readonly log: MachineLog }[] {
    return [...this.#supervisors]
      .filter(([, { rejection }]) => rejection === 'truncated')
      .map(([partition, { log }]) => ({ partition, log }))
  }

  /**
   * Creates the internal topic if it does not exist. Resolves to false if the topic is not ready within
   * `timeoutMs` (default: 1 s).
   */
  ensureTopic(timeoutMs = ENSURE_TOPIC_TIMEOUT_MS): Promise<boolean> {
    const { topic, environment } = this.#options
    if (topic.partitionCount() !== null) return Promise.resolve(true)
    return withTimeout(environment, timeoutMs, topic.ensure(), false)
  }

  /** The number of partitions of the internal topic, or 0 if it does not exist yet. */
  get partitionCount(): number {
    return this.#options.topic.partitionCount() ?? 0
  }

  /** Returns the partition that owns `key`, or null if the internal topic does not exist yet. */
  partitionOf(key: Route): number | null {
    const count = this.#options.topic.partitionCount()
    return count === null ? null : partitionOfRoute(key, count)
  }

  /** Returns true if this broker leads the partition that owns `key`. */
  isLeaderFor(key: Route): boolean {
    const partition = this.partitionOf(key)
    return partition !== null && this.#supervisors.has(partition)
  }

  /** Returns the processor of a partition, or null if this broker is not its leader. Do not keep it: a reload replaces it. */
  processorOf(partition: number | null): CommandProcessor<Command, Event, Reply, Effect, Query> | null {
    return partition === null ? null : (this.#supervisors.get(partition)?.processor ?? null)
  }

  /**
   * Submits a command to the state machine that owns `key`, forwarding it to the leader if the topic supports
   * forwarding. Null is the partition of any key while the topic does not exist.
   */
  submit(
    key: Route | null,
    command: Command,
    caller: Caller<Command> | null = null,
  ): Promise<Reply | Rejected> {
    const partition = typeof key === 'string' ? this.partitionOf(key) : key
    return this.processorOf(partition)?.submit(command, caller) ?? this.forward(partition, { command })
  }

  /** Runs a linearizable read on the state machine that owns `key`. */
  query(key: Route, query: Query): Promise<Reply | Rejected> {
    const partition = typeof key === 'string' ? this.partitionOf(key) : key
    return this.processorOf(partition)?.query(query) ?? this.forward(partition, { query })
  }

  /** Sends a request to the broker that leads a partition. `client` names its queue: see `InternalTopic.forward`. */
  async forward(
    partition: number | null,
    request: ForwardedRequest<Command, Query>,
    client?: string,
  ): Promise<Reply | Rejected> {
    const response = partition === null ? null : this.#options.topic.forward?.(partition, request, client)
    if (response === null || response === undefined) return { rejected: 'not-leader' }
    return ((await response) as Reply | Rejected | undefined) ?? { rejected: 'unavailable' }
  }

  /**
   * Handles a request that another broker forwarded to this broker as the partition's leader. If the
   * connection closes first, the reply cannot reach the client, so the command is cancelled through
   * `cancellationOf`.
   */
  async handleForwarded(
    partition: number,
    request: unknown,
    connection: Pick<Caller<Command>, 'onClose'>,
  ): Promise<unknown> {
    const processor = this.processorOf(partition)
    if (processor === null) return { rejected: 'not-leader' }
    const forwarded = request as ForwardedRequest<Command, Query>
    if ('query' in forwarded) return processor.query(forwarded.query)
    const command = this.#options.unpackCommand?.(forwarded.command) ?? forwarded.command
    const cancellation = this.#options.cancellationOf?.(command) ?? null
    const unsubscribe =
      cancellation === null
        ? null
        : connection.onClose(() => void this.processorOf(partition)?.submit(cancellation))
    const reply = await processor.submit(command)
    unsubscribe?.()
    return this.#options.packReply?.(reply, command) ?? reply
  }

  /**
   * Submits a command to every state machine on this broker, yielding to the event loop periodically.
   * Resolves to the replies, without partitions that lost their leadership, or to the first rejection for any
   * other reason.
   */
  async submitToAll(command: Command): Promise<readonly Reply[] | Rejected> {
    const timeSlice = new TimeSlice(this.#options.environment)
    const pending: Promise<Reply | Rejected>[] = []
    for (const partition of [...this.partitions]) {
      const processor = this.processorOf(partition)
      if (processor !== null) pending.push(processor.submit(command))
      if (timeSlice.isExpired) await timeSlice.next()
    }
    const replies: Reply[] = []
    for (const reply of await Promise.all(pending)) {
      if (!isRejected(reply)) replies.push(reply)
      else if (reply.rejected !== 'not-leader') return reply
    }
    return replies
  }

  /** Writes a transaction marker to a partition. Resolves to null once the marker is committed. */
  endTransaction(
    partition: number,
    producer: ProducerIdentity,
    coordinatorEpoch: number,
    isCommit: boolean,
  ): Promise<Rejected | null> {
    const result = this.processorOf(partition)?.endTransaction(producer, coordinatorEpoch, isCommit)
    return result ?? Promise.resolve({ rejected: 'not-leader' })
  }
}
