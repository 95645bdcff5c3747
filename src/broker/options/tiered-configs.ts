/** The start of the names under which `MetadataImage.clusterState` has the archive's state for each partition. */
export const ARCHIVE_ENTRY_PREFIX = 'archive:'

/** The hidden topic config that counts how often tiering was turned off. Each time starts an empty archive. */
export const ARCHIVE_EPOCH_CONFIG = 'remote.storage.epoch'

/** Records reach the archive only when their segment is closed, so tiered topics have smaller segments. */
export const TIERED_SEGMENT_BYTES = 128 * 1024 * 1024

type Configs = ReadonlyMap<string, string | null>

/** Returns whether a boolean topic config without a broker-level default is set. */
export function isEnabled(configs: Configs, name: string): boolean {
  return configs.get(name)?.trim().toLowerCase() === 'true'
}

/** Returns how often tiering was turned off for a topic, or null if the topic is not tiered now. */
export function archiveEpochOf(configs: Configs): number | null {
  return isEnabled(configs, 'remote.storage.enable') ? Number(configs.get(ARCHIVE_EPOCH_CONFIG)) || 0 : null
}
