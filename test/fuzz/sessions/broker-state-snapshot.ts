import { type AclEntry, AclModel } from './acl-model.ts'
import { type BrokerSimulation, SUPER_USER } from './broker-simulation.ts'

/**
 * All broker state that clients can change, as read by the super user. Keys have the form `KIND|NAME|...`.
 */
export interface BrokerSnapshot {
  readonly facts: ReadonlyMap<string, string>
  readonly permissions: AclModel
}

const LATEST = -1
const EARLIEST = -2
/** The config source codes for topic, broker, default broker and group overrides. */
const DYNAMIC_CONFIG_SOURCES = new Set([1, 2, 3, 8])
const TOPIC = 2
const BROKER = 4
const ANY = 1
const TRACKED_CONFIGS = ['retention.ms', 'cleanup.policy', 'max.message.bytes', 'log.retention.ms']

/** The parts of a snapshot that are refreshed separately. */
const PARTS = ['metadata', 'offsets', 'groups', 'transactions'] as const
type Part = (typeof PARTS)[number]

/** Returns the snapshot part that a write to this file or folder affects, or null if there is none. */
function partOf(written: string): Part | null {
  if (written.startsWith('__millrace_metadata')) return 'metadata'
  if (written.startsWith('__consumer_offsets')) return 'groups'
  if (written.startsWith('__transaction_state')) return 'transactions'
  return written.startsWith('__') || written.endsWith('.tmp') ? null : 'offsets'
}

/** Takes a snapshot, reusing the parts of `before` that the written files do not affect. */
export async function stateOf(
  simulation: BrokerSimulation,
  before: BrokerSnapshot | null,
  written: ReadonlySet<string>,
): Promise<BrokerSnapshot> {
  const staleParts = new Set<Part | null>(before === null ? PARTS : [...written].map(partOf))
  if (staleParts.has('metadata')) for (const part of PARTS) staleParts.add(part)
  const facts = new Map<string, string>()
  for (const [key, value] of before?.facts ?? [])
    if (!staleParts.has(PART_OF[key.split('|')[0]!]!)) facts.set(key, value)
  let permissions = before?.permissions
  if (staleParts.has('metadata')) permissions = await addMetadata(simulation, facts)
  const requests: Promise<void>[] = []
  if (staleParts.has('offsets')) requests.push(addOffsets(simulation, facts))
  if (staleParts.has('groups')) requests.push(addGroups(simulation, facts))
  if (staleParts.has('transactions')) requests.push(addTransactions(simulation, facts))
  await Promise.all(requests)
  return { facts, permissions: permissions! }
}

const PART_OF: Readonly<Record<string, Part>> = {
  topic: 'metadata',
  rule: 'metadata',
  option: 'metadata',
  user: 'metadata',
  quota: 'metadata',
  token: 'metadata',
  end: 'offsets',
  start: 'offsets',
  member: 'groups',
  offset: 'groups',
  transaction: 'transactions',
}

async function addMetadata(simulation: BrokerSimulation, facts: Map<string, string>): Promise<AclModel> {
  const [{ topics }, acls] = await Promise.all([
    simulation.call('Metadata', { topics: null }),
    describeAcls(simulation),
    addUsers(simulation, facts),
  ])
  for (const { name, topicId, partitions } of topics)
    facts.set(`topic|${name}`, `${topicId}|${partitions.length}`)
  for (const acl of acls) facts.set(`rule|${JSON.stringify(acl)}`, '')
  await addConfigs(
    simulation,
    topics.map(({ name }) => name!),
    facts,
  )
  return new AclModel(acls, SUPER_USER)
}

async function describeAcls(simulation: BrokerSimulation): Promise<AclEntry[]> {
  const { resources } = await simulation.call('DescribeAcls', {
    resourceTypeFilter: ANY,
    resourceNameFilter: null,
    patternTypeFilter: ANY,
    principalFilter: null,
    hostFilter: null,
    operation: ANY,
    permissionType: ANY,
  })
  return resources.flatMap(({ resourceType: type, resourceName: name, patternType: pattern, acls }) =>
    acls.map(({ principal, host, operation, permissionType: permission }) => ({
      type,
      pattern,
      name,
      principal,
      host,
      operation,
      permission,
    })),
  )
}

async function addOffsets(simulation: BrokerSimulation, facts: Map<string, string>): Promise<void> {
  const topics: { readonly name: string; readonly count: number }[] = []
  for (const [key, value] of facts)
    if (key.startsWith('topic|ZqXj'))
      topics.push({ name: key.slice(6), count: Number(value.split('|').at(-1)) })
  for (const [kind, timestamp] of [
    ['end', LATEST],
    ['start', EARLIEST],
  ] as const) {
    const listed = await simulation.call('ListOffsets', {
      replicaId: -1,
      isolationLevel: 0,
      topics: topics.map(({ name, count }) => ({
        name,
        partitions: Array.from({ length: count }, (_, partitionIndex) => ({
          partitionIndex,
          currentLeaderEpoch: -1,
          timestamp,
        })),
      })),
    })
    for (const { name, partitions } of listed.topics)
      for (const { partitionIndex, offset } of partitions)
        facts.set(`${kind}|${name}|${partitionIndex}`, `${offset}`)
  }
}

async function addConfigs(
  simulation: BrokerSimulation,
  topics: readonly string[],
  facts: Map<string, string>,
): Promise<void> {
  const resource = (resourceType: number, resourceName: string) => ({
    resourceType,
    resourceName,
    configurationKeys: TRACKED_CONFIGS,
  })
  const { results } = await simulation.call('DescribeConfigs', {
    resources: [
      ...topics.map((name) => resource(TOPIC, name)),
      resource(BROKER, `${simulation.nodeId}`),
      resource(BROKER, ''),
    ],
  })
  for (const { resourceType, resourceName, configs } of results)
    for (const { name, value, configSource } of configs)
      if (DYNAMIC_CONFIG_SOURCES.has(configSource) && (resourceType !== TOPIC || configSource === 1))
        facts.set(`option|${resourceType}|${resourceName}|${name}`, `${value}`)
}

async function addGroups(simulation: BrokerSimulation, facts: Map<string, string>): Promise<void> {
  const { groups } = await simulation.call('ListGroups', {})
  const ids = groups.map(({ groupId }) => groupId)
  const [described, fetched] = await Promise.all([
    simulation.call('DescribeGroups', { groups: ids }),
    simulation.call(
      'OffsetFetch',
      { groups: ids.map((groupId) => ({ groupId, memberId: null, memberEpoch: -1, topics: null })) },
      9,
    ),
  ])
  for (const { groupId, members } of described.groups)
    for (const { memberId } of members) facts.set(`member|${groupId}|${memberId}`, '')
  for (const { groupId, topics } of fetched.groups)
    for (const { name, partitions } of topics)
      for (const { partitionIndex, committedOffset, metadata } of partitions)
        facts.set(`offset|${groupId}|${name}|${partitionIndex}`, `${committedOffset} ${metadata}`)
}

async function addTransactions(simulation: BrokerSimulation, facts: Map<string, string>): Promise<void> {
  const { transactionStates } = await simulation.call('ListTransactions', { durationFilter: -1 })
  const { transactionStates: described } = await simulation.call('DescribeTransactions', {
    transactionalIds: transactionStates.map(({ transactionalId }) => transactionalId),
  })
  for (const { transactionalId, transactionState, producerId, producerEpoch, topics } of described)
    facts.set(
      `transaction|${transactionalId}`,
      `${transactionState} ${producerId} ${producerEpoch} ${topics.map(({ topic }) => topic)}`,
    )
}

async function addUsers(simulation: BrokerSimulation, facts: Map<string, string>): Promise<void> {
  const [users, quotas, tokens] = await Promise.all([
    simulation.call('DescribeUserScramCredentials', { users: null }),
    simulation.call('DescribeClientQuotas', { components: [], strict: false }),
    simulation.call('DescribeDelegationToken', { owners: null }),
  ])
  for (const { user, credentialInfos } of users.results)
    for (const { mechanism, iterations } of credentialInfos)
      facts.set(`user|${user}|${mechanism}`, `${iterations}`)
  for (const { entity, values } of quotas.entries ?? [])
    for (const { key, value } of values) facts.set(`quota|${JSON.stringify(entity)}|${key}`, `${value}`)
  for (const { tokenId, principalName, renewers, expiryTimestamp } of tokens.tokens)
    facts.set(
      `token|${tokenId}`,
      [principalName, renewers.map(({ principalName: name }) => name), expiryTimestamp].join('|'),
    )
}

/** One difference between two snapshots. null means that the entry is absent. */
export interface Change {
  readonly key: string
  readonly before: string | null
  readonly after: string | null
}

export function changesBetween(before: BrokerSnapshot, after: BrokerSnapshot): readonly Change[] {
  const changes: Change[] = []
  for (const [key, value] of after.facts) {
    const former = before.facts.get(key) ?? null
    if (former !== value) changes.push({ key, before: former, after: value })
  }
  for (const [key, value] of before.facts)
    if (!after.facts.has(key)) changes.push({ key, before: value, after: null })
  return changes
}
