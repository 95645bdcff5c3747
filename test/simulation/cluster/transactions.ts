import type { ClusterClient } from './cluster-client.ts'
import type { ReadRecord } from './partition-history.ts'
import { recordOf, type Target } from './producers.ts'
import { type Outcome, TransactionalProducer } from './transactional-producer.ts'
import { Violation } from './violation.ts'

/**
 * Checks the atomicity of one producer's transactions, each of which writes its number to every partition.
 */
export class TransactionHistory {
  readonly #name: string
  readonly #outcomes = new Map<string, Outcome>()
  committedCount = 0

  constructor(name: string) {
    this.#name = name
  }

  ended(value: string, outcome: Outcome): void {
    this.#outcomes.set(value, outcome)
    if (outcome === 'committed') this.committedCount++
  }

  /** Checks the committed records of each partition after the cluster has recovered. */
  checkFinal(partitions: readonly (readonly ReadRecord[])[], targets: readonly Target[]): void {
    const found = partitions.map((records) => new Set(records.map(({ value }) => value)))
    for (const [value, outcome] of this.#outcomes) {
      if (targets.some(({ history }) => history.isDeleted(value))) continue
      const count = found.filter((values) => values.has(value)).length
      const isAtomic = count === 0 || count === partitions.length
      const matchesOutcome = outcome === 'unknown' || count > 0 === (outcome === 'committed')
      if (!isAtomic || !matchesOutcome)
        throw new Violation(
          `${this.#name}: ${value} is ${outcome} and in ${count} of ${partitions.length} partitions`,
        )
    }
  }
}

/** Writes transactions over all partitions, one after the other, and commits most of them. */
export async function writeTransactions(
  client: ClusterClient,
  targets: readonly Target[],
  history: TransactionHistory,
  { name, pauseMs, isFinished }: { name: string; pauseMs: number; isFinished: () => boolean },
): Promise<void> {
  const { process } = client
  const producer = new TransactionalProducer(client, name, process.random() < 0.5 ? 1 : 2)
  for (let number = 0; ; number++) {
    await process.sleep(pauseMs * 2 * process.random())
    if (isFinished()) return
    const value = `${name}:${number}`
    const writes = targets.map((target) => ({
      address: target,
      records: [recordOf(client, value)],
      onAcknowledged: (offset: number) => target.history.acknowledged(offset, value),
    }))
    history.ended(value, await producer.run(writes, process.random() < 0.8))
  }
}
