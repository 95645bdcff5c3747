import { spawn } from 'node:child_process'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { Millrace } from '../../sdk/javascript/src/node-client.ts'
import { percentile } from '../../test/support/checkers/statistics.ts'
import { freePorts } from '../../test/support/runtime/free-ports.ts'
import { packageRoot } from '../../test/support/runtime/package-root.ts'
import { sleep } from '../../test/support/runtime/wait.ts'
import type { Row, Section } from '../report/result.ts'
import { BlockDevice } from '../systems/block-device.ts'
import { javaArgs, prepareKafka } from '../systems/kafka.ts'
import { RunningPeer } from '../systems/running-broker.ts'
import { Samples } from './measurement-collector.ts'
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
const DISKS = ['no limit', '3,000 IOPS'] as const
const UNITS = { p50: 'ms', p99: 'ms', 'broker CPU': 'µs/record', 'disk writes': '/s' }
/** The stalled records are too few to decide the median. A broker that does not catch up does. */
const STALL = { what: '1000 partitions, 3,000 IOPS, p50 after a stall', ms: 2000, loadSeconds: 15 }
const SYNCING = 'Kafka with fsync'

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

/** Runs the Kafka load once. `beside` runs during its measured part. */
type Load = (
  peer: RunningPeer,
  topic: string,
  partitions: number,
  rate?: number,
  beside?: (seconds: number) => Promise<void>,
  seconds?: number,
) => Promise<Record<keyof typeof UNITS, number>>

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
  const load: Load = async (
    peer,
    topic,
    partitions,
    rate = RECORDS_PER_SECOND,
    beside,
    seconds = defaultSeconds,
  ) => {
    client.stdin.write(`${peer.bootstrap} ${topic} ${partitions} ${rate} ${seconds}\n`)
    await nextLine()
    const before = { cpu: peer.cpuSeconds(), writes: disk.writeCount, ms: performance.now() }
    const [line] = await Promise.all([nextLine(), beside?.(seconds)])
    const [p50, p99] = line.split(' ').map(Number) as [number, number]
    return {
      p50,
      p99,
      'broker CPU': (1e6 * (peer.cpuSeconds() - before.cpu)) / (rate * seconds),
      'disk writes': (1000 * (disk.writeCount - before.writes)) / (performance.now() - before.ms),
    }
  }
  return { sections: await work(plan, load, disk).finally(() => client.kill()) }
}

async function compareWithKafka(plan: Plan, load: Load, disk: BlockDevice): Promise<Section[]> {
  const samples = new Samples()
  // biome-ignore lint/complexity/noExcessiveCognitiveComplexity: listed in complexity-exemptions.ts
  await withPeers(plan, {}, async (peers) => {
    const sides = peers.map((peer) => ({ peer, name: peer.contender.name, topic: 'plain', configs: {} }))
    if (plan.hasReferences && peers[1] !== undefined)
      sides.push({ peer: peers[1], name: SYNCING, topic: 'synced', configs: { 'flush.messages': '1' } })
    for (const count of PARTITION_COUNTS) {
      for (const { peer, topic, configs } of sides) {
        await peer.createTopic(topic + count, count, configs)
        const secondsMax = count === PARTITION_COUNTS[0] ? WARM_UP_SECONDS_MAX : 0
        await warmUp(plan, [peer.pid], secondsMax, () => load(peer, topic + count, count))
      }
      for (let run = 0; run < plan.runs; run++)
        for (const kind of DISKS)
          for (const { peer, name, topic } of run % 2 === 0 ? sides : sides.toReversed()) {
            plan.log(`everyday: ${count} partitions, ${kind}, run ${run + 1} of ${plan.runs}, ${name}`)
            const measure = () => withJitPercent([peer.pid], () => load(peer, topic + count, count))
            const { result, jitPercent } = await (kind === 'no limit'
              ? measure()
              : disk.withIopsLimit(peer.pid, IOPS, measure))
            for (const [metric, value] of Object.entries({ ...result, jitPercent }))
              samples.add(name, `${count} partitions, ${kind}, ${metric}`, value)
          }
      for (let run = 0; count === 1000 && run < plan.runs; run++)
        for (const { peer, name, topic } of sides.filter(({ name }) => name !== SYNCING)) {
          plan.log(`everyday: a stall, run ${run + 1} of ${plan.runs}, ${name}`)
          const measure = () =>
            load(peer, topic + count, count, undefined, () => stall(peer), STALL.loadSeconds)
          samples.add(name, STALL.what, (await disk.withIopsLimit(peer.pid, IOPS, measure)).p50)
        }
      for (const { peer, topic } of sides) await peer.deleteTopic(topic + count)
    }
  })
  const loads = PARTITION_COUNTS.flatMap((count) => DISKS.map((kind) => `${count} partitions, ${kind}`))
  const section = (title: string, reference: string): Section => ({
    title,
    reference,
    rows: loads.flatMap((name) =>
      Object.entries(UNITS).map(([metric, unit]): Row => {
        const what = `${name}, ${metric}`
        const jitPercent = samples.of(reference, `${name}, jitPercent`)
        return {
          what,
          unit,
          ours: samples.of(plan.ours.name, what),
          theirs: samples.of(reference, what),
          jitPercent,
        }
      }),
    ),
    notes: [
      `Four Java producers send ${RECORDS_PER_SECOND} records/s of 1 KiB. Latency ends at the consumer.`,
    ],
  })
  const kafka = plan.theirs?.name ?? 'Kafka'
  const { what } = STALL
  const stallSection: Section = {
    title: 'Catching up after a stall',
    reference: kafka,
    rows: [{ what, unit: 'ms', ours: samples.of(plan.ours.name, what), theirs: samples.of(kafka, what) }],
    notes: [`The broker is paused for the first ${STALL.ms / 1000} of ${STALL.loadSeconds} s.`],
  }
  return [section('Millrace syncing, Kafka not', kafka), section('Both syncing', SYNCING), stallSection]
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
  try {
    await peer.createTopic('plain', 100)
    await queues.set('everyday', {})
    const worker = jobs.worker('everyday', async ({ payload }) => startedJobs.get(payload)!(), {
      concurrency: 50,
    })
    await disk
      .withIopsLimit(peer.pid, IOPS, async () => {
        for (let run = -2; run < plan.runs; run++)
          for (const factor of run < 0 ? [1] : RATE_FACTORS) {
            const side = run < 0 ? 'warm-up' : String(factor)
            const { p99 } = await load(peer, 'plain', 100, factor * RECORDS_PER_SECOND, async (seconds) => {
              const latencies = await callAtFixedRate(calls, factor * SERVICE_CALLS_PER_SECOND, seconds)
              for (const name of Object.keys(calls))
                samples.add(side, name, percentile(latencies.of(name, 'ms'), 0.99))
            })
            samples.add(side, 'Kafka record', p99)
          }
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
      ours: samples.of(String(factor), name),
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
): Promise<Samples> {
  const latencies = new Samples()
  const entries = Object.entries(calls)
  const pending: Promise<unknown>[] = []
  const errors: unknown[] = []
  const startMs = performance.now()
  for (let index = 0; index < rate * seconds; index++) {
    const scheduledMs = startMs + (1000 * index) / rate
    while (performance.now() < scheduledMs) await sleep(1)
    const [name, call] = entries[index % entries.length]!
    pending.push(
      call(index).then(
        () => latencies.add(name, 'ms', performance.now() - scheduledMs),
        (error) => errors.push(error),
      ),
    )
  }
  await Promise.all(pending)
  if (errors.length > 0) throw errors[0]
  return latencies
}
