import type { OptionTable } from '../../base/options.ts'

/**
 * User-facing explanations of why a Kafka option is accepted but has no effect, or behaves differently in
 * Millrace.
 */

export const SHARED_CHECKPOINT = 'this checkpoint is written together with the log recovery points'
export const COALESCED_WRITES = 'the coordinator batches the writes of each event loop iteration'
export const USES_DURABILITY = 'the durability config controls when logs are flushed'
export const NO_JVM = 'Millrace cannot load Java classes'
export const NO_KRAFT = 'Millrace uses its own Raft quorum for metadata, not KRaft'
export const REQUIRES_RESTART = 'a change requires a broker restart'
export const FIXED_LOAD_BUFFER = 'coordinator state is loaded with a fixed-size buffer'
export const NO_SASL_CLIENT = 'the broker never acts as a SASL client'
export const NO_THREAD_POOLS = 'Millrace uses one event loop instead of thread pools'
export const NO_METRIC_SAMPLING = 'Millrace exports Prometheus metrics, which are not sampled'
export const MANAGED_INTERNALLY = 'Millrace manages shutdown and connections between brokers itself'
export const SINGLE_DATA_DIR = 'a broker has exactly one data directory'
export const USES_PEER_PROTOCOL = "brokers use Millrace's own protocol on peer.listener"
export const NO_PURGATORY = 'completed requests are released immediately'
export const TOKEN_BUCKET_QUOTAS = 'Millrace enforces quotas with token buckets instead of sampled windows'
export const BUILT_IN_TIERED_STORAGE = 'tiered storage is built in, and needs only remote.storage.url'
export const PUSH_REPLICATION = 'leaders push records to followers with Raft'
export const NO_CLIENT_METRICS = 'client metrics are not collected'
export const STORE_FORMAT_DETECTED =
  'the store format is detected from the file content: PEM, or PKCS12 for a key store'
export const NO_TLS_EQUIVALENT = 'Node.js TLS has no equivalent setting'

/** Marks all options of an unsupported feature as accepted, but without effect. */
export function ignored<Table extends OptionTable>(ignoredReason: string, table: Table): Table {
  const entries = Object.entries(table).map(([name, option]) => [name, { ...option, ignoredReason }])
  return Object.fromEntries(entries)
}
