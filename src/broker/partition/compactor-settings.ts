import {
  type DynamicBrokerConfigs,
  resolveBrokerOption,
  type StaticSettings,
} from '../options/resolved-option.ts'
import type { CompactorSettings } from './compactor.ts'

/**
 * Smaller than Kafka's default, which assumes a larger heap. A log with very many keys needs more compaction
 * passes as a result.
 */
const DEDUPE_BUFFER_BYTES_DEFAULT = 16 * 1024 * 1024
const BACKOFF_MS_MIN = 100
const BYTES_PER_SECOND_MIN = 1024

/** Returns the settings of the compactor (Kafka's log cleaner) from the current broker configs. */
export function compactorSettingsOf(
  options: StaticSettings,
  dynamic: DynamicBrokerConfigs,
): CompactorSettings {
  const resolveOption = (name: string) => resolveBrokerOption(name, options, dynamic)
  const dedupeBufferSize = resolveOption('log.cleaner.dedupe.buffer.size')
  return {
    backoffMs: Math.max(BACKOFF_MS_MIN, Number(resolveOption('log.cleaner.backoff.ms').value)),
    keyBytesMax:
      dedupeBufferSize.source === 'default' ? DEDUPE_BUFFER_BYTES_DEFAULT : Number(dedupeBufferSize.value),
    bytesPerSecondMax: Math.max(
      BYTES_PER_SECOND_MIN,
      Number(resolveOption('log.cleaner.io.max.bytes.per.second').value),
    ),
  }
}
