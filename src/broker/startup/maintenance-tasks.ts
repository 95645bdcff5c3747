import type { BrokerSettings } from '../broker-settings.ts'
import { ClusterSnapshotCoordinator } from '../cluster/cluster-snapshot-coordinator.ts'
import { dynamicOption } from '../metadata/dynamic-option.ts'
import { Compactor, compactorSettingsOf } from '../partition/compactor.ts'
import { LogMaintenance } from '../partition/log-maintenance.ts'
import { Scrubber } from '../partition/scrubber.ts'
import { type RemoteReplicas, SegmentRepairer } from '../partition/segment-repairer.ts'
import { lowestOffset } from '../service-host/hosted-services.ts'
import type { BrokerComponents, ServingComponents } from './broker-components.ts'

/**
 * Starts retention, compaction, checksum scrubbing and re-encryption, which run until the broker closes. Also creates the
 * coordinator of cluster snapshots for backups.
 */
export function startMaintenanceTasks(
  { options, environment, logger }: BrokerSettings,
  { directory, registry, metadata, services, shareState, member, encryption }: BrokerComponents,
): Pick<ServingComponents, 'logMaintenance' | 'compactor' | 'scrubber' | 'clusterSnapshots'> {
  const context = { registry, environment, logger, passBarrier: () => metadata.barrier.pass() }
  const logMaintenance = new LogMaintenance({
    ...context,
    intervalMs: options.get('log.retention.check.interval.ms'),
    producerExpirationMs: dynamicOption('producer.id.expiration.ms', options, metadata),
    firstNeededOffset: (partition) =>
      lowestOffset([services.firstNeededOffset(partition), shareState.firstNeededOffset(partition)]),
    isDiskSpaceLow: () => directory.health.spaceLevel !== 'normal',
  })
  logMaintenance.start()

  const compactor = new Compactor({
    ...context,
    settings: () => compactorSettingsOf(options, metadata.image.dynamicConfigs),
    persistCleanedEnds: () => directory.persistCleanedEnds(),
    // Only state machines write to internal topics.
    firstNeededOffset: (partition) =>
      registry.isInternal(partition.topic)
        ? null
        : lowestOffset([services.compactionLimit(partition), shareState.firstNeededOffset(partition)]),
  })
  if (options.get('log.cleaner.enable')) compactor.start()

  const remoteReplicas: RemoteReplicas = {
    sourcesOf: (partition, isCommitted) => member?.repairSourcesOf(partition, isCommitted) ?? [],
    transferLeadership: async (partition, node) => member?.transferLeadership(partition, node),
  }
  const scrubber = new Scrubber({
    ...context,
    intervalMs: options.get('log.scrub.interval.ms'),
    repairer: new SegmentRepairer({ ...context, remoteReplicas }),
  })
  scrubber.start()
  encryption?.start({ directory, registry, metadata })
  const clusterSnapshots = new ClusterSnapshotCoordinator({ ...context, options, metadata, cluster: member })
  return { logMaintenance, compactor, scrubber, clusterSnapshots }
}
