import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { assert } from '../src/base/assert.ts'
import { systemEnvironment } from '../src/base/environment.ts'
import { silentLogger } from '../src/base/logger.ts'
import { BrokerOptions } from '../src/broker/options/broker-options.ts'
import { Broker } from '../src/broker/startup/broker.ts'
import { type AdvertisedApi, API_NAMES, API_TABLE, type ApiName } from '../src/protocol/api.ts'
import { MemoryFileSystem } from '../src/storage/files/memory-file-system.ts'

/**
 * Generates docs/reference/protocol.md from the APIs that an in-memory broker advertises and the notes below.
 * `--check` fails if the page is out of date. Every API must be either advertised or listed in `REASONS`.
 */

const PATH = join('docs', 'reference/protocol.md')

const TOKENS = 'Returns DELEGATION_TOKEN_AUTH_DISABLED unless `delegation.token.secret.key` is set.'
const ACLS =
  'Returns SECURITY_DISABLED if no authorizer is configured. An unknown enum value returns INVALID_REQUEST; Kafka closes the connection or returns UNKNOWN_SERVER_ERROR.'
const LOGIN =
  'Required before other requests on SASL listeners. Returns ILLEGAL_SASL_STATE on other listeners.'
const SHARE_OFFSETS = 'Share groups are not supported. Returns GROUP_ID_NOT_FOUND.'
const NO_SHARE =
  'Share groups are not supported. Returns UNSUPPORTED_VERSION, like Kafka with share.version=0.'
const FIXED_VOTERS = 'Millrace manages the voters itself. Returns UNSUPPORTED_VERSION.'

/** Notes on advertised APIs, mostly differences from Kafka. */
const NOTES: { readonly [Name in ApiName]?: string } = {
  Produce:
    'Versions 0 to 2 are advertised only so that old clients enable compression; version 3 is the lowest accepted. An out-of-order batch gets a retriable error for 10 s after a leader election, and for 1 s after another batch got one, because the missing batch may be in flight. Kafka returns OUT_OF_ORDER_SEQUENCE_NUMBER immediately.',
  Fetch:
    'The response that exceeds a quota contains records, and the next one is empty; Kafka empties the first. Only leaders serve consumers that have no rack, unless the replica ID is -2. A follower returns OFFSET_NOT_AVAILABLE for offsets that it has not replicated yet; Kafka returns OFFSET_OUT_OF_RANGE.',
  ListOffsets: 'Waits until earlier appends are durable. Kafka does not wait.',
  DeleteRecords: 'Waits until earlier appends are durable. Kafka does not wait.',
  CreateTopics: "A majority of each partition's replicas must be on live brokers. Kafka requires only one.",
  AlterConfigs:
    'Supports topics, brokers, groups and client metrics subscriptions. Replaces all configs of the resource. A duplicate resource is rejected; Kafka does not respond.',
  IncrementalAlterConfigs:
    'Supports topics, brokers, groups and client metrics subscriptions (stored, but unused). Unknown names return INVALID_CONFIG; Kafka stores them for plugins. Secrets, listeners, Java classes, logger levels and per-listener configs (except key store and trust store locations) cannot be changed at runtime and return INVALID_REQUEST, as does an unknown operation. Replication throttles are supported.',
  DescribeConfigs: 'The only broker logger is `root`.',
  DescribeLogDirs:
    'Reports one data directory. Usable bytes is 0 while writes are rejected because disk space is low.',
  Metadata:
    'A broker that is isolated from its cluster disconnects a client that has polled it for 5 s, so that the client tries another broker. The same applies to FindCoordinator.',
  ElectLeaders:
    'An unclean election never elects a replica that is missing committed records. It returns ELIGIBLE_LEADERS_NOT_AVAILABLE.',
  DescribeQuorum: "Describes Millrace's metadata log. Voters are listed with their client addresses.",
  UpdateFeatures:
    'Upgrades features to levels that all brokers support. Downgrades are not supported. `metadata.version` is fixed at level 25 (4.0-IV3).',
  SaslHandshake: LOGIN,
  SaslAuthenticate: `${LOGIN} Any other request during authentication gets the same error, if its response has an error field, and the connection is closed.`,
  DescribeAcls: ACLS,
  CreateAcls: ACLS,
  DeleteAcls: `${ACLS} One request deletes at most 10,000 ACLs. A filter that would exceed this limit deletes nothing.`,
  CreateDelegationToken: `${TOKENS} An owner that is not a User principal returns INVALID_PRINCIPAL_TYPE; Kafka checks only renewers.`,
  RenewDelegationToken: TOKENS,
  ExpireDelegationToken: TOKENS,
  DescribeDelegationToken: TOKENS,
  DescribeClientQuotas: 'Reflects changes immediately.',
  AlterClientQuotas:
    '[Quotas](../operations/quotas.md) are token buckets. Non-finite values are rejected; Kafka accepts them. An entity listed twice in a request is left unchanged. `cluster_producer_byte_rate` and `cluster_consumer_byte_rate` are Millrace extensions.',
  AlterUserScramCredentials: 'An empty password returns UNACCEPTABLE_CREDENTIAL.',
  AlterReplicaLogDirs: 'A broker has one data directory. Any other directory returns LOG_DIR_NOT_FOUND.',
  UnregisterBroker:
    'Returns INVALID_REQUEST while the broker is running or has replicas. Kafka checks neither.',
  DescribeTopicPartitions:
    "Reports no eligible leader replicas (ELR), because a partition's replicas elect their leader with Raft.",
  AddRaftVoter: FIXED_VOTERS,
  RemoveRaftVoter: FIXED_VOTERS,
  ConsumerGroupDescribe:
    'Only classic groups are supported. Returns GROUP_ID_NOT_FOUND, and clients fall back to DescribeGroups.',
  ShareGroupDescribe: SHARE_OFFSETS,
  StreamsGroupDescribe: 'Streams groups are not supported. Returns GROUP_ID_NOT_FOUND.',
  DescribeShareGroupOffsets: 'Share groups are not supported. Returns no offsets.',
  ConsumerGroupHeartbeat:
    'Only classic groups are supported. Returns UNSUPPORTED_VERSION, like Kafka with group.version=0. Clients report the error or fall back to the classic protocol.',
  ShareGroupHeartbeat: NO_SHARE,
  ShareFetch: NO_SHARE,
  ShareAcknowledge: NO_SHARE,
  StreamsGroupHeartbeat:
    'Streams groups are not supported. Returns UNSUPPORTED_VERSION, like Kafka with streams.version=0.',
  AlterShareGroupOffsets: SHARE_OFFSETS,
  DeleteShareGroupOffsets: SHARE_OFFSETS,
}

const TELEMETRY =
  'Client metrics are not collected. Kafka also omits this API when it has no metrics receiver.'
const SHARE_STATE = 'Used between Kafka brokers for share group state.'

/** The reason for each API that is not advertised. */
const REASONS: { readonly [Name in ApiName]?: string } = {
  GetTelemetrySubscriptions: TELEMETRY,
  PushTelemetry: TELEMETRY,
  InitializeShareGroupState: SHARE_STATE,
  ReadShareGroupState: SHARE_STATE,
  WriteShareGroupState: SHARE_STATE,
  DeleteShareGroupState: SHARE_STATE,
  ReadShareGroupStateSummary: SHARE_STATE,
}

async function advertisedApis(): Promise<readonly AdvertisedApi[]> {
  const broker = await Broker.start({
    options: BrokerOptions.from({ 'log.dirs': '/data', listeners: 'PLAINTEXT://127.0.0.1:0' }),
    environment: systemEnvironment,
    logger: silentLogger,
    fileSystem: new MemoryFileSystem(),
  })
  try {
    return broker.apis
  } finally {
    await broker.close()
  }
}

function table(columns: readonly string[], rows: readonly (readonly string[])[]): string[] {
  const line = (cells: readonly string[]): string => `| ${cells.join(' | ')} |`
  return [line(columns), line(columns.map(() => '---')), ...rows.map(line), '']
}

function generate(apis: readonly AdvertisedApi[]): string {
  const served = new Map(apis.map((api) => [api.apiKey, api]))
  const names = [...API_NAMES].sort((a, b) => API_TABLE[a].key - API_TABLE[b].key)
  const servedRows: string[][] = []
  const otherRows: string[][] = []
  for (const name of names) {
    const { key } = API_TABLE[name]
    const api = served.get(key)
    const reason = REASONS[name]
    if (api !== undefined) {
      assert(reason === undefined, `${name} is supported: remove it from REASONS`)
      servedRows.push([String(key), name, `${api.minVersion} to ${api.maxVersion}`, NOTES[name] ?? ''])
      continue
    }
    assert(NOTES[name] === undefined, `${name} is not supported: remove it from NOTES`)
    assert(reason !== undefined, `${name} is not supported: add the reason to REASONS`)
    otherRows.push([String(key), name, reason])
  }
  const lines = [
    '# Kafka protocol reference',
    '',
    '<!-- Generated by scripts/generate-protocol-doc.ts. Run `npm run generate` to update. -->',
    '',
    `Millrace advertises ${servedRows.length} of the ${names.length} APIs of a Kafka 4.3 broker, each at all of Kafka's versions. The notes list`,
    'the differences from Kafka. Error codes match Kafka 4.3, but error messages may differ. A request for an API',
    'that is not advertised closes the connection, as it does in Kafka.',
    '',
    '## Advertised APIs',
    '',
    ...table(['Key', 'API', 'Versions', 'Notes'], servedRows),
    '## APIs that are not advertised',
    '',
    ...table(['Key', 'API', 'Why'], otherRows),
  ]
  return `${lines.join('\n').trimEnd()}\n`
}

async function main(): Promise<void> {
  const text = generate(await advertisedApis())
  const existing = existsSync(PATH) ? readFileSync(PATH, 'utf8') : ''
  if (existing === text) return
  if (process.argv.includes('--check')) {
    console.error(`${PATH} is out of date. Run \`npm run generate\`.`)
    process.exitCode = 1
    return
  }
  writeFileSync(PATH, text)
}

await main()
