import type { Random } from './random.ts'

/** Fuzzes one component that handles untrusted input. */
export interface FuzzTarget {
  readonly name: string
  /** The target's relative share of the campaign time. */
  readonly weight: number
  /**
   * Runs one iteration and returns a short outcome label for the statistics. Throws if an invariant is
   * violated. Data added to `inputs` is saved in that case.
   */
  run(random: Random, inputs: FuzzInputs): string | Promise<string>
  close?(): Promise<void>
}

/** The inputs of one iteration, by name. */
export type FuzzInputs = Map<string, Buffer>

class InvariantViolation extends Error {
  override readonly name = 'InvariantViolation'
}

export function invariant(condition: boolean, message: string): asserts condition {
  if (!condition) throw new InvariantViolation(message)
}
