import type { Mutant } from './mutant.ts'
import { type MutantSuite, runMutants } from './mutation-test-runner.ts'
import { describeOptions, flag, integer, type Options, parseOptions, text, type Values } from './options.ts'

interface Definition<Declared extends Options, Kind extends Mutant> {
  /** Further help text, such as requirements and pass criteria. */
  readonly details?: string
  readonly options: Declared
  /** Runs the test harness with its parsed options. Fails by throwing or by resolving to false. */
  readonly run: (options: Values<Declared>) => Promise<boolean> | Promise<void>
  /** Adds the options --mutants, --mutant and --every. */
  readonly mutants?: (options: Values<Declared>) => MutantSuite<Kind>
}

export interface Harness {
  readonly help: string
  /** Resolves to whether the harness passed. */
  run(args: readonly string[]): Promise<boolean>
}

const MUTANT_OPTIONS = {
  mutants: flag('inject one known bug at a time, and check that the harness detects it'),
  mutant: text('like --mutants, for the mutants whose name contains TEXT'),
  every: integer('with --mutants, run only every Nth mutant', 1),
}

export function defineHarness<Declared extends Options, Kind extends Mutant>(
  definition: Definition<Declared, Kind>,
): Harness {
  const { details, options, run, mutants } = definition
  const declared: Options = { ...options, ...(mutants && MUTANT_OPTIONS) }
  return {
    help: `${describeOptions(declared)}\n\n${details ?? ''}`.trimEnd(),
    async run(args) {
      const values = parseOptions(declared, args) as Values<Declared>
      const mode = values as Values<typeof MUTANT_OPTIONS>
      if (mutants !== undefined && (mode.mutants || mode.mutant !== undefined))
        return await runMutants(mutants(values), mode.mutant ?? '', mode.every)
      return (await run(values)) !== false
    },
  }
}
