import type { Partition } from '../../../../src/broker/partition/partition.ts'
import { fetchCommittedOffsets } from '../../../../src/kafka-client/consume/committed-offsets.ts'
import type { PartitionAddress } from '../../cluster/cluster-client.ts'
import { Violation } from '../../cluster/violation.ts'
import type { Region } from '../../links/link-simulation.ts'
import { pairName } from '../feature-pairs.ts'
import { type Entry, nameOf, readRecords } from './model.ts'
import type { Pair } from './pair.ts'

export const GROUPS = ['billing', 'reports']
/** A link that reports a lag of 0 records must have heard from its source within this time. */
const CONTACT_MS_MAX = 10_000

/** Checks that a failover now would lose no more than `link describe` says. */
export async function checkFigure(pair: Pair): Promise<void> {
  const startMs = pair.nowMs
  const status = await pair.attempt(pair.status())
  if (status instanceof Error) return
  for (const { topic, partition, offset, atMs } of pair.acknowledged) {
    const replicas = pair.mirror.replicas(topic, partition)
    const source = pair.source.leader(topic, partition)
    // Only a complete and established set of replicas shows what the mirror has.
    const leader = pair.mirror.leader(topic, partition)
    if (source === undefined || offset < source.startOffset || (replicas.length > 0 && !leader)) continue
    if (pair.mirror.hosts.some(({ broker }) => broker === null) || pair.undos.size > 0) continue
    const ageMs = startMs - atMs
    const where = `offset ${offset} of ${topic}-${partition}, which is ${Math.round(ageMs)} ms old`
    if (
      offset >= (leader?.replica.lastStableOffset ?? 0) &&
      ageMs > (status.lag_seconds ?? Number.POSITIVE_INFINITY) * 1000 + 1
    )
      throw new Violation(
        `the link reports a lag of ${status.lag_seconds} s, but a failover would lose ${where}`,
      )
    if (leader && offset >= leader.log.endOffset && status.lag_records === 0 && ageMs > CONTACT_MS_MAX)
      throw new Violation(`the link reports a lag of 0 records, but the mirror lacks ${where}`)
  }
}

/** Checks that no client has taken the name of a mirror. */
export function checkNames(pair: Pair): void {
  for (const name of pair.reservedNames)
    if (pair.mirror.leader(name)?.config.mirror === null)
      throw new Violation(`a client has created ${name} as an ordinary topic, although the link selects it`)
}

/** Returns a group's offsets as text. `endOf` can limit them. */
export async function offsetsOf(
  pair: Pair,
  region: Region,
  group: string,
  endOf: (address: PartitionAddress) => number | undefined = () => undefined,
): Promise<string[]> {
  const offsets = await pair.kafka(region, 'read offsets', (cluster) => fetchCommittedOffsets(cluster, group))
  return offsets.map((one) => `${nameOf(one)}@${Math.min(one.offset, endOf(one) ?? one.offset)}`).sort()
}

/** Waits until a partition has a leader, and can be read. */
export async function readLeader(pair: Pair, region: Region, address: PartitionAddress) {
  let found: { leader: Partition; records: Entry[] } | undefined
  await pair.eventually(async () => {
    const leader = region.leader(address.topic, address.partition)
    const records = leader && (await readRecords(leader))
    if (!records) return `${nameOf(address)} cannot be read in the ${pair.roleOf(region)}`
    found = { leader, records }
    return null
  })
  return found!
}

/** Resolves to how a consumer of the mirror sees other records than one of the source, or to null. */
export async function findDifference(pair: Pair, address: PartitionAddress): Promise<string | null> {
  const { leader: source, records: theirs } = await readLeader(pair, pair.source, address)
  const { leader: mirror, records: ours } = await readLeader(pair, pair.mirror, address)
  const model = pair.modelOf(address)
  const { retentionMs, hasDeletePolicy, isCompacted } = mirror.config
  const expiredMs =
    hasDeletePolicy && retentionMs >= 0 ? pair.source.client.process.wallMs() - retentionMs : 0
  const isKept = (entry: Entry) => !pair.erasable.has(entry.id) && !model.isGivenUp(entry)
  const isCompared = ({ offset, timestamp }: Entry) =>
    offset >= source.startOffset && (offset >= mirror.startOffset || timestamp > expiredMs)
  const textOf = (records: Entry[], isLatestOnly: boolean) =>
    (isLatestOnly ? [...new Map(records.map((one) => [one.key, one])).values()] : records)
      .filter((one) => isCompared(one) && !(isLatestOnly && one.value === null))
      .map(({ offset, key, value }) => `${key}=${value} at offset ${offset}`)
  const findExtra = (a: Entry[], b: Entry[], isLatestOnly: boolean, verb: string) => {
    const all = new Set(textOf(b.filter(isKept), isLatestOnly))
    const extra = textOf(a.filter(isKept), isLatestOnly).find((text) => !all.has(text))
    return extra === undefined ? null : `${verb} ${extra}`
  }
  const { wasCompacted, wasDamaged } = pair.topics.get(address.topic)!
  return (
    // concepts/links.md, "The comparison": a later record with the same key settles a record that the source lacks.
    findExtra(ours, theirs, wasCompacted || wasDamaged === true, 'has') ??
    findExtra(theirs, ours, isCompacted, 'lacks') ??
    (mirror.log.endOffset === source.log.endOffset ? null : `ends at offset ${mirror.log.endOffset}`)
  )
}

/** Checks the promise of a planned promotion. Call it at once, because retention and compaction continue on both sides. */
export async function checkEqual(pair: Pair): Promise<void> {
  const ends = new Map<string, number>()
  for (const address of pair.addresses) {
    const difference = await findDifference(pair, address)
    ends.set(nameOf(address), (await readLeader(pair, pair.source, address)).leader.log.endOffset)
    if (difference !== null)
      throw new Violation(`the promoted ${nameOf(address)} ${difference}, unlike its source`)
    for (const region of [pair.source, pair.mirror]) {
      const leader = region.leader(address.topic, address.partition)
      if (leader && leader.startOffset < leader.log.startOffset)
        pair.count(pairName('links', 'tiering', pair.roleOf(region)))
    }
  }
  for (const group of GROUPS) {
    const theirs = await offsetsOf(pair, pair.source, group, (address) => ends.get(nameOf(address)))
    const ours = await offsetsOf(pair, pair.mirror, group)
    const isLocal = (text: string) =>
      !theirs.some((other) => other.startsWith(text.split('@')[0]!)) &&
      pair.localOffsets.has(`${group} ${text}`)
    if (String(theirs) !== String(ours.filter((text) => !isLocal(text))))
      throw new Violation(`group ${group} has [${ours}] after the promotion, but [${theirs}] at the source`)
  }
}
