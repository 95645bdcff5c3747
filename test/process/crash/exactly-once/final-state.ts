import { listTransactions } from '../../../../src/kafka-client/admin/transaction-admin.ts'
import type { Cluster } from '../../../../src/kafka-client/cluster.ts'
import { fetchCommittedOffsets } from '../../../../src/kafka-client/consume/committed-offsets.ts'
import { openCluster } from '../../../support/clients/connect-kafka-client.ts'
import { sleep } from '../../../support/runtime/wait.ts'
import { readCommittedRecords, topicEnds } from '../committed-records.ts'
import { type FinalRecord, parseValue } from '../history.ts'
import { type BlockedPartition, type CopiedRecord, type FinalState, parseCopy } from './copied-record.ts'
import type { Pipeline } from './copier-supervisor.ts'

const WAIT_MS = 100
const OPEN_STATES = ['Ongoing', 'PrepareCommit', 'PrepareAbort']

/** Reads the state of an exactly-once run through the Millrace client. */
export class Observer {
  readonly #cluster: Cluster
  readonly #source: string

  private constructor(cluster: Cluster, source: string) {
    this.#cluster = cluster
    this.#source = source
  }

  static async open(bootstrap: string, source: string): Promise<Observer> {
    return new Observer(await openCluster(bootstrap), source)
  }

  close(): void {
    this.#cluster.close()
  }

  /**
   * Waits until every group has reached the end of the source and no transaction is open. Gives up after
   * `quietMs` without progress.
   */
  async waitUntilSettled(pipelines: readonly Pipeline[], quietMs: number): Promise<void> {
    const ends = await topicEnds(this.#cluster, this.#source, 0)
    const isAtEnd = (committed: ReadonlyMap<number, number>): boolean =>
      [...ends].every(([partition, end]) => (committed.get(partition) ?? 0) >= end)
    let before = ''
    let endMs = 0
    for (;;) {
      const committed = await Promise.all(pipelines.map(({ group }) => this.committed(group)))
      const open = await this.open()
      if (committed.every(isAtEnd) && open.length === 0) return
      const current = JSON.stringify([...committed.map((offsets) => [...offsets]), open])
      if (current !== before) endMs = performance.now() + quietMs
      else if (performance.now() > endMs) return
      before = current
      await sleep(WAIT_MS)
    }
  }

  /** The offsets that a group has committed in the source, by partition. */
  async committed(group: string): Promise<Map<number, number>> {
    const offsets = await fetchCommittedOffsets(this.#cluster, group)
    return new Map(offsets.map(({ partition, offset }) => [partition, offset]))
  }

  /** Lists the transactional ids with an unfinished transaction. */
  async open(): Promise<string[]> {
    const listed = await listTransactions(this.#cluster, { states: OPEN_STATES })
    return listed.map(({ transactionalId, state }) => `${transactionalId}: ${state}`)
  }

  /** Reads the checker's input. `seen` has the records that were consumed during the run, by topic. */
  async finalState(
    pipelines: readonly Pipeline[],
    seen: ReadonlyMap<string, ReadonlyMap<number, readonly CopiedRecord[]>> | null,
  ): Promise<FinalState> {
    const source = await readCommittedRecords<FinalRecord>(
      this.#cluster,
      this.#source,
      ({ offset, value }) => ({ offset, written: parseValue(String(value)) }),
    )
    const outcomes = []
    for (const { plan, target, group, commits } of pipelines) {
      outcomes.push({
        name: plan.name,
        target: await this.readCopies(target),
        seen: seen === null ? null : (seen.get(target) ?? new Map()),
        commits,
        committed: await this.committed(group),
      })
    }
    const topics = [this.#source, ...pipelines.map(({ target }) => target), '__consumer_offsets']
    const heldBack = (await Promise.all(topics.map((topic) => this.#heldBack(topic)))).flat()
    return { source, pipelines: outcomes, heldBack, open: await this.open() }
  }

  /** The committed records of a target. */
  async readCopies(topic: string): Promise<Map<number, CopiedRecord[]>> {
    return await readCommittedRecords(this.#cluster, topic, ({ offset, value }) => ({
      offset,
      copy: parseCopy(String(value)),
    }))
  }

  async #heldBack(topic: string): Promise<BlockedPartition[]> {
    const stable = await topicEnds(this.#cluster, topic, 1)
    return [...(await topicEnds(this.#cluster, topic, 0))]
      .map(([partition, highWatermark]) => ({
        topic,
        partition,
        lastStableOffset: stable.get(partition)!,
        highWatermark,
      }))
      .filter(({ lastStableOffset, highWatermark }) => lastStableOffset !== highWatermark)
  }
}
