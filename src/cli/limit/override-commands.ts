import type { LimitOverride, LimitOverrideDefinition } from '../../../sdk/javascript/src/generated/paths.ts'
import type { HttpContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { countOption, fetchPages, type ListOptions } from '../common/http/fetch-pages.ts'
import {
  type DefinitionOptions,
  saveDefinition,
  withDefinitionOptions,
} from '../common/http/save-definition.ts'
import { describeListed } from '../common/names/describe-listed.ts'
import { parseCount } from '../common/option-parsers.ts'
import { formatTimestamp } from '../common/time-arguments.ts'
import { type DomainOptions, LimitsClient } from './limits-client.ts'

/** The options of `limit override set`. */
interface OverrideOptions extends DomainOptions, DefinitionOptions {
  readonly limit?: number
  readonly burst?: number
  readonly expiresIn?: string
}

async function overrideSet(
  { output, http }: HttpContext,
  name: string,
  key: string,
  options: OverrideOptions,
): Promise<void> {
  const client = new LimitsClient(http, options)
  const override = await saveDefinition(options, {
    read: async () => {
      const data = await client.findOverride(name, key)
      return data === undefined ? null : { data }
    },
    write: ({ key: _, expires_at_ms: expiresAtMs, ...body }: LimitOverride & LimitOverrideDefinition) => {
      // The API returns a point in time, but accepts only a duration.
      if (expiresAtMs !== undefined)
        body.expires_in ??= `${Math.max(1, Math.round((expiresAtMs - http.brokerWallMs) / 1_000))}s`
      return client.setOverride(name, key, body)
    },
    changes: () => ({ limit: options.limit, burst: options.burst, expires_in: options.expiresIn }),
  })
  const { limit, burst } = override
  const until = expiryOf(override)
  const size = `limit ${limit}${burst === undefined ? '' : `, burst ${burst}`}`
  await output.status(
    override,
    `overrode rate limit ${name} for ${key}: ${size}${until === null ? '' : `, until ${until}`}`,
  )
}

async function overrideList(
  { output, http }: HttpContext,
  name: string,
  options: ListOptions & DomainOptions,
): Promise<void> {
  const { prefix, count } = options
  const client = new LimitsClient(http, options)
  const { items, hasMore } = await fetchPages('overrides', count, async (page) => ({
    data: await client.listOverrides(name, { prefix, ...page }),
  }))
  await output.list(items, {
    hasMore,
    empty: 'no overrides',
    columns: [
      { title: 'KEY', name: true, value: (override) => override.key },
      { title: 'LIMIT', numeric: true, value: (override) => override.limit },
      { title: 'BURST', numeric: true, value: (override) => override.burst },
      { title: 'EXPIRES', value: expiryOf },
    ],
  })
}

async function overrideDelete(
  { output, http }: HttpContext,
  name: string,
  keys: readonly string[],
  options: DomainOptions,
): Promise<void> {
  const client = new LimitsClient(http, options)
  for (const key of keys)
    await output.status(
      await client.deleteOverride(name, key),
      `deleted the override of rate limit ${name} for ${key}`,
    )
}

function expiryOf({ expires_at_ms: expiresAtMs }: LimitOverride): string | null {
  return expiresAtMs === undefined ? null : formatTimestamp(expiresAtMs)
}

/** Registers `limit override` and its subcommands. `withOptions` adds the options of every `limit` command. */
export function addLimitOverrideCommands(
  parent: CliCommand,
  withOptions: (command: CliCommand) => CliCommand,
): void {
  const group = parent.command('override').description('raise or lower the rate limit of one key')
  const set = withOptions(group.command('set <name> <key>'))
    .description('give one key its own limit')
    .option('--limit <number>', 'units that the key may use per window, or at the same time', parseCount)
    .option(
      '--burst <number>',
      "maximum burst (default: the rate limit's, in proportion to --limit)",
      parseCount,
    )
    .option('--expires-in <duration>', 'delete the override after this duration, such as 7d (default: never)')
  withDefinitionOptions(set)
    .httpAction(overrideSet)
    .examples(
      'millrace limit override set api acme --limit 5000',
      'millrace limit override set api acme --limit 10 --expires-in 1h',
    )
  withOptions(group.command('list <name>'))
    .alias('ls')
    .description('list the keys of a rate limit that have their own limit')
    .option('--prefix <text>', 'list only keys that start with this prefix', '')
    .addOption(countOption('overrides'))
    .httpAction(overrideList)
    .examples('millrace limit override list api')
  withOptions(group.command('describe <name> <key>'))
    .description('show the override of one key')
    .httpAction(async ({ output, http }, name: string, key: string, options: DomainOptions) => {
      const override = await new LimitsClient(http, options).findOverride(name, key)
      await describeListed(output, `override ${key} of rate limit ${name}`, override)
    })
    .examples('millrace limit override describe api acme')
  withOptions(group.command('delete <name> <key...>'))
    .description('return keys to the limit that other keys have')
    .httpAction(overrideDelete)
    .examples('millrace limit override delete api acme')
}
