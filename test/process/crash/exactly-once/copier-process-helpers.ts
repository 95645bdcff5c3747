import type { SourceRange } from './copied-record.ts'

/** The settings of a copier (a consume-transform-produce process), passed as JSON in its only argument. */
export interface CopierSettings {
  readonly bootstrap: string
  readonly source: string
  readonly target: string
  readonly targetPartitions: number
  readonly group: string
  readonly transactionalId: string
  /** The instance id of a static member; null for a dynamic one. */
  readonly instanceId: string | null
  readonly transactionTimeoutMs: number
  readonly sessionTimeoutMs: number
  /** Commits offsets outside the transactions. The checker must detect this deliberate bug. */
  readonly careless: boolean
}

/** The share of transactions that a copier deliberately aborts. */
export const ABORT_PROBABILITY = 0.05
export const RECORDS_PER_TRANSACTION_MAX = 200
export const TRANSACTION_MS_MAX = 150

const EXIT_CODE_FATAL = 3

/** The settings of this process. */
export function copierSettings(): CopierSettings {
  return JSON.parse(process.argv[2]!) as CopierSettings
}

/** Reports to the harness that the transactional id is initialised. */
export function printReady(): void {
  process.stdout.write('ready\n')
}

/** Reports an acknowledged commit to the harness. */
export function printCommitted(ranges: readonly SourceRange[]): void {
  const fields = ranges.map(({ partition, first, end }) => `${partition}:${first}:${end}`)
  process.stdout.write(`committed ${fields.join(' ')}\n`)
}

/** Reports a fatal error and exits. The harness then starts a replacement. */
export function exitWithError(error: unknown): void {
  const { name, message } = error as Error
  process.stdout.write(`ended ${name}: ${message.split('\n')[0]}\n`, () => process.exit(EXIT_CODE_FATAL))
}

/** Resolves when stdin closes, which is the signal to stop. */
export async function inputEnded(): Promise<void> {
  await new Promise<void>((resolve) => process.stdin.resume().on('end', resolve).on('error', resolve))
}
