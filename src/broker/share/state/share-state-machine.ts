import { NO_USER } from '../../../base/memory-pool.ts'
import type { Uuid } from '../../../base/uuid.ts'
import { DEFAULT_SERVICE_SIZES } from '../../../state-machine/service/host/service-size-limits.ts'
import type { PartitionMemory } from '../../../state-machine/service/memory-budget.ts'
import { messagePackCodec } from '../../../state-machine/service/message-pack-codec.ts'
import type {
  Effect,
  OutputCapability,
  ServiceContext,
  ServiceDecision,
  ServiceMachine,
  TopicCapability,
} from '../../../state-machine/service/service-machine.ts'
import { sourceOfDeadLetter } from './dead-letter-record.ts'
import {
  NO_START_OFFSET,
  type RoutedDeadLetters,
  type ShareStateCommand,
  type ShareStateQuery,
  type ShareStateReply,
} from './share-state-command.ts'
import { entryBytes, RUN_BYTES, type ShareStateEvent, ShareStateTable } from './share-state-table.ts'
import { lagOf, patchProgress, truncateProgress } from './state-runs.ts'

export const shareStateCodec = messagePackCodec<ShareStateEvent>()

interface Outcome {
  readonly reply: ShareStateReply
  readonly events?: readonly ShareStateEvent[]
  readonly effects?: readonly Effect[]
}

const FENCED: Outcome = { reply: { error: 'fenced' } }
const OUT_OF_MEMORY: Outcome = {
  reply: {
    error: 'unavailable',
    message:
      'The memory for share group state is used up: delete unused share groups, or raise group.share.state.memory.max.bytes',
  },
}
const STORED = { isStored: true } as const
/** At its hard limit, the output buffer would reject the acknowledgements of every group. */
const OUTPUT_BYTES_MAX = DEFAULT_SERVICE_SIZES.outputBytesMax / 2

/** Stores which records each share group has finished, and writes their dead letters exactly once (ADR 61). */
export class ShareStateMachine
  implements ServiceMachine<ShareStateCommand, ShareStateEvent, ShareStateReply, ShareStateQuery>
{
  readonly output: OutputCapability<never, ShareStateEvent, never> = this
  readonly topics: TopicCapability<ShareStateEvent> = this
  readonly table: ShareStateTable
  readonly #memory: PartitionMemory
  /** The last group version or state epoch. A value is never reused, even after a deletion or a restore. */
  #lastToken: number

  constructor(tokenFloor: number, memory: PartitionMemory) {
    this.table = new ShareStateTable(memory.state)
    this.#memory = memory
    this.#lastToken = tokenFloor
  }

  decide(
    command: ShareStateCommand,
    requestId: number,
    context: ServiceContext,
  ): ServiceDecision<never, ShareStateEvent, ShareStateReply> {
    const { reply, events = [], effects = [] } = this.#outcomeOf(command, context)
    return { events, effects, replies: [{ requestId, reply }] }
  }

  #outcomeOf(command: ShareStateCommand, context: ServiceContext): Outcome {
    const { groupId } = command
    const group = this.table.groups.get(groupId)
    // A group from Kafka has no user until a client subscribes or resets it.
    const user = group !== undefined && group.user !== NO_USER ? group.user : (context.principal ?? NO_USER)
    if ('version' in command && command.version !== (group?.version ?? 0)) return FENCED
    switch (command.kind) {
      case 'write':
        return this.#write(command, user, context)
      case 'load':
        return this.#load(command, user)
      case 'subscribe':
        return this.#subscribe(command, user)
      case 'reset':
        return this.#reset(command, user)
      case 'delete':
        return this.#changeGroup(groupId, user, 0, () => [
          { kind: 'deleted', groupId, topicIds: command.topicIds },
        ])
    }
  }

  /** Stores events with a new version of the group, if there is memory for `addedCount` entries. */
  #changeGroup(
    groupId: string,
    user: string,
    addedCount: number,
    eventsOf: (version: number) => readonly ShareStateEvent[],
  ): Outcome {
    if (this.#memory.state.of(user).rejection(addedCount * entryBytes(groupId)) !== null) return OUT_OF_MEMORY
    const version = ++this.#lastToken
    return { reply: { version }, events: [{ kind: 'group', groupId, version, user }, ...eventsOf(version)] }
  }

  #subscribe({ groupId, topics, isCurrent }: ShareStateCommand<'subscribe'>, user: string): Outcome {
    const added = topics.filter(({ topicId }) => !this.table.topicOf(groupId, topicId)?.initialPartitionCount)
    if (added.length > 0 && !isCurrent) return { reply: { error: 'unavailable' } }
    return this.#changeGroup(groupId, user, added.length, () =>
      added.map((topic) => ({ kind: 'topic', groupId, ...topic })),
    )
  }

  #reset({ groupId, partitions }: ShareStateCommand<'reset'>, user: string): Outcome {
    const added = partitions.filter((id) => this.table.get({ groupId, ...id }) === undefined)
    return this.#changeGroup(groupId, user, added.length, (stateEpoch) =>
      partitions.map(({ topicId, partition, startOffset, leaderEpoch, runs = [] }) => {
        const state = { stateEpoch, leaderEpoch, startOffset, runs }
        return { kind: 'partition', groupId, topicId, partition, state }
      }),
    )
  }

  #load(command: ShareStateCommand<'load'>, user: string): Outcome {
    const { groupId, topicId, partition, leaderEpoch, startOffset, endOffset } = command
    const current = this.table.stateOf(command)
    if (current?.stateEpoch !== command.stateEpoch || leaderEpoch < current.leaderEpoch) return FENCED
    if (current.stateEpoch === 0 && !this.#memory.state.of(user).canGrow(entryBytes(groupId)))
      return OUT_OF_MEMORY
    const progress =
      current.startOffset === NO_START_OFFSET
        ? { startOffset, runs: [] }
        : truncateProgress(current, endOffset)
    const state = { stateEpoch: ++this.#lastToken, leaderEpoch, ...progress }
    return { reply: state, events: [{ kind: 'partition', groupId, topicId, partition, state }] }
  }

  #write(command: ShareStateCommand<'write'>, user: string, context: ServiceContext): Outcome {
    const { groupId, topicId, partition, startOffset, runs, deadLetters } = command
    const current = this.table.get(command)
    if (current?.stateEpoch !== command.stateEpoch) return FENCED
    const account = this.#memory.state.of(user)
    if (command.isReopening) {
      if (!account.canGrow(2 * runs.length * RUN_BYTES)) return OUT_OF_MEMORY
      // The first event moves the start offset back. The state epoch stays, because the sender's window is current.
      const id = { groupId, topicId, partition }
      const reopened = { kind: 'reopened', ...id, stateEpoch: current.stateEpoch, run: runs[0]! } as const
      return { reply: STORED, events: [reopened, { kind: 'patch', ...id, startOffset, runs }] }
    }
    // Each changed run can split a stored one. A write that adds no runs is always accepted.
    if (!account.fits(2 * runs.length * RUN_BYTES)) {
      const addedCount = patchProgress(current, command).runs.length - current.runs.length
      if (addedCount > 0 && !account.canGrow(addedCount * RUN_BYTES)) return OUT_OF_MEMORY
    }
    const events = [{ kind: 'patch', groupId, topicId, partition, startOffset, runs } as const]
    if (deadLetters === null) return { reply: STORED, events }
    if (!this.#canSend(deadLetters, user, context)) return { reply: { error: 'blocked' } }
    return {
      reply: STORED,
      events,
      effects: [{ target: deadLetters.target, records: deadLetters.records, user }],
    }
  }

  #canSend(
    { topic, target, owner, records }: RoutedDeadLetters,
    user: string,
    context: ServiceContext,
  ): boolean {
    const route = context.routeOf(topic, records[0]!, owner)
    if (typeof route === 'string' || route.topicId !== target.topicId) return false
    return !context.isBlocked(target, user) && this.#memory.output.usedBytes < OUTPUT_BYTES_MAX
  }

  /** Makes records wait again if the dead-letter topic was deleted before their dead letters arrived. */
  undeliverable({ records }: Effect): ServiceDecision<never, ShareStateEvent, never> {
    const events: ShareStateEvent[] = []
    for (const source of records.map(sourceOfDeadLetter)) {
      const current = this.table.get(source)
      const [offset] = source.run
      // After a reset, the record may be due for delivery instead.
      if (current !== undefined && lagOf(current, offset, offset + 1) === 0)
        events.push({ kind: 'reopened', ...source, stateEpoch: ++this.#lastToken })
    }
    return { events }
  }

  query(query: ShareStateQuery): ShareStateReply {
    const { groupId } = query
    switch (query.kind) {
      case 'header': {
        const state = this.table.stateOf(query)
        if (state === null) return { error: 'uninitialized' }
        const { runs: _, ...header } = state
        return header
      }
      case 'version':
        return { version: this.table.groups.get(groupId)?.version ?? 0 }
      case 'dead-letters':
        return { waiting: [...this.table.firstDeadLetters(query, query.fromOffset)] }
      case 'group': {
        const group = this.table.groups.get(groupId)
        const topics = Array.from(group?.topics ?? [], ([topicId, topic]) => ({
          topicId,
          isSubscribed: topic.initialPartitionCount !== null,
          partitions: [...topic.partitions.keys()],
        }))
        return { version: group?.version ?? 0, topics }
      }
      case 'lag': {
        const partitions = query.partitions.map(({ topicId, partition, startOffset, endOffset }) => {
          const state = this.table.stateOf({ groupId, topicId, partition })
          if (state === null || state.startOffset === NO_START_OFFSET)
            return { startOffset: NO_START_OFFSET, lag: -1 }
          const lag = endOffset < 0 ? -1 : lagOf(state, startOffset, endOffset)
          return { startOffset: Math.max(state.startOffset, startOffset), lag }
        })
        return { partitions }
      }
    }
  }

  apply(event: ShareStateEvent): void {
    this.table.apply(event)
  }

  checkpoint(): Iterator<ShareStateEvent, void> {
    return this.table.checkpoint()
  }

  *topicIds(): Iterable<Uuid> {
    for (const [, { topics }] of this.table.groups.entries()) yield* topics.keys()
  }

  topicDeleted(topicId: Uuid): readonly ShareStateEvent[] {
    return [{ kind: 'topic-deleted', topicId }]
  }
}
