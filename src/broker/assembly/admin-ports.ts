import { assert } from '../../base/assert.ts'
import type { AdvertisedApi } from '../../protocol/api.ts'
import type { FileSystem } from '../../storage/files/file-system.ts'
import { nodeFileSystem } from '../../storage/files/node-file-system.ts'
import { StorageError } from '../../storage/files/storage-error.ts'
import type { AdminPorts, Elections, LogDirectory } from '../api/admin/ports.ts'
import type { BrokerHealth } from '../cluster/broker-health.ts'
import type { MetadataQuorum } from '../cluster/metadata-quorum.ts'
import { METADATA_TOPIC } from '../metadata/internal-topics.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import { resolveByDns } from '../net/host-limits.ts'
import type { ClientQuotas } from '../net/quotas/client-quotas.ts'
import type { LocalTopics } from '../partition/local-topics.ts'
import type { Partition } from '../partition/partition.ts'
import type { PartitionRegistry } from '../partition/registry.ts'
import type { BrokerSettings } from './broker-settings.ts'
import { certificatesFault } from './encryption.ts'
import type { Systems } from './systems.ts'

/** The admin handlers' view of the broker. */
export function adminPorts(
  { options, environment, fileSystem = nodeFileSystem }: BrokerSettings,
  services: {
    metadata: MetadataNode
    registry: PartitionRegistry
    localTopics: LocalTopics
    elections: Elections | null
    quorum: MetadataQuorum
    health: BrokerHealth
    quotas: ClientQuotas
    systems: Systems | null
  },
  advertised: () => readonly AdvertisedApi[],
): AdminPorts {
  const { metadata, registry, localTopics, elections, quorum, quotas } = services
  const metadataPartition = registry.ownPartition(METADATA_TOPIC)
  assert(metadataPartition !== undefined, 'the metadata log must be open')
  return {
    metadata,
    options,
    environment,
    partitions: localTopics,
    elections,
    logDirectory: logDirectory(options.dataDirectory, fileSystem, registry, metadataPartition),
    describeQuorum: () => quorum.describe(),
    checkHealth: () => services.health.report(),
    advertised,
    loggers: () => new Map([['root', 'INFO']]),
    certificatesFault: (configs, given) => certificatesFault(options, configs, given),
    prepareAlterations: async (alterations) => services.systems?.removals.prepare(alterations) ?? true,
    ownerOf: (caller) => JSON.stringify(services.systems?.owners.ownerOf(caller)),
    quotas,
    resolveHost: resolveByDns,
  }
}

function logDirectory(
  path: string,
  fileSystem: FileSystem,
  registry: PartitionRegistry,
  metadataPartition: Partition,
): LogDirectory {
  const isFull = (): boolean =>
    [metadataPartition, ...registry.partitions()].some(({ log }) => log.refusal() === 'full' || log.isShort)
  return {
    path,
    sizeOf: (topic, index) => registry.get(topic, index)?.log.sizeBytes ?? null,
    async space() {
      try {
        const [totalBytes, usableBytes] = await Promise.all([
          fileSystem.totalBytes(path),
          fileSystem.freeBytes(path),
        ])
        // A disk in memory may have no bound, and the wire has one.
        return { totalBytes: wireBytes(totalBytes), usableBytes: isFull() ? 0 : wireBytes(usableBytes) }
      } catch (error) {
        if (error instanceof StorageError) return null
        throw error
      }
    },
    hasFailed: () => OFFLINE.has(metadataPartition.log.refusal()),
  }
}

/** The refusals under which all logs of the directory take no writes. */
const OFFLINE: ReadonlySet<string | null> = new Set(['failed', 'stalled'])

function wireBytes(bytes: number): number {
  return Math.min(bytes, Number.MAX_SAFE_INTEGER)
}
