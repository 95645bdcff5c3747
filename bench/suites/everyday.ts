import { spawn } from 'node:child_process'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { Millrace } from '../../sdk/javascript/src/node-client.ts'
import { percentile } from '../../test/support/checkers/statistics.ts'
import { freePorts } from '../../test/support/runtime/free-ports.ts'
import { packageRoot } from '../../test/support/runtime/package-root.ts'
import { sleep } from '../../test/support/runtime/wait.ts'
import type { Row, Saturation, Section } from '../report/result.ts'
import { BlockDevice } from '../systems/block-device.ts'
import { javaArgs, prepareKafka } from '../systems/kafka.ts'
import { RunningPeer } from '../systems/running-broker.ts'
import { Samples } from './measurement-collector.ts'
import { type FixedRateRun, probeLoad, type Watched, watchSaturation } from './saturation.ts'
import { type Plan, type Suite, type SuiteOutput, withPeers } from './suite.ts'
import { warmUp, withJitPercent } from './warm-up.ts'

const RECORDS_PER_SECOND = 5000
const SERVICE_CALLS_PER_SECOND = 1000
/** Two slow cores cannot carry both loads and their clients at the full rates. */
const RATE_FACTORS = [1, 0.5, 0.25]
const PARTITION_COUNTS = [6, 100, 1000]
const SECONDS = 6
const WARM_UP_SECONDS_MAX = 60
const IOPS = 3000
const LIMITED = '3,000 IOPS'
const DISKS = ['no limit', LIMITED] as const
const UNITS = { p50: 'ms', p99: 'ms', 'broker CPU': 'µs/record', 'disk writes': '/s' }
/** The stalled records are too few to decide the median. A broker that does not catch up does. */
const STALL = {
  what: '1000 partitions, 3,000 IOPS, p50 after a stall',
  partitions: 1000,
  ms: 2000,
  loadSeconds: 15,
}
const SYNCING = 'Kafka with fsync'
const CACHED = 'Millrace, durability=cached'

/** Measures small batches for many partitions, on this disk and with the IOPS limit of a cloud volume. Needs root. */
export const everydaySuite: Suite = {
  name: 'everyday',
  title: 'Everyday load',
  run: (plan) => withLoad(plan, compareWithKafka),
}

/** Measures jobs, locks and counters beside the everyday load, with the IOPS limit. Needs root. */
export const everydayServicesSuite: Suite = {
  name: 'everyday-services',
  title: 'Services beside everyday load',
  run: (plan) => withLoad(plan, measureServices),
}

interface LoadOptions {
  readonly rate?: number
  readonly seconds?: number
  /** Runs during the measured part of the load. */
  readonly beside?: (seconds: number) => Promise<void>
}

/** Runs the Kafka load once. */
type Load = (
  peer: RunningPeer,
  topic: string,
  partitions: number,
  options?: LoadOptions,
) => Promise<Watched<{ readonly metrics: Record<keyof typeof UNITS, number> }>>

/** A kind of topic on a running broker, whose results are recorded under `name`. */
interface Side {
  readonly name: string
  readonly peer: RunningPeer
  /** The prefix of the topics, whose names end in their partition count. */
  readonly topic: string
  readonly configs?: Readonly<Record<string, string>>
}

/** The state that the steps of the comparison with Kafka share. */
interface Bench {
  readonly plan: Plan
  readonly load: Load
  readonly disk: BlockDevice
  readonly samples: Samples
}

async function withLoad(
  plan: Plan,
  work: (plan: Plan, load: Load, disk: BlockDevice) => Promise<Section[]>,
): Promise<SuiteOutput> {
  const problem = await prepareKafka()
  if (problem !== null) throw new Error(`the Java client is unavailable: ${problem}`)
  const disk = new BlockDevice(plan.directory)
  const defaultSeconds = Math.ceil(SECONDS * plan.scale)
  const args = [
    ...javaArgs('off'),
    '-XX:TieredStopAtLevel=1',
    join(packageRoot, 'bench/load/everyday-load.java'),
  ]
  const client = spawn('java', args, { stdio: ['pipe', 'pipe', 'inherit'] })
  const lines = createInterface(client.stdout)[Symbol.asyncIterator]()
  const nextLine = async (): Promise<string> =>
    (await lines.next()).value ?? Promise.reject(new Error('the load generator has failed'))
  const load: Load = async (peer, topic, partitions, options = {}) => {
    const { rate = RECORDS_PER_SECOND, seconds = defaultSeconds, beside } = options
    client.stdin.write(`${peer.bootstrap} ${topic} ${partitions} ${rate} ${seconds}\n`)
    await nextLine()
    return await watchSaturation(rate, async () => {
      const before = { cpu: peer.cpuSeconds(), writes: disk.writeCount, ms: performance.now() }
      const [elapsedSeconds] = await Promise.all([nextLine(), beside?.(seconds)])
      const costs = {
        'broker CPU': (1e6 * (peer.cpuSeconds() - before.cpu)) / (rate * seconds),
        'disk writes': (1000 * (disk.writeCount - before.writes)) / (performance.now() - before.ms),
      }
      const latenciesMs = (JSON.parse(await nextLine()) as number[]).map((us) => us / 1000)
      const metrics = { p50: percentile(latenciesMs, 0.5), p99: percentile(latenciesMs, 0.99), ...costs }
      return { metrics, latenciesMs, seconds: Number(elapsedSeconds) }
    })
  }
  return { sections: await work(plan, load, disk).finally(() => client.kill()) }
}

async function compareWithKafka(plan: Plan, load: Load, disk: BlockDevice): Promise<Section[]> {
  const bench = { plan, load, disk, samples: new Samples() }
  await withPeers(plan, {}, async (peers) => {
    const sides = sidesOf(plan, peers)
    for (const count of PARTITION_COUNTS) {
      const secondsMax = count === PARTITION_COUNTS[0] ? WARM_UP_SECONDS_MAX : 0
      for (const { peer, topic, configs } of sides) {
        await peer.createTopic(topic + count, count, configs)
        await warmUp(plan, [peer.pid], secondsMax, () => load(peer, topic + count, count))
      }
      const unlimitedSides = sides.filter(({ name }) => name !== CACHED)
      await measureSteadyLoad(bench, unlimitedSides, count, 'no limit')
      const skipReasons = await measureSteadyLoad(bench, sides, count, LIMITED)
      if (count === STALL.partitions) {
        if (skipReasons === null) await measureStall(bench, sides.slice(0, peers.length))
        else bench.samples.skip([STALL.what], skipReasons)
      }
      for (const { peer, topic } of sides) await peer.deleteTopic(topic + count)
    }
  })
  return comparisonSections(bench)
}

/** Returns each broker with its default settings, followed by each with the durability of the other. */
function sidesOf({ hasReferences }: Plan, peers: readonly RunningPeer[]): Side[] {
  const sides = peers.map((peer): Side => ({ name: peer.contender.name, peer, topic: 'plain' }))
  if (!hasReferences) return sides
  const [ours, theirs] = peers
  sides.push({ name: CACHED, peer: ours!, topic: 'cached', configs: { durability: 'cached' } })
  if (theirs !== undefined)
    sides.push({ name: SYNCING, peer: theirs, topic: 'synced', configs: { 'flush.messages': '1' } })
  return sides
}

/** Measures the sides in turns. Resolves to the reasons if the load was skipped, and otherwise to null. */
async function measureSteadyLoad(
  { plan, load, disk, samples }: Bench,
  sides: readonly Side[],
  count: number,
  kind: (typeof DISKS)[number],
): Promise<Saturation[] | null> {
  const what = `${count} partitions, ${kind}`
  const loadOnDisk = ({ peer, topic }: Side, options?: LoadOptions): ReturnType<Load> => {
    const work = () => load(peer, topic + count, count, options)
    return kind === LIMITED ? disk.withIopsLimit(peer.pid, IOPS, work) : work()
  }
  const skipReasons = await probeLoad(sides, (side, seconds) => loadOnDisk(side, { seconds }))
  if (skipReasons !== null) {
    const metrics = Object.keys(UNITS).map((metric) => `${what}, ${metric}`)
    samples.skip(metrics, skipReasons)
    return skipReasons
  }
  for (let run = 0; run < plan.runs; run++)
    for (const side of run % 2 === 0 ? sides : sides.toReversed()) {
      plan.log(`everyday: ${what}, run ${run + 1} of ${plan.runs}, ${side.name}`)
      const { result, jitPercent } = await withJitPercent([side.peer.pid], () => loadOnDisk(side))
      for (const [metric, value] of Object.entries({ ...result.metrics, jitPercent }))
        samples.add(side.name, `${what}, ${metric}`, value, result.saturation)
    }
  return null
}

async function measureStall({ plan, load, disk, samples }: Bench, sides: readonly Side[]): Promise<void> {
  const { what, partitions, loadSeconds } = STALL
  for (let run = 0; run < plan.runs; run++)
    for (const { name, peer, topic } of sides) {
      plan.log(`everyday: a stall, run ${run + 1} of ${plan.runs}, ${name}`)
      const { metrics, saturation } = await disk.withIopsLimit(peer.pid, IOPS, () =>
        load(peer, topic + partitions, partitions, { seconds: loadSeconds, beside: () => stall(peer) }),
      )
      samples.add(name, what, metrics.p50, saturation)
    }
}

function comparisonSections({ plan, samples }: Bench): Section[] {
  const section = (title: string, ours: string, reference: string, disks: readonly string[]): Section => ({
    title,
    reference,
    rows: PARTITION_COUNTS.flatMap((count) => disks.map((kind) => `${count} partitions, ${kind}`)).flatMap(
      (name) =>
        Object.entries(UNITS).map(([metric, unit]): Row => {
          const what = `${name}, ${metric}`
          const jitPercent = samples.of(reference, `${name}, jitPercent`)
          return { what, unit, ...samples.figures(what, ours, reference), jitPercent }
        }),
    ),
    notes: [
      `Four Java producers send ${RECORDS_PER_SECOND} records/s of 1 KiB. Latency ends at the consumer.`,
    ],
  })
  const kafka = plan.theirs?.name ?? 'Kafka'
  return [
    section('Millrace syncing, Kafka not', plan.ours.name, kafka, DISKS),
    section('Neither syncing', CACHED, kafka, [LIMITED]),
    section('Both syncing', plan.ours.name, SYNCING, DISKS),
    {
      title: 'Catching up after a stall',
      reference: kafka,
      rows: [{ what: STALL.what, unit: 'ms', ...samples.compare(plan, STALL.what) }],
      notes: [`The broker is paused for the first ${STALL.ms / 1000} of ${STALL.loadSeconds} s.`],
    },
  ]
}

async function stall({ pid }: RunningPeer): Promise<void> {
  process.kill(pid, 'SIGSTOP')
  await sleep(STALL.ms)
  process.kill(pid, 'SIGCONT')
}

async function measureServices(plan: Plan, load: Load, disk: BlockDevice): Promise<Section[]> {
  const address = `127.0.0.1:${(await freePorts(1))[0]}`
  const peer = await RunningPeer.start(plan.ours, plan.directory, { 'http.listener': address })
  const { queues, jobs, locks, counters } = new Millrace(`http://${address}`)
  const startedJobs = new Map<unknown, () => void>()
  const calls: Record<string, (index: number) => Promise<unknown>> = {
    'enqueue to start of a job': (index) =>
      Promise.all([
        new Promise<void>((resolve) => startedJobs.set(index, resolve)),
        jobs.enqueue('everyday', index),
      ]),
    'lock and unlock': (index) => locks.withLock(`order-${index % 1000}`, async () => {}),
    'counter increment': (index) => counters.increment('everyday', `page-${index % 1000}`),
  }
  const samples = new Samples()
  const measure = async (side: string, factor: number): Promise<void> => {
    const callRate = factor * SERVICE_CALLS_PER_SECOND
    const beside = async (seconds: number): Promise<void> => {
      const { byName, saturation } = await watchSaturation(callRate, () =>
        callAtFixedRate(calls, callRate, seconds),
      )
      for (const name of Object.keys(calls))
        samples.add(side, name, percentile(byName.of(name, 'ms'), 0.99), saturation)
    }
    const { metrics, saturation } = await load(peer, 'plain', 100, {
      rate: factor * RECORDS_PER_SECOND,
      beside,
    })
    samples.add(side, 'Kafka record', metrics.p99, saturation)
  }
  try {
    await peer.createTopic('plain', 100)
    await queues.set('everyday', {})
    const worker = jobs.worker('everyday', async ({ payload }) => startedJobs.get(payload)!(), {
      concurrency: 50,
    })
    await disk
      .withIopsLimit(peer.pid, IOPS, async () => {
        for (let run = -2; run < plan.runs; run++)
          for (const factor of run < 0 ? [1] : RATE_FACTORS)
            await measure(run < 0 ? 'warm-up' : String(factor), factor)
      })
      .finally(() => worker.stop())
  } finally {
    await peer.remove()
  }
  return RATE_FACTORS.map((factor) => ({
    title: `${factor * SERVICE_CALLS_PER_SECOND} operations/s beside ${factor * RECORDS_PER_SECOND} records/s`,
    reference: null,
    rows: [...Object.keys(calls), 'Kafka record'].map((name) => ({
      what: `${name}, p99`,
      unit: 'ms',
      ...samples.figures(name, String(factor)),
      bars: [{ of: 'value', atMost: 100 }],
    })),
    notes: ['The records go to 100 partitions. The broker has 3,000 IOPS.'],
  }))
}

/** Makes the calls in turns. A latency counts from the scheduled time, so a slow broker cannot lower the rate. */
async function callAtFixedRate(
  calls: Record<string, (index: number) => Promise<unknown>>,
  rate: number,
  seconds: number,
): Promise<FixedRateRun & { readonly byName: Samples }> {
  const byName = new Samples()
  const latenciesMs: number[] = []
  const entries = Object.entries(calls)
  const pending: Promise<unknown>[] = []
  const errors: unknown[] = []
  const startMs = performance.now()
  for (let index = 0; index < rate * seconds; index++) {
    const scheduledMs = startMs + (1000 * index) / rate
    while (performance.now() < scheduledMs) await sleep(1)
    const [name, call] = entries[index % entries.length]!
    const record = (): void => {
      const latencyMs = performance.now() - scheduledMs
      byName.add(name, 'ms', latencyMs)
      latenciesMs.push(latencyMs)
    }
    pending.push(call(index).then(record, (error) => errors.push(error)))
  }
  await Promise.all(pending)
  if (errors.length > 0) throw errors[0]
  return { byName, latenciesMs, seconds: (performance.now() - startMs) / 1000 }
}
