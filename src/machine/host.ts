import { AssertionError } from '../base/assert.ts'
import type { Environment } from '../base/environment.ts'
import type { Logger } from '../base/logger.ts'
import { Turn } from '../base/turn.ts'
import { isRefused, type OverloadCounts, type Refused } from './answers.ts'
import type { ProducerIdentity } from './event-batches.ts'
import type { InternalTopic } from './internal-topic.ts'
import { type InstanceRuntime, Leadership, type MachineInstance } from './leadership.ts'
import type { EventCodec, Refusal } from './machine.ts'
import type { MachineLog } from './machine-log.ts'
import { partitionOfKey } from './partition-of-key.ts'
import type { Caller, HostedMachine } from './runtime.ts'

/** The dependencies of a host. */
interface MachineHostOptions<Command, Event, Reply, Effect, Hosted> {
  /** The name of its machines in lines of the log. */
  readonly name: string
  readonly topic: InternalTopic
  readonly codec: EventCodec<Event>
  readonly environment: Environment
  readonly logger: Logger
  /** Largest batch of the topic. */
  readonly batchBytesMax: number
  readonly commitTimeoutMs?: number | undefined
  /** See SystemDescription.withdrawalOf. */
  withdrawalOf?(command: Command): Command | null
  /** Makes the machine of one partition, without state; see LeadershipOptions. */
  begin(
    leaderEpoch: number,
    runtime: InstanceRuntime<Command, Reply>,
    partition: number,
    log: MachineLog,
  ): MachineInstance<Hosted, Effect>
}

const ENSURE_MS_MAX = 1_000

/** A request for a machine on another broker. */
type AskedElsewhere<Command, Query> = { readonly command: Command } | { readonly query: Query }

/**
 * The host of the machines of one internal topic: one for each partition that this broker leads. Whoever has a command
 * for a key asks the host, and nobody else finds a machine.
 */
export class MachineHost<
  Command,
  Event,
  Reply,
  Effect,
  Hosted extends HostedMachine<Command, Event, Reply, Effect, Query>,
  Query = never,
> {
  /** Commands that its machines have refused because too many were unanswered. */
  readonly overloads: OverloadCounts = { queue: 0, share: 0 }
  readonly #options: MachineHostOptions<Command, Event, Reply, Effect, Hosted>
  readonly #leaderships = new Map<number, Leadership<Command, Event, Reply, Effect, Hosted, Query>>()

  constructor(options: MachineHostOptions<Command, Event, Reply, Effect, Hosted>) {
    this.#options = options
  }

  /**
   * This broker leads the partition from now on: its machine is loaded, then serves. Resolves when it does, or
   * when it can't be loaded; rejects with a broken assertion alone.
   */
  async lead(partition: number, log: MachineLog): Promise<void> {
    this.resign(partition)
    const { begin, topic: _, withdrawalOf: __, ...options } = this.#options
    const leadership = new Leadership<Command, Event, Reply, Effect, Hosted, Query>({
      ...options,
      overloads: this.overloads,
      log,
      logFields: { partition },
      begin: (runtime) => begin(log.leaderEpoch, runtime, partition, log),
    })
    this.#leaderships.set(partition, leadership)
    try {
      await leadership.load()
    } catch (error) {
      if (error instanceof AssertionError) throw error
      options.logger.error(`failed to load the ${options.name}`, { partition, error: String(error) })
    }
  }

  /** This broker does not lead the partition any more, or stops. */
  resign(partition: number, refusal: Refusal = 'not-leader'): void {
    this.#leaderships.get(partition)?.close(refusal)
    this.#leaderships.delete(partition)
  }

  /** Resigns from everything. */
  close(): void {
    for (const partition of [...this.#leaderships.keys()]) this.resign(partition)
  }

  /** The partitions that are led here. */
  get partitions(): Iterable<number> {
    return this.#leaderships.keys()
  }

  /** Their machines, to be looked at within the turn. */
  *machines(): Iterable<Hosted> {
    for (const { machine } of this.#leaderships.values()) if (machine !== null) yield machine
  }

  /** The refusal of each partition that is led here; null: it serves. */
  *refusals(): Iterable<Refusal | null> {
    for (const { refusal } of this.#leaderships.values()) yield refusal
  }

  /** The partitions led here that do not serve because their log is truncated. */
  truncatedLogs(): readonly { readonly partition: number; readonly log: MachineLog }[] {
    return [...this.#leaderships]
      .filter(([, { refusal }]) => refusal === 'truncated')
      .map(([partition, { log }]) => ({ partition, log }))
  }

  /** Waits for the topic to be there, but not longer than a second, or as long as is said. */
  ensureTopic(msMax = ENSURE_MS_MAX): Promise<boolean> {
    const { topic, environment } = this.#options
    if (topic.partitionCount() !== null) return Promise.resolve(true)
    return new Promise((resolve, reject) => {
      const timer = environment.setTimer(msMax, () => resolve(false))
      topic.ensure().then((isThere) => {
        timer.cancel()
        resolve(isThere)
      }, reject)
    })
  }

  /** Partition whose machine answers for `key`; null while the topic is not there. */
  partitionOf(key: string): number | null {
    const count = this.#options.topic.partitionCount()
    return count === null ? null : partitionOfKey(key, count)
  }

  /** Whether the machine that answers for `key` is led here. */
  leads(key: string): boolean {
    const partition = this.partitionOf(key)
    return partition !== null && this.#leaderships.has(partition)
  }

  /** Has a command decided by the machine that answers for `key`. `client`: see `InternalTopic.askElsewhere`. */
  submit(
    key: string,
    command: Command,
    caller: Caller<Command> | null = null,
    client?: string,
  ): Promise<Reply | Refused> {
    return this.submitTo(this.partitionOf(key), command, caller, client)
  }

  /** Has a command decided by the machine of a partition. */
  submitTo(
    partition: number | null,
    command: Command,
    caller: Caller<Command> | null = null,
    client?: string,
  ): Promise<Reply | Refused> {
    const leadership = partition === null ? undefined : this.#leaderships.get(partition)
    return leadership?.submit(command, caller) ?? this.#askElsewhere(partition, { command }, client)
  }

  /** Has a question answered by the machine that answers for `key`; see MachineRuntime.query. */
  query(key: string, query: Query, client?: string): Promise<Reply | Refused> {
    return this.queryTo(this.partitionOf(key), query, client)
  }

  /** Has a question answered by the machine of a partition. */
  queryTo(partition: number | null, query: Query, client?: string): Promise<Reply | Refused> {
    const leadership = partition === null ? undefined : this.#leaderships.get(partition)
    return leadership?.query(query) ?? this.#askElsewhere(partition, { query }, client)
  }

  async #askElsewhere(
    partition: number | null,
    request: AskedElsewhere<Command, Query>,
    client: string | undefined,
  ): Promise<Reply | Refused> {
    const asked = partition === null ? null : this.#options.topic.askElsewhere?.(partition, request, client)
    if (asked === null || asked === undefined) return { refused: 'not-leader' }
    return ((await asked) as Reply | Refused | undefined) ?? { refused: 'unavailable' }
  }

  /**
   * Answers a host on another broker, which takes this one for the leader of the partition. Where the connection to that is lost before,
   * nobody hears of the answer: what was asked for is taken back.
   */
  async answer(
    partition: number,
    request: unknown,
    connection: Pick<Caller<Command>, 'onClose'>,
  ): Promise<Reply | Refused> {
    const leadership = this.#leaderships.get(partition)
    if (leadership === undefined) return { refused: 'not-leader' }
    const asked = request as AskedElsewhere<Command, Query>
    if ('query' in asked) return leadership.query(asked.query)
    const withdrawal = this.#options.withdrawalOf?.(asked.command) ?? null
    if (withdrawal === null) return leadership.submit(asked.command)
    const unsubscribe = connection.onClose(() => void leadership.submit(withdrawal))
    const reply = await leadership.submit(asked.command)
    unsubscribe()
    return reply
  }

  /**
   * Has the same command decided by every machine here, in turns of the event loop. The replies of those that lead; refused where
   * one of them can't say.
   */
  async submitToAll(command: Command): Promise<readonly Reply[] | Refused> {
    const turn = new Turn(this.#options.environment)
    const asked: Promise<Reply | Refused>[] = []
    for (const leadership of [...this.#leaderships.values()]) {
      asked.push(leadership.submit(command))
      if (turn.isOver) await turn.next()
    }
    const replies: Reply[] = []
    for (const reply of await Promise.all(asked)) {
      if (!isRefused(reply)) replies.push(reply)
      else if (reply.refused !== 'not-leader') return reply
    }
    return replies
  }

  /** Ends a producer's transaction in a partition of the topic. */
  endTransaction(
    partition: number,
    producer: ProducerIdentity,
    coordinatorEpoch: number,
    isCommit: boolean,
  ): Promise<Refused | null> {
    const leadership = this.#leaderships.get(partition)
    const ended = leadership?.endTransaction(producer, coordinatorEpoch, isCommit)
    return ended ?? Promise.resolve({ refused: 'not-leader' })
  }
}
