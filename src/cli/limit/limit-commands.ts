import { EXIT_OK } from '../common/cli-error.ts'
import type { CommandContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { withHttpOption } from '../common/http/http-options.ts'
import { renderTable } from '../common/io/table.ts'
import { defineLimitCheckCommand } from './check-command.ts'
import { defineLimitImportCommand } from './import-command.ts'
import { type LimitRuleOptions, limitRuleFromOptions, withRuleOptions } from './limit-options.ts'
import { type DomainOptions, formatLimitFields, type LimitResponse, LimitsClient } from './limits-client.ts'
import { addLimitSimulateCommand } from './simulate-command.ts'
import { defineLimitTopCommand } from './top-command.ts'
import { defineLimitWatchCommand } from './watch-command.ts'

/** Implements `limit set`: creates or replaces a rate limit. */
async function limitSet(
  { io, json }: CommandContext,
  name: string,
  options: LimitRuleOptions & DomainOptions,
): Promise<number> {
  const rule = limitRuleFromOptions(name, options)
  const outcome = await new LimitsClient(io, options).set(rule)
  if (json) await io.out(`${JSON.stringify(rule)}\n`)
  else io.log(`${outcome} rate limit ${name}: ${formatLimitFields(rule).join(', ')}`)
  return EXIT_OK
}

/** Implements `limit list`: lists rate limits with their allowed and rejected counts. */
async function limitList({ io, json }: CommandContext, options: DomainOptions): Promise<number> {
  const limits = await new LimitsClient(io, options).list()
  if (json) {
    for (const limit of limits) await io.out(`${JSON.stringify(limit)}\n`)
    return EXIT_OK
  }
  if (limits.length === 0) {
    io.log('no rate limits')
    return EXIT_OK
  }
  const columns = [
    { title: 'NAME', name: true },
    { title: 'LIMIT', numeric: true },
    { title: 'WINDOW' },
    { title: 'ALGORITHM' },
    { title: 'ALLOWED', numeric: true },
    { title: 'REJECTED', numeric: true },
    { title: 'SHADOW', numeric: true },
    { title: 'KEYS', numeric: true },
  ]
  const rows = limits.map(({ name, limit, window = '-', algorithm = 'token_bucket', counts }) => [
    name,
    limit,
    window,
    algorithm,
    counts.allowed,
    counts.rejected,
    counts.shadow,
    counts.keys,
  ])
  await io.out(renderTable(columns, rows, { columns: io.columns, colour: io.stdoutColour }))
  for (const { name, blocked_reason: reason } of limits)
    if (reason !== undefined) io.log(`the events of limit ${name} are paused: ${reason}`)
  return EXIT_OK
}

/**
 * Implements `limit describe`: prints the definition and statistics of the given rate limits, or of all
 * limits.
 */
async function limitDescribe(
  { io, json }: CommandContext,
  names: readonly string[],
  options: DomainOptions,
): Promise<number> {
  const client = new LimitsClient(io, options)
  const limits =
    names.length === 0 ? await client.list() : await mapSequentially(names, (name) => client.get(name))
  for (const limit of limits) await io.out(json ? `${JSON.stringify(limit)}\n` : formatLimit(limit))
  if (limits.length === 0 && !json) io.log('no rate limits')
  return EXIT_OK
}

/** Implements `limit delete`: deletes rate limits and their recorded usage. */
async function limitDelete(
  { io, json }: CommandContext,
  names: readonly string[],
  options: DomainOptions,
): Promise<number> {
  const client = new LimitsClient(io, options)
  for (const name of names) {
    const limit = await client.delete(name)
    if (json) await io.out(`${JSON.stringify(limit)}\n`)
    else io.log(`deleted rate limit ${name}`)
  }
  return EXIT_OK
}

async function mapSequentially<T>(
  names: readonly string[],
  request: (name: string) => Promise<T>,
): Promise<readonly T[]> {
  const results: T[] = []
  for (const name of names) results.push(await request(name))
  return results
}

function formatLimit({ counts, owner, blocked_reason: reason, ...rule }: LimitResponse): string {
  const { allowed, near: suggestion, rejected, shadow, keys, evicted } = counts
  const lines = [
    rule.name,
    ...formatLimitFields(rule).map((field) => `  ${field}`),
    ...(owner === undefined ? [] : [`  owner ${owner}`]),
    ...(reason === undefined ? [] : [`  events paused: ${reason}`]),
    `  allowed ${allowed} (${suggestion} with less than 20% of the limit remaining)`,
    `  rejected ${rejected}${rule.shadow === true ? ` (shadow mode: would have rejected ${shadow})` : ''}`,
    `  tracked keys ${keys}${evicted === 0 ? '' : ` (${evicted} evicted)`}`,
  ]
  return `${lines.join('\n')}\n`
}

/** Registers the `limit` command and its subcommands. */
export function addLimitCommands(program: CliCommand): void {
  const group = program.command('limit').description('manage rate limits')
  const command = (usage: string, fallback = 'the domain named default'): CliCommand =>
    withHttpOption(group.command(usage)).option(
      '--domain <name>',
      `domain (namespace) of the rate limits; if omitted, ${fallback}`,
    )
  withRuleOptions(command('set <name>'))
    .description('create or replace a rate limit')
    .localAction(limitSet)
    .examples(
      'millrace limit set login --limit 3 --window 1m',
      'millrace limit set exports --limit 100 --window day --algorithm fixed_window --zone Europe/Berlin',
      "millrace limit set writes --limit 50 --window 1s --match 'user=*' --match method=POST",
    )
  command('list')
    .alias('ls')
    .description('list rate limits with their allowed and rejected request counts')
    .localAction(limitList)
    .examples('millrace limit list')
  command('describe [name...]')
    .description('show the definition and statistics of rate limits')
    .localAction(limitDescribe)
    .examples('millrace limit describe login')
  command('delete <name...>')
    .description('delete rate limits and their recorded usage')
    .localAction(limitDelete)
    .examples('millrace limit delete login')
  defineLimitCheckCommand(command('check [name=key...]'))
  defineLimitTopCommand(command('top <name>'))
  defineLimitWatchCommand(command('watch'))
  addLimitSimulateCommand(group)
  defineLimitImportCommand(command('import <files...>', 'the domain that each file names'))
}
