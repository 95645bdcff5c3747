import type { Environment } from '../../../base/environment.ts'
import type { Logger } from '../../../base/logger.ts'
import type { ServicePort } from '../../../state-machine/service/service-port.ts'
import type { BrokerOptions } from '../../options/broker-options.ts'
import type { HostedServices } from '../../service-host/hosted-services.ts'
import type { LeaderRouting, PartitionLeaderQuery } from '../../service-host/partition-leader-query.ts'
import type { LogRange, ShareStateCommand, ShareStateQuery, ShareStateReply } from './share-state-command.ts'
import type { SharePartitionId } from './share-state-store.ts'

/** The broker components that the durable share state depends on. */
export interface ShareStateDependencies extends LeaderRouting {
  readonly options: BrokerOptions
  readonly services: HostedServices
  readonly environment: Environment
  readonly logger: Logger
}

/** The channels from one broker to the share state machines and to the leaders of consumed partitions. */
export interface ShareStateLinks {
  readonly port: ServicePort<ShareStateCommand, ShareStateReply, ShareStateQuery>
  /** Returns the partition of the share state topic that stores a group. */
  readonly statePartitionOf: (groupId: string) => number | null
  readonly logRangeOf: PartitionLeaderQuery<unknown, LogRange>
  /** Runs `invalidationCallbacks` on a partition's leader. The body is the group ID. */
  readonly invalidate: PartitionLeaderQuery<string, true>
  readonly invalidationCallbacks: ((id: SharePartitionId) => void)[]
}
