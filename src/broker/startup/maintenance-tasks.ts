import type { DataDirectory } from '../../storage/directory/data-directory.ts'
import type { ClusterMember } from '../cluster/cluster-member.ts'
import { ClusterSnapshotCoordinator } from '../cluster/cluster-snapshot-coordinator.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import { Compactor } from '../partition/compactor.ts'
import { compactorSettingsOf } from '../partition/compactor-settings.ts'
import { LogMaintenance } from '../partition/log-maintenance.ts'
import type { PartitionRegistry } from '../partition/partition-registry.ts'
import { Scrubber } from '../partition/scrubber.ts'
import { type RemoteReplicas, SegmentRepairer } from '../partition/segment-repairer.ts'
import type { HostedServices } from '../service-host/hosted-services.ts'
import type { BrokerSettings } from './broker-settings.ts'
import { dynamicNumber } from './dynamic-option.ts'

/** The broker components that the background maintenance tasks operate on. */
interface MaintenanceDependencies {
  readonly directory: DataDirectory
  readonly registry: PartitionRegistry
  readonly metadata: MetadataNode
  /** The built-in services, or null if the broker hosts none. */
  readonly services: HostedServices | null
  /** This broker's cluster membership, or null for a standalone broker. */
  readonly member: ClusterMember | null
}

/**
 * The broker's background tasks (retention, compaction and checksum scrubbing), plus the coordinator of
 * cluster snapshots for backups.
 */
export interface MaintenanceTasks {
  readonly logMaintenance: LogMaintenance
  readonly compactor: Compactor
  readonly scrubber: Scrubber
  readonly clusterSnapshots: ClusterSnapshotCoordinator
}

/** Starts retention, compaction and checksum scrubbing, which run until the broker closes. */
export function startMaintenanceTasks(
  settings: BrokerSettings,
  dependencies: MaintenanceDependencies,
): MaintenanceTasks {
  const { metadata, registry, member: cluster } = dependencies
  return {
    logMaintenance: startLogMaintenance(settings, dependencies),
    compactor: startCompactor(settings, dependencies),
    scrubber: startScrubber(settings, dependencies),
    clusterSnapshots: new ClusterSnapshotCoordinator({
      metadata,
      registry,
      environment: settings.environment,
      cluster,
    }),
  }
}

function startLogMaintenance(
  { options, environment, logger }: BrokerSettings,
  { directory: { health }, registry, metadata, services }: MaintenanceDependencies,
): LogMaintenance {
  const logMaintenance = new LogMaintenance({
    registry,
    environment,
    logger,
    intervalMs: options.get('log.retention.check.interval.ms'),
    producerExpirationMs: dynamicNumber('producer.id.expiration.ms', options, metadata),
    firstNeededOffset: (partition) => services?.firstNeededOffset(partition) ?? null,
    passBarrier: () => metadata.barrier.pass(),
    isDiskSpaceLow: () => health.spaceLevel !== 'normal',
  })
  logMaintenance.start()
  return logMaintenance
}

function startCompactor(
  { options, environment, logger }: BrokerSettings,
  { directory, registry, metadata, services }: MaintenanceDependencies,
): Compactor {
  const compactor = new Compactor({
    registry,
    environment,
    logger,
    settings: () => compactorSettingsOf(options, metadata.image.dynamicConfigs),
    persistCleanedEnds: () => directory.persistCleanedEnds(),
    passBarrier: () => metadata.barrier.pass(),
    // Only state machines write to internal topics.
    firstNeededOffset: (partition) =>
      registry.isInternal(partition.topic) ? null : (services?.compactionLimit(partition) ?? null),
  })
  if (options.get('log.cleaner.enable')) compactor.start()
  return compactor
}

function startScrubber(
  { options, environment, logger }: BrokerSettings,
  { registry, member }: MaintenanceDependencies,
): Scrubber {
  const remoteReplicas: RemoteReplicas = {
    sourcesOf: (partition, isCommitted) => member?.repairSourcesOf(partition, isCommitted) ?? [],
    transferLeadership: async (partition, node) => member?.transferLeadership(partition, node),
  }
  const scrubber = new Scrubber({
    registry,
    environment,
    logger,
    intervalMs: options.get('log.scrub.interval.ms'),
    repairer: new SegmentRepairer({ environment, logger, registry, remoteReplicas }),
  })
  scrubber.start()
  return scrubber
}
