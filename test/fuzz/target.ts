import type { Random } from './random.ts'

/** Fuzzes one component that handles untrusted input. */
export interface FuzzTarget {
  readonly name: string
  /** The target's relative share of the campaign time. */
  readonly weight: number
  /** Whether the target runs only with `--target`, because it affects every broker in the process. */
  readonly isOptIn?: boolean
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

/** Fails if a broker logged an unexpected exception. The broker survives one, but it is still a bug. */
export function checkNoExceptionLogged(lines: readonly string[]): void {
  const line = lines.find((text) => text.startsWith('ERROR') && text.includes(' stack='))
  invariant(line === undefined, `the broker logged an exception: ${line}`)
}
