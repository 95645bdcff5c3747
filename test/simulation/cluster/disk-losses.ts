import { BATCH_HEADER_BYTES, batchBytes } from '../../../src/protocol/record-batch.ts'
import { replacementRequest } from '../../support/clients/replacement-request.ts'
import type { BrokerHost } from './broker-host.ts'
import { type ClusterClient, isNoResponse } from './cluster-client.ts'
import type { ClusterSimulation } from './cluster-simulation.ts'
import { metadataOf, quorumOf } from './cluster-state.ts'
import { damageJournal } from './file-damage.ts'

/** The first byte of a batch that its checksum covers. */
const CRC_COVERAGE_START = 21
/** The in-sync replicas that every partition needs before a disk may be lost. */
const REPLICAS_MIN = 3
const APPROVAL_INTERVAL_MS = 1_000

/** Flips a bit in a closed segment on the run's faulty disk, if it has such a segment. */
export async function flipBit(simulation: ClusterSimulation): Promise<void> {
  const found = await randomBatch(simulation, 'sealed')
  if (found === null) return
  const { host, path, start, byteLength } = found
  const at = start + CRC_COVERAGE_START + Math.floor(simulation.random() * (byteLength - CRC_COVERAGE_START))
  const { disk } = host
  disk.poke(path, at, Buffer.from([disk.peek(path)[at]! ^ (1 << Math.floor(simulation.random() * 8))]))
  simulation.events.add(host.name, `has a flipped bit at ${at} of ${path}`)
  simulation.countEvent('a bit of a segment flips')
}

/** Zeroes a batch in the active segment on the faulty disk, so that the log ends there after a restart. */
export async function loseBatch(simulation: ClusterSimulation): Promise<void> {
  const found = await randomBatch(simulation, 'last')
  if (found === null) return
  const { host, path, start, byteLength } = found
  host.disk.poke(path, start, Buffer.alloc(byteLength))
  simulation.events.add(host.name, `has lost the batch at ${start} of ${path}`)
  simulation.countEvent('a batch of a segment is lost')
}

interface FoundBatch {
  readonly host: BrokerHost
  readonly path: string
  readonly start: number
  readonly byteLength: number
}

/** Picks a batch that was acknowledged long ago. In the active segment, picks from the first half. */
async function randomBatch(
  simulation: ClusterSimulation,
  among: 'sealed' | 'last',
): Promise<FoundBatch | null> {
  const { topic, partition } = simulation.randomTarget()
  const { random } = simulation
  const host = simulation.hosts[simulation.profile.faultyDisk]!
  const { disk } = host
  const directory = `/data/${topic}-${partition}`
  const files = await disk.list(directory).catch(() => [])
  const logs = files.filter((name) => name.endsWith('.log'))
  const segments = among === 'last' ? logs.slice(-1) : logs.slice(0, -1)
  if (segments.length === 0 || host.disk !== disk) return null
  const path = `${directory}/${segments[Math.floor(random() * segments.length)]}`
  const bytes = disk.peek(path)
  const starts: number[] = []
  for (let at = 0; at + BATCH_HEADER_BYTES <= bytes.length; at += batchBytes(bytes, at)) {
    if (batchBytes(bytes, at) < BATCH_HEADER_BYTES) break
    starts.push(at)
  }
  const count = among === 'last' ? Math.floor(starts.length / 2) : starts.length
  if (count === 0) return null
  const start = starts[Math.floor(random() * count)]!
  const byteLength = Math.min(bytes.length - start, batchBytes(bytes, start))
  return byteLength <= CRC_COVERAGE_START ? null : { host, path, start, byteLength }
}

/**
 * Replaces one disk per run with an empty one, but only if every partition has three in-sync replicas. The
 * broker rejoins with its node ID. Sometimes only the journal is damaged, and the disk is replaced if the
 * broker then fails to start.
 */
export async function loseDisk(simulation: ClusterSimulation, admin: ClusterClient): Promise<void> {
  if (
    simulation.hasLostDisk ||
    !(await isFullyReplicated(admin)) ||
    simulation.hasLostDisk ||
    !simulation.isInjectingFaults
  )
    return
  const candidates = simulation.hosts.filter(({ nodeId }) => nodeId !== null)
  const host = candidates[Math.floor(simulation.random() * candidates.length)]!
  simulation.hasLostDisk = true
  if (simulation.random() < 0.5) {
    simulation.countEvent('a disk is lost')
    host.loseDisk()
  } else {
    host.kill()
    host.beforeStart = () => damageJournal(simulation, host)
    host.replacesDiskIfStartFails = true
  }
  host.start()
  while (host.replacesDiskIfStartFails || !host.isMember) {
    if (!host.isMember)
      await admin
        .callAny('IncrementalAlterConfigs', 1, replacementRequest(host.nodeId!))
        .catch((error: unknown) => {
          if (!isNoResponse(error)) throw error
        })
    await admin.process.sleep(APPROVAL_INTERVAL_MS)
  }
}

async function isFullyReplicated(admin: ClusterClient): Promise<boolean> {
  const partitions = (await metadataOf(admin))?.topics.flatMap((topic) => topic.partitions) ?? []
  if (partitions.length === 0 || partitions.some(({ isrNodes }) => isrNodes.length < REPLICAS_MIN))
    return false
  return ((await quorumOf(admin))?.voterIds.length ?? 0) >= REPLICAS_MIN
}
