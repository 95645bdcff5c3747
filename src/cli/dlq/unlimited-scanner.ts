import type { Cluster } from '../../kafka-client/cluster.ts'
import { type Scanner, scanRecords } from '../../kafka-client/search/record-scan.ts'
import { DECOMPRESSION_LIMITS } from '../../protocol/compression.ts'

/**
 * Returns a scanner of topic records without a default read budget. It also reads the largest batches that a
 * broker accepts.
 */
export function unlimitedScanner(cluster: Cluster): Scanner {
  const budget = { bytesMax: Number.POSITIVE_INFINITY, durationMsMax: Number.POSITIVE_INFINITY }
  return (options) => scanRecords(cluster, { ...budget, limits: DECOMPRESSION_LIMITS, ...options })
}
