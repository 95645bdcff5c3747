import type { Handlers } from '../../net/handler.ts'
import { alterConfigsHandler, incrementalAlterConfigsHandler } from './alter-configs.ts'
import { alterReplicaLogDirsHandler } from './alter-replica-log-dirs.ts'
import { apiVersionsHandler } from './api-versions.ts'
import { clusterMemberHandlers } from './broker-and-voter-changes.ts'
import { alterQuotasHandler, describeQuotasHandler } from './client-quotas.ts'
import { createPartitionsHandler } from './create-partitions.ts'
import { createTopicsHandler } from './create-topics.ts'
import { deleteTopicsHandler } from './delete-topics.ts'
import { describeClusterHandler } from './describe-cluster.ts'
import { describeConfigsHandler } from './describe-configs.ts'
import { describeLogDirsHandler } from './describe-log-dirs.ts'
import { describeQuorumHandler } from './describe-quorum.ts'
import { describeTopicPartitionsHandler } from './describe-topic-partitions.ts'
import { electLeadersHandler } from './elect-leaders.ts'
import type { AdminPorts } from './handler-dependencies.ts'
import { listConfigResourcesHandler } from './list-config-resources.ts'
import { metadataHandler } from './metadata.ts'
import {
  alterPartitionReassignmentsHandler,
  listPartitionReassignmentsHandler,
} from './partition-reassignments.ts'
import { updateFeaturesHandler } from './update-features.ts'

/** The Kafka APIs for discovery and for administering topics, configs, quotas and the cluster. */
export type AdminApi = keyof ReturnType<typeof createAdminHandlers>

/** Creates the handlers of the admin APIs. They share no state other than `ports`. */
export function createAdminHandlers(ports: AdminPorts) {
  return {
    ApiVersions: apiVersionsHandler(ports),
    Metadata: metadataHandler(ports),
    DescribeCluster: describeClusterHandler(ports),
    DescribeTopicPartitions: describeTopicPartitionsHandler(ports),
    CreateTopics: createTopicsHandler(ports),
    DeleteTopics: deleteTopicsHandler(ports),
    CreatePartitions: createPartitionsHandler(ports),
    DescribeConfigs: describeConfigsHandler(ports),
    AlterConfigs: alterConfigsHandler(ports),
    IncrementalAlterConfigs: incrementalAlterConfigsHandler(ports),
    ListConfigResources: listConfigResourcesHandler(ports),
    DescribeLogDirs: describeLogDirsHandler(ports),
    ElectLeaders: electLeadersHandler(ports),
    AlterPartitionReassignments: alterPartitionReassignmentsHandler(ports),
    ListPartitionReassignments: listPartitionReassignmentsHandler(ports),
    DescribeQuorum: describeQuorumHandler(ports),
    UpdateFeatures: updateFeaturesHandler(ports),
    AlterReplicaLogDirs: alterReplicaLogDirsHandler(ports),
    DescribeClientQuotas: describeQuotasHandler(ports),
    AlterClientQuotas: alterQuotasHandler(ports),
    ...clusterMemberHandlers(ports),
  } satisfies Handlers
}
