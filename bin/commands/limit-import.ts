import { readFile } from 'node:fs/promises'
import { isDeepStrictEqual } from 'node:util'
import { type Command, Option } from 'commander'
import type { Rule } from '../../src/extensions/rate-limiter/rule.ts'
import type { EnvoyOptions, LocatedRule } from '../envoy-limits.ts'
import { CliError, EXIT_OK } from '../exit-code.ts'
import type { Io } from '../io.ts'
import { type DomainOptions, fieldsOf, LimitsClient } from '../limits-client.ts'
import type { Wiring } from '../wiring.ts'

/** The options of `limit import`. */
interface ImportOptions extends DomainOptions, EnvoyOptions {
  readonly dryRun?: boolean
}

/** The change of one limit. `before` or `after` is absent if the limit is created or deleted. */
interface Change {
  readonly client: LimitsClient
  readonly domain: string
  readonly name: string
  readonly location: string
  readonly before: Rule | undefined
  readonly after: Rule | undefined
}

/** The fields that the files determine, and those that an operator can add and an import keeps. */
const FILE_FIELDS = ['name', 'algorithm', 'limit', 'window', 'shadow', 'envoy']
const KEPT_FIELDS = ['events', 'on_error', 'keys']

/** `limit import`: makes the imported limits of each domain equal to configuration files of envoyproxy/ratelimit. */
async function limitImport(io: Io, json: boolean, names: string[], options: ImportOptions): Promise<number> {
  const files = await Promise.all(names.map(async (name) => ({ name, text: await textOf(name) })))
  // No other command needs the YAML parser.
  const { envoyLimits } = await import('../envoy-limits.ts')
  const domains = envoyLimits(files, options)
  const changes: Change[] = []
  for (const [domain, rules] of domains)
    changes.push(...(await changesOf(io, new LimitsClient(io, { ...options, domain }), domain, rules)))
  if (options.dryRun !== true) await applyAll(changes)
  for (const { domain, name, before, after } of changes) {
    const action = after === undefined ? 'delete' : before === undefined ? 'create' : 'replace'
    const done = options.dryRun === true ? `would ${action}` : `${action}d`
    if (json) await io.out(`${JSON.stringify({ action, domain, ...(after ?? before) })}\n`)
    else
      io.note(`${done} rate limit ${name}: ${after ? fieldsOf(after).join(', ') : 'no longer in the file'}`)
  }
  if (json) return EXIT_OK
  for (const [domain, { length }] of domains)
    io.note(`${length} imported ${length === 1 ? 'rate limit' : 'rate limits'} in domain ${domain}`)
  return EXIT_OK
}

async function textOf(file: string): Promise<string> {
  try {
    return await readFile(file, 'utf8')
  } catch (error) {
    throw new CliError(`cannot read ${file}: ${error instanceof Error ? error.message : String(error)}`)
  }
}

/** Compares the rules of one domain with its current limits. */
async function changesOf(
  io: Io,
  client: LimitsClient,
  domain: string,
  rules: readonly LocatedRule[],
): Promise<readonly Change[]> {
  const current = new Map((await client.list()).map((limit) => [limit.name, limit]))
  const stored = (limit: Rule) => picked(limit, [...FILE_FIELDS, ...KEPT_FIELDS]) as Rule
  const changes: Change[] = []
  for (const { rule, location } of rules) {
    const { name } = rule
    const limit = current.get(name)
    current.delete(name)
    if (limit !== undefined && limit.envoy === undefined)
      throw new CliError(
        `${location}: domain ${domain} already has a rate limit ${name} that was not imported; delete it, or set another name in rate_limit`,
      )
    const [before, after] = [limit && stored(limit), { ...rule, ...picked(limit ?? {}, KEPT_FIELDS) }]
    if (!isDeepStrictEqual(before, after)) changes.push({ client, domain, name, location, before, after })
  }
  const { location } = rules[0]!
  for (const [name, limit] of current) {
    if (limit.envoy !== undefined)
      changes.push({ client, domain, name, location, before: stored(limit), after: undefined })
    else if (limit.match !== undefined)
      io.note(
        `warning: rate limit ${name} in domain ${domain} was not imported, and also applies to Envoy's requests`,
      )
  }
  return changes
}

function picked(object: object, names: readonly string[]): object {
  return Object.fromEntries(Object.entries(object).filter(([name]) => names.includes(name)))
}

/** Applies the changes in order. If one fails, undoes the earlier ones, since a partial import decides differently. */
async function applyAll(changes: readonly Change[]): Promise<void> {
  const put = ({ client, name }: Change, rule: Rule | undefined) =>
    rule ? client.set(rule) : client.delete(name)
  for (const [index, change] of changes.entries()) {
    try {
      await put(change, change.after)
    } catch (error) {
      if (!(error instanceof CliError)) throw error
      let outcome = 'the earlier changes were undone'
      try {
        for (const done of changes.slice(0, index).toReversed()) await put(done, done.before)
      } catch (undoError) {
        if (!(undoError instanceof CliError)) throw undoError
        outcome = 'the import is incomplete, so run it again'
      }
      throw new CliError(
        `${change.location}: cannot change rate limit ${change.name}: ${error.message}; ${outcome}`,
      )
    }
  }
}

/** The `limit import` command, of which `command` has the name and the options of all its like. */
export function limitImportCommand(command: Command, wiring: Wiring): void {
  command
    .description('import rate limits from envoyproxy/ratelimit configuration files')
    .option('--dry-run', 'show the changes without applying them')
    .addOption(
      new Option(
        '--wildcards <position>',
        'where a * is a wildcard in your version of envoyproxy/ratelimit',
      ).choices(['trailing', 'anywhere']),
    )
    .action((files: string[], options: ImportOptions) =>
      wiring.local(command, (io, json) => limitImport(io, json, files, options)),
    )
  wiring.details(
    command,
    'Pass all files of a domain in one command. Previously imported limits that are not in the files are deleted.',
  )
  wiring.example(command, 'millrace limit import ratelimit.yaml --dry-run')
}
