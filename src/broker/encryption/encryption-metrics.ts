import { gauge, gaugeBy, type MetricFamily, metricsPer } from '../metrics/metric-family.ts'
import type { BrokerEncryption } from './broker-encryption.ts'

/** Returns the metrics of encryption at rest. Without it, only `millrace_encryption_enabled` has a series. */
export function encryptionMetrics(encryption: BrokerEncryption | null): MetricFamily[] {
  const enabled = metricsPer<BrokerEncryption>([], () => (encryption === null ? [] : [[encryption]]))
  const sizes = (isPlain: boolean) =>
    metricsPer<number[]>([], () => {
      const files = encryption?.reencryptor?.outdated?.values()
      return files
        ? [[[...files].filter((file) => file.isPlain === isPlain).map((file) => file.byteLength)]]
        : []
    })
  const sum = (values: number[]) => values.reduce((total, value) => total + value, 0)
  return [
    gauge('millrace_encryption_enabled', '1 if this broker encrypts its segments.', () =>
      Number(encryption !== null),
    ),
    gaugeBy(
      ['key'],
      'millrace_encryption_key_info',
      'Always 1. The label is the ID of your key in use.',
      () => (encryption === null ? [] : [[encryption.ring.operatorKeyId, 1]]),
    ),
    enabled.gauge(
      'millrace_encryption_data_keys',
      'Data keys in the key ring.',
      ({ ring }) => ring.dataKeyCount,
    ),
    enabled.gauge(
      'millrace_encryption_key_reload_failures',
      'Consecutive failures to reload the key. The broker may fail to restart unless this is 0.',
      ({ reloadFailures }) => reloadFailures,
    ),
    sizes(true).gauge(
      'millrace_encryption_unencrypted_segments',
      'Files with records that are not encrypted yet. Absent until all files have been checked.',
      ({ length }) => length,
    ),
    sizes(true).gauge(
      'millrace_encryption_unencrypted_bytes',
      'Size of the files that are not encrypted yet.',
      sum,
    ),
    sizes(false).gauge(
      'millrace_encryption_old_key_bytes',
      'Size of the files that use an older data key. Updated at least once per hour.',
      sum,
    ),
  ]
}
