import { BrokerCluster } from '../../../support/brokers/broker-cluster.ts'
import { runCli } from '../../../support/clients/run-cli.ts'
import { seededRandom } from '../../../support/data/seeded-random.ts'
import { freePorts } from '../../../support/runtime/free-ports.ts'
import { sleep } from '../../../support/runtime/wait.ts'
import { checkHistory } from '../checker.ts'
import { readFinalLog } from '../crash-runner.ts'
import type { CrashEvent } from '../history.ts'
import { RecordedHistory } from '../recorded-history.ts'
import type { Violation } from '../violations.ts'
import {
  committingConsumer,
  kafkajsProducer,
  librdkafkaConsumer,
  librdkafkaProducer,
  millraceProducer,
  type WorkloadTarget,
} from '../workload.ts'

interface DrainPlan {
  readonly directory: string
  readonly rounds: number
  readonly partitions: number
  /** The seed for kills during drains, or null for no kills. */
  readonly killSeed?: number | null
  readonly python: string | null
  readonly log: (line: string) => void
}

interface DrainReport {
  readonly acknowledged: number
  readonly consumed: number
  /** The duration of each drain. */
  readonly drainsMs: readonly number[]
  /** The highest produce latency. */
  readonly waitMsMax: number
  readonly violations: readonly Violation[]
}

const BROKERS = 4
const REPLICAS = 3
const TOPIC = 'drained'
const GROUP = 'drained-group'
/**
 * Records that a producer sends per 20 ms. Low enough for cold brokers that share two CPU cores: each record
 * is one batch and is synced on three replicas.
 */
const RECORDS_PER_TICK = 4
const SETTINGS = { 'log.segment.bytes': '1048576', 'offsets.topic.num.partitions': '3' }

/** The approximate duration of a partition reassignment. */
const MOVE_MS = 2_000

/**
 * Starts a drain, then kills and restarts a random broker. Half of the drains are first cancelled and
 * restarted.
 */
async function killDuringDrain(
  cluster: BrokerCluster,
  id: number,
  random: () => number,
  cli: (line: string) => Promise<string>,
): Promise<string> {
  await cli(`broker drain ${id}`)
  await sleep(random() * MOVE_MS)
  const isCancelled = random() < 0.5
  if (isCancelled) {
    await cli(`broker drain ${id} --cancel`)
    await sleep(random() * MOVE_MS)
    await cli(`broker drain ${id}`)
    await sleep(random() * MOVE_MS)
  }
  const victim = 1 + Math.floor(random() * BROKERS)
  await cluster.kill(victim)
  await sleep(random() * MOVE_MS)
  await cluster.start(victim)
  return `the drain of broker ${id} ${isCancelled ? 'was cancelled and restarted' : 'started'}; broker ${victim} was killed`
}

/** Tracks the highest produce latency. */
class AckLatencies {
  readonly #sentMs = new Map<string, number>()
  longestMs = 0

  record(event: CrashEvent): void {
    if (event.kind !== 'sent' && event.kind !== 'acked') return
    const name = `${event.producer} ${event.partition} ${event.sequence}`
    if (event.kind === 'sent') {
      this.#sentMs.set(name, performance.now())
      return
    }
    const waitMs = performance.now() - (this.#sentMs.get(name) ?? Number.POSITIVE_INFINITY)
    this.#sentMs.delete(name)
    this.longestMs = Math.max(this.longestMs, waitMs)
  }
}

/**
 * Drains and re-adds each of four brokers in turn, under idempotent producers and a consumer group. No client
 * may receive an error, and no record may be lost, duplicated or reordered.
 */
export async function runDrains(plan: DrainPlan): Promise<DrainReport> {
  const ports = await freePorts(2 * BROKERS)
  const hosts = Array.from({ length: BROKERS }, (_, index) => ({
    host: '127.0.0.1',
    port: ports[2 * index]!,
    peerPort: ports[2 * index + 1]!,
  }))
  const cluster = new BrokerCluster({ directory: plan.directory, hosts, settings: SETTINGS })
  const cli = async (line: string): Promise<string> => {
    const { exitCode, out, notes } = await runCli(hosts[0]!.port, line)
    if (exitCode !== 0) throw new Error(`millrace ${line}: ${notes.join('; ')}`)
    return out
  }
  try {
    await cluster.startAll()
    await cli(`topic create ${TOPIC} --partitions ${plan.partitions} --replication-factor ${REPLICAS}`)
    await cli(`cluster health --brokers ${BROKERS} --wait 5m`)
    const history = new RecordedHistory()
    const latencies = new AckLatencies()
    const record = (event: CrashEvent): void => {
      latencies.record(event)
      history.record(event)
    }
    const { partitions, python } = plan
    const target: WorkloadTarget = {
      bootstrap: cluster.bootstrap,
      topic: TOPIC,
      partitions,
      record,
      recordsPerTick: RECORDS_PER_TICK,
    }
    const producers = [
      await millraceProducer(target),
      await kafkajsProducer(target),
      ...(python === null ? [] : [librdkafkaProducer(target, python)]),
    ]
    const consumer = await (python === null
      ? committingConsumer(target, GROUP)
      : librdkafkaConsumer(target, GROUP, python))
    await history.progress(producers)
    const drainsMs: number[] = []
    const random = typeof plan.killSeed === 'number' ? seededRandom(plan.killSeed) : null
    for (let round = 0; round < plan.rounds; round++) {
      const id = BROKERS - (round % BROKERS)
      const startMs = performance.now()
      if (random !== null) plan.log(await killDuringDrain(cluster, id, random, cli))
      await cli(`broker drain ${id} --wait 10m`)
      drainsMs.push(performance.now() - startMs)
      const [description] = JSON.parse(`[${(await cli(`broker describe ${id} --json`)).trim()}]`)
      if (description.replicas !== 0)
        throw new Error(`broker ${id} still has ${description.replicas} replicas after the drain`)
      await history.progress(producers)
      plan.log(`broker ${id} was empty after ${(drainsMs.at(-1)! / 1000).toFixed(1)} s`)
      if (round + 1 < plan.rounds) await cli(`broker add ${id} --wait 10m`)
    }
    await Promise.all(producers.map((producer) => producer.stop()))
    const finalLog = await readFinalLog(cluster.bootstrap, TOPIC)
    await history.consumedUpTo(finalLog)
    await consumer.stop()
    return {
      acknowledged: history.count('acked'),
      consumed: history.count('consumed'),
      drainsMs,
      waitMsMax: latencies.longestMs,
      violations: checkHistory(history.events, finalLog),
    }
  } finally {
    await cluster.killAll()
  }
}
