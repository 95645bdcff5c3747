import { assert } from '../../base/assert.ts'
import type { AdvertisedApi } from '../../protocol/api.ts'
import type { FileSystem } from '../../storage/files/file-system.ts'
import { nodeFileSystem } from '../../storage/files/node-file-system.ts'
import { StorageError } from '../../storage/files/storage-error.ts'
import type { AdminPorts, LogDirectory, PreferredLeaderElections } from '../api/admin/ports.ts'
import { validateListenerCertificates } from '../auth/listener-tls.ts'
import type { BrokerHealth } from '../cluster/broker-health.ts'
import type { MetadataQuorumMonitor } from '../cluster/metadata-quorum-monitor.ts'
import { METADATA_TOPIC } from '../metadata/internal-topics.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import { resolveByDns } from '../net/host-connection-limits.ts'
import type { ClientQuotas } from '../net/quotas/client-quotas.ts'
import type { LocalTopics } from '../partition/local-topics.ts'
import type { Partition } from '../partition/partition.ts'
import type { PartitionRegistry } from '../partition/partition-registry.ts'
import type { HostedServices } from '../service-host/hosted-services.ts'
import type { BrokerSettings } from './broker-settings.ts'

/** Adapts the broker's components to the interface that the Kafka admin API handlers use. */
export function createAdminPorts(
  { options, environment, fileSystem = nodeFileSystem }: BrokerSettings,
  components: {
    metadata: MetadataNode
    registry: PartitionRegistry
    localTopics: LocalTopics
    elections: PreferredLeaderElections | null
    quorum: MetadataQuorumMonitor
    health: BrokerHealth
    quotas: ClientQuotas
    services: HostedServices | null
  },
  advertisedApis: () => readonly AdvertisedApi[],
): AdminPorts {
  const { metadata, registry, localTopics, elections, quorum, quotas } = components
  const metadataPartition = registry.privatePartition(METADATA_TOPIC)
  assert(metadataPartition !== undefined, 'the metadata log must be open')
  return {
    metadata,
    options,
    environment,
    partitions: localTopics,
    elections,
    logDirectory: createLogDirectory(options.dataDirectory, fileSystem, registry, metadataPartition),
    describeQuorum: () => quorum.describe(),
    checkHealth: () => components.health.report(),
    advertisedApis,
    logLevels: () => new Map([['root', 'INFO']]),
    validateCertificates: (configs, changedNames) =>
      validateListenerCertificates(options, configs, changedNames),
    prepareAlterations: async (alterations) => components.services?.removalGuard.prepare(alterations) ?? true,
    ownerOf: (caller) => JSON.stringify(components.services?.owners.ownerOf(caller)),
    quotas,
    resolveHost: resolveByDns,
  }
}

function createLogDirectory(
  path: string,
  fileSystem: FileSystem,
  registry: PartitionRegistry,
  metadataPartition: Partition,
): LogDirectory {
  const isFull = (): boolean =>
    [metadataPartition, ...registry.partitions()].some(
      ({ log }) => log.appendRejection() === 'full' || log.isLowOnSpace,
    )
  return {
    path,
    sizeOf: (topic, index) => registry.get(topic, index)?.log.sizeBytes ?? null,
    async space() {
      try {
        const [totalBytes, usableBytes] = await Promise.all([
          fileSystem.totalBytes(path),
          fileSystem.freeBytes(path),
        ])
        // An in-memory file system may report an infinite size, which the Kafka protocol cannot encode.
        return {
          totalBytes: clampToSafeInteger(totalBytes),
          usableBytes: isFull() ? 0 : clampToSafeInteger(usableBytes),
        }
      } catch (error) {
        if (error instanceof StorageError) return null
        throw error
      }
    },
    hasFailed: () => OFFLINE_REASONS.has(metadataPartition.log.appendRejection()),
  }
}

/** The reasons for a rejected write that mean that the entire data directory is offline. */
const OFFLINE_REASONS: ReadonlySet<string | null> = new Set(['failed', 'stalled'])

function clampToSafeInteger(bytes: number): number {
  return Math.min(bytes, Number.MAX_SAFE_INTEGER)
}
