import { nearestNames, OptionsError } from '../../../base/options.ts'

/** Config names of the Kafka 4.3 Java producer, consumer and admin clients. */
const JAVA_SETTINGS = `
  acks allow.auto.create.topics auto.commit.interval.ms auto.offset.reset batch.size bootstrap.controllers
  bootstrap.servers buffer.memory check.crcs client.dns.lookup client.id client.rack
  compression.gzip.level compression.lz4.level compression.type compression.zstd.level config.providers
  connections.max.idle.ms default.api.timeout.ms delivery.timeout.ms enable.auto.commit enable.idempotence
  enable.metrics.push exclude.internal.topics fetch.max.bytes fetch.max.wait.ms fetch.min.bytes group.id
  group.instance.id group.protocol group.remote.assignor heartbeat.interval.ms interceptor.classes
  isolation.level key.deserializer key.serializer linger.ms max.block.ms
  max.in.flight.requests.per.connection max.partition.fetch.bytes max.poll.interval.ms max.poll.records
  max.request.size metadata.max.age.ms metadata.max.idle.ms metadata.recovery.rebootstrap.trigger.ms
  metadata.recovery.strategy metric.reporters metrics.num.samples metrics.recording.level
  metrics.sample.window.ms partition.assignment.strategy partitioner.adaptive.partitioning.enable
  partitioner.availability.timeout.ms partitioner.class partitioner.ignore.keys receive.buffer.bytes
  reconnect.backoff.max.ms reconnect.backoff.ms request.timeout.ms retries retry.backoff.max.ms
  retry.backoff.ms sasl.client.callback.handler.class sasl.jaas.config sasl.kerberos.kinit.cmd
  sasl.kerberos.min.time.before.relogin sasl.kerberos.service.name sasl.kerberos.ticket.renew.jitter
  sasl.kerberos.ticket.renew.window.factor sasl.login.callback.handler.class sasl.login.class
  sasl.login.connect.timeout.ms sasl.login.read.timeout.ms sasl.login.refresh.buffer.seconds
  sasl.login.refresh.min.period.seconds sasl.login.refresh.window.factor sasl.login.refresh.window.jitter
  sasl.login.retry.backoff.max.ms sasl.login.retry.backoff.ms sasl.mechanism
  sasl.oauthbearer.assertion.algorithm sasl.oauthbearer.assertion.claim.aud
  sasl.oauthbearer.assertion.claim.exp.seconds sasl.oauthbearer.assertion.claim.iss
  sasl.oauthbearer.assertion.claim.jti.include sasl.oauthbearer.assertion.claim.nbf.seconds
  sasl.oauthbearer.assertion.claim.sub sasl.oauthbearer.assertion.file
  sasl.oauthbearer.assertion.private.key.file sasl.oauthbearer.assertion.private.key.passphrase
  sasl.oauthbearer.assertion.template.file sasl.oauthbearer.client.credentials.client.id
  sasl.oauthbearer.client.credentials.client.secret sasl.oauthbearer.clock.skew.seconds
  sasl.oauthbearer.expected.audience sasl.oauthbearer.expected.issuer sasl.oauthbearer.header.urlencode
  sasl.oauthbearer.jwks.endpoint.refresh.ms sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms
  sasl.oauthbearer.jwks.endpoint.retry.backoff.ms sasl.oauthbearer.jwks.endpoint.url
  sasl.oauthbearer.jwt.retriever.class sasl.oauthbearer.jwt.validator.class sasl.oauthbearer.scope
  sasl.oauthbearer.scope.claim.name sasl.oauthbearer.sub.claim.name sasl.oauthbearer.token.endpoint.url
  security.protocol security.providers send.buffer.bytes session.timeout.ms share.acknowledgement.mode
  share.acquire.mode socket.connection.setup.timeout.max.ms socket.connection.setup.timeout.ms
  ssl.cipher.suites ssl.enabled.protocols ssl.endpoint.identification.algorithm ssl.engine.factory.class
  ssl.key.password ssl.keymanager.algorithm ssl.keystore.certificate.chain ssl.keystore.key
  ssl.keystore.location ssl.keystore.password ssl.keystore.type ssl.protocol ssl.provider
  ssl.secure.random.implementation ssl.trustmanager.algorithm ssl.truststore.certificates
  ssl.truststore.location ssl.truststore.password ssl.truststore.type transaction.timeout.ms
  transaction.two.phase.commit.enable transactional.id value.deserializer value.serializer
`

/**
 * Config names that only librdkafka 2.16 has, from `kcat -X list`. Omits settings that cannot be set in a
 * file.
 */
const LIBRDKAFKA_SETTINGS = `
  api.version.fallback.ms api.version.request api.version.request.timeout.ms auto.commit.enable
  batch.num.messages broker.address.family broker.address.ttl broker.version.fallback compression.codec
  compression.level consume.callback.max.messages coordinator.query.interval.ms debug
  delivery.report.only.error enable.auto.offset.store enable.gapless.guarantee enable.partition.eof
  enable.random.seed enable.sasl.oauthbearer.unsecure.jwt enable.ssl.certificate.verification
  fetch.error.backoff.ms fetch.message.max.bytes fetch.queue.backoff.ms fetch.wait.max.ms
  group.protocol.type https.ca.location https.ca.pem log.connection.close log.queue log.thread.name
  log_level max.in.flight message.copy.max.bytes message.max.bytes message.send.max.retries
  message.timeout.ms metadata.broker.list offset.store.method offset.store.path
  offset.store.sync.interval.ms partitioner plugin.library.paths produce.offset.report
  queue.buffering.backpressure.threshold queue.buffering.max.kbytes queue.buffering.max.messages
  queue.buffering.max.ms queued.max.messages.kbytes queued.min.messages queuing.strategy
  receive.message.max.bytes reconnect.backoff.jitter.ms request.required.acks sasl.kerberos.keytab
  sasl.kerberos.principal sasl.mechanisms sasl.oauthbearer.assertion.jwt.template.file
  sasl.oauthbearer.assertion.private.key.pem sasl.oauthbearer.client.id sasl.oauthbearer.client.secret
  sasl.oauthbearer.config sasl.oauthbearer.extensions sasl.oauthbearer.grant.type
  sasl.oauthbearer.metadata.authentication.type sasl.oauthbearer.method sasl.password sasl.username
  socket.blocking.max.ms socket.keepalive.enable socket.max.fails socket.nagle.disable
  socket.receive.buffer.bytes socket.send.buffer.bytes socket.timeout.ms ssl.ca.certificate.stores
  ssl.ca.location ssl.ca.pem ssl.certificate.location ssl.certificate.pem ssl.crl.location ssl.curves.list
  ssl.engine.id ssl.engine.location ssl.key.location ssl.key.pem ssl.providers ssl.sigalgs.list
  statistics.interval.ms sticky.partitioning.linger.ms topic.blacklist topic.metadata.propagation.max.ms
  topic.metadata.refresh.fast.cnt topic.metadata.refresh.fast.interval.ms
  topic.metadata.refresh.interval.ms topic.metadata.refresh.sparse
`

/** The names that the CLI reads. A misspelled one would silently change how it connects. */
const READ_SETTINGS = [
  ...([
    'bootstrap.servers',
    'metadata.broker.list',
    'http.url',
    'http.api.key',
    'security.protocol',
  ] as const),
  ...(['sasl.mechanism', 'sasl.mechanisms', 'sasl.jaas.config', 'sasl.username', 'sasl.password'] as const),
  ...(['ssl.truststore.certificates', 'ssl.truststore.location', 'ssl.ca.pem', 'ssl.ca.location'] as const),
  ...(['ssl.keystore.location', 'ssl.keystore.password', 'ssl.keystore.certificate.chain'] as const),
  ...(['ssl.keystore.key', 'ssl.key.pem', 'ssl.key.location', 'ssl.key.password'] as const),
  ...(['ssl.certificate.pem', 'ssl.certificate.location', 'sasl.oauthbearer.token.endpoint.url'] as const),
  ...(['ssl.endpoint.identification.algorithm', 'enable.ssl.certificate.verification'] as const),
]
/** The edits that still make a name a typo. With more, other tools' settings would count as typos. */
const TYPO_EDITS_MAX = 2

export type ClientSettingName = (typeof READ_SETTINGS)[number]

/** The settings of a client file. Reading a name that `READ_SETTINGS` lacks does not compile. */
export interface ClientProperties {
  get(name: ClientSettingName): string | undefined
}

/** Prefix of topic-level settings in kcat config files. */
const TOPIC_PREFIX = /^topic\./

const KNOWN_SETTINGS: ReadonlySet<string> = new Set([
  ...`${JAVA_SETTINGS}${LIBRDKAFKA_SETTINGS}`.trim().split(/\s+/),
  ...READ_SETTINGS,
  // The Java clients removed it in Kafka 4.
  'auto.include.jmx.reporter',
])

/**
 * Matches names that are safe to print. Any other text could be part of a private key that was wrongly split
 * over several lines.
 */
const SETTING_NAME_PATTERN = /^[\w-]+(?:\.[\w-]+)+$|^[a-z_]+$/

/**
 * Returns a warning for each client property that no known client supports, with a spelling suggestion if one
 * is close.
 * @throws OptionsError if a name is malformed, or is a typo of a name that the CLI reads
 */
export function checkSettingNames(
  properties: readonly { readonly name: string; readonly line: number }[],
): readonly string[] {
  return properties
    .filter(({ name }) => !(KNOWN_SETTINGS.has(name) || KNOWN_SETTINGS.has(name.replace(TOPIC_PREFIX, ''))))
    .map(({ name, line }) => {
      const [intended] = nearestNames(name.replace(/[_-]/g, '.'), READ_SETTINGS, 1, TYPO_EDITS_MAX)
      if (intended !== undefined)
        throw new OptionsError([`line ${line}: unknown client setting ${name}; did you mean ${intended}?`])
      if (!/^[a-z][\w.-]*$/i.test(name))
        throw new OptionsError([
          `line ${line} does not start with a setting's name: write name=value, or end the previous line with \\ to continue its value`,
        ])
      if (!SETTING_NAME_PATTERN.test(name)) return `ignored line ${line}, which is not a client setting`
      const [suggestion] = nearestNames(name, KNOWN_SETTINGS, 1)
      return `ignored unknown client setting ${name}${suggestion === undefined ? '' : `; did you mean ${suggestion}?`}`
    })
}
