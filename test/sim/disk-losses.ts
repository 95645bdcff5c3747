import { BATCH_HEADER_BYTES, batchBytes } from '../../src/protocol/record-batch.ts'
import type { BrokerHost } from './broker-host.ts'
import type { ClusterClient } from './cluster-client.ts'
import { metadataOf, quorumOf } from './cluster-state.ts'
import { damageJournal } from './file-damage.ts'
import type { World } from './world.ts'

/** The first byte of a batch that its checksum covers. */
const COVERED_FROM = 21
/** Copies of everything without which no disk is taken away. */
const COPIES_MIN = 3

/** Flips a bit of a batch in a segment that gets no more records, if the one disk of this world that changes what it holds has one. */
export async function flipBit(world: World): Promise<void> {
  const found = await someBatch(world, 'sealed')
  if (found === null) return
  const { host, path, start, byteLength } = found
  const at = start + COVERED_FROM + Math.floor(world.random() * (byteLength - COVERED_FROM))
  const { disk } = host
  disk.poke(path, at, Buffer.from([disk.peek(path)[at]! ^ (1 << Math.floor(world.random() * 8))]))
  world.events.add(host.name, `has a flipped bit at ${at} of ${path}`)
  world.counted('a bit of a segment flips')
}

/** Overwrites a batch of the last segment with zeros, on the same disk, so that its log ends there for the next start. */
export async function loseBatch(world: World): Promise<void> {
  const found = await someBatch(world, 'last')
  if (found === null) return
  const { host, path, start, byteLength } = found
  host.disk.poke(path, start, Buffer.alloc(byteLength))
  world.events.add(host.name, `has lost the batch at ${start} of ${path}`)
  world.counted('a batch of a segment is lost')
}

interface FoundBatch {
  readonly host: BrokerHost
  readonly path: string
  readonly start: number
  readonly byteLength: number
}

/** One that its broker has long said to have: of the last segment, which grows, an early one. */
async function someBatch(world: World, among: 'sealed' | 'last'): Promise<FoundBatch | null> {
  const { topic, partition } = world.someTarget()
  const { random } = world
  const host = world.hosts[world.habits.rottenDisk]!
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
  return byteLength <= COVERED_FROM ? null : { host, path, start, byteLength }
}

/**
 * Takes a disk away, once in a world, and only where everything has three copies: what is acknowledged is on most of them. Its broker
 * comes back under its number with an empty one. Sometimes only the journal is damaged, and the disk is replaced if the broker then fails to start.
 */
export async function loseDisk(world: World, admin: ClusterClient): Promise<void> {
  if (world.hasLostDisk || !(await isSpread(admin)) || world.hasLostDisk || !world.isInjectingFaults) return
  const candidates = world.hosts.filter(({ nodeId }) => nodeId !== null)
  const host = candidates[Math.floor(world.random() * candidates.length)]!
  world.hasLostDisk = true
  if (world.random() < 0.5) {
    world.counted('a disk is lost')
    host.loseDisk()
  } else {
    host.kill()
    host.beforeStart = () => damageJournal(world, host)
    host.replacesDiskIfStartFails = true
  }
  host.start()
}

async function isSpread(admin: ClusterClient): Promise<boolean> {
  const partitions = (await metadataOf(admin))?.topics.flatMap((topic) => topic.partitions) ?? []
  if (partitions.length === 0 || partitions.some(({ isrNodes }) => isrNodes.length < COPIES_MIN)) return false
  return ((await quorumOf(admin))?.voterIds.length ?? 0) >= COPIES_MIN
}
