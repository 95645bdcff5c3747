import { join } from 'node:path'
import { uniqueName } from '../../test/support/data/unique-names.ts'
import { type Child, startChild } from '../../test/support/runtime/child-process.ts'
import { packageRoot } from '../../test/support/runtime/package-root.ts'
import { runWireLoad } from '../load/wire-load.ts'
import type { Section } from '../report/result.ts'
import { javaArgs, prepareKafka } from '../systems/kafka.ts'
import { type RunningPeer, settleDisk } from '../systems/running-broker.ts'
import { Samples } from './measurement-collector.ts'
import { inRunOrder, type Plan, type Suite, type SuiteOutput, withPeers } from './suite.ts'
import { warmUp, withJitPercent } from './warm-up.ts'

const CONSUMERS = 10
/** With one partition, all consumers compete for the same record locks. With ten, each has its own. */
const PARTITION_COUNTS = [1, 10]
const RECORD_BYTES = 1024
/** The records that fit into the Java producer's default `batch.size` of 16 KiB. */
const BATCH_RECORDS = 15
const BATCHES = 80_000
/** Enough batches that most remain when the group is stable and the measurement starts. */
const BATCHES_MIN = 20_000
const WARM_UP_SECONDS_MAX = 60
const RUN_MS_MAX = 600_000

/** Measures the throughput of a share group (KIP-932) with the Java client. */
export const shareGroupsSuite: Suite = { name: 'share-groups', title: 'Share groups', run: runShareGroups }

async function runShareGroups(plan: Plan): Promise<SuiteOutput> {
  const missing = await prepareKafka()
  if (missing !== null) throw new Error(`the Java client is unavailable: ${missing}`)
  const args = [...javaArgs('ERROR'), join(packageRoot, 'bench/load/share-consumers.java')]
  const { child } = await startChild('java', args, { pattern: /^ready$/m, withinMs: RUN_MS_MAX })
  try {
    return await withPeers(plan, {}, async (peers) => {
      const sections: Section[] = []
      for (const partitions of PARTITION_COUNTS.slice(plan.isPublishedOnly ? -1 : 0))
        sections.push(section(plan, partitions, await measure(plan, peers, child, partitions)))
      return { sections }
    })
  } finally {
    await child.kill('SIGKILL')
  }
}

async function measure(
  plan: Plan,
  peers: readonly RunningPeer[],
  consumers: Child,
  partitions: number,
): Promise<Samples> {
  const samples = new Samples()
  const topic = uniqueName('load')
  const batches = Math.max(BATCHES_MIN, Math.ceil(BATCHES * plan.scale))
  for (const peer of peers) {
    await peer.createTopic(topic, partitions)
    const records = { batches, batchRecords: BATCH_RECORDS, recordBytes: RECORD_BYTES }
    await runWireLoad({
      mode: 'produce',
      port: peer.port,
      topic,
      partitions,
      connections: 4,
      inFlight: 64,
      ...records,
    })
  }
  await settleDisk()
  const drain = async ({ contender, bootstrap, pid }: RunningPeer): Promise<Record<string, number>> => {
    const group = uniqueName('bench')
    consumers.writeLine([group, bootstrap, pid, topic, CONSUMERS, batches * BATCH_RECORDS].join(' '))
    const [, json] = await consumers.waitFor('stdout', new RegExp(`^${group} (\\{.*\\})$`, 'm'), RUN_MS_MAX)
    plan.log(`  share group, ${contender.name}: ${json}`)
    return JSON.parse(json!)
  }
  for (const peer of peers) await warmUp(plan, [peer.pid], WARM_UP_SECONDS_MAX, () => drain(peer))
  for (let run = 0; run < plan.runs; run++)
    for (const peer of inRunOrder(plan, run, peers)) {
      const { result, jitPercent } = await withJitPercent([peer.pid], () => drain(peer))
      for (const [metric, value] of Object.entries({ ...result, jitPercent }))
        samples.add(peer.contender.name, metric, value)
    }
  for (const peer of peers) await peer.deleteTopic(topic)
  return samples
}

function section(plan: Plan, partitions: number, samples: Samples): Section {
  const both = (metric: string) => ({
    ...samples.compare(plan, metric),
    jitPercent: samples.of(plan.theirs?.name ?? 'Kafka', 'jitPercent'),
  })
  return {
    title: `${CONSUMERS} consumers, 1 KiB records, ${partitions} partition${partitions > 1 ? 's' : ''}`,
    reference: plan.theirs?.name ?? 'Kafka',
    rows: [
      { what: 'acknowledged records', unit: '/s', ...both('rate'), bars: [{ of: 'ratio', atLeast: 2 }] },
      {
        what: 'broker CPU per record',
        unit: 'µs',
        ...both('brokerCpu'),
        bars: [{ of: 'ratio', atMost: 0.5 }],
      },
      { what: 'client CPU per record', unit: 'µs', ...both('clientCpu') },
      { what: 'failed acknowledgements', unit: '', ...both('failed'), bars: [{ of: 'value', atMost: 0 }] },
    ],
    notes: [
      'Java KafkaShareConsumers with default configs drain a backlog. The measurement starts when the group is stable, ' +
        'and ends when the broker has confirmed 80 % of the records. Millrace fsyncs acknowledgements; Kafka does not.',
    ],
  }
}
