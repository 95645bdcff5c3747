import type { CheckResult } from '../../../sdk/javascript/src/generated/paths.ts'
import type { LimitAction } from '../../extensions/rate-limiter/checks/limit-check.ts'
import { isLimitName } from '../../extensions/rate-limiter/rules/limit-rule.ts'
import { CliError, EXIT_FAILED, EXIT_OK, usageError } from '../common/cli-error.ts'
import type { HttpContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { collectKeyValues, parseNonNegative } from '../common/option-parsers.ts'
import { formatDuration } from '../common/time-arguments.ts'
import { type DomainOptions, LimitsClient } from './limits-client.ts'

/** The values of `--action`, which change a key's rate limit usage instead of checking it. */
const ACTIONS = [
  'refund',
  'penalty',
  'reset',
  'block',
  'release',
] as const satisfies readonly LimitAction['kind'][]

/** The options of `limit check`. */
interface CheckOptions extends DomainOptions {
  readonly descriptor?: Readonly<Record<string, string>>
  readonly cost?: number
  readonly priority?: string
  readonly action?: (typeof ACTIONS)[number]
  readonly for?: string
  readonly lease?: string
}

/**
 * Implements `limit check`: checks a request against rate limits and consumes quota. With `--action`, adjusts
 * the keys' usage instead.
 */
async function limitCheck(
  { output, http }: HttpContext,
  args: readonly string[],
  options: CheckOptions,
): Promise<number> {
  const { descriptor, cost, priority, action, for: duration, lease } = options
  if ((args.length === 0) === (descriptor === undefined))
    throw usageError(
      'specify the rate limits to check, either as NAME or NAME=KEY arguments or with --descriptor ATTRIBUTE=VALUE (not both)',
    )
  const target = descriptor === undefined ? { levels: args.map(parseLimitAndKey) } : { descriptor }
  const check = { ...target, cost, priority, action, for: duration, lease }
  const response = await new LimitsClient(http, options).check(check).catch((error: unknown) => {
    throw withKeyHint(error, args)
  })
  if (action === 'block' && response.allowed)
    throw new CliError(
      'the key is not blocked: no rate limit applies, or it is in shadow mode (see limit set --unset shadow)',
      EXIT_FAILED,
    )
  const isCheck = action === undefined
  await output.data(response, isCheck ? formatCheckResult(response) : formatRemaining(response))
  return response.allowed || !isCheck ? EXIT_OK : EXIT_FAILED
}

/** Suggests `login=ann` if `login ann` failed because `ann` is not a rate limit. */
function withKeyHint(error: unknown, args: readonly string[]): unknown {
  if (!(error instanceof CliError)) return error
  const index = args.findIndex((arg) => error.message === `rate limit ${arg} does not exist`)
  const name = args[index - 1]
  if (name === undefined || name.includes('=')) return error
  return new CliError(`${error.message}; if it is a key, write ${name}=${args[index]}`, error.exitCode)
}

/** Parses `NAME` or `NAME=KEY`. For example, `login=ann` selects the key `ann` of the rate limit `login`. */
function parseLimitAndKey(text: string): { readonly name: string; readonly key?: string } {
  const equals = text.indexOf('=')
  const name = equals < 0 ? text : text.slice(0, equals)
  if (!isLimitName(name))
    throw usageError(`invalid rate limit name '${name}': use NAME or NAME=KEY, such as login=ann`)
  return equals < 0 ? { name } : { name, key: text.slice(equals + 1) }
}

function formatCheckResult(response: CheckResult): string {
  const {
    allowed,
    error,
    lease,
    rejected_by: rejectedBy = [],
    retry_after_ms: retryAfterMs = null,
  } = response
  if (error !== undefined)
    return `${allowed ? 'allowed' : 'rejected'} by the on_error fallback because the rate limiter is unavailable: ${error}`
  if (allowed) return `allowed: ${formatRemaining(response)}${lease === undefined ? '' : `\nlease: ${lease}`}`
  const retryHint =
    retryAfterMs === null
      ? 'a retry cannot succeed at this cost (--cost)'
      : `retry in ${formatDuration(retryAfterMs)}`
  return `rejected by ${rejectedBy.join(' and ')}: ${formatRemaining(response)}; ${retryHint}`
}

function formatRemaining({ name, limit, remaining }: CheckResult): string {
  return name === null ? 'no rate limit applies' : `${remaining} of ${limit} remaining in ${name}`
}

/** Defines the options, help and action of `limit check` on a subcommand that the caller created. */
export function defineLimitCheckCommand(command: CliCommand): void {
  command
    .description('check a request against rate limits; exit code 1 if it is rejected')
    .option(
      '--descriptor <name=value>',
      'check every rate limit that matches this request attribute, such as user=ann; repeatable',
      collectKeyValues,
    )
    .option(
      '--cost <number>',
      'units of the rate limit to consume; 0 only reads the remaining quota (default: 1)',
      parseNonNegative,
    )
    .option(
      '--priority <name>',
      'priority of the request, for rate limits that give each priority a share (limit set --share)',
    )
    .choiceOption('--action <name>', "change the key's rate limit usage instead of checking it", ACTIONS)
    .option('--for <duration>', 'with --action block: how long the rate limit rejects the key, such as 10m')
    .option(
      '--lease <lease>',
      'with --action release: the lease ID that `limit check` printed when it took a slot of a concurrency limit',
    )
    .httpAction(limitCheck)
    .examples(
      'millrace limit check login=ann',
      'millrace limit check all per-user=ann --cost 5',
      'millrace limit check --descriptor user=ann --descriptor path=/login',
      'millrace limit check login=ann --action block --for 10m',
    )
}
