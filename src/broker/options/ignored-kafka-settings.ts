import { brokerOptionDefinitionOf } from './listener-options.ts'

/** The names in `KafkaConfig` of Kafka 2.8 to 4.4 that are no broker options: internal, removed and newer ones. */
const NAMES = new Set(
  `advertised.host.name advertised.port auto.include.jmx.reporter broker.id.generation.enable
  control.plane.listener.name controlled.shutdown.max.retries controlled.shutdown.retry.backoff.ms
  controller.performance.always.log.threshold.ms controller.performance.sample.period.ms
  delegation.token.master.key eligible.leader.replicas.enable group.consumer.assignor.offload.enable
  group.consumer.regex.refresh.interval.ms group.coordinator.new.enable group.share.assignor.offload.enable
  group.share.dlq.manager.class.name group.share.enable group.share.initialize.retry.interval.ms
  group.share.max.groups group.share.persister.class.name group.streams.acceptable.recovery.lag
  group.streams.assignor.offload.enable group.streams.assignors group.streams.max.warmup.replicas
  group.streams.min.task.offset.interval.ms group.streams.num.warmup.replicas
  group.streams.rack.aware.assignment.tags group.streams.task.offset.interval.ms
  group.streams.topology.description.plugin.class host.name inter.broker.protocol.version
  leader.imbalance.per.broker.percentage log.initial.task.delay.ms log.message.downconversion.enable
  log.message.format.version log.message.timestamp.difference.max.ms log.remote.copy.lag.bytes
  log.remote.copy.lag.ms max.decompressed.message.bytes metadata.log.segment.min.bytes
  offsets.commit.required.acks port producer.id.expiration.check.interval.ms quota.consumer.default
  quota.producer.default remote.log.index.file.cache.ttl.ms remote.log.manager.task.retry.backoff.max.ms
  remote.log.manager.task.retry.backoff.ms remote.log.manager.task.retry.jitter reserved.broker.max.id
  sasl.oauthbearer.allow.unverified.audience sasl.oauthbearer.allow.unverified.issuer server.max.startup.time.ms
  share.coordinator.cold.partition.snapshot.interval.ms share.coordinator.state.topic.prune.interval.ms
  share.fetch.max.fetch.records
  unclean.leader.election.interval.ms unstable.api.versions.enable unstable.feature.versions.enable`.split(
    /\s+/,
  ),
)

/** The namespaces of ZooKeeper, KRaft's internals, plugins and Confluent's distribution. */
const NAMESPACE =
  /^(zookeeper|authorizer\.zookeeper|password\.encoder|internal\.metadata|config\.providers|rsm\.config|rlmm\.config|kafka\.csv\.metrics|metrics\.(jmx|context)|cruise\.control|confluent)\./

/** The options that Kafka also accepts per listener, but Millrace only for the whole broker or not at all. */
const PER_LISTENER =
  /^listener\.name\.[^.]+\.(max\.connections|max\.connection\.creation\.rate|num\.network\.threads|principal\.builder\.class|(oauthbearer\.)?sasl\.oauthbearer\.allow\.unverified\.(audience|issuer))$/

/** Returns whether a name is valid in Kafka's server.properties, but is no broker option. A typo is neither. */
export function isIgnoredKafkaSetting(name: string): boolean {
  return (
    brokerOptionDefinitionOf(name) === null &&
    (NAMES.has(name) || NAMESPACE.test(name) || PER_LISTENER.test(name))
  )
}
