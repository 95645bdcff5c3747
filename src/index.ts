/** The public API of the package: an embedded broker, an embedded cluster, and rate limiters. */
export { type Logger, pinoLogger, silentLogger } from './base/logger.ts'
export { OptionsError } from './base/options.ts'
export type { LimitDefinition } from './base/rate/definition.ts'
export type { Verdict as LimitResult } from './base/rate/meter.ts'
export { parseProperties } from './broker/options/properties.ts'
export { KafkaError } from './client/client-error.ts'
export type { TopicSpecification } from './client/topic-specification.ts'
export {
  type ConnectedLimiter,
  type ConnectedLimiterOptions,
  type ConnectedLimitResult,
  connectLimiter,
} from './connected-limiter.ts'
export { EmbeddedBroker as Broker, type EmbeddedBrokerOptions as BrokerOptions } from './embedded-broker.ts'
export {
  EmbeddedCluster as Cluster,
  type EmbeddedClusterOptions as ClusterOptions,
} from './embedded-cluster.ts'
export { createLimiter, type Limiter } from './limiter.ts'
export { MemoryFileSystem } from './storage/files/memory-file-system.ts'
export { StorageError } from './storage/files/storage-error.ts'
