import { usageError } from '../common/cli-error.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { parseCount, parseDurationMs } from '../common/option-parsers.ts'

/** The command-line options for the retry policy of a queue or job. */
export interface RetryOptions {
  readonly attempts?: number
  readonly atMostOnce?: boolean
  readonly retryDelay?: number
  readonly retryDelayMax?: number
}

/** Adds the options of `RetryOptions`. The scope selects the defaults that the help shows. */
export function withRetryOptions(command: CliCommand, scope: 'queue' | 'job'): CliCommand {
  const orElse = (value: string) => `(default: ${scope === 'queue' ? value : "the queue's"})`
  return command
    .option(
      '--attempts <count>',
      `maximum number of attempts per job, including the first ${orElse('3')}`,
      parseCount,
    )
    .option('--at-most-once', 'never start a job twice, even after a crash or a shutdown of its worker')
    .option(
      '--retry-delay <duration>',
      `delay before the first retry of a job; doubles with each retry ${orElse('10s')}`,
      parseDurationMs,
    )
    .option('--retry-delay-max <duration>', `maximum delay between retries ${orElse('1h')}`, parseDurationMs)
}

/** Converts the options to the policy of the HTTP API. Returns undefined if none is set. */
export function toRetry({ attempts, atMostOnce, retryDelay, retryDelayMax }: RetryOptions) {
  if (atMostOnce && (attempts ?? 1) !== 1)
    throw usageError('--at-most-once allows only one attempt: omit --attempts')
  const retry = {
    attempts,
    delay_ms: retryDelay,
    delay_max_ms: retryDelayMax,
    ...(atMostOnce && { attempts: 1, stalls: 0 }),
  }
  return Object.values(retry).some((value) => value !== undefined) ? retry : undefined
}
