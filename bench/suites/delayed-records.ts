import { join } from 'node:path'
import { uniqueName } from '../../test/support/data/unique-names.ts'
import { runJson } from '../../test/support/runtime/child-process.ts'
import { builtFile } from '../../test/support/runtime/package-root.ts'
import type { DelayBackend, DueTask } from '../load/delayed-delivery-main.ts'
import type { ArrivalsOutcome } from '../load/delivery-lateness-tracker.ts'
import type { Row, Section } from '../report/result.ts'
import type { Peer } from '../systems/broker-under-test.ts'
import { prepareBullmq, preparePgBoss } from '../systems/job-queues.ts'
import { prepareNats, startNats } from '../systems/nats.ts'
import { startPostgres } from '../systems/postgres.ts'
import { startRedis } from '../systems/rate-limiter-flexible.ts'
import { RunningPeer } from '../systems/running-broker.ts'
import { pendingSection } from './delayed-backlog.ts'
import { Samples } from './measurement-collector.ts'
import type { Plan, Suite, SuiteOutput } from './suite.ts'

/** `count` items that fall due evenly over `spreadMs`. `writeMs` is the time allowed for writing each. */
interface Workload {
  readonly what: string
  readonly count: number
  readonly spreadMs: number
  readonly writeMs: number
}

const STEADY = 'steady'
const STREAM = 'stream'
const BURST = 'burst'
const STEADY_WORKLOAD = { what: STEADY, count: 5_000, spreadMs: 5_000 }
/**
 * The burst of delayed jobs for third-party queues. It is smaller than Millrace's, because they reach their
 * steady rate in the first second.
 */
const REFERENCE_BURST = { what: BURST, count: 20_000, spreadMs: 1_000 }
const MILLRACE_WORKLOADS: readonly Workload[] = [
  { ...STEADY_WORKLOAD, writeMs: 0.1 },
  { what: STREAM, count: 200_000, spreadMs: 10_000, writeMs: 0.04 },
  { what: BURST, count: 100_000, spreadMs: 1_000, writeMs: 0.04 },
]
const WORKER_CONCURRENCY = 100
const RUNS_MAX = 3
const LEAD_MS = 3_000
const TIMEOUT_MS = 300_000
const BULLMQ = 'BullMQ'
const PG_BOSS = 'pg-boss'
const NATS = 'NATS'

/** Measures lateness and throughput of delayed records, and the cost of pending ones. */
export const delayedSuite: Suite = { name: 'delayed', title: 'Delayed records', run: runDelayed }

/** A third-party delay queue and its backing server. */
interface ReferenceQueue {
  readonly name: string
  readonly workloads: readonly Workload[]
  readonly start: (directory: string) => Promise<Pick<Peer, 'port' | 'stop'>>
  readonly backendAt: (port: number) => DelayBackend
}

async function runDelayed(plan: Plan): Promise<SuiteOutput> {
  const samples = new Samples()
  const { peers, missing } = await findPeers()
  for (const line of missing) plan.log(`delayed: not measured: ${line}`)
  for (let run = 0; run < Math.min(plan.runs, RUNS_MAX); run++) {
    const steps = [
      () => measureOurs(plan, samples),
      ...peers.map((peer) => () => measurePeer(plan, samples, peer)),
    ]
    for (const step of run % 2 === 0 ? steps : steps.reverse()) await step()
    plan.log(`  delayed: run ${run + 1}: p50 ${samples.of('ours', `${STEADY}, p50`).at(-1)} ms`)
  }
  const notes = missing.map((line) => `Not measured here: ${line}.`)
  return {
    sections: [
      lateness(samples, notes),
      latenessVsNats(samples, notes),
      throughput(samples, notes),
      throughputVsPgBoss(samples, notes),
      await pendingSection(plan),
    ],
  }
}

/** Returns the available reference queues, and why the others are unavailable. */
async function findPeers(): Promise<{ readonly peers: ReferenceQueue[]; readonly missing: string[] }> {
  const peers: ReferenceQueue[] = []
  const missing: string[] = []
  const bullmq = await prepareBullmq()
  if ('missing' in bullmq) missing.push(bullmq.missing)
  else
    peers.push({
      name: BULLMQ,
      workloads: [
        { ...STEADY_WORKLOAD, writeMs: 0.5 },
        { ...REFERENCE_BURST, writeMs: 0.5 },
      ],
      start: (directory) => startRedis(directory, 'always'),
      backendAt: (port) => ({
        kind: 'bullmq',
        port,
        directory: bullmq.directory,
        concurrency: WORKER_CONCURRENCY,
      }),
    })
  const pgBoss = await preparePgBoss()
  if ('missing' in pgBoss) missing.push(pgBoss.missing)
  else
    peers.push({
      name: PG_BOSS,
      workloads: [{ ...REFERENCE_BURST, writeMs: 0.3 }],
      start: (directory) => startPostgres(pgBoss.programs, directory),
      backendAt: (port) => ({ kind: 'pg-boss', port, directory: pgBoss.directory }),
    })
  const noNats = await prepareNats()
  if (noNats !== null) missing.push(noNats)
  else
    peers.push({
      name: NATS,
      workloads: [{ ...STEADY_WORKLOAD, writeMs: 2 }],
      start: startNats,
      backendAt: (port) => ({ kind: 'nats', port }),
    })
  return { peers, missing }
}

async function measureOurs(plan: Plan, samples: Samples): Promise<void> {
  const broker = await RunningPeer.start(plan.ours, plan.directory)
  try {
    for (const workload of MILLRACE_WORKLOADS) {
      const target = uniqueName('due')
      const delayTopic = `${target}.delay`
      await broker.createTopic(target, 1)
      await broker.createTopic(delayTopic, 1, { 'delayed.target': target })
      const backend = { kind: 'records', bootstrap: broker.bootstrap, delayTopic, target } as const
      await measure(plan, samples, 'ours', backend, workload)
    }
  } finally {
    await broker.remove()
  }
}

/**
 * Benchmarks a third-party delay queue. Starts a fresh server for each workload, so that no state carries
 * over.
 */
async function measurePeer(plan: Plan, samples: Samples, peer: ReferenceQueue): Promise<void> {
  for (const workload of peer.workloads) {
    const server = await peer.start(join(plan.directory, uniqueName('peer')))
    try {
      await measure(plan, samples, peer.name, peer.backendAt(server.port), workload)
    } finally {
      await server.stop()
    }
  }
}

async function measure(
  { scale }: Plan,
  samples: Samples,
  subject: string,
  backend: DelayBackend,
  { what, count: fullCount, spreadMs, writeMs }: Workload,
): Promise<void> {
  const count = Math.ceil(fullCount * scale)
  const task: DueTask = { ...backend, count, leadMs: LEAD_MS + count * writeMs, spreadMs: spreadMs * scale }
  const args = [builtFile('bench/load/delayed-delivery-main.js'), JSON.stringify(task)]
  const [outcome] = await runJson<ArrivalsOutcome>(process.execPath, args, { timeoutMs: TIMEOUT_MS })
  const { early, slowestMs, p50Ms, p99Ms, seconds } = outcome!
  samples.add(subject, `${what}, p50`, p50Ms)
  samples.add(subject, `${what}, p99`, p99Ms)
  samples.add(subject, `${what}, most`, slowestMs)
  samples.add(subject, `${what}, early`, early)
  samples.add(subject, `${what}, seconds`, seconds)
  samples.add(subject, what, count / seconds)
}

function latenessRows(samples: Samples, peer: string): Row[] {
  const row = (what: string, name: string, atMost: number, unit = 'ms'): Row => ({
    what,
    unit,
    ours: samples.of('ours', `${STEADY}, ${name}`),
    theirs: samples.of(peer, `${STEADY}, ${name}`),
    bars: [{ of: 'value', atMost }],
  })
  return [
    row('p50', 'p50', 5),
    row('99 % within', 'p99', 50),
    row('maximum', 'most', 150),
    row('delivered early', 'early', 0, 'records'),
  ]
}

function lateness(samples: Samples, notes: readonly string[]): Section {
  return {
    title: 'Lateness',
    reference: `${BULLMQ}, Redis with appendfsync always`,
    rows: latenessRows(samples, BULLMQ),
    notes: [
      `${RUNS_MAX} runs. ${STEADY_WORKLOAD.count} records written in advance, one due every ms. Lateness is the time from due to received, ` +
        'in whole ms. For Millrace, a consumer receives the record once it is durable. For BullMQ, a worker runs up to ' +
        `${WORKER_CONCURRENCY} jobs concurrently. Each item arrived exactly once.`,
      ...notes,
    ],
  }
}

function latenessVsNats(samples: Samples, notes: readonly string[]): Section {
  return {
    title: 'Lateness vs. JetStream',
    reference: 'NATS JetStream 2.12, sync_interval always',
    rows: latenessRows(samples, NATS).map(({ bars: _bars, ...row }) => row),
    notes: [
      'The same workload. NATS uses `Nats-Schedule: @at`, polls at most four times per second, and syncs ' +
        'each due message separately.',
      ...notes,
    ],
  }
}

function throughput(samples: Samples, notes: readonly string[]): Section {
  const [, stream, burst] = MILLRACE_WORKLOADS
  return {
    title: 'Deliveries',
    reference: `${BULLMQ}, Redis with appendfsync always`,
    rows: [
      {
        what: `${stream!.count.toLocaleString('en')} due evenly over ${stream!.spreadMs / 1_000} s`,
        unit: 'records/s',
        ours: samples.of('ours', STREAM),
        bars: [{ of: 'value', atLeast: 10_000 }],
      },
      { what: '99 % within', unit: 'ms', ours: samples.of('ours', `${STREAM}, p99`) },
      {
        what: `${burst!.count.toLocaleString('en')} due within a second: time to deliver all`,
        unit: 's',
        ours: samples.of('ours', `${BURST}, seconds`),
        bars: [{ of: 'value', atMost: 10 }],
      },
      burstRow(samples, BULLMQ),
    ],
    notes: [
      'Timed from the first due time to the last read, with one partition and one consumer on the same cores. The first row ' +
        `cannot exceed the offered rate. ${BULLMQ} has ${REFERENCE_BURST.count.toLocaleString('en')} jobs due within a second, and one worker ` +
        `with a concurrency of ${WORKER_CONCURRENCY}.`,
      ...notes,
    ],
  }
}

function throughputVsPgBoss(samples: Samples, notes: readonly string[]): Section {
  return {
    title: 'Deliveries vs. pg-boss',
    reference: `${PG_BOSS} on PostgreSQL`,
    rows: [burstRow(samples, PG_BOSS)],
    notes: [
      `The same figure. ${PG_BOSS} has ${REFERENCE_BURST.count.toLocaleString('en')} jobs that are due within a second; one program fetches and ` +
        'completes 50 at a time, over 8 connections.',
      ...notes,
    ],
  }
}

function burstRow(samples: Samples, peer: string): Row {
  return {
    what: 'due within a second',
    unit: 'records/s',
    ours: samples.of('ours', BURST),
    theirs: samples.of(peer, BURST),
  }
}
