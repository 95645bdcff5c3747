import { InvalidArgumentError } from 'commander'
import { ALGORITHMS, type LimitDefinition } from '../../base/rate/limit-definition.ts'
import {
  LIMIT_MODES,
  type LimitRule,
  parseLimitRule,
} from '../../extensions/rate-limiter/rules/limit-rule.ts'
import { usageError } from '../common/cli-error.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { collectKeyValues, parseNonNegative, splitPair } from '../common/option-parsers.ts'

/** All command-line options that define a rate limit. */
export interface LimitRuleOptions extends Partial<LimitDefinition> {
  readonly match?: Readonly<Record<string, string>>
  readonly replaces?: readonly string[]
  readonly share?: Readonly<Record<string, number>>
  readonly shadow?: boolean
  readonly events?: string
  readonly onError?: string
  readonly mode?: string
  readonly sync?: string
}

/** Adds the options for a rate limit's algorithm, capacity and window. */
function withRateOptions(command: CliCommand): CliCommand {
  return command
    .option(
      '--limit <number>',
      'units that the rate limit allows per window, or concurrent requests with --algorithm concurrency',
      parseNonNegative,
    )
    .option(
      '--window <duration>',
      'rate limit window, such as 10s or 1d; for fixed_window also day, week, month or year',
    )
    .choiceOption('--algorithm <name>', 'rate limiting algorithm (default: token_bucket)', ALGORITHMS)
    .option(
      '--burst <number>',
      'maximum burst that the rate limit allows (default: --limit for token_bucket, 1 for leaky_bucket and gcra)',
      parseNonNegative,
    )
    .option(
      '--zone <name>',
      "time zone of a rate limit's calendar window (day, week, month or year), such as Europe/Berlin (default: UTC)",
    )
    .option(
      '--parts <count>',
      'number of sub-windows in a sliding_window or sliding_counter rate limit (default: 60)',
      parseNonNegative,
    )
    .option(
      '--rounding <mode>',
      'how a sliding rate limit counts its oldest, partly expired sub-window: interpolate (default) or conservative',
    )
    .option(
      '--keys <count>',
      'maximum number of keys, such as users or IP addresses, that the rate limit tracks (default: 2000000)',
      parseNonNegative,
    )
}

/** Adds all options that define a rate limit. */
export function withRuleOptions(command: CliCommand): CliCommand {
  return withRateOptions(command)
    .option('--lease <duration>', 'time after which an unreleased slot of a concurrency limit is freed')
    .option(
      '--match <name=pattern>',
      'apply the rate limit to requests with this attribute (descriptor); * is a wildcard; repeatable',
      collectKeyValues,
    )
    .option('--replaces <name...>', "other rate limits to skip when this one matches a request's attributes")
    .option(
      '--share <priority=fraction>',
      'fraction of the rate limit (0 to 1) that requests of a priority may use; repeatable',
      collectShare,
    )
    .option('--shadow', 'shadow mode: allow every request, but count those over the rate limit')
    .option('--events <topic>', 'topic that receives a record when a key is rejected or near the rate limit')
    .option('--on-error <policy>', 'result when the rate limiter is unavailable: allow (default) or deny')
    .choiceOption(
      '--mode <name>',
      'consistency mode of the rate limit in a cluster (default: strict)',
      LIMIT_MODES,
    )
    .option(
      '--sync <duration>',
      'how often brokers report rate limit usage with --mode leased or eventual (default: 100ms)',
    )
}

/** Returns the fields of a rate limit that the options give. */
export function limitFieldsFromOptions(options: LimitRuleOptions): object {
  const { algorithm, limit, window, burst, zone, parts, rounding, keys, lease } = options
  const { match, replaces, share: shares, shadow, events, onError: on_error, mode, sync } = options
  const rate = { algorithm, limit, window, burst, zone, parts, rounding, keys, lease }
  return { ...rate, match, replaces, shares, shadow, events, on_error, mode, sync }
}

/**
 * Validates the definition of a rate limit.
 * @throws CliError if it is invalid
 */
export function toLimitRule(name: string, fields: object): LimitRule {
  const rule = parseLimitRule(name, fields)
  if (typeof rule === 'string') throw usageError(rule)
  return rule
}

function collectShare(text: string, previous: Record<string, number> = {}): Record<string, number> {
  const [priority, share] = splitPair(text)
  if (!/^(0|1|0?\.\d+)$/.test(share))
    throw new InvalidArgumentError('expected PRIORITY=FRACTION with a fraction from 0 to 1, such as low=0.5.')
  return { ...previous, [priority]: Number(share) }
}
