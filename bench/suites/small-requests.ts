import { uniqueName } from '../../test/support/data/unique-names.ts'
import { sleep } from '../../test/support/runtime/wait.ts'
import { WireLoad } from '../load/wire-load.ts'
import type { ProduceTask } from '../load/wire-load-task-types.ts'
import { threadSeconds } from '../process-stats.ts'
import type { Row } from '../report/result.ts'
import type { RunningPeer } from '../systems/running-broker.ts'
import { Samples } from './measurement-collector.ts'
import { contendersOf, type Plan, type Suite, type SuiteOutput, withPeers } from './suite.ts'

const RECORD_BYTES = 100
const SECONDS = 4
const WARM_UP_SECONDS = 3
/** Requests in flight for the pipelining client: far more than one fsync covers. */
const PIPELINED = 256
const CONNECTIONS = 1_000
const PARTITIONS = 4
/** Makes Kafka fsync every write, as Millrace does. */
const SYNCING = { 'flush.messages': '1' }

const CASES = [
  { name: 'one pipelining client', connections: 1, inFlight: PIPELINED },
  { name: '1,000 connections', connections: CONNECTIONS, inFlight: CONNECTIONS },
] as const

/** Measures durable Produce requests that each carry one small record. */
export const smallRequestsSuite: Suite = {
  name: 'small-requests',
  title: 'Small requests',
  run: runSmallRequests,
}

async function runSmallRequests(plan: Plan): Promise<SuiteOutput> {
  const samples = new Samples()
  for (let run = 0; run < plan.runs; run++) {
    await withPeers(plan, {}, async (peers) => {
      for (const workload of CASES) {
        for (const contender of contendersOf(plan, run)) {
          const peer = peers.find((candidate) => candidate.contender === contender)!
          await measure(peer, workload, WARM_UP_SECONDS * plan.scale, new Samples())
          await measure(peer, workload, SECONDS * plan.scale, samples)
          const rate = samples.of(contender.name, `${workload.name}: rate`).at(-1)!
          plan.log(
            `  small requests, ${workload.name}, run ${run + 1}, ${contender.name}: ${rate.toFixed(0)}/s`,
          )
        }
      }
    })
  }
  return { sections: [section(plan, samples)] }
}

async function measure(
  peer: RunningPeer,
  { name, connections, inFlight }: (typeof CASES)[number],
  seconds: number,
  samples: Samples,
): Promise<void> {
  const topic = uniqueName('small')
  await peer.createTopic(topic, PARTITIONS, peer.contender.name.startsWith('Kafka') ? SYNCING : {})
  const load = await WireLoad.prepare<ProduceTask>({
    mode: 'produce',
    port: peer.port,
    topic,
    partitions: PARTITIONS,
    connections,
    inFlight,
    recordBytes: RECORD_BYTES,
    batchRecords: 1,
  })
  const before = threadSeconds(peer.pid)
  load.start()
  await sleep(seconds * 1000)
  const { records, seconds: elapsed, p99 } = await load.stop()
  const cpu = threadSeconds(peer.pid) - before
  const { contender } = peer
  samples.add(contender.name, `${name}: rate`, records / elapsed)
  samples.add(contender.name, `${name}: CPU`, (cpu / records) * 1e6)
  samples.add(contender.name, `${name}: p99`, p99)
  await peer.deleteTopic(topic)
}

function section(plan: Plan, samples: Samples): SuiteOutput['sections'][number] {
  const kafka = plan.theirs?.name ?? 'Kafka'
  const row = (what: string, unit: string, measure: string, targets: Row['bars']): Row => ({
    what,
    unit,
    ours: samples.of(plan.ours.name, measure),
    theirs: samples.of(kafka, measure),
    ...(targets !== undefined && { bars: targets }),
  })
  const [pipelined, many] = CASES
  return {
    title: 'Single-record batches',
    reference: `${kafka}, flush.messages=1`,
    rows: [
      row(`${pipelined.name}, rate`, '/s', `${pipelined.name}: rate`, [{ of: 'ratio', atLeast: 5 }]),
      row(`${pipelined.name}, CPU per record`, 'µs', `${pipelined.name}: CPU`, [
        { of: 'ratio', atMost: 0.2 },
      ]),
      row(`${pipelined.name}, p99`, 'ms', `${pipelined.name}: p99`, undefined),
      row(`${many.name}, rate`, '/s', `${many.name}: rate`, [{ of: 'ratio', atLeast: 2 }]),
      row(`${many.name}, CPU per record`, 'µs', `${many.name}: CPU`, undefined),
      row(`${many.name}, p99`, 'ms', `${many.name}: p99`, [{ of: 'ratio', atMost: 0.5 }]),
    ],
    notes: [
      `Each request brings one batch of one record of ${RECORD_BYTES} B to one of ${PARTITIONS} partitions, with acks=all; both brokers sync before ` +
        `they respond. The pipelining client has ${PIPELINED} requests in flight; the ${CONNECTIONS} connections have one each. ${SECONDS} s per case, ` +
        'after a warm-up. Latency is from request to response.',
    ],
  }
}
