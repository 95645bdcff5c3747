import { getOrCreate } from '../../../base/collections.ts'
import { type MemoryPool, NO_USER } from '../../../base/memory-pool.ts'
import type { Uuid } from '../../../base/uuid.ts'
import type { PartitionId } from '../../../state-machine/service/service-machine.ts'
import { StateMap } from '../../../state-machine/state-map.ts'
import { NO_START_OFFSET, type SharePartitionHeader } from './share-state-command.ts'
import type { SharePartitionId, StateRun } from './share-state-store.ts'
import { awaitsDeadLetter, patchProgress, reopenProgress, type ShareProgress } from './state-runs.ts'

/** The durable state of one share-partition. Immutable. */
type StoredSharePartition = SharePartitionHeader & ShareProgress

/** A record of the share state topic. The field names are part of the disk format. */
export type ShareStateEvent =
  | { readonly kind: 'group'; readonly groupId: string; readonly version: number; readonly user: string }
  | {
      readonly kind: 'topic'
      readonly groupId: string
      readonly topicId: Uuid
      readonly partitionCount: number
    }
  | ({ readonly kind: 'partition'; readonly state: StoredSharePartition } & SharePartitionId)
  | ({ readonly kind: 'patch' } & SharePartitionId & ShareProgress)
  | ({ readonly kind: 'reopened'; readonly stateEpoch: number; readonly run: StateRun } & SharePartitionId)
  | { readonly kind: 'deleted'; readonly groupId: string; readonly topicIds: readonly Uuid[] | null }
  | { readonly kind: 'topic-deleted'; readonly topicId: Uuid }

interface StoredTopic {
  /** The partition count when the topic was first assigned to a member, or null if it never was. */
  initialPartitionCount: number | null
  readonly partitions: Map<number, StoredSharePartition>
}

interface StoredGroup {
  version: number
  /** The user whose memory share is charged for the group. */
  user: string
  byteLength: number
  readonly topics: Map<Uuid, StoredTopic>
}

/** The memory that is charged for one run of share state. */
export const RUN_BYTES = 96

/** Returns the memory that is charged for a share group, and for each of its topics and partitions. */
export function entryBytes(groupId: string): number {
  // A checkpoint repeats the group ID for each entry.
  return 320 + 2 * groupId.length
}

/** The share state in one partition of the share state topic, built by applying events. */
export class ShareStateTable {
  readonly groups = new StateMap<string, StoredGroup>()
  /** The share-partitions with records that wait for their dead letters, by their current state. */
  readonly awaitingDeadLetters = new Map<StoredSharePartition | undefined, SharePartitionId>()
  readonly #memory: MemoryPool

  constructor(memory: MemoryPool) {
    this.#memory = memory
  }

  topicOf(groupId: string, topicId: Uuid): StoredTopic | undefined {
    return this.groups.get(groupId)?.topics.get(topicId)
  }

  get({ groupId, topicId, partition }: SharePartitionId): StoredSharePartition | undefined {
    return this.topicOf(groupId, topicId)?.partitions.get(partition)
  }

  /** Returns the stored or initial state of a share-partition, or null if the group does not consume it. */
  stateOf(id: SharePartitionId): StoredSharePartition | null {
    const stored = this.get(id)
    const initialCount = this.topicOf(id.groupId, id.topicId)?.initialPartitionCount ?? null
    if (stored !== undefined || initialCount === null) return stored ?? null
    // All records of an added partition are newer than the subscription (KAFKA-20742).
    const startOffset = id.partition < initialCount ? NO_START_OFFSET : 0
    return { stateEpoch: 0, leaderEpoch: -1, startOffset, runs: [] }
  }

  /** Yields each group's first record from `fromOffset` on that waits for its dead letter. */
  *firstDeadLetters(
    { topicId, partition }: PartitionId,
    fromOffset: number,
  ): Iterable<{ groupId: string; offset: number }> {
    for (const [state, id] of this.awaitingDeadLetters) {
      if (id.topicId !== topicId || id.partition !== partition) continue
      const run = state!.runs.find(([, last, stored]) => last >= fromOffset && awaitsDeadLetter(stored))
      if (run !== undefined) yield { groupId: id.groupId, offset: Math.max(run[0], fromOffset) }
    }
  }

  apply(event: ShareStateEvent): void {
    switch (event.kind) {
      case 'group': {
        const group = this.#getOrCreateGroup(event.groupId)
        this.#memory.of(group.user).add(-group.byteLength)
        this.#memory.of(event.user).add(group.byteLength)
        group.version = event.version
        group.user = event.user
        break
      }
      case 'topic':
        this.#getOrCreateTopic(event.groupId, event.topicId).initialPartitionCount = event.partitionCount
        break
      case 'partition':
        this.#set(event, event.state)
        break
      case 'patch': {
        const current = this.get(event)
        if (current !== undefined) this.#set(event, { ...current, ...patchProgress(current, event) })
        break
      }
      case 'reopened': {
        const current = this.get(event)
        if (current !== undefined)
          this.#set(event, {
            ...current,
            ...reopenProgress(current, event.run),
            stateEpoch: event.stateEpoch,
          })
        break
      }
      case 'deleted':
        this.#delete(event.groupId, event.topicIds)
        break
      case 'topic-deleted':
        for (const [groupId] of this.groups.entries()) this.#delete(groupId, [event.topicId])
    }
  }

  *checkpoint(): Generator<ShareStateEvent, void> {
    for (const [groupId, { version, user, topics }] of this.groups.checkpointEntries()) {
      yield { kind: 'group', groupId, version, user }
      for (const [topicId, { initialPartitionCount: partitionCount, partitions }] of topics) {
        if (partitionCount !== null) yield { kind: 'topic', groupId, topicId, partitionCount }
        for (const [partition, state] of partitions)
          yield { kind: 'partition', groupId, topicId, partition, state }
      }
    }
  }

  #set({ groupId, topicId, partition }: SharePartitionId, state: StoredSharePartition): void {
    const { partitions } = this.#getOrCreateTopic(groupId, topicId)
    this.#charge(groupId, bytesOf(groupId, state) - bytesOf(groupId, partitions.get(partition)))
    this.awaitingDeadLetters.delete(partitions.get(partition))
    if (state.runs.some((run) => awaitsDeadLetter(run[2])))
      this.awaitingDeadLetters.set(state, { groupId, topicId, partition })
    partitions.set(partition, state)
  }

  #delete(groupId: string, topicIds: readonly Uuid[] | null): void {
    const topics = this.groups.get(groupId)?.topics
    if (topics === undefined) return
    for (const topicId of topicIds ?? topics.keys()) {
      const partitions = topics.get(topicId)?.partitions
      if (partitions === undefined) continue
      let bytes = entryBytes(groupId)
      for (const state of partitions.values()) {
        bytes += bytesOf(groupId, state)
        this.awaitingDeadLetters.delete(state)
      }
      this.#charge(groupId, -bytes)
      // A checkpoint in progress may still be iterating over this map.
      partitions.clear()
      topics.delete(topicId)
    }
    if (topicIds !== null) return
    this.#charge(groupId, -entryBytes(groupId))
    this.groups.delete(groupId)
  }

  #getOrCreateGroup(groupId: string): StoredGroup {
    if (!this.groups.has(groupId)) {
      this.groups.set(groupId, { version: 0, user: NO_USER, byteLength: 0, topics: new Map() })
      this.#charge(groupId, entryBytes(groupId))
    }
    return this.groups.get(groupId)!
  }

  #getOrCreateTopic(groupId: string, topicId: Uuid): StoredTopic {
    return getOrCreate(this.#getOrCreateGroup(groupId).topics, topicId, () => {
      this.#charge(groupId, entryBytes(groupId))
      return { initialPartitionCount: null, partitions: new Map() }
    })
  }

  #charge(groupId: string, bytes: number): void {
    const group = this.groups.get(groupId)!
    group.byteLength += bytes
    this.#memory.of(group.user).add(bytes)
  }
}

function bytesOf(groupId: string, state: StoredSharePartition | undefined): number {
  return state === undefined ? 0 : entryBytes(groupId) + state.runs.length * RUN_BYTES
}
