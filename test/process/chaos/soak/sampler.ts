import { lstat, readdir } from 'node:fs/promises'
import { join } from 'node:path'
import { sumBy } from '../../../../src/base/collections.ts'
import { listTopics } from '../../../../src/kafka-client/admin/topic-admin.ts'
import type { Cluster } from '../../../../src/kafka-client/cluster.ts'
import { STATE_TOPIC_PREFIX } from '../../../../src/security/protected-topics.ts'
import type { BrokerCluster } from '../../../support/brokers/broker-cluster.ts'
import { probeUsage } from '../../../support/brokers/usage-probe.ts'
import { median, percentile } from '../../../support/checkers/statistics.ts'
import { sleep } from '../../../support/runtime/wait.ts'
import { httpRequest } from '../../crash/http-request.ts'
import type { Sample } from './measures.ts'

interface SamplerOptions {
  readonly cluster: BrokerCluster
  readonly client: Cluster
  /** The HTTP address of each broker. */
  readonly http: readonly string[]
  /** The directory that was passed to `probeEnvironment`. */
  readonly directory: string
  readonly intervalMs: number
  readonly onSample: (sample: Sample) => void
}

/** The topic to which the sampler writes to measure latency. */
export const LATENCY_TOPIC = 'soak-latency'
const WRITE_PAUSE_MS = 1_000
const PROBE_MS_MAX = 5_000
const MIB = 1024 * 1024

/** Samples every broker at a fixed interval, until `signal` fires. */
export async function sampleBrokers(options: SamplerOptions, signal: AbortSignal): Promise<void> {
  const { cluster, directory, intervalMs, onSample } = options
  const startMs = performance.now()
  const sampleBroker = async (id: number): Promise<void> => {
    let before: { readonly pid: number; readonly cpuMs: number; readonly ms: number } | null = null
    // The brokers take turns, so that their garbage collections do not overlap.
    for (let dueMs = startMs + (intervalMs * id) / cluster.ids.length; ; dueMs += intervalMs) {
      const latenciesMs = await writeUntil(options.http[id - 1]!, dueMs, signal)
      if (signal.aborted) return
      const ms = performance.now()
      const pid = cluster.running.includes(id) ? cluster.pidOf(id) : null
      const usage = pid === null ? null : await probeUsage(directory, { id, pid }, PROBE_MS_MAX)
      onSample({
        minute: (ms - startMs) / 60_000,
        broker: id,
        ...(usage && {
          rss: usage.rssBytes / MIB,
          heap: usage.heapBytes / MIB,
          buffers: usage.bufferBytes / MIB,
          descriptors: usage.descriptors,
          ...(before?.pid === pid && { cpu: (100 * (usage.cpuMs - before.cpuMs)) / (ms - before.ms) }),
        }),
        ...(latenciesMs.length > 0 && {
          latency: median(latenciesMs),
          tailLatency: percentile(latenciesMs, 0.95),
        }),
        ...(await measureDisk(cluster.dataDirectoryOf(id))),
        ...(await Promise.race([measureLeaders(options.client, id), sleep(PROBE_MS_MAX).then(() => ({}))])),
      })
      if (usage !== null) before = { pid: pid!, cpuMs: usage.cpuMs, ms }
    }
  }
  await Promise.all(cluster.ids.map(sampleBroker))
}

/** Writes single records through one broker. Returns the durations of the acknowledged writes. */
async function writeUntil(address: string, endMs: number, signal: AbortSignal): Promise<number[]> {
  const latenciesMs: number[] = []
  const body = [{ value: 'probe' }]
  for (; performance.now() < endMs && !signal.aborted; await sleep(WRITE_PAUSE_MS)) {
    const sentMs = performance.now()
    const reply = await httpRequest(address, 'POST', `topics/${LATENCY_TOPIC}/records`, { body })
    if (reply !== null && reply.status < 300) latenciesMs.push(performance.now() - sentMs)
  }
  return latenciesMs
}

async function measureLeaders(client: Cluster, id: number): Promise<Partial<Sample>> {
  const partitions = (await listTopics(client).catch(() => [])).flatMap((topic) => topic.partitions)
  const led = partitions.filter(({ leaderId }) => leaderId === id)
  return partitions.length === 0 ? {} : { leaders: (100 * led.length) / partitions.length }
}

/** Retention does not apply to state: a checkpoint trims each of these logs once it has grown by several MiB. */
function isState(name: string): boolean {
  return [STATE_TOPIC_PREFIX, '__cluster_metadata', 'raft.'].some((prefix) => name.startsWith(prefix))
}

async function measureDisk(directory: string): Promise<Partial<Sample>> {
  const state: number[] = []
  const topics: number[] = []
  for (const name of await readdir(directory))
    (isState(name) ? state : topics).push((await allocatedBytes(join(directory, name))) / MIB)
  return { topicDisk: sumBy(topics, Number), stateDisk: sumBy(state, Number), stateLog: Math.max(...state) }
}

/** Like `du`. A file that the broker deletes meanwhile counts as empty. */
async function allocatedBytes(path: string): Promise<number> {
  const stats = await lstat(path).catch(() => null)
  if (stats === null) return 0
  const names = stats.isDirectory() ? await readdir(path).catch(() => []) : []
  return (
    512 * stats.blocks +
    sumBy(await Promise.all(names.map((name) => allocatedBytes(join(path, name)))), Number)
  )
}
