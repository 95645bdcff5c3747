import type { Environment } from '../../../base/environment.ts'
import type { Logger } from '../../../base/logger.ts'
import {
  defineService,
  type HostingManifest,
  lazyService,
  type TypedService,
} from '../../../state-machine/service/define-service.ts'
import { dynamicOption } from '../../metadata/dynamic-option.ts'
import type { BrokerOptions } from '../../options/broker-options.ts'
import { anyValue, boundedString } from '../../peers/schemas.ts'
import type { HostedServices } from '../../service-host/hosted-services.ts'
import {
  type LeaderRouting,
  type PartitionLeaderQuery,
  registerLeaderQuery,
} from '../../service-host/partition-leader-query.ts'
import { createServiceMemoryConfig } from '../../service-host/service-memory-config.ts'
import type { ShareStateClient } from './share-state-client.ts'
import type { LogRange, ShareStateCommand, ShareStateQuery, ShareStateReply } from './share-state-command.ts'
import type { ShareStateMachine } from './share-state-machine.ts'
import type { SharePartitionId } from './share-state-store.ts'
import type { ShareStateEvent, ShareStateTable } from './share-state-table.ts'

/** The maximum length of a share group's ID, which every record of share state and dead letter repeats. */
export const SHARE_GROUP_ID_LENGTH_MAX = 1000

const MEMORY_CONFIG = 'group.share.state.memory.max.bytes'

const MANIFEST = {
  name: 'share-state',
  partitionCount: 4,
  memorySplit: { responses: 0, fences: 0, outbox: 25 },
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

/** The broker components that the durable share state depends on. */
export interface ShareStateDependencies extends LeaderRouting {
  readonly options: BrokerOptions
  readonly services: HostedServices
  readonly environment: Environment
  readonly logger: Logger
}

/** The channels from one broker to the share state machines and to the leaders of consumed partitions. */
export interface ShareStateLinks {
  readonly port: Service['port']
  readonly logRangeOf: PartitionLeaderQuery<unknown, LogRange>
  /** Runs `invalidationCallbacks` on a partition's leader. The body is the group ID. */
  readonly invalidate: PartitionLeaderQuery<string, true>
  readonly invalidationCallbacks: ((id: SharePartitionId) => void)[]
}

/** The entry point to the durable state of share groups. Loads its code on first use (ADR 55). */
export class LazyShareState {
  #client: ShareStateClient | null = null
  readonly #dependencies: ShareStateDependencies
  readonly #service = lazyService(MANIFEST, loadService) as Service
  readonly #links: ShareStateLinks

  constructor(dependencies: ShareStateDependencies) {
    this.#dependencies = dependencies
    this.#links = {
      port: this.#service.port,
      invalidationCallbacks: [],
      logRangeOf: registerLeaderQuery(dependencies, 'share-log-range', anyValue, async ({ log, replica }) =>
        (await replica.confirmLeadership()) === false
          ? null
          : {
              leaderEpoch: replica.leaderEpoch,
              startOffset: log.startOffset,
              endOffset: replica.highWatermark,
            },
      ),
      invalidate: registerLeaderQuery(
        dependencies,
        'share-invalidate',
        boundedString(SHARE_GROUP_ID_LENGTH_MAX),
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
      ...createServiceMemoryConfig(MANIFEST.name, [MANIFEST.name], options, metadata),
      totalBytes: dynamicOption(MEMORY_CONFIG, options, metadata),
    })
  }

  /** Yields the share state tables of the partitions that this broker leads, for metrics. */
  *localTables(): Iterable<ShareStateTable> {
    for (const machine of this.#dependencies.services.hosts.get(MANIFEST.name)?.serviceMachines() ?? [])
      yield (machine as ShareStateMachine).table
  }

  /** Loads the code if necessary. The share state topic is created only by the first write. */
  async open(): Promise<ShareStateClient> {
    if (this.#client !== null) return this.#client
    const { ShareStateClient } = await import('./share-state-client.ts')
    this.#client ??= new ShareStateClient(this.#dependencies, this.#links)
    return this.#client
  }
}
