import { createTopic } from '../../support/clients/create-topic.ts'
import { seededRandom } from '../../support/data/seeded-random.ts'
import { sleep } from '../../support/runtime/wait.ts'
import { checkHistory } from './checker.ts'
import { type FinalRecord, parseValue } from './history.ts'
import { RecordedHistory } from './recorded-history.ts'
import type { Violation } from './violations.ts'
import {
  committingConsumer,
  kafkajsProducer,
  librdkafkaConsumer,
  librdkafkaProducer,
  millraceProducer,
  readAllRecords,
  readCommitted,
  type WorkloadTarget,
} from './workload.ts'

/** A broker or cluster that can be killed at any time and restarted on the same data. */
export interface CrashServer {
  /** Whether there are several brokers, so that some may keep running after a kill. */
  readonly isCluster?: boolean
  /** The HTTP address (host:port) of each broker. */
  readonly http?: readonly string[]
  /** The configs of the workload's topics. */
  readonly topicConfigs?: Readonly<Record<string, string>>
  /** Starts the server at its previous address. Resolves when it is ready. */
  start(): Promise<{ readonly bootstrap: string; kill(): Promise<void>; stop(): Promise<unknown> }>
  /** Starts the server and kills it after `afterMs`, whether or not it is ready. */
  killWhileStarting(afterMs: number): Promise<void>
}

/** The options of a crash test run. */
export interface CrashPlan {
  readonly server: CrashServer
  readonly rounds: number
  /** Determines the timing of the kills. */
  readonly seed: number
  /** A Python interpreter with confluent_kafka, or null to run without librdkafka clients. */
  readonly python: string | null
  readonly log?: (line: string) => void
}

interface CrashReport {
  readonly rounds: number
  readonly acknowledged: number
  readonly consumed: number
  readonly commits: number
  readonly violations: readonly Violation[]
}

const TOPIC = 'crash'
const GROUP = 'crash-group'
const PARTITIONS = 3
const LOAD_MS_MAX = 900
const PAUSE_MS_MAX = 200
const KILL_WHILE_STARTING_PROBABILITY = 0.25
const STARTING_MS_MAX = 400

/** Kills the broker `rounds` times under load, then checks that no acknowledged record or commit was lost. */
export async function runCrashRounds(plan: CrashPlan): Promise<CrashReport> {
  const random = seededRandom(plan.seed)
  const history = new RecordedHistory()
  let server = await plan.server.start()
  await createTopic(server.bootstrap, TOPIC, PARTITIONS, plan.server.topicConfigs)
  const { bootstrap } = server
  const target: WorkloadTarget = { bootstrap, topic: TOPIC, partitions: PARTITIONS, record: history.record }
  const producers = [await millraceProducer(target), await kafkajsProducer(target)]
  if (plan.python !== null) producers.push(librdkafkaProducer(target, plan.python))
  // The kafkajs consumer does not rediscover a coordinator that has moved.
  const isCluster = plan.server.isCluster === true
  const consumer =
    isCluster && plan.python !== null
      ? librdkafkaConsumer(target, GROUP, plan.python)
      : await committingConsumer(target, GROUP)
  await history.progress(producers)
  for (let round = 1; round <= plan.rounds; round++) {
    await sleep(random() * LOAD_MS_MAX)
    await server.kill()
    history.record({ kind: 'killed', round })
    await sleep(random() * PAUSE_MS_MAX)
    if (random() < KILL_WHILE_STARTING_PROBABILITY)
      await plan.server.killWhileStarting(random() * STARTING_MS_MAX)
    server = await plan.server.start()
    const requestedAt = history.events.length
    for (const [partition, offset] of await readCommitted(server.bootstrap, GROUP, TOPIC)) {
      history.record({ kind: 'commit-read', partition, offset, requestedAt })
    }
    await history.progress(producers)
    plan.log?.(`round ${round} of ${plan.rounds}: ${history.count('acked')} records acknowledged`)
  }
  await Promise.all(producers.map((producer) => producer.stop()))
  const finalLog = await readFinalLog(server.bootstrap, TOPIC)
  await history.consumedUpTo(finalLog)
  await consumer.stop()
  await server.stop()
  return {
    rounds: plan.rounds,
    acknowledged: history.count('acked'),
    consumed: history.count('consumed'),
    commits: history.count('commit-acked'),
    violations: checkHistory(history.events, finalLog),
  }
}

/** Reads and parses all records of a topic, by partition. */
export async function readFinalLog(bootstrap: string, topic: string): Promise<Map<number, FinalRecord[]>> {
  const partitions = await readAllRecords(bootstrap, topic)
  return new Map(
    [...partitions].map(([partition, records]) => [
      partition,
      records.map(({ offset, value }) => ({ offset, written: parseValue(value) })),
    ]),
  )
}
