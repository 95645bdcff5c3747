import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { assert } from '../src/base/assert.ts'
import { systemEnvironment } from '../src/base/environment.ts'
import { silentLogger } from '../src/base/logger.ts'
import { BrokerOptions } from '../src/broker/options/broker-options.ts'
import { Broker } from '../src/broker/startup/broker.ts'
import { type AdvertisedApi, API_NAMES, API_TABLE, type ApiName, isPrivateApi } from '../src/protocol/api.ts'
import { MemoryFileSystem } from '../src/storage/files/memory-file-system.ts'
import { CONFLUENT_KAFKA_VERSION, GO_CLIENTS } from '../test/support/clients/client-versions.ts'

/**
 * Generates docs/reference/protocol.md from the APIs that an in-memory broker advertises and the notes below.
 * `--check` fails if the page is out of date.
 */

const PATH = join('docs', 'reference/protocol.md')

const TOKENS = 'Returns DELEGATION_TOKEN_AUTH_DISABLED unless `delegation.token.secret.key` is set.'
const ACLS =
  'Returns SECURITY_DISABLED if no authorizer is configured. An unknown enum value returns INVALID_REQUEST; Kafka closes the connection or returns UNKNOWN_SERVER_ERROR.'
const LOGIN =
  'Required before other requests on SASL listeners. Returns ILLEGAL_SASL_STATE on other listeners.'
const GROUPS = 'See [group protocols](#group-protocols).'
const FIXED_VOTERS = 'Millrace manages the voters itself. Returns UNSUPPORTED_VERSION.'

/** Notes on advertised APIs, mostly differences from Kafka. */
const NOTES: { readonly [Name in ApiName]?: string } = {
  Produce:
    'Versions 0 to 2 are advertised only so that old clients enable compression; version 3 is the lowest accepted. An out-of-order batch gets a retriable error for 10 s after a leader election, and for 1 s after another batch got one, because the missing batch may be in flight. Kafka returns OUT_OF_ORDER_SEQUENCE_NUMBER immediately.',
  Fetch:
    'The response that exceeds a quota contains records, and the next one is empty; Kafka empties the first. Only leaders serve consumers that have no rack, unless the replica ID is -2. A follower returns OFFSET_NOT_AVAILABLE for offsets that it has not replicated yet; Kafka returns OFFSET_OUT_OF_RANGE.',
  ListOffsets:
    'Waits until earlier appends are durable. Kafka does not wait. The largest timestamp (-3) ignores the records below the log start offset; Kafka can return one of them.',
  OffsetForLeaderEpoch: 'Epoch 0 ends at the log end offset. See [leaders and epochs](#leaders-and-epochs).',
  DeleteRecords: 'Waits until earlier appends are durable. Kafka does not wait.',
  CreateTopics: "A majority of each partition's replicas must be on live brokers. Kafka requires only one.",
  AlterConfigs:
    'Supports topics, brokers, groups and client metrics subscriptions. Replaces all configs of the resource. A duplicate resource is rejected; Kafka does not respond.',
  IncrementalAlterConfigs:
    'Supports topics, brokers, groups and client metrics subscriptions (stored, but unused). Unknown names return INVALID_CONFIG; Kafka stores them for plugins. Secrets, listeners, Java classes, logger levels and per-listener configs (except key store and trust store locations and types) cannot be changed at runtime and return INVALID_REQUEST, as does an unknown operation. Replication throttles are supported.',
  DescribeCluster:
    'If the request sets the tagged field 10000, each broker has its `broker.host.id` in that field.',
  DescribeConfigs: 'The only broker logger is `root`.',
  DescribeLogDirs:
    'Reports one data directory. Usable bytes is 0 while writes are rejected because disk space is low. If the request sets the tagged field 10000, a tiered partition has its archived bytes in that field, or -2 if the broker does not know them.',
  Metadata:
    'See [leaders and epochs](#leaders-and-epochs). A broker that is isolated from its cluster disconnects a client that has polled it for 5 s, so that the client tries another broker. The same applies to FindCoordinator.',
  ElectLeaders:
    'An unclean election never elects a replica that is missing committed records. It returns ELIGIBLE_LEADERS_NOT_AVAILABLE.',
  DescribeQuorum: "Describes Millrace's metadata log. Voters are listed with their client addresses.",
  UpdateFeatures:
    'Upgrades features to levels that all brokers support. Downgrades are not supported. `metadata.version` is fixed at level 25 (4.0-IV3). `group.version`, `share.version` and `streams.version` are fixed at their highest levels, and `eligible.leader.replicas.version` and `kraft.version` at 0.',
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
  AlterUserScramCredentials:
    'An empty password returns UNACCEPTABLE_CREDENTIAL. One request can set or delete both mechanisms of a user, atomically. A change ends the sessions of the user, and replacing a password deletes the delegation tokens that the user requested.',
  AlterReplicaLogDirs: 'A broker has one data directory. Any other directory returns LOG_DIR_NOT_FOUND.',
  UnregisterBroker:
    'Returns INVALID_REQUEST while the broker is running or has replicas. Kafka checks neither.',
  DescribeTopicPartitions:
    "Reports no eligible leader replicas (ELR), because a partition's replicas elect their leader with Raft.",
  AddRaftVoter: FIXED_VOTERS,
  RemoveRaftVoter: FIXED_VOTERS,
  ConsumerGroupHeartbeat: GROUPS,
  ShareGroupHeartbeat: GROUPS,
  ShareFetch: GROUPS,
  StreamsGroupHeartbeat: GROUPS,
}

const LEADERS = `## Leaders and epochs

The replicas of a partition elect their leader with Raft, and the leader epoch is the Raft term.

- Metadata, DescribeTopicPartitions and FindCoordinator name a leader throughout a planned change: a preferred
  election, a controlled shutdown, a drain, a reassignment, or the creation of partitions. Until the new leader
  is known, they name the previous one, or the preferred replica of a new partition. That broker returns the
  retriable NOT_LEADER_OR_FOLLOWER.
- Leader -1 means an outage: the leader's broker is down and has no successor, the replicas have had no leader
  for 3 s, or a new partition has had none for 30 s.
- A Metadata request that names a topic with new partitions waits up to 3 s for their election.
- Leaders have epochs from 1. Epoch 0, which kafka-go commits with every offset, counts as unknown: it is never
  fenced, and a consumer resumes at the committed offset. Kafka does the same until a partition's leader first
  changes, and then rewinds the consumer. Records that were imported from Kafka with epoch 0 keep that epoch.
`

/** Returns the version that a file of the tests pins, which is the first group of `pattern`. */
function pinnedVersion(path: string, pattern: RegExp): string {
  const version = pattern.exec(readFileSync(path, 'utf8'))?.[1]
  assert(version !== undefined, `${path} pins no version`)
  return version
}

const javaVersion = (library: string): string =>
  pinnedVersion(`test/interop/clients/${library}.pom.xml`, /<version>(.+?)<\/version>/)

/** The tested clients: name, version, what the tests cover, and when they run. */
const CLIENTS = [
  ['Java client', javaVersion('kafka-clients'), 'Produce, groups, authentication, ACLs', 'Nightly'],
  [
    'kafkajs',
    pinnedVersion('package-lock.json', /"node_modules\/kafkajs": {\s+"version": "(.+?)"/),
    'Produce, groups, transactions, administration',
    'CI',
  ],
  [
    'confluent-kafka (Python)',
    CONFLUENT_KAFKA_VERSION,
    'Authentication, ACLs, drains, rolling restarts',
    'Nightly',
  ],
  [
    'confluent-kafka (Python)',
    '1.7.0, librdkafka 2.0.2',
    'Produce, groups, transactions, administration',
    'Nightly',
  ],
  ['kafka-python', '2.0.2', 'Produce, groups, administration, authentication', 'Nightly'],
  ['kcat', '1.7.1, librdkafka 2.0.2', 'Produce, groups, offset queries', 'Nightly'],
  ['Kafka Streams', javaVersion('kafka-streams'), 'Migration of running applications', 'Nightly'],
  ['franz-go', GO_CLIENTS['franz-go'].version, 'Groups, transactions, tiered storage', 'Nightly'],
  [
    'kafka-go',
    GO_CLIENTS['kafka-go'].version,
    'Produce and groups during elections, added partitions, reassignments and rolling restarts',
    'Nightly',
  ],
  [
    "Kafka's producer and consumer performance tools",
    pinnedVersion('bench/systems/kafka.ts', /KAFKA_VERSION = '(.+?)'/),
    'Quotas',
    'Benchmarks',
  ],
  [
    "Kafka's admin client and command-line tools",
    '4.3.1',
    "[Kafka's own tests](#results-of-kafkas-integration-tests)",
    'By hand',
  ],
]

const GROUP_DIFFERENCES = `## Group protocols

Consumer, share and streams groups have [limits](limits.md) that Kafka does not have. They differ from
Kafka 4.3.1 as follows.

### All group types

- The sticky assignors may choose a different valid assignment. Lists may have a different order.
- A large assignment is computed after the heartbeat that starts it. Members meanwhile get a heartbeat interval
  of at most 500 ms, and keep it while they wait for other members to release partitions.
- A group that is named twice in a describe request gets one result.
- A known member can rejoin a full group, and a static member can be replaced in one.
- Requests that fail with UNKNOWN_SERVER_ERROR in Kafka succeed or get a specific error. Examples are an unknown
  topic ID in ShareFetch, and a streams member with an endpoint while a source topic is missing.

### Consumer groups (KIP-848)

- The matches of a pattern are filtered by each member's own ACLs. Kafka applies one member's ACLs to all.
- The heartbeat interval is at most 500 ms until a pattern is resolved.
- In a migration, members keep the partitions that they own. Kafka's downgrade substitutes the target
  assignment, and its upgrade ignores partitions that are being revoked or predate an interrupted rebalance.
- A classic member that replaces a static member does not inherit its pending revocations.
- A cooperative-sticky group is upgraded even if its assignments have user data, which librdkafka adds.
- A rejected JoinGroup leaves an empty consumer group in place. Kafka deletes or replaces the group.
- A classic member is not assigned topics that it may not describe. A malformed subscription returns
  INCONSISTENT_GROUP_PROTOCOL, but one that lacks only the fields after version 0 is accepted.

### Share groups (KIP-932)

- The first heartbeat returns an assignment, so epochs can be lower than in Kafka.
- The start offset is stored before the first delivery. Partitions that are added later start at offset 0. If
  no record is recent enough for a reset by duration, the group starts at the end.
- Sessions and locks belong to the user as well as to the member ID. With an authorizer, the user with the
  most sessions loses the oldest one at the session limit. Kafka never evicts a session.
- A fetch waits at most 10 ms if its member holds locks in a full window that other consumers use.
- Quotas apply before records are acquired. A release wakes waiting fetches.
- A redelivery is rounded up to one stored batch. Kafka rounds up to the range that was first acquired.
- A record that keeps failing is delivered only with adjacent records that have the same delivery count. Kafka
  can add other records of its batch.
- The broker archives long compaction gaps, and transaction markers that would be delivered alone.
- After records are deleted, the next fetch continues at the log start offset, and locks below it are dropped
  unless the group has a dead-letter topic.
- Acknowledging records that were delivered before the state was reloaded returns INVALID_RECORD_STATE. Kafka
  can return INVALID_REQUEST.
- Acknowledgements that overlap by one offset, or name the undelivered rest of the last batch, return
  INVALID_REQUEST, not INVALID_RECORD_STATE.
- A partition that a fetch for 0 records adds to a session is listed in the next response.
- DescribeShareGroupOffsets returns the current start offset; Kafka's trails the acknowledgements. Leader epochs
  start at 1. An unknown partition is reported immediately; Kafka takes about 30 s.
- AlterShareGroupOffsets clamps offsets to the log, and applies to open sessions immediately. It does not
  reveal the ID of a topic that the client may not describe.
- Dead-letter topics (KIP-1191) are from Kafka 4.4, so the share.version feature is at level 2. Dead letters are
  written exactly once, need [permissions](../operations/permissions.md#consumer-share-and-streams-groups),
  have additional headers, and wait while the topic is unusable.

### Streams groups (KIP-1071)

- A topology whose partition counts cannot be derived is rejected even while source topics are missing or
  incorrectly partitioned.
- A copartition group without source topics is sized by its own topics. Kafka also applies the fixed partition
  counts of unrelated repartition topics.
- StreamsGroupDescribe shows derived partition counts immediately. Kafka shows them after its next write.
- A member regains a task that it has just released, in either role, a heartbeat sooner. Consecutive
  revocations keep the member epoch.
- A shutdown request in the heartbeat that creates a group stays in effect. Kafka discards it.
- Tasks are sent again if a member reports other tasks on a new connection.
- Endpoints are listed once per host and port, with only the partitions that exist. The endpoint epoch also
  rises when a member leaves or a topic or endpoint changes, and is random after a failover.
- A member with a stale topology epoch gets no topic names or endpoints, and creates no topics.
`

const TEST_RESULTS = `## Results of Kafka's integration tests

We ran 705 integration tests from 42 classes of Apache Kafka 4.3.1 against Millrace processes. They cover
producers, consumers, all group protocols, transactions, ACLs, the admin client and the command-line tools.

| Result | Tests |
| --- | --- |
| Passed | 588 |
| Failed only on the text of a message | 25 |
| Failed only on an order that the protocol leaves open | 2 |
| Failed because the runner cannot provide a config object or meter of Kafka's JVM, or an unreachable address | 4 |
| Failed on an intended difference, listed below | 48 |
| Skipped, because the test calls Kafka's internal classes | 38 |

The totals combine several runs on development builds, outside CI. A test with several configurations ran in
one of them. Tests that set feature levels or need other parameters did not run. The ACL tests logged in with
SASL instead of a Java principal builder. The share consumer tests ran without their checks of Kafka's state
topic and meters. Three of the passed tests also had failed runs on an overloaded machine.

| Intended difference | Reason | Tests |
| --- | --- | --- |
| The share coordinator APIs and \`__share_group_state\` do not exist. | Share state has [its own log](../internals/adr/0061-share-state-is-a-service.md). | 18 |
| A partition needs a majority of its replicas, so two replicas tolerate no failure. There are no unclean elections. | [Raft](../internals/adr/0003-raft-under-the-partition.md) never discards committed records. | 7 |
| The list of broker configs differs. Unknown names, secrets and Java loggers cannot be set at runtime. | There are no Java plugins, so an unknown name is a mistake. Key store passwords stay out of the metadata log. | 6 |
| Clients cannot create or delete \`__consumer_offsets\`. The broker creates it on first use. | A wrong config or a deletion would lose the offsets of all groups. | 5 |
| A share consumer does not receive a transaction marker alone, so its acknowledgement callback omits that offset. | The delivery would contain no record. | 2 |
| Replicas cannot move between directories. | A broker has one data directory. | 2 |
| \`internal.segment.bytes\` and \`group.consumer.regex.refresh.interval.ms\` are unknown. | They are internal configs of Kafka. Patterns pick up new permissions within about a minute. | 2 |
| A fetch response ends with a whole batch. Kafka fills it with a partial one. | Clients discard a partial batch. | 1 |
| Producer IDs do not start at 0, which \`testDescribeTransactions\` and \`testListTransactions\` expect. | An ID must not be [issued again after a restore](../operations/ids-after-restore.md). | 2 |
| A share group has a start offset before its first delivery. | A failover must not choose a later one and skip records. | 1 |
| The matches of a pattern are filtered by each member's own ACLs. | One member must not change the topics that another can see. | 1 |
| A streams member gets its tasks again on a new connection. | After a lost response, the tasks would stay unprocessed. | 1 |
`

/** The APIs of Kafka 4.3 that have no schema here: key, name and reason. */
const REASONS = [
  [
    '71, 72',
    'GetTelemetrySubscriptions, PushTelemetry',
    'Client metrics are not collected. Kafka also omits these APIs when it has no metrics receiver.',
  ],
  [
    '83 to 87',
    'The share coordinator APIs, such as ReadShareGroupState',
    'Only Kafka brokers send them. Millrace brokers use their own protocol.',
  ],
]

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
  const names = API_NAMES.filter((name) => !isPrivateApi(name)).sort(
    (a, b) => API_TABLE[a].key - API_TABLE[b].key,
  )
  const servedRows = names.map((name) => {
    const api = served.get(API_TABLE[name].key)
    assert(api !== undefined, `${name} has a schema but no handler`)
    return [String(api.apiKey), name, `${api.minVersion} to ${api.maxVersion}`, NOTES[name] ?? '']
  })
  const lines = [
    '# Kafka protocol reference',
    '',
    '<!-- Generated by scripts/generate-protocol-doc.ts. Run `npm run generate` to update. -->',
    '',
    `Millrace advertises ${servedRows.length} of the 77 APIs of a Kafka 4.3 broker, each at all of Kafka's versions. The notes list`,
    'the differences from Kafka. Error codes match Kafka 4.3, but error messages may differ. A request for an API',
    'that is not advertised closes the connection, as it does in Kafka. The keys from 1000 are private to',
    '[links](../internals/adr/0110-links-have-private-apis-and-own-their-roles.md), and only links see them.',
    '',
    '## Tested clients and tools',
    '',
    'kcat, kafka-python and the older confluent-kafka are the packages of Debian 12.',
    '',
    ...table(['Client or tool', 'Version', 'Tested', 'Runs'], CLIENTS),
    '## Advertised APIs',
    '',
    ...table(['Key', 'API', 'Versions', 'Notes'], servedRows),
    LEADERS,
    GROUP_DIFFERENCES,
    '## APIs that are not advertised',
    '',
    ...table(['Key', 'API', 'Why'], REASONS),
    TEST_RESULTS,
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
