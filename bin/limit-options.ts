import { type Command, InvalidArgumentError, Option } from 'commander'
import { ALGORITHMS, type LimitDefinition } from '../src/base/rate/definition.ts'
import { MODES, type Rule, readRule } from '../src/extensions/rate-limiter/rule.ts'
import { CliError, EXIT_USAGE } from './exit-code.ts'
import { collectPair, parseWhole } from './parse.ts'

/** The options that say how much a limit lets pass. */
export type AmountOptions = Partial<LimitDefinition>

/** All options that describe a limit. */
export interface RuleOptions extends AmountOptions {
  readonly match?: Readonly<Record<string, string>>
  readonly replaces?: readonly string[]
  readonly share?: Readonly<Record<string, number>>
  readonly shadow?: boolean
  readonly events?: string
  readonly onError?: string
  readonly mode?: string
  readonly sync?: string
}

/** Adds the options that say how much a limit lets pass. */
export function withAmountOptions(command: Command): Command {
  return command
    .option(
      '--limit <number>',
      'units allowed per window, or concurrent requests for concurrency',
      parseWhole,
    )
    .option(
      '--window <duration>',
      'window, such as 10s or 1d; for fixed_window also day, week, month or year',
    )
    .addOption(
      new Option('--algorithm <name>', 'rate limiting algorithm (default: token_bucket)').choices(ALGORITHMS),
    )
    .option(
      '--burst <number>',
      'maximum burst (default: --limit for token_bucket, 1 for leaky_bucket and gcra)',
      parseWhole,
    )
    .option('--zone <name>', 'time zone of a calendar window, such as Europe/Berlin (default: UTC)')
    .option(
      '--parts <count>',
      'number of sub-windows in a sliding_window or sliding_counter (default: 60)',
      parseWhole,
    )
    .option('--rounding <mode>', 'how to count the oldest sub-window: interpolate (default) or conservative')
    .option('--keys <count>', 'maximum number of keys to track (default: 100000)', parseWhole)
}

/** Adds all options that describe a limit. */
export function withRuleOptions(command: Command): Command {
  return withAmountOptions(command)
    .option('--lease <duration>', 'time after which an unreleased concurrency slot is freed')
    .option(
      '--match <name=pattern>',
      'apply the limit to descriptors with this attribute; * is a wildcard; repeatable',
      collectPair,
    )
    .option('--replaces <name...>', 'other limits to skip when this limit matches a descriptor')
    .option(
      '--share <priority=fraction>',
      'fraction of the limit (0 to 1) that a priority may use; repeatable',
      collectShare,
    )
    .option('--shadow', 'shadow mode: allow every request, but count those over the limit')
    .option('--events <topic>', 'topic that receives a record when a key is rejected or near the limit')
    .option('--on-error <policy>', 'result when the rate limiter is unavailable: allow (default) or deny')
    .addOption(new Option('--mode <name>', 'consistency mode in a cluster (default: strict)').choices(MODES))
    .option('--sync <duration>', 'how often brokers report usage in leased or eventual mode (default: 100ms)')
}

/** The limit that options describe. Throws CliError that says what is wrong with it. */
export function ruleOf(name: string, options: RuleOptions): Rule {
  const { algorithm, limit, window, burst, zone, parts, rounding, keys, lease } = options
  const { match, replaces, share: shares, shadow, events, onError: on_error, mode, sync } = options
  const amount = { algorithm, limit, window, burst, zone, parts, rounding, keys, lease }
  const given = Object.entries({ ...amount, match, replaces, shares, shadow, events, on_error, mode, sync })
  const rule = readRule(name, Object.fromEntries(given.filter(([, value]) => value !== undefined)))
  if (typeof rule === 'string') throw new CliError(rule, EXIT_USAGE)
  return rule
}

function collectShare(text: string, before: Record<string, number> = {}): Record<string, number> {
  const [[priority, share]] = Object.entries(collectPair(text)) as [[string, string]]
  if (!/^(0|1|0?\.\d+)$/.test(share))
    throw new InvalidArgumentError('expected PRIORITY=FRACTION with a fraction from 0 to 1, such as low=0.5.')
  return { ...before, [priority]: Number(share) }
}
