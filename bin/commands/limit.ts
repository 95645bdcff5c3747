import type { Command } from 'commander'
import { withHttpOption } from '../broker-http.ts'
import { EXIT_OK } from '../exit-code.ts'
import type { Io } from '../io.ts'
import { type RuleOptions, ruleOf, withRuleOptions } from '../limit-options.ts'
import { type DomainOptions, fieldsOf, LimitsClient, type ShownLimit } from '../limits-client.ts'
import { renderTable } from '../table.ts'
import type { Wiring } from '../wiring.ts'
import { limitCheckCommand } from './limit-check.ts'
import { limitImportCommand } from './limit-import.ts'
import { limitSimulateCommand } from './limit-simulate.ts'
import { limitTopCommand } from './limit-top.ts'
import { limitWatchCommand } from './limit-watch.ts'

/** `limit set`: makes a limit, or changes it. */
async function limitSet(
  io: Io,
  json: boolean,
  name: string,
  options: RuleOptions & DomainOptions,
): Promise<number> {
  const rule = ruleOf(name, options)
  const done = await new LimitsClient(io, options).set(rule)
  if (json) await io.out(`${JSON.stringify(rule)}\n`)
  else io.note(`${done} rate limit ${name}: ${fieldsOf(rule).join(', ')}`)
  return EXIT_OK
}

/** `limit list`: all limits, and what came of their checks. */
async function limitList(io: Io, json: boolean, options: DomainOptions): Promise<number> {
  const limits = await new LimitsClient(io, options).list()
  if (json) {
    for (const limit of limits) await io.out(`${JSON.stringify(limit)}\n`)
    return EXIT_OK
  }
  if (limits.length === 0) {
    io.note('no rate limits')
    return EXIT_OK
  }
  const heading = [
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
  await io.out(renderTable(heading, rows, { columns: io.columns, colour: io.colourOut }))
  for (const { name, blocked_reason: reason } of limits)
    if (reason !== undefined) io.note(`the events of limit ${name} are paused: ${reason}`)
  return EXIT_OK
}

/** `limit describe`: all that is to know about the named limits, or all. */
async function limitDescribe(
  io: Io,
  json: boolean,
  names: readonly string[],
  options: DomainOptions,
): Promise<number> {
  const client = new LimitsClient(io, options)
  const limits = names.length === 0 ? await client.list() : await inTurn(names, (name) => client.show(name))
  for (const limit of limits) await io.out(json ? `${JSON.stringify(limit)}\n` : textOf(limit))
  if (limits.length === 0 && !json) io.note('no rate limits')
  return EXIT_OK
}

/** `limit delete`: takes limits away, with what was used of them. */
async function limitDelete(
  io: Io,
  json: boolean,
  names: readonly string[],
  options: DomainOptions,
): Promise<number> {
  const client = new LimitsClient(io, options)
  for (const name of names) {
    const limit = await client.delete(name)
    if (json) await io.out(`${JSON.stringify(limit)}\n`)
    else io.note(`deleted rate limit ${name}`)
  }
  return EXIT_OK
}

async function inTurn<T>(names: readonly string[], ask: (name: string) => Promise<T>): Promise<readonly T[]> {
  const answers: T[] = []
  for (const name of names) answers.push(await ask(name))
  return answers
}

function textOf({ counts, owner, blocked_reason: reason, ...rule }: ShownLimit): string {
  const { allowed, near, rejected, shadow, keys, evicted } = counts
  const lines = [
    rule.name,
    ...fieldsOf(rule).map((field) => `  ${field}`),
    ...(owner === undefined ? [] : [`  owner ${owner}`]),
    ...(reason === undefined ? [] : [`  events paused: ${reason}`]),
    `  allowed ${allowed} (${near} with less than 20% of the limit remaining)`,
    `  rejected ${rejected}${rule.shadow === true ? ` (shadow mode: would have rejected ${shadow})` : ''}`,
    `  tracked keys ${keys}${evicted === 0 ? '' : ` (${evicted} evicted)`}`,
  ]
  return `${lines.join('\n')}\n`
}

/** The `limit` group of commands. */
export function limitCommands(program: Command, wiring: Wiring): void {
  const group = program.command('limit').description('manage rate limits')
  const command = (words: string, fallback = 'the domain named default'): Command =>
    withHttpOption(group.command(words)).option(
      '--domain <name>',
      `domain (namespace) of the rate limits; if omitted, ${fallback}`,
    )
  const set = withRuleOptions(command('set <name>'))
    .description('create or replace a rate limit')
    .action((name: string, options: RuleOptions & DomainOptions) =>
      wiring.local(set, (io, json) => limitSet(io, json, name, options)),
    )
  wiring.example(
    set,
    'millrace limit set login --limit 3 --window 1m',
    'millrace limit set exports --limit 100 --window day --algorithm fixed_window --zone Europe/Berlin',
    "millrace limit set writes --limit 50 --window 1s --match 'user=*' --match method=POST",
  )
  const list = command('list')
    .alias('ls')
    .description('list rate limits with their allowed and rejected request counts')
    .action((options: DomainOptions) => wiring.local(list, (io, json) => limitList(io, json, options)))
  wiring.example(list, 'millrace limit list')
  const describe = command('describe [name...]')
    .description('show the definition and statistics of rate limits')
    .action((names: string[], options: DomainOptions) =>
      wiring.local(describe, (io, json) => limitDescribe(io, json, names, options)),
    )
  wiring.example(describe, 'millrace limit describe login')
  const remove = command('delete <name...>')
    .description('delete rate limits and their recorded usage')
    .action((names: string[], options: DomainOptions) =>
      wiring.local(remove, (io, json) => limitDelete(io, json, names, options)),
    )
  wiring.example(remove, 'millrace limit delete login')
  limitCheckCommand(command('check [name=key...]'), wiring)
  limitTopCommand(command('top <name>'), wiring)
  limitWatchCommand(command('watch'), wiring)
  limitSimulateCommand(group, wiring)
  limitImportCommand(command('import <files...>', 'the domain that each file names'), wiring)
}
