import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { assert } from '../src/base/assert.ts'
import { systemEnvironment } from '../src/base/environment.ts'
import { silentLogger } from '../src/base/logger.ts'
import { Broker } from '../src/broker/assembly/broker.ts'
import { BrokerOptions } from '../src/broker/options/broker-options.ts'
import { type AdvertisedApi, API_NAMES, API_TABLE, type ApiName } from '../src/protocol/api.ts'
import { MemoryFileSystem } from '../src/storage/files/memory-file-system.ts'

/**
 * Writes docs/reference/protocol.md: the APIs and versions as a broker on a disk in memory advertises them, and the notes below.
 * `--check` writes nothing and fails on a difference. An API that is neither served nor explained is an error.
 */

const PATH = join('docs', 'reference/protocol.md')

const TOKENS = 'Without `delegation.token.secret.key`: DELEGATION_TOKEN_AUTH_DISABLED.'
const RULES =
  'Without an authorizer: SECURITY_DISABLED. A number that says nothing is INVALID_REQUEST, where Kafka closes the connection or answers UNKNOWN_SERVER_ERROR.'
const LOGIN =
  'Before anything else on listeners that ask who somebody is; there is nothing to log in to on others: ILLEGAL_SASL_STATE.'
const SHARE_OFFSETS = 'There are no share groups, and none is made: GROUP_ID_NOT_FOUND.'
const NO_SHARE = 'There are no share groups: UNSUPPORTED_VERSION, as in a Kafka whose share.version is 0.'
const FIXED_VOTERS = 'Voters are fixed: UNSUPPORTED_VERSION.'

/** The notes on APIs that are served: mostly where they differ from Kafka. */
const NOTES: { readonly [Name in ApiName]?: string } = {
  Produce:
    'Advertised from 0 for old clients that take it as a sign of compression; served from 3. A batch that is out of order is to be sent again for ten seconds after an election, and for one after another batch was: what it lacks may be on its way. In Kafka it is OUT_OF_ORDER_SEQUENCE_NUMBER at once.',
  Fetch:
    'The answer that goes beyond a quota is sent, and the next one is empty; in Kafka it is empty itself. Consumers that name no rack are served by leaders only. A follower says OFFSET_NOT_AVAILABLE of what it has not got yet; in Kafka that is OFFSET_OUT_OF_RANGE.',
  ListOffsets:
    'Waits for what was appended before the question to be durable; in Kafka it is not waited for.',
  DeleteRecords:
    'Waits for what was appended before the question to be durable; in Kafka it is not waited for.',
  CreateTopics: 'Most replicas of a partition need a broker that is heard; in Kafka one is enough.',
  AlterConfigs:
    'Topics, brokers, groups, subscriptions to client metrics. Replaces all that was set. A resource that is named twice is refused; Kafka does not answer.',
  IncrementalAlterConfigs:
    'Topics, brokers, groups, subscriptions to client metrics (which are kept, and nobody pushes any). A name that no broker knows is refused with INVALID_CONFIG, where Kafka keeps it for plugins; so are options for a single listener (`listener.name.…`) and throttles of replication. Secrets, listeners, classes of the Java virtual machine and levels of loggers are only read at the start: INVALID_REQUEST. So is an operation that there is none of.',
  DescribeConfigs: 'The one logger is `root`.',
  DescribeLogDirs:
    'There is one directory, and nothing in it is moved or cordoned. Its usable bytes are 0 while writes are refused for lack of room.',
  ElectLeaders:
    'An unclean election makes no leader of a replica that lacks committed records: ELIGIBLE_LEADERS_NOT_AVAILABLE.',
  DescribeQuorum: 'Voters are named where clients reach them. The log is Millrace’s own.',
  UpdateFeatures: 'Raises features to levels that every broker has. What was raised is never lowered.',
  SaslHandshake: LOGIN,
  SaslAuthenticate: `${LOGIN} Another request before the last token hears that too, where its answer has a place for an error, and the connection is closed.`,
  DescribeAcls: RULES,
  CreateAcls: RULES,
  DeleteAcls: `${RULES} At most 10,000 rules go by one request: the filter with which they would be more takes none.`,
  CreateDelegationToken: `${TOKENS} Owners are users: others are INVALID_PRINCIPAL_TYPE, where Kafka asks that of renewers alone.`,
  RenewDelegationToken: TOKENS,
  ExpireDelegationToken: TOKENS,
  DescribeDelegationToken: TOKENS,
  DescribeClientQuotas: 'Shows at once what was altered.',
  AlterClientQuotas:
    'Quotas are token buckets ([quotas.md](quotas.md)). A value that is not finite is refused, where Kafka takes it; clients that a request names twice keep what they have. `cluster_producer_byte_rate` and `cluster_consumer_byte_rate` are quotas of ours.',
  AlterUserScramCredentials: 'An empty password is UNACCEPTABLE_CREDENTIAL, where Kafka has no name for it.',
  AlterReplicaLogDirs: 'There is one directory: what lies there may stay, others are LOG_DIR_NOT_FOUND.',
  UnregisterBroker:
    'Refused with INVALID_REQUEST while the broker runs or has replicas, where Kafka asks neither.',
  DescribeTopicPartitions:
    'No eligible leader replicas are told: who may lead is decided by the votes of a partition’s replicas.',
  AddRaftVoter: FIXED_VOTERS,
  RemoveRaftVoter: FIXED_VOTERS,
  ConsumerGroupDescribe:
    'There are classic groups only: GROUP_ID_NOT_FOUND, and clients ask by DescribeGroups.',
  ShareGroupDescribe: 'There are no share groups: GROUP_ID_NOT_FOUND.',
  StreamsGroupDescribe: 'There are no streams groups: GROUP_ID_NOT_FOUND.',
  DescribeShareGroupOffsets: 'There are none.',
  ConsumerGroupHeartbeat:
    'There are classic groups only: UNSUPPORTED_VERSION, as in a Kafka whose group.version is 0. Clients say so, or go on by the classic protocol; where it is not advertised some wait for ever.',
  ShareGroupHeartbeat: NO_SHARE,
  ShareFetch: NO_SHARE,
  ShareAcknowledge: NO_SHARE,
  StreamsGroupHeartbeat:
    'There are no streams groups: UNSUPPORTED_VERSION, as in a Kafka whose streams.version is 0.',
  AlterShareGroupOffsets: SHARE_OFFSETS,
  DeleteShareGroupOffsets: SHARE_OFFSETS,
}

const TELEMETRY = 'Client metrics are not collected; Kafka does not advertise it either without a receiver.'
const SHARE_STATE = 'Brokers ask each other by it for the state of share groups.'

/** Why an API is not served. Told for whatever is not advertised. */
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
      assert(reason === undefined, `${name} is served: REASONS has no place for it`)
      servedRows.push([String(key), name, `${api.minVersion} to ${api.maxVersion}`, NOTES[name] ?? ''])
      continue
    }
    assert(NOTES[name] === undefined, `${name} is not served: NOTES has no place for it`)
    assert(reason !== undefined, `${name} is served, or there is a reason why not`)
    otherRows.push([String(key), name, reason])
  }
  const lines = [
    '# Protocol',
    '',
    'Written by `scripts/generate-protocol-doc.ts` from what a broker advertises.',
    '',
    `Of the ${names.length} APIs on the listener of a Kafka 4.3 broker, ${servedRows.length} are served, each at all of Kafka's versions. What is not served is not`,
    'advertised either, and a request for it closes the connection, as Kafka does it. Error codes are those of Kafka 4.3; the',
    'text beside them is our own.',
    '',
    '## Served',
    '',
    ...table(['Key', 'API', 'Versions', 'Notes'], servedRows),
    '## Not served',
    '',
    ...table(['Key', 'API', 'Why'], otherRows),
  ]
  return `${lines.join('\n').trimEnd()}\n`
}

async function main(): Promise<void> {
  const text = generate(await advertisedApis())
  const present = existsSync(PATH) ? readFileSync(PATH, 'utf8') : ''
  if (present === text) return
  if (process.argv.includes('--check')) {
    console.error(
      `${PATH} is not what the broker advertises. Run \`node dist/scripts/generate-protocol-doc.js\`.`,
    )
    process.exitCode = 1
    return
  }
  writeFileSync(PATH, text)
}

await main()
