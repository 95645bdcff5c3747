import { comparePositions, type LogPosition } from '../../../src/raft/model/log-position.ts'
import type { ReplicaId } from '../../../src/raft/model/replica-id.ts'
import type { Batch, InitialLog, ModelLog } from './model-log.ts'

/** A violation of a Raft safety property (Ongaro's thesis, figure 3.2). */
export class Violation extends Error {
  override readonly name = 'Violation'
}

/**
 * Checks Raft safety: each term has at most one leader, a leader has all previously committed entries, and
 * only one value is ever committed at an offset.
 */
export class Oracle {
  readonly #leaders = new Map<number, ReplicaId>()
  /** Committed batches by offset, with the term in which each was committed. */
  readonly #committed = new Map<number, Batch>()
  readonly #ends = new Map<ReplicaId, LogPosition>()
  /** The number of batches committed during the run. */
  commits = 0
  elections = 0

  /** Registers a log that was committed before the run started, no later than in its last term. */
  initialize({ marks, batches = [] }: InitialLog): void {
    for (const batch of batches) this.#committed.set(batch.baseOffset, { ...batch, term: marks.at(-1)!.term })
  }

  elected(id: ReplicaId, term: number, log: ModelLog): void {
    const other = this.#leaders.get(term)
    if (other !== undefined && other !== id) throw new Violation(`${other} and ${id} lead in term ${term}`)
    this.#leaders.set(term, id)
    this.elections++
    const stored = new Map(log.batches.map((batch) => [batch.baseOffset, batch.value]))
    for (const [offset, { value, term: commitTerm }] of this.#committed)
      if (commitTerm < term && offset >= log.startOffset && stored.get(offset) !== value)
        throw new Violation(`${id} leads in term ${term} without ${value} at offset ${offset}`)
  }

  committed(id: ReplicaId, commit: LogPosition, log: ModelLog): void {
    const before = this.#ends.get(id)
    if (before !== undefined && comparePositions(before, commit) === 0) return
    this.#ends.set(id, commit)
    for (const batch of log.batches) {
      if (batch.endOffset > commit.offset) break
      const known = this.#committed.get(batch.baseOffset)
      if (known === undefined) {
        this.#committed.set(batch.baseOffset, { ...batch, term: commit.term })
        this.commits++
      } else if (known.value !== batch.value)
        throw new Violation(
          `${known.value} and then ${batch.value} are committed at offset ${batch.baseOffset}`,
        )
    }
  }
}
