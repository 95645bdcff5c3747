import type { Partition } from '../../../../src/broker/partition/partition.ts'
import { fetchCommittedOffsets } from '../../../../src/kafka-client/consume/committed-offsets.ts'
import { AbortedTransactionFilter } from '../../../../src/protocol/aborted-transaction-filter.ts'
import { decodeRecords } from '../../../../src/protocol/records.ts'
import { batchesOf } from '../../../support/fixtures/mirror-control.ts'
import { Violation } from '../../cluster/violation.ts'
import type { Region } from '../../links/link-simulation.ts'
import type { Pair } from './pair.ts'

export const GROUPS = ['billing', 'reports']
/** A link that reports a lag of 0 records must have heard from its source within this time. */
const CONTACT_MS_MAX = 10_000

/** Returns the records of a replica that a `read_committed` consumer gets. */
export async function recordsOf({ log, topic, index }: Partition) {
  const filter = new AbortedTransactionFilter(log.abortedTransactionsBetween(log.startOffset, log.endOffset))
  return (await batchesOf(log))
    .filter((batch) => filter.accepts(batch, 0))
    .flatMap((batch) => decodeRecords(batch))
    .map(({ offset, key, value, timestamp }) => ({
      id: `${key} at offset ${offset} of ${topic}-${index} from ${timestamp}`,
      ...{ offset, timestamp, key: String(key) },
      value: value?.toString('latin1', 0, 20) ?? null,
    }))
}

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

/** Returns a group's offsets as text. */
export async function offsetsOf(pair: Pair, region: Region, group: string): Promise<string[]> {
  const offsets = await pair.kafka(region, 'read offsets', (cluster) => fetchCommittedOffsets(cluster, group))
  return offsets.map(({ topic, partition, offset }) => `${topic}-${partition}@${offset}`).sort()
}

/** Checks the promise of a planned promotion. Call it at once, because retention and compaction continue on both sides. */
export async function checkEqual(pair: Pair): Promise<void> {
  for (const { topic, partition } of pair.addresses) {
    let replicas: (Partition | undefined)[] = []
    await pair.eventually(async () => {
      replicas = [pair.source, pair.mirror].map((region) => region.leader(topic, partition))
      return replicas.includes(undefined) ? `${topic}-${partition} is missing after the promotion` : null
    })
    const [source, mirror] = replicas as [Partition, Partition]
    const name = `${topic}-${partition}`
    const keptIn = async (replica: Partition) =>
      (await recordsOf(replica)).filter(({ id }) => !pair.erasable.has(id))
    const [theirs, ours] = [await keptIn(source), await keptIn(mirror)]
    const { retentionMs, hasDeletePolicy, isCompacted } = mirror.config
    const expiredMs =
      hasDeletePolicy && retentionMs >= 0 ? pair.source.client.process.wallMs() - retentionMs : 0
    const isCompared = ({ offset, timestamp }: (typeof ours)[number]) =>
      offset >= source.startOffset && (offset >= mirror.startOffset || timestamp > expiredMs)
    const textOf = (records: typeof ours, isLatestOnly: boolean) =>
      (isLatestOnly ? [...new Map(records.map((one) => [one.key, one])).values()] : records)
        .filter((one) => isCompared(one) && !(isLatestOnly && one.value === null))
        .map(({ offset, key, value }) => `${key}=${value} at offset ${offset}`)
    const checkSubset = (a: typeof ours, b: typeof ours, isLatestOnly: boolean, verb: string) => {
      const all = new Set(textOf(b, isLatestOnly))
      const extra = textOf(a, isLatestOnly).find((text) => !all.has(text))
      if (extra !== undefined) throw new Violation(`the promoted ${name} ${verb} ${extra}, unlike its source`)
    }
    checkSubset(ours, theirs, pair.topics.get(topic)!.wasCompacted, 'has')
    checkSubset(theirs, ours, isCompacted, 'lacks')
    if (mirror.log.endOffset !== source.log.endOffset)
      throw new Violation(`the promoted ${name} ends at offset ${mirror.log.endOffset}, unlike its source`)
  }
  for (const group of GROUPS) {
    const [theirs, ours] = [
      await offsetsOf(pair, pair.source, group),
      await offsetsOf(pair, pair.mirror, group),
    ]
    const isLocal = (text: string) =>
      !theirs.some((other) => other.startsWith(text.split('@')[0]!)) &&
      pair.localOffsets.has(`${group} ${text}`)
    if (String(theirs) !== String(ours.filter((text) => !isLocal(text))))
      throw new Violation(`group ${group} has [${ours}] after the promotion, but [${theirs}] at the source`)
  }
}
