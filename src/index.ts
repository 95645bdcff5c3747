/** The public API of the package: an embedded broker, an embedded cluster, and an in-process rate limiter. */
export { type Logger, pinoLogger, silentLogger } from './base/logger.ts'
export { OptionsError } from './base/options.ts'
export type { LimitDefinition } from './base/rate/limit-definition.ts'
export type { LimitResult } from './base/rate/meter.ts'
export { parseProperties } from './broker/options/properties.ts'
export {
  EmbeddedBroker as Broker,
  type EmbeddedBrokerOptions as BrokerOptions,
} from './embedded/embedded-broker.ts'
export {
  EmbeddedCluster as Cluster,
  type EmbeddedClusterOptions as ClusterOptions,
} from './embedded/embedded-cluster.ts'
export { createLimiter, type Limiter } from './embedded/limiter.ts'
export type { TopicSpecification } from './kafka-client/admin/topic-specification.ts'
export { KafkaError } from './kafka-client/client-error.ts'
export { MemoryFileSystem } from './storage/files/memory-file-system.ts'
export { StorageError } from './storage/files/storage-error.ts'
