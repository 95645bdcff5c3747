import { chunksOf } from '../../../base/collections.ts'
import { anyValue, boundedString, integerInRange, objectOf } from '../../../base/peer-schemas.ts'
import { TimeSlice } from '../../../base/time-slice.ts'
import { PeriodicTask } from '../../../base/timing.ts'
import {
  defineService,
  type HostingManifest,
  lazyService,
  type TypedService,
} from '../../../state-machine/service/define-service.ts'
import { dynamicOption } from '../../metadata/dynamic-option.ts'
import { KAFKA_SHARE_STATE_TOPIC, serviceTopic } from '../../metadata/internal-topics.ts'
import type { Partition } from '../../partition/partition.ts'
import { registerLeaderQuery } from '../../service-host/partition-leader-query.ts'
import { createServiceMemoryConfig } from '../../service-host/service-memory-config.ts'
import type { ShareStateClient } from './share-state-client.ts'
import type { ShareStateCommand, ShareStateQuery, ShareStateReply } from './share-state-command.ts'
import type { ShareStateDependencies, ShareStateLinks } from './share-state-dependencies.ts'
import type { ShareStateMachine } from './share-state-machine.ts'
import type { ShareStateEvent, ShareStateTable } from './share-state-table.ts'

/** The maximum length of a share group's ID, which every record of share state and dead letter repeats. */
export const SHARE_GROUP_ID_LENGTH_MAX = 1000

/** A share group with records that wait for their dead letters, and the user who is charged for it. */
export interface WaitingShareGroup {
  readonly groupId: string
  readonly stateEpoch: number
  readonly user: string
}

const USER_LENGTH_MAX = 65_535
const GROUP_ID = boundedString(SHARE_GROUP_ID_LENGTH_MAX)
const RESUME = objectOf<WaitingShareGroup>({
  groupId: GROUP_ID,
  stateEpoch: integerInRange(0),
  user: boundedString(USER_LENGTH_MAX),
})
const RESUME_INTERVAL_MS = 5_000
const RESUME_CONCURRENCY = 100
const MEMORY_CONFIG = 'group.share.state.memory.max.bytes'

const MANIFEST = {
  name: 'share-state',
  partitionCount: 4,
  copiesRecords: true,
  memorySplit: { responses: 0, fences: 0, output: 25 },
} satisfies HostingManifest

type Service = TypedService<ShareStateCommand, ShareStateEvent, ShareStateReply, ShareStateQuery>

async function loadService(): Promise<Service> {
  const { ShareStateMachine, shareStateCodec } = await import('./share-state-machine.ts')
  return defineService<ShareStateCommand, ShareStateEvent, ShareStateReply, ShareStateQuery>({
    ...MANIFEST,
    codec: shareStateCodec,
    createMachine: (_timerQueue, tokenFloor, memory) => new ShareStateMachine(tokenFloor, memory),
  })
}

/** The entry point to the durable state of share groups. Loads its code on first use (ADR 55). */
export class LazyShareState {
  /** Called periodically on a partition's leader while records of a group wait for their dead letters. */
  onDeadLettersWaiting: (group: WaitingShareGroup, partition: Partition) => Promise<unknown> = async () => {}
  #client: ShareStateClient | null = null
  readonly #dependencies: ShareStateDependencies
  readonly #service = lazyService(MANIFEST, () => {
    this.#resumeTask.start()
    return loadService()
  }) as Service
  readonly #resumeTask: PeriodicTask
  readonly #links: ShareStateLinks

  constructor(dependencies: ShareStateDependencies) {
    this.#dependencies = dependencies
    const resume = registerLeaderQuery(dependencies, 'share-resume', RESUME, (partition, body) =>
      this.onDeadLettersWaiting(body, partition).then(() => null),
    )
    this.#resumeTask = new PeriodicTask(dependencies.environment, RESUME_INTERVAL_MS, async () => {
      const timeSlice = new TimeSlice(dependencies.environment)
      const waiting = [...this.localTables()].flatMap((table) =>
        Array.from(table.awaitingDeadLetters, ([state, id]) => ({
          id,
          group: {
            groupId: id.groupId,
            stateEpoch: state!.stateEpoch,
            user: table.groups.get(id.groupId)!.user,
          },
        })),
      )
      for (const chunk of chunksOf(waiting, RESUME_CONCURRENCY)) {
        await Promise.all(chunk.map(({ id, group }) => resume(id, group)))
        if (timeSlice.isExpired) await timeSlice.next()
      }
    })
    this.#links = {
      port: this.#service.port,
      statePartitionOf: (groupId) =>
        dependencies.services.hosts.get(MANIFEST.name)!.partitions.partitionOf(groupId),
      invalidationCallbacks: [],
      logRangeOf: registerLeaderQuery(dependencies, 'share-log-range', anyValue, async (partition) => {
        if ((await partition.replica.confirmLeadership()) === false) return null
        const { leaderEpoch, highWatermark } = partition.replica
        return { leaderEpoch, startOffset: partition.startOffset, endOffset: highWatermark }
      }),
      invalidate: registerLeaderQuery(
        dependencies,
        'share-invalidate',
        GROUP_ID,
        async ({ topicId, index: partition }, groupId) => {
          for (const callback of this.#links.invalidationCallbacks) callback({ groupId, topicId, partition })
          return true as const
        },
      ),
    }
  }

  /** Hosts the share state machines, and resolves when those that this broker leads are loaded. */
  start(): Promise<void> {
    const { services, options, metadata } = this.#dependencies
    return services.startService(this.#service, {
      ...createServiceMemoryConfig(options, metadata),
      fraction: () => 1,
      totalBytes: dynamicOption(MEMORY_CONFIG, options, metadata),
    })
  }

  /** Imports the share state of a data directory that was copied from Kafka. Call it before serving clients. */
  async importFromKafka(): Promise<void> {
    const { metadata, registry } = this.#dependencies
    const sources = (metadata.image.topics.get(KAFKA_SHARE_STATE_TOPIC)?.partitions ?? [])
      .flatMap(({ index }) => registry.get(KAFKA_SHARE_STATE_TOPIC, index) ?? [])
      .filter(({ log, replica, startOffset }) => replica.isReadyLeader && startOffset < log.endOffset)
    if (sources.length === 0) return
    const { importKafkaShareState } = await import('./kafka-import.ts')
    await importKafkaShareState(sources, await this.open(), this.#dependencies)
  }

  /** Returns the first offset that pending dead letters need, or null if no record can be at risk. */
  firstNeededOffset(partition: Partition): Promise<number> | null {
    const { metadata, registry, environment } = this.#dependencies
    const { topic, config, startOffset } = partition
    if (!metadata.image.topics.has(serviceTopic(MANIFEST.name)) || registry.isInternal(topic)) return null
    if (!config.isCompacted && partition.startOffsetAfterRetention(environment.wallMs()) === startOffset)
      return null
    return this.open().then(({ retention }) => retention.firstNeededOffset(partition))
  }

  close(): void {
    this.#resumeTask.close()
  }

  /** Yields the share state tables of the partitions that this broker leads. Only read them. */
  *localTables(): Iterable<ShareStateTable> {
    const host = this.#dependencies.services.hosts.get(MANIFEST.name)
    for (const { machine } of host?.partitions.machines() ?? []) yield (machine as ShareStateMachine).table
  }

  /** Loads the code if necessary. The share state topic is created only by the first write. */
  async open(): Promise<ShareStateClient> {
    if (this.#client !== null) return this.#client
    const { ShareStateClient } = await import('./share-state-client.ts')
    this.#client ??= new ShareStateClient(this.#dependencies, this.#links)
    return this.#client
  }
}
