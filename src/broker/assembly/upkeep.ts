import type { DataDirectory } from '../../storage/directory/data-directory.ts'
import type { ClusterMember } from '../cluster/cluster-member.ts'
import { Cuts } from '../cluster/cuts.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import { cleanerSettingsOf } from '../partition/cleaner-settings.ts'
import { Compactor } from '../partition/compactor.ts'
import { Healer, type OtherCopies } from '../partition/healer.ts'
import { Housekeeping } from '../partition/housekeeping.ts'
import type { PartitionRegistry } from '../partition/registry.ts'
import { Scrubber } from '../partition/scrubber.ts'
import type { BrokerSettings } from './broker-settings.ts'
import { dynamicNumber } from './dynamic-number.ts'
import type { Systems } from './systems.ts'

/** The parts of a broker that have to be looked after. */
interface KeptParts {
  readonly directory: DataDirectory
  readonly registry: PartitionRegistry
  readonly metadata: MetadataNode
  /** null: there are none. */
  readonly systems: Systems | null
  /** null: the broker is alone. */
  readonly member: ClusterMember | null
}

/** The background work of a broker on its partitions, and what says for backups how far they are. */
export interface Upkeep {
  readonly housekeeping: Housekeeping
  readonly compactor: Compactor
  readonly scrubber: Scrubber
  readonly cuts: Cuts
}

/** Starts what goes on for as long as the broker runs. */
export function startUpkeep(settings: BrokerSettings, parts: KeptParts): Upkeep {
  const { metadata, registry, member: cluster } = parts
  return {
    housekeeping: startHousekeeping(settings, parts),
    compactor: startCompactor(settings, parts),
    scrubber: startScrubber(settings, parts),
    cuts: new Cuts({ metadata, registry, environment: settings.environment, cluster }),
  }
}

function startHousekeeping(
  { options, environment, logger }: BrokerSettings,
  { directory: { health }, registry, metadata, systems }: KeptParts,
): Housekeeping {
  const housekeeping = new Housekeeping({
    registry,
    environment,
    logger,
    intervalMs: options.get('log.retention.check.interval.ms'),
    producerExpirationMs: dynamicNumber('producer.id.expiration.ms', options, metadata),
    neededFrom: (partition) => systems?.neededFrom(partition) ?? null,
    passBarrier: () => metadata.barrier.pass(),
    isRoomLow: () => health.room !== 'ample',
  })
  housekeeping.start()
  return housekeeping
}

function startCompactor(
  { options, environment, logger }: BrokerSettings,
  { directory, registry, metadata, systems }: KeptParts,
): Compactor {
  const compactor = new Compactor({
    registry,
    environment,
    logger,
    settings: () => cleanerSettingsOf(options, metadata.image.dynamicConfigs),
    keepCleanedEnds: () => directory.keepCleanedEnds(),
    passBarrier: () => metadata.barrier.pass(),
    // Only machines write to internal topics.
    neededFrom: (partition) =>
      registry.isInternal(partition.topic) ? null : (systems?.compactedTo(partition) ?? null),
  })
  if (options.get('log.cleaner.enable')) compactor.start()
  return compactor
}

function startScrubber(
  { options, environment, logger }: BrokerSettings,
  { registry, member }: KeptParts,
): Scrubber {
  const copies: OtherCopies = {
    of: (partition, isCommitted) => member?.copiesOf(partition, isCommitted) ?? [],
    leadElsewhere: async (partition, node) => member?.leadElsewhere(partition, node),
  }
  const scrubber = new Scrubber({
    registry,
    environment,
    logger,
    intervalMs: options.get('log.scrub.interval.ms'),
    healer: new Healer({ environment, logger, registry, copies }),
  })
  scrubber.start()
  return scrubber
}
