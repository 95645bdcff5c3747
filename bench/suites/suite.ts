import type { LoadGenerator } from '../load/load-generator.ts'
import type { Curve, Section } from '../report/result.ts'
import type { Contender } from '../systems/broker-under-test.ts'
import { RunningPeer } from '../systems/running-broker.ts'

/** The brokers and settings for a benchmark session. */
export interface Plan {
  /** How often each contender is measured. */
  readonly runs: number
  /** Workload multiplier, normally 1. A lower value gives a smoke test whose numbers are not meaningful. */
  readonly scale: number
  readonly load: LoadGenerator
  readonly ours: Contender
  /** Kafka, or an older build if `hasReferences` is false. Null leaves its column empty. */
  readonly theirs: Contender | null
  /** Whether to skip the measurements that docs/benchmarks.md does not show. Their rows stay empty. */
  readonly isPublishedOnly: boolean
  /** False if the published suites should not measure Redis, BullMQ and the other references. */
  readonly hasReferences: boolean
  /** An existing scratch directory, removed at the end. */
  readonly directory: string
  readonly log: (line: string) => void
}

/** A part of the benchmark that can be run by itself. */
export interface Suite {
  readonly name: string
  readonly title: string
  /** True if the suite needs neither Kafka nor a Kafka client, which take minutes to install. */
  readonly isWithoutKafka?: true
  readonly run: (plan: Plan) => Promise<SuiteOutput>
}

export interface SuiteOutput {
  readonly sections: readonly Section[]
  readonly curves?: readonly Curve[]
}

/** Returns the brokers to measure. Their order alternates between runs to avoid bias. */
export function contendersOf({ ours, theirs }: Plan, run: number): Contender[] {
  if (theirs === null) return [ours]
  return run % 2 === 0 ? [ours, theirs] : [theirs, ours]
}

/** Returns running brokers in the order of `contendersOf`. */
export function inRunOrder(plan: Plan, run: number, peers: readonly RunningPeer[]): RunningPeer[] {
  return contendersOf(plan, run).map((contender) => peers.find((peer) => peer.contender === contender)!)
}

/** Runs `work` with fresh brokers and always removes them afterwards. */
export async function withPeers<T>(
  plan: Plan,
  settings: Readonly<Record<string, string>>,
  work: (peers: readonly RunningPeer[]) => Promise<T>,
): Promise<T> {
  const peers: RunningPeer[] = []
  try {
    for (const contender of contendersOf(plan, 0))
      peers.push(await RunningPeer.start(contender, plan.directory, settings))
    return await work(peers)
  } finally {
    for (const peer of peers) await peer.remove()
  }
}
