import { BrokerCluster } from '../../support/broker-cluster.ts'
import { freePorts } from '../../support/free-ports.ts'
import { sayTo } from '../../support/say.ts'
import { seededRandom } from '../../support/seeded-random.ts'
import { sleep } from '../../support/turns.ts'
import { checkHistory } from '../checker.ts'
import { readFinalLog } from '../harness.ts'
import type { CrashEvent } from '../history.ts'
import { RecordedHistory } from '../recorded-history.ts'
import type { Violation } from '../violations.ts'
import {
  committingConsumer,
  kafkajsProducer,
  librdkafkaConsumer,
  librdkafkaProducer,
  ownProducer,
  type Target,
} from '../workload.ts'

/** The plan of a run: how often a broker is drained, and how many partitions there are. */
interface DrainPlan {
  readonly directory: string
  readonly rounds: number
  readonly partitions: number
  /** Decides when brokers are killed meanwhile; null: none is. */
  readonly killSeed?: number | null
  readonly python: string | null
  readonly log: (line: string) => void
}

interface DrainReport {
  readonly acknowledged: number
  readonly consumed: number
  /** How long each broker took to be empty. */
  readonly drainsMs: readonly number[]
  /** The longest time that a record has waited to be acknowledged. */
  readonly waitMsMax: number
  readonly violations: readonly Violation[]
}

const BROKERS = 4
const REPLICAS = 3
const TOPIC = 'drained'
const GROUP = 'drained-group'
/** Few enough for brokers that have just started and share two processors: each record is a batch, and each batch is synced three times. */
const RECORDS_PER_TICK = 4
const SETTINGS = { 'log.segment.bytes': '1048576', 'offsets.topic.num.partitions': '3' }

/** A move takes about so long to begin and end. */
const MOVE_MS = 2_000

/** Kills a broker while one is drained, which is called off half the time and begun again, and starts that broker again. */
async function disturb(
  cluster: BrokerCluster,
  id: number,
  random: () => number,
  say: (line: string) => Promise<string>,
): Promise<string> {
  await say(`broker drain ${id}`)
  await sleep(random() * MOVE_MS)
  const isCalledOff = random() < 0.5
  if (isCalledOff) {
    await say(`broker drain ${id} --cancel`)
    await sleep(random() * MOVE_MS)
    await say(`broker drain ${id}`)
    await sleep(random() * MOVE_MS)
  }
  const victim = 1 + Math.floor(random() * BROKERS)
  await cluster.kill(victim)
  await sleep(random() * MOVE_MS)
  await cluster.start(victim)
  return `the drain of broker ${id} ${isCalledOff ? 'was called off and begun again' : 'began'}; broker ${victim} was killed`
}

/** The time for which records wait to be acknowledged. */
class Waits {
  readonly #sentMs = new Map<string, number>()
  longestMs = 0

  note(event: CrashEvent): void {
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
 * Drains one of four brokers after the other, while idempotent producers write and a group reads, and gives each its share again. No client may
 * be told of an error, and no record be lost, doubled or out of order.
 */
export async function runDrains(plan: DrainPlan): Promise<DrainReport> {
  const ports = await freePorts(2 * BROKERS)
  const hosts = Array.from({ length: BROKERS }, (_, index) => ({
    ...{ host: '127.0.0.1', port: ports[2 * index]!, peerPort: ports[2 * index + 1]! },
  }))
  const cluster = new BrokerCluster({ directory: plan.directory, hosts, settings: SETTINGS })
  const say = async (line: string): Promise<string> => {
    const { exitCode, out, notes } = await sayTo(hosts[0]!.port, line)
    if (exitCode !== 0) throw new Error(`millrace ${line}: ${notes.join('; ')}`)
    return out
  }
  try {
    await cluster.startAll()
    await say(`topic create ${TOPIC} --partitions ${plan.partitions} --replication-factor ${REPLICAS}`)
    await say(`cluster health --brokers ${BROKERS} --wait 5m`)
    const history = new RecordedHistory()
    const waits = new Waits()
    const record = (event: CrashEvent): void => {
      waits.note(event)
      history.record(event)
    }
    const { partitions, python } = plan
    const target: Target = {
      ...{ bootstrap: cluster.bootstrap, topic: TOPIC, partitions, record },
      recordsPerTick: RECORDS_PER_TICK,
    }
    const producers = [
      await ownProducer(target),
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
      const beganMs = performance.now()
      if (random !== null) plan.log(await disturb(cluster, id, random, say))
      await say(`broker drain ${id} --wait 10m`)
      drainsMs.push(performance.now() - beganMs)
      const [share] = JSON.parse(`[${(await say(`broker describe ${id} --json`)).trim()}]`)
      if (share.replicas !== 0)
        throw new Error(`broker ${id} has ${share.replicas} replicas after its draining`)
      await history.progress(producers)
      plan.log(`broker ${id} was empty after ${(drainsMs.at(-1)! / 1000).toFixed(1)} s`)
      if (round + 1 < plan.rounds) await say(`broker add ${id} --wait 10m`)
    }
    await Promise.all(producers.map((producer) => producer.stop()))
    const finalLog = await readFinalLog(cluster.bootstrap, TOPIC)
    await history.consumedUpTo(finalLog)
    await consumer.stop()
    return {
      acknowledged: history.count('acked'),
      consumed: history.count('consumed'),
      drainsMs,
      waitMsMax: waits.longestMs,
      violations: checkHistory(history.events, finalLog),
    }
  } finally {
    await cluster.killAll()
  }
}
