import { alterConfigs } from '../../../../src/kafka-client/admin/config-admin.ts'
import { deleteGroup } from '../../../../src/kafka-client/admin/group-admin.ts'
import { deleteTopic, ensureTopic } from '../../../../src/kafka-client/admin/topic-admin.ts'
import { isKafkaError } from '../../../../src/kafka-client/client-error.ts'
import { commitOffsets } from '../../../../src/kafka-client/consume/committed-offsets.ts'
import { nullIfNoResponse, type PartitionAddress } from '../../cluster/cluster-client.ts'
import { Violation } from '../../cluster/violation.ts'
import type { Region } from '../../links/link-simulation.ts'
import { GROUPS, offsetsOf } from './checks.ts'
import type { Clients } from './clients.ts'
import { LINK, type Pair, type TopicModel } from './pair.ts'

const FAULT_MS_MAX = 8_000
const ROUNDS_MS = 12_000
const CONFIG_VALUES: Readonly<Record<string, readonly string[]>> = {
  'cleanup.policy': ['delete', 'compact', 'compact', 'compact,delete'],
  'retention.ms': ['-1', '-1', '15000'],
  'delete.retention.ms': ['500', '86400000'],
}

export const endOf = (region: Region, { topic, partition }: PartitionAddress) =>
  region.leader(topic, partition)?.replica.lastStableOffset ?? 0

export const ignoring =
  (...names: Parameters<typeof isKafkaError>[1][]) =>
  (error: unknown) => {
    if (!isKafkaError(error, ...names)) throw error
  }

/** @param mayCompact False keeps the topic eligible for tiering. */
export async function createTopic(pair: Pair, name: string, mayCompact = true): Promise<void> {
  const drawn = Object.entries(CONFIG_VALUES).map(([config, values]) => {
    const allowed = values.filter((value) => mayCompact || !value.includes('compact'))
    return [config, pair.pick(allowed)] as const
  })
  const configs = { 'segment.ms': '1000', 'min.cleanable.dirty.ratio': '0.01', ...Object.fromEntries(drawn) }
  await pair.kafka(pair.source, `create ${name} with ${drawn.join(' ')}`, (cluster) =>
    ensureTopic(cluster, { name, partitions: 1, configs }),
  )
  pair.topics.set(name, {
    name,
    partitionCount: 1,
    wasCompacted: String(drawn).includes('compact'),
    wasTiered: false,
  })
  pair.reservedNames.add(name)
}

function drawConfig(pair: Pair): [name: string, value: string] {
  const [name, values] = pair.pick(Object.entries(CONFIG_VALUES))
  return [name, pair.pick(values)]
}

export async function configure(
  pair: Pair,
  topic: TopicModel,
  [name, value] = drawConfig(pair),
): Promise<void> {
  if (topic.wasTiered && value.includes('compact')) return
  topic.wasCompacted ||= value.includes('compact')
  await pair.kafka(pair.source, `set ${name} of ${topic.name} to ${value}`, (cluster) =>
    alterConfigs(cluster, { kind: 'topic', name: topic.name }, new Map([[name, value]])),
  )
}

/** Turns on tiering in one cluster. A link does not copy that config. */
export async function turnTieringOn(pair: Pair, region: Region, topic: TopicModel): Promise<void> {
  const { name } = topic
  if (topic.wasCompacted || region.leader(name) === undefined) return
  topic.wasTiered = true
  const configs = new Map(Object.entries({ 'remote.storage.enable': 'true', 'local.retention.bytes': '0' }))
  await pair.kafka(region, `turn on tiering for ${name}`, (cluster) =>
    alterConfigs(cluster, { kind: 'topic', name }, configs),
  )
}

export async function addPartition(pair: Pair, topic: TopicModel): Promise<void> {
  const { name, partitionCount } = topic
  pair.log(`source: add a partition to ${name}`)
  const request = {
    topics: [{ name, count: partitionCount + 1, assignments: null }],
    timeoutMs: 2_000,
    validateOnly: false,
  }
  await pair.eventually(async () => {
    await pair.source.client.callAny('CreatePartitions', 3, request).catch(nullIfNoResponse)
    return pair.source.leader(name, partitionCount) ? null : `cannot add a partition to ${name}`
  })
  topic.partitionCount++
}

export async function deleteRecords(pair: Pair, address: PartitionAddress): Promise<void> {
  const { topic: name, partition } = address
  const offset = Math.floor(pair.simulation.random() * (endOf(pair.source, address) + 1))
  pair.log(`source: delete the records of ${name}-${partition} before ${offset}`)
  const request = {
    topics: [{ name, partitions: [{ partitionIndex: partition, offset }] }],
    timeoutMs: 2_000,
  }
  await pair.source.client.callLeader(name, partition, 'DeleteRecords', 2, request).catch(nullIfNoResponse)
}

/** Commits any offset, so a group moves in both directions. Resolves to the group. */
async function commit(pair: Pair, region: Region, address: PartitionAddress): Promise<[string, string]> {
  const group = pair.pick(GROUPS)
  const offset = Math.floor(pair.simulation.random() * (endOf(region, address) + 1))
  const text = `${address.topic}-${address.partition}@${offset}`
  await pair.kafka(region, `commit ${text} for ${group}`, (cluster) =>
    commitOffsets(cluster, group, [{ ...address, offset }]),
  )
  return [group, text]
}

export function commitAtSource(pair: Pair, address: PartitionAddress): Promise<unknown> {
  return commit(pair, pair.source, address)
}

/** Lets a consumer of the mirror commit under the name of a source's group. The link must not move it silently. */
export async function commitLocally(pair: Pair, address: PartitionAddress): Promise<void> {
  await pair.endFaults()
  if (pair.mirror.leader(address.topic, address.partition) === undefined) return
  const [group, text] = await commit(pair, pair.mirror, address)
  pair.localOffsets.add(`${group} ${text}`)
  await pair.sleep(ROUNDS_MS)
  if ((await offsetsOf(pair, pair.mirror, group)).includes(text)) return
  const { problems } = await pair.persist('show the link', () => pair.status())
  if (!problems.some(({ name }) => name === group))
    throw new Violation(`the link has moved the local group ${group} from ${text}, and does not report that`)
}

export function removeGroup(pair: Pair, region: Region, group: string): Promise<void> {
  return pair.kafka(region, `delete the group ${group}`, (cluster) =>
    deleteGroup(cluster, group).catch(ignoring('GROUP_ID_NOT_FOUND')),
  )
}

export async function setPaused(pair: Pair, isPaused: boolean): Promise<void> {
  pair.log(isPaused ? 'pause the link' : 'resume the link')
  await pair.persist('pause or resume', () =>
    pair.onLinks((client) => client.call('setPaused', { name: LINK, isPaused })),
  )
}

export async function setThrottle(pair: Pair, bytesPerSecondMax: number): Promise<void> {
  const stored = await pair.persist('read the link', () =>
    pair.onLinks(async (_, link) => link!.bytesPerSecondMax),
  )
  if (stored === bytesPerSecondMax) return
  pair.log(`throttle the link to ${bytesPerSecondMax} bytes per second`)
  await pair.persist('throttle the link', () => pair.save({ bytesPerSecondMax }))
}

/** Notes that the mirror of a topic is about to start over. */
export function noteBacklog(pair: Pair, topic: TopicModel): void {
  for (const address of pair.addresses)
    if (address.topic === topic.name) pair.modelOf(address).backlogEnd = endOf(pair.source, address)
}

export async function deleteMirror(pair: Pair, topic: TopicModel): Promise<void> {
  const { name } = topic
  await pair.endFaults()
  if (pair.mirror.replicas(name).length === 0) return
  noteBacklog(pair, topic)
  await pair.kafka(pair.mirror, `delete ${name}`, (cluster) =>
    deleteTopic(cluster, name).catch(ignoring('UNKNOWN_TOPIC_OR_PARTITION')),
  )
  await pair.sleep(200)
  for (const address of pair.addresses) if (address.topic === name) pair.modelOf(address).onNewCopy()
  pair.reservedNames.add(name)
}

export async function write(pair: Pair, clients: Clients, address: PartitionAddress): Promise<void> {
  for (let count = pair.pick([1, 3, 6]); count > 0; count--) {
    const record = clients.newRecord()
    pair.log(`source: write ${record.key}=${record.value} to ${address.topic}-${address.partition}`)
    await clients.write(address, record)
    await pair.sleep(pair.simulation.random() * 1_500)
  }
}

/**
 * Kills or isolates a broker, or cuts the network between the clusters. The fault lasts into the next operations,
 * and the buckets fail some requests meanwhile.
 */
export function startFault(pair: Pair): void {
  const { network, east, west } = pair.simulation
  const hosts = [...east.hosts, ...west.hosts]
  const host = pair.pick(hosts)
  const kind = pair.pick(['kill', 'power loss', 'isolate', 'cut'])
  const [sides, others] =
    kind === 'cut'
      ? [east.hosts, west.hosts]
      : [kind === 'isolate' ? [host] : [], hosts.filter((one) => one !== host)]
  const pairs = sides.flatMap((a) =>
    others.flatMap((b) => [[a.name, b.name] as const, [b.name, a.name] as const]),
  )
  pair.simulation.events.add('fault', `${kind} ${host.name}`)
  if (kind === 'kill') host.kill()
  if (kind === 'power loss' && host.state !== 'down') host.cutPower()
  for (const [from, to] of pairs) network.block(from, to)
  const undo = () => {
    for (const [from, to] of pairs) network.unblock(from, to)
    if (host.state === 'down') host.start()
    pair.simulation.isInjectingFaults = pair.undos.size > 0
    for (const { bucket } of [east, west]) bucket!.restore()
  }
  pair.simulation.isInjectingFaults = true
  pair.undos.add(undo)
  const durationMs = pair.simulation.random() * FAULT_MS_MAX * (kind === 'cut' ? 4 : 1)
  void pair.sleep(durationMs).then(() => pair.undos.delete(undo) && undo())
}
