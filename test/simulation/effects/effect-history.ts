import type { PartitionId } from '../../../src/state-machine/service/service-machine.ts'
import { RESENT_PREFIX } from './resending-word-count.ts'
import { Violation } from './violation.ts'

/**
 * The output records (effects) that one state machine has committed for one target partition, and how many of
 * them were delivered.
 */
interface TargetEffects {
  readonly target: PartitionId
  readonly firstSequence: number
  readonly values: string[]
  deliveredCount: number
}

/**
 * Compares the output records (effects) in a state machine's committed log with the records that their target
 * partitions have committed.
 */
export class EffectHistory {
  readonly #byTarget = new Map<string, TargetEffects>()
  readonly #ofDeletedTopics: TargetEffects[] = []
  /** The values of all output records that the state machine has ever emitted. */
  readonly values = new Set<string>()
  readonly #isDeleted: (topicId: string) => boolean

  readonly #mayRepeat: boolean

  constructor(isDeleted: (topicId: string) => boolean, mayRepeat: boolean) {
    this.#isDeleted = isDeleted
    this.#mayRepeat = mayRepeat
  }

  /** Registers a target, whose first sequence number need not be 0. */
  begin(target: PartitionId, firstSequence: number): void {
    if (!this.#byTarget.has(keyOf(target)))
      this.#byTarget.set(keyOf(target), { target, firstSequence, values: [], deliveredCount: 0 })
  }

  /**
   * Records an output record that the state machine committed for `target`. Returns true if it is new, and
   * false if a checkpoint repeats it.
   */
  decided(target: PartitionId, sequence: number, value: string): boolean {
    this.begin(target, 0)
    const effects = this.#byTarget.get(keyOf(target))!
    const index = sequence - effects.firstSequence
    if (index < effects.values.length) {
      if (effects.values[index] !== value)
        throw new Violation(`'${value}' reused the sequence number of another effect`)
      return false
    }
    if (index > effects.values.length) throw new Violation(`a sequence number was skipped before '${value}'`)
    if (this.values.has(value)) throw new Violation(`'${value}' was decided twice`)
    if (value.startsWith(RESENT_PREFIX) && !this.#targetedDeletedTopic(value.slice(RESENT_PREFIX.length)))
      throw new Violation(`'${value}' was returned as undeliverable, but its topic exists`)
    effects.values.push(value)
    this.values.add(value)
    return true
  }

  #targetedDeletedTopic(value: string): boolean {
    return [...this.#ofDeletedTopics, ...this.#byTarget.values()].some(
      ({ target, values }) => this.#isDeleted(target.topicId) && values.includes(value),
    )
  }

  markedDone(target: PartitionId, sequence: number): void {
    const effects = this.#byTarget.get(keyOf(target))
    if (effects === undefined || this.#isDeleted(target.topicId)) return
    if (sequence >= effects.firstSequence + effects.deliveredCount)
      throw new Violation(`sequence ${sequence} was marked as done before its delivery`)
  }

  delivered(target: PartitionId, value: string): void {
    const effects = this.#byTarget.get(keyOf(target))
    const expected = effects?.values[effects.deliveredCount]
    if (this.#mayRepeat && effects?.values.slice(0, effects.deliveredCount).includes(value)) return
    if (effects === undefined || expected !== value)
      throw new Violation(`'${value}' was delivered, expected '${expected ?? 'nothing'}'`)
    effects.deliveredCount++
  }

  topicDeleted(topicId: string): void {
    for (const [key, effects] of this.#byTarget)
      if (effects.target.topicId === topicId) {
        this.#ofDeletedTopics.push(effects)
        this.#byTarget.delete(key)
      }
  }

  /**
   * Checks that every output record of the state machine was delivered, or returned as undeliverable if its
   * topic was deleted.
   */
  checkAllDelivered(): void {
    for (const { target, values, deliveredCount } of [...this.#ofDeletedTopics, ...this.#byTarget.values()])
      for (const value of values.slice(deliveredCount)) {
        if (!this.#isDeleted(target.topicId)) throw new Violation(`'${value}' was never delivered`)
        if (!this.values.has(RESENT_PREFIX + value))
          throw new Violation(`'${value}' was not returned as undeliverable`)
      }
  }
}

export function keyOf({ topicId, partition }: PartitionId): string {
  return `${topicId}${partition}`
}
