import type { LimitWithCounts } from '../../../sdk/javascript/src/generated/paths.ts'
import type { HttpContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { withHttpOption } from '../common/http/http-options.ts'
import {
  type DefinitionOptions,
  saveDefinition,
  withDefinitionOptions,
} from '../common/http/save-definition.ts'
import { parseCount } from '../common/option-parsers.ts'
import { formatDuration } from '../common/time-arguments.ts'
import { defineLimitCheckCommand } from './check-command.ts'
import { defineLimitImportCommand } from './import-command.ts'
import {
  type LimitRuleOptions,
  limitFieldsFromOptions,
  toLimitRule,
  withRuleOptions,
} from './limit-options.ts'
import { type DomainOptions, formatLimitFields, LimitsClient } from './limits-client.ts'
import { addLimitOverrideCommands } from './override-commands.ts'
import { defineLimitWatchCommand } from './watch-command.ts'

/** Implements `limit set`: creates or changes a rate limit. */
async function limitSet(
  { output, http }: HttpContext,
  name: string,
  options: LimitRuleOptions & DomainOptions & DefinitionOptions,
): Promise<void> {
  const client = new LimitsClient(http, options)
  await saveDefinition(options, {
    read: () => client.read(name),
    changes: () => limitFieldsFromOptions(options),
    write: async (fields: object, precondition) => {
      const rule = toLimitRule(name, fields)
      const outcome = (await client.set(rule, precondition)) === 'created' ? 'created' : 'updated'
      await output.status(rule, `${outcome} rate limit ${name}: ${formatLimitFields(rule).join(', ')}`)
    },
  })
}

/** Implements `limit list`: lists rate limits with their allowed and rejected counts. */
async function limitList({ output, http }: HttpContext, options: DomainOptions): Promise<void> {
  const limits = await new LimitsClient(http, options).list()
  await output.list(limits, {
    empty: 'no rate limits',
    columns: [
      { title: 'NAME', name: true, value: (limit) => limit.name },
      { title: 'LIMIT', numeric: true, value: (limit) => limit.limit },
      { title: 'WINDOW', value: (limit) => limit.window },
      { title: 'ALGORITHM', value: (limit) => limit.algorithm ?? 'token_bucket' },
      { title: 'ALLOWED', numeric: true, value: (limit) => limit.counts.allowed },
      { title: 'REJECTED', numeric: true, value: (limit) => limit.counts.rejected },
      { title: 'SHADOW', numeric: true, value: (limit) => limit.counts.shadow },
      { title: 'KEYS', numeric: true, value: (limit) => limit.counts.keys },
    ],
  })
  for (const { name, blocked_reason: reason } of limits)
    if (reason !== undefined) output.info(`the events of limit ${name} are paused: ${reason}`)
}

/**
 * Implements `limit describe`: prints the definition and statistics of the given rate limits, or of all
 * limits.
 */
async function limitDescribe(
  { output, http }: HttpContext,
  names: readonly string[],
  options: DomainOptions,
): Promise<void> {
  const client = new LimitsClient(http, options)
  const limits = names.length === 0 ? [...(await client.list())] : []
  for (const name of names) limits.push(await client.get(name))
  for (const limit of limits) await output.data(limit, formatLimit(limit))
  if (limits.length === 0) output.info('no rate limits')
}

/** Implements `limit delete`: deletes rate limits and their recorded usage. */
async function limitDelete(
  { output, http }: HttpContext,
  names: readonly string[],
  options: DomainOptions,
): Promise<void> {
  const client = new LimitsClient(http, options)
  for (const name of names) {
    const limit = await client.delete(name)
    await output.status(limit, `deleted rate limit ${name}`)
  }
}

/** Implements `limit domain`: shows or changes how a domain is partitioned. */
async function limitDomain(
  { output, http }: HttpContext,
  domain: string,
  { partitionBy }: { readonly partitionBy?: 'domain' | 'key' },
): Promise<void> {
  const settings = await new LimitsClient(http, { domain }).domain(partitionBy)
  await output.data(settings, `rate limit domain ${domain} is partitioned by ${settings.partition_by}`)
}

function formatLimit({ counts, owner, blocked_reason: reason, ...rule }: LimitWithCounts): string {
  const { allowed, near, rejected, shadow, keys, evicted, overrides } = counts
  const lines = [
    rule.name,
    ...formatLimitFields(rule).map((field) => `  ${field}`),
    ...(owner === undefined ? [] : [`  owner ${owner}`]),
    ...(reason === undefined ? [] : [`  events paused: ${reason}`]),
    `  allowed ${allowed} (${near} with less than 20% of the limit remaining)`,
    `  rejected ${rejected}${rule.shadow === true ? ` (shadow mode: would have rejected ${shadow})` : ''}`,
    `  tracked keys ${keys}${evicted === 0 ? '' : ` (${evicted} evicted)`}`,
    ...(overrides === 0 ? [] : [`  overrides ${overrides}`]),
  ]
  return lines.join('\n')
}

/** The options of `limit top`. */
interface TopOptions extends DomainOptions {
  readonly by: 'used' | 'rejected'
  readonly top: number
}

/**
 * Implements `limit top`: prints a rate limit's keys with the highest recent usage or the most rejections.
 */
async function limitTop({ output, http }: HttpContext, name: string, options: TopOptions): Promise<void> {
  const { period_ms: periodMs, keys: allKeys } = await new LimitsClient(http, options).top(name, options.by)
  const keys = allKeys.slice(0, options.top)
  await output.list(keys, {
    columns: [
      { title: 'KEY', name: true, value: (entry) => entry.key || null },
      { title: 'USED', numeric: true, value: (entry) => entry.used },
      { title: 'REJECTED', numeric: true, value: (entry) => entry.rejected },
      { title: 'OVERRIDE', numeric: true, value: (entry) => entry.override },
    ],
  })
  const period = formatDuration(Math.round(periodMs / 1_000) * 1_000)
  output.info(
    keys.length === 0
      ? `no requests were ${options.by === 'used' ? 'allowed' : 'rejected'} in the last ${period} by this rate limit`
      : `rate limit totals for the last ${period}`,
  )
}

/** Defines the options, help and action of `limit top` on a subcommand that the caller created. */
function defineLimitTopCommand(command: CliCommand): void {
  command
    .description('show the busiest keys of a rate limit in the last 1 to 2 minutes')
    .choiceOption(
      '--by <metric>',
      'sort rate limit keys by units allowed (used) or units rejected',
      ['used', 'rejected'],
      'used',
    )
    .option('--top <count>', 'number of rate limit keys to show, at most 400', parseCount, 20)
    .httpAction(limitTop)
    .examples('millrace limit top login', 'millrace limit top login --by rejected')
}

/** Registers the `limit` command and its subcommands. */
export function addLimitCommands(program: CliCommand): void {
  const group = program.command('limit').description('manage rate limits')
  const withOptions = (subcommand: CliCommand, fallback = 'the domain named default'): CliCommand =>
    withHttpOption(subcommand).option(
      '--domain <name>',
      `domain (namespace) of the rate limits; if omitted, ${fallback}`,
    )
  const command = (usage: string, fallback?: string) => withOptions(group.command(usage), fallback)
  withDefinitionOptions(withRuleOptions(command('set <name>')))
    .description('create a rate limit, or change its settings')
    .httpAction(limitSet)
    .examples(
      'millrace limit set login --limit 3 --window 1m',
      'millrace limit set login --unset shadow',
      'millrace limit set exports --limit 100 --window day --algorithm fixed_window --zone Europe/Berlin',
      "millrace limit set writes --limit 50 --window 1s --match 'user=*' --match method=POST",
    )
  command('list')
    .alias('ls')
    .description('list rate limits with their allowed and rejected request counts')
    .httpAction(limitList)
    .examples('millrace limit list')
  command('describe [name...]')
    .description('show the definition and statistics of rate limits')
    .httpAction(limitDescribe)
    .examples('millrace limit describe login')
  command('delete <name...>')
    .description('delete rate limits, their overrides and their recorded usage')
    .httpAction(limitDelete)
    .examples('millrace limit delete login')
  withHttpOption(group.command('domain <name>'))
    .description('show or change how a domain (namespace) of rate limits is partitioned')
    .choiceOption(
      '--partition-by <unit>',
      'key spreads the checks over all cores and brokers; the domain must have no limits',
      ['domain', 'key'],
    )
    .httpAction(limitDomain)
    .examples('millrace limit domain api --partition-by key')
  defineLimitCheckCommand(command('check [name=key...]'))
  addLimitOverrideCommands(group, withOptions)
  defineLimitTopCommand(command('top <name>'))
  defineLimitWatchCommand(command('watch'))
  defineLimitImportCommand(command('import <files...>', 'the domain that each file names'))
}
