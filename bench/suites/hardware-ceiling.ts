import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { uniqueName } from '../../test/support/data/unique-names.ts'
import { WireLoad } from '../load/wire-load.ts'
import type { FetchTask, ProduceTask, PullTask } from '../load/wire-load-task-types.ts'
import { threadSeconds } from '../process-stats.ts'
import type { Row } from '../report/result.ts'
import {
  type BaselineServer,
  nodeBaselineCommand,
  prepareBaseline,
  startBaseline,
} from '../systems/baseline-io-server.ts'
import { RunningPeer, settleDisk } from '../systems/running-broker.ts'
import { Samples } from './measurement-collector.ts'
import type { Plan, Suite, SuiteOutput } from './suite.ts'

/**
 * Record and batch sizes to benchmark, with one batch per request. A saturated librdkafka producer builds 1
 * MB batches by default.
 */
const SIZES = [
  { name: '1 KiB, batches of 1 MB', recordBytes: 1024, batchRecords: 950, inFlight: 8 },
  { name: '1 KiB, batches of 100 KiB', recordBytes: 1024, batchRecords: 100, inFlight: 32 },
  { name: '16 KiB, batches of 256 KiB', recordBytes: 16_384, batchRecords: 16, inFlight: 32 },
] as const
type Size = (typeof SIZES)[number]

const PRODUCE_BYTES = 2e9
const FETCH_BYTES = 4e9
const WARM_UP_BYTES = 1e9
const FETCHES_IN_FLIGHT = 4
const MIB = 1024 * 1024
const C_BASELINE = 'C baseline'
const NODE_BASELINE = 'Node baseline'
/** Target for broker CPU, as a multiple of the C baseline's. */
const COST_MAX = 1.25

/**
 * Compares broker CPU with its lower limit: a baseline server that does only the unavoidable I/O and
 * checksums.
 */
export const limitSuite: Suite = { name: 'limit', title: 'Overhead over a minimal server', run: runLimit }

async function runLimit(plan: Plan): Promise<SuiteOutput> {
  const samples = new Samples()
  const prepared = await prepareBaseline()
  if ('missing' in prepared) plan.log(`limit: skipping the C baseline: ${prepared.missing}`)
  const broker = await RunningPeer.start(plan.ours, plan.directory)
  try {
    for (const size of SIZES) await measureBroker(broker, size, plan, WARM_UP_BYTES, new Samples())
    for (let run = 0; run < plan.runs; run++) {
      for (const size of SIZES) {
        const steps = [
          async () => await measureBroker(broker, size, plan, PRODUCE_BYTES, samples),
          async () => {
            if ('program' in prepared) await measureBaseline(prepared.program, size, plan, samples)
          },
          async () => await measureNodeBaseline(size, plan, samples),
        ]
        for (const step of run % 2 === 0 ? steps : steps.reverse()) await step()
        plan.log(`  limit: ${size.name}, run ${run + 1}: ${formatProgress(plan, samples, size)}`)
      }
    }
  } finally {
    await broker.remove()
  }
  return findings(plan, samples, 'missing' in prepared ? [`Not measured here: ${prepared.missing}.`] : [])
}

/**
 * Measures the broker's CPU cost for one record size. Uses a new topic each time, as the baseline server uses
 * a new file, because untouched pages cost more than reused ones.
 */
async function measureBroker(
  broker: RunningPeer,
  size: Size,
  plan: Plan,
  bytes: number,
  samples: Samples,
): Promise<void> {
  const topic = uniqueName('limit')
  await broker.createTopic(topic, 1)
  const { name } = broker.contender
  const produced = await costOf(broker.pid, produceTask(broker.port, topic, size, bytes * plan.scale))
  samples.add(name, `${size.name}, produce`, produced)
  const fetched = await costOf(broker.pid, {
    mode: 'fetch',
    port: broker.port,
    topic,
    partitions: 1,
    connections: 1,
    inFlight: FETCHES_IN_FLIGHT,
    partitionBytes: MIB,
    bytes: FETCH_BYTES * plan.scale,
    from: [0],
  })
  samples.add(name, `${size.name}, consume`, fetched)
  await broker.deleteTopic(topic)
}

async function measureBaseline(program: string, size: Size, plan: Plan, samples: Samples): Promise<void> {
  await withBaseline(program, plan, async ({ pid, port }) => {
    await measureProduce(C_BASELINE, { pid, port }, size, plan, samples)
    const fetched = await costOf(pid, {
      mode: 'pull',
      port,
      inFlight: FETCHES_IN_FLIGHT,
      responseBytes: MIB,
      bytes: FETCH_BYTES * plan.scale,
    })
    samples.add(C_BASELINE, `${size.name}, consume`, fetched)
  })
}

async function measureNodeBaseline(size: Size, plan: Plan, samples: Samples): Promise<void> {
  await withBaseline(nodeBaselineCommand(), plan, (server) =>
    measureProduce(NODE_BASELINE, server, size, plan, samples),
  )
}

async function measureProduce(
  subject: string,
  { pid, port }: Pick<BaselineServer, 'pid' | 'port'>,
  size: Size,
  plan: Plan,
  samples: Samples,
): Promise<void> {
  const task = produceTask(port, 'limit', size, PRODUCE_BYTES * plan.scale)
  samples.add(subject, `${size.name}, produce`, await costOf(pid, task))
}

/** Runs `work` against a baseline server with a temporary file. */
async function withBaseline(
  program: string | readonly string[],
  plan: Plan,
  work: (server: BaselineServer) => Promise<void>,
): Promise<void> {
  const file = join(plan.directory, uniqueName('limit'))
  const server = await startBaseline(program, file)
  try {
    await work(server)
  } finally {
    await server.stop()
    await rm(file, { force: true })
    await settleDisk()
  }
}

function produceTask(
  port: number,
  topic: string,
  { recordBytes, batchRecords, inFlight }: Size,
  bytes: number,
): ProduceTask {
  const batches = Math.max(inFlight, Math.ceil(bytes / (recordBytes * batchRecords)))
  const sizes = { recordBytes, batchRecords, batches }
  return { mode: 'produce', port, topic, partitions: 1, connections: 1, inFlight, ...sizes }
}

/** Returns the server's CPU seconds per GB, from the first request to the last response. */
async function costOf(pid: number, task: ProduceTask | FetchTask | PullTask): Promise<number> {
  const load = await WireLoad.prepare(task)
  const before = threadSeconds(pid)
  load.start()
  const { bytes } = await load.done()
  return (threadSeconds(pid) - before) / (bytes / 1e9)
}

function formatProgress(plan: Plan, samples: Samples, { name }: Size): string {
  const last = (subject: string, what: string): string =>
    samples.of(subject, `${name}, ${what}`).at(-1)?.toFixed(3) ?? '-'
  return ['produce', 'consume']
    .map((what) => `${what} ${last(plan.ours.name, what)} vs. ${last(C_BASELINE, what)} CPU-s/GB`)
    .join(', ')
}

function findings(plan: Plan, samples: Samples, notes: readonly string[]): SuiteOutput {
  const measures = SIZES.flatMap(({ name }) => [`${name}, produce`, `${name}, consume`])
  const rows = measures.map(
    (measure): Row => ({
      what: measure,
      unit: 's/GB',
      ours: samples.of(plan.ours.name, measure),
      theirs: samples.of(C_BASELINE, measure),
      bars: [{ of: 'ratio', atMost: COST_MAX }],
    }),
  )
  const note =
    'Server CPU. The C baseline (bench/limit/limit.c) reads the same Produce requests from a socket, verifies each ' +
    "batch's CRC-32C in hardware, writes up to 1 MiB at a time, syncs and responds. " +
    'It serves 1 MiB per fetch with sendfile. The servers alternate, and use a new file each time. One connection, with ' +
    `8 MB of batches, 32 smaller batches or ${FETCHES_IN_FLIGHT} fetches of 1 MiB in flight.`
  const onNode = SIZES.map(
    ({ name }): Row => ({
      what: `${name}, produce`,
      unit: 's/GB',
      ours: samples.of(plan.ours.name, `${name}, produce`),
      theirs: samples.of(NODE_BASELINE, `${name}, produce`),
    }),
  )
  const nodeNote =
    'The Node baseline (bench/limit/minimal-produce-server.ts) is a JavaScript port of the Produce path of the C baseline. ' +
    'It shows the cost that no Node program can avoid.'
  return {
    sections: [
      { title: 'CPU', reference: C_BASELINE, rows, notes: [note, ...notes] },
      { title: 'CPU of the runtime', reference: NODE_BASELINE, rows: onNode, notes: [nodeNote] },
    ],
  }
}
