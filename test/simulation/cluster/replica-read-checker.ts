import { readByteSource } from '../../../src/base/byte-source.ts'
import { METADATA_TOPIC } from '../../../src/broker/metadata/internal-topics.ts'
import { errorName } from '../../../src/protocol/error-codes.ts'
import type { ClusterSimulation } from './cluster-simulation.ts'
import { type FetchedRecord, fetchedRecords } from './fetched-records.ts'
import { tableOf } from './key-history.ts'
import type { OpenReplica, OpenReplicas } from './replica-inspector.ts'
import { Violation } from './violation.ts'

const READ_BYTES = 1024 * 1024
const RETRY_MS = 470
const CONVERGE_MS_MAX = 60_000

/** The data that one replica serves to a read_committed consumer. */
interface Served {
  readonly host: string
  readonly startOffset: number
  readonly endOffset: number
  readonly records: readonly FetchedRecord[]
}

/**
 * Compares what all replicas of every partition would serve to a read_committed consumer. A replica may lag
 * or return errors for a while, but it must never serve different data. @throws Violation
 */
export async function compareReads(simulation: ClusterSimulation, replicas: OpenReplicas): Promise<void> {
  let reason: string | null = null
  const compareAll = async (): Promise<void> => {
    const partitions = new Map(
      replicas.all().map(({ partition }) => [`${partition.topic}-${partition.index}`, partition]),
    )
    for (const [name, { topic, index }] of partitions)
      for (;;) {
        reason = await comparePartition(simulation, name, replicas.of(topic, index))
        if (reason === null) break
        await simulation.admin.process.sleep(RETRY_MS)
      }
  }
  await simulation.within(CONVERGE_MS_MAX, () => `comparing what replicas serve (${reason})`, compareAll())
}

/** Returns why the replicas cannot be compared yet, or null if they are equal. */
async function comparePartition(
  simulation: ClusterSimulation,
  name: string,
  replicas: readonly OpenReplica[],
): Promise<string | null> {
  if (new Set(replicas.map(({ partition }) => partition.topicId)).size > 1)
    return `a replica of ${name} belongs to a deleted topic`
  const all: Served[] = []
  for (const replica of replicas) {
    const served = await readReplica(replica)
    if (typeof served === 'string') return `${name} on ${replica.host} ${served}`
    all.push(served)
  }
  const [first, ...others] = all
  if (first === undefined) return null
  const { topic, config } = replicas[0]!.partition
  const deletedBefore =
    simulation.targets.find(({ history }) => history.name === name)?.history.deletionAcknowledgedAt ?? 0
  for (const { host, startOffset, endOffset } of all) {
    if (endOffset !== first.endOffset)
      return `${name} ends at ${first.endOffset} on ${first.host} and at ${endOffset} on ${host}`
    if (startOffset < deletedBefore)
      return `${name} on ${host} starts at ${startOffset}, but records before ${deletedBefore} were deleted`
  }
  const isTable = config.isCompacted && topic !== METADATA_TOPIC
  const startOffset = Math.max(...all.map((served) => served.startOffset))
  const contentOf = ({ records }: Served): ReadonlyMap<string, string> =>
    isTable
      ? tableOf(records)
      : new Map(
          records
            .filter(({ offset }) => offset >= startOffset)
            .map(({ offset, value }) => [`${offset}`, value]),
        )
  const expected = contentOf(first)
  for (const other of others) {
    const found = contentOf(other)
    const key = [...expected.keys(), ...found.keys()].find((one) => expected.get(one) !== found.get(one))
    if (key === undefined) continue
    const values = `${first.host} serves ${formatValue(expected.get(key))} and ${other.host} serves ${formatValue(found.get(key))}`
    throw new Violation(`${name}: at ${isTable ? 'key' : 'offset'} ${formatValue(key)}, ${values}`)
  }
  return null
}

function formatValue(text: string | undefined): string {
  return text === undefined ? 'nothing' : JSON.stringify(text.slice(0, 60))
}

/**
 * Reads a replica through the broker's own fetch path. Returns a reason if it cannot be read completely now.
 */
async function readReplica({ host, partition }: OpenReplica): Promise<Served | string> {
  const { startOffset } = partition.log
  const { lastStableOffset, highWatermark } = partition.replica
  if (lastStableOffset < highWatermark) return `has an open transaction at offset ${lastStableOffset}`
  const records: FetchedRecord[] = []
  for (let offset = startOffset; offset < lastStableOffset; ) {
    const read = await partition.read(offset, READ_BYTES, 'committed', true)
    if (read.errorCode !== 0) return `returns ${errorName(read.errorCode)} at offset ${offset}`
    const fetched = fetchedRecords(await readByteSource(read.source), offset, read.abortedTransactions ?? [])
    if (fetched.nextOffset === offset) return `returns no valid batch at offset ${offset}`
    records.push(...fetched.records.filter((record) => record.offset < lastStableOffset))
    offset = fetched.nextOffset
  }
  return { host, startOffset, endOffset: lastStableOffset, records }
}
