import { type Command, Option } from 'commander'
import type { Action } from '../../src/extensions/rate-limiter/limit-check.ts'
import { isName } from '../../src/extensions/rate-limiter/rule.ts'
import { CliError, EXIT_FAILED, EXIT_OK, EXIT_USAGE } from '../exit-code.ts'
import type { Io } from '../io.ts'
import { type CheckAnswer, type DomainOptions, LimitsClient } from '../limits-client.ts'
import { collectPair, parseWhole } from '../parse.ts'
import { formatDuration } from '../time.ts'
import type { Wiring } from '../wiring.ts'

/** The actions on keys that are no checks. */
const ACTIONS = [
  'refund',
  'penalty',
  'reset',
  'block',
  'release',
] as const satisfies readonly Action['kind'][]

/** The options of `limit check`. */
interface CheckOptions extends DomainOptions {
  readonly descriptor?: Readonly<Record<string, string>>
  readonly cost?: number
  readonly priority?: string
  readonly action?: (typeof ACTIONS)[number]
  readonly for?: string
  readonly lease?: string
}

/** `limit check`: asks whether something may pass, and charges it; or does something else to the same keys. */
async function limitCheck(
  io: Io,
  json: boolean,
  words: readonly string[],
  options: CheckOptions,
): Promise<number> {
  const { descriptor, cost, priority, action, for: length, lease } = options
  if ((words.length === 0) === (descriptor === undefined))
    throw new CliError(
      'specify the rate limits to check, either as NAME or NAME=KEY arguments or with --descriptor ATTRIBUTE=VALUE (not both)',
      EXIT_USAGE,
    )
  const target = descriptor === undefined ? { levels: words.map(levelOf) } : { descriptor }
  const check = { ...target, cost, priority, action, for: length, lease }
  const answer = await new LimitsClient(io, options).check(check).catch((error: unknown) => {
    throw withKeyHint(error, words)
  })
  const isQuestion = action === undefined
  if (json) await io.out(`${JSON.stringify(answer)}\n`)
  else await io.out(`${isQuestion ? verdictText(answer) : leftText(answer)}\n`)
  return answer.allowed || !isQuestion ? EXIT_OK : EXIT_FAILED
}

/** Suggests `login=ann` if `login ann` failed because `ann` is not a rate limit. */
function withKeyHint(error: unknown, words: readonly string[]): unknown {
  if (!(error instanceof CliError)) return error
  const index = words.findIndex((word) => error.message === `rate limit ${word} does not exist`)
  const name = words[index - 1]
  if (name === undefined || name.includes('=')) return error
  return new CliError(`${error.message}; if it is a key, write ${name}=${words[index]}`, error.exitCode)
}

/** `login=ann` is the limit `login` for the key `ann`. */
function levelOf(text: string): { readonly name: string; readonly key?: string } {
  const equals = text.indexOf('=')
  const name = equals < 0 ? text : text.slice(0, equals)
  if (!isName(name))
    throw new CliError(
      `invalid rate limit name '${name}': use NAME or NAME=KEY, such as login=ann`,
      EXIT_USAGE,
    )
  return equals < 0 ? { name } : { name, key: text.slice(equals + 1) }
}

function verdictText(answer: CheckAnswer): string {
  const { allowed, error, lease, rejected_by: rejectedBy = [], retry_after_ms: retryAfterMs } = answer
  if (error !== undefined)
    return `${allowed ? 'allowed' : 'rejected'} by the on_error fallback because the rate limiter is unavailable: ${error}`
  if (allowed) return `allowed: ${leftText(answer)}${lease === undefined ? '' : `\nlease: ${lease}`}`
  const when =
    retryAfterMs === null
      ? 'a retry cannot succeed at this cost (--cost)'
      : `retry in ${formatDuration(retryAfterMs)}`
  return `rejected by ${rejectedBy.join(' and ')}: ${leftText(answer)}; ${when}`
}

function leftText({ name, limit, remaining }: CheckAnswer): string {
  return name === null ? 'no rate limit applies' : `${remaining} of ${limit} remaining in ${name}`
}

/** The `limit check` command, of which `command` has the name and the options of all its like. */
export function limitCheckCommand(command: Command, wiring: Wiring): void {
  command
    .description('check a request against rate limits; exit code 1 if it is rejected')
    .option(
      '--descriptor <name=value>',
      'check every rate limit that matches this request attribute, such as user=ann; repeatable',
      collectPair,
    )
    .option(
      '--cost <number>',
      'units of the rate limit to consume; 0 only reads the remaining quota (default: 1)',
      parseWhole,
    )
    .option(
      '--priority <name>',
      'priority of the request, for rate limits that give each priority a share (limit set --share)',
    )
    .addOption(
      new Option('--action <name>', "change the key's rate limit usage instead of checking it").choices(
        ACTIONS,
      ),
    )
    .option('--for <duration>', 'with --action block: how long the rate limit rejects the key, such as 10m')
    .option(
      '--lease <lease>',
      'with --action release: the lease ID that `limit check` printed when it took a slot of a concurrency limit',
    )
    .action((words: string[], options: CheckOptions) =>
      wiring.local(command, (io, json) => limitCheck(io, json, words, options)),
    )
  wiring.example(
    command,
    'millrace limit check login=ann',
    'millrace limit check all per-user=ann --cost 5',
    'millrace limit check --descriptor user=ann --descriptor path=/login',
    'millrace limit check login=ann --action block --for 10m',
  )
}
