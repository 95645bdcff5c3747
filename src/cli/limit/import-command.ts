import { isDeepStrictEqual } from 'node:util'
import type { Limit } from '../../../sdk/javascript/src/generated/paths.ts'
import { LINE_END } from '../../base/text.ts'
import type { LimitRule } from '../../extensions/rate-limiter/rules/limit-rule.ts'
import { CliError } from '../common/cli-error.ts'
import type { HttpContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import type { Io } from '../common/io/io.ts'
import { readTextFile } from '../common/io/read-file.ts'
import type { EnvoyImportOptions, LocatedRule } from './envoy-config.ts'
import { type DomainOptions, formatLimitFields, LimitsClient } from './limits-client.ts'

/** The options of `limit import`. */
interface ImportOptions extends DomainOptions, EnvoyImportOptions {
  readonly dryRun?: boolean
}

/** A planned change to one rate limit. `before` is undefined for a creation, and `after` for a deletion. */
interface LimitChange {
  readonly client: LimitsClient
  readonly domain: string
  readonly name: string
  readonly location: string
  readonly before: LimitRule | undefined
  readonly after: LimitRule | undefined
}

/** The rate limit fields that are set from the imported files. */
const FILE_FIELDS = ['name', 'algorithm', 'limit', 'window', 'shadow', 'envoy']
/** The rate limit fields that an operator can set and that an import preserves. */
const PRESERVED_FIELDS = ['events', 'on_error', 'keys']

/**
 * Implements `limit import`: synchronizes each domain's imported rate limits with envoyproxy/ratelimit
 * configuration files.
 */
async function limitImport(context: HttpContext, names: string[], options: ImportOptions): Promise<void> {
  const { io, output, http } = context
  // The YAML parser does not end a line at a lone CR.
  const files = names.map((name) => ({ name, text: readTextFile(name).split(LINE_END).join('\n') }))
  // Imported lazily, because no other command needs the YAML parser.
  const { convertEnvoyConfig } = await import('./envoy-config.ts')
  const domains = convertEnvoyConfig(files, { ...options, warn: (text) => io.log(`warning: ${text}`) })
  const changes: LimitChange[] = []
  for (const [domain, rules] of domains)
    changes.push(...(await diffLimits(io, new LimitsClient(http, { domain }), domain, rules)))
  if (options.dryRun !== true) await applyAll(changes)
  for (const { domain, name, before, after } of changes) {
    const action = after === undefined ? 'delete' : before === undefined ? 'create' : 'replace'
    const verb = options.dryRun === true ? `would ${action}` : `${action}d`
    await output.status(
      { action, domain, ...(after ?? before) },
      `${verb} rate limit ${name}: ${after ? formatLimitFields(after).join(', ') : 'no longer in the file'}`,
    )
  }
  for (const [domain, { length }] of domains)
    output.info(`${length} imported ${length === 1 ? 'rate limit' : 'rate limits'} in domain ${domain}`)
}

/** Returns the changes that make a domain's imported rate limits match `rules`. */
async function diffLimits(
  io: Io,
  client: LimitsClient,
  domain: string,
  rules: readonly LocatedRule[],
): Promise<readonly LimitChange[]> {
  const current = new Map((await client.list()).map((limit) => [limit.name, limit]))
  const toRule = (limit: Limit) => pick(limit, [...FILE_FIELDS, ...PRESERVED_FIELDS]) as LimitRule
  const changes: LimitChange[] = []
  for (const { rule, location } of rules) {
    const { name } = rule
    const limit = current.get(name)
    current.delete(name)
    if (limit !== undefined && limit.envoy === undefined)
      throw new CliError(
        `${location}: domain ${domain} already has a rate limit ${name} that was not imported; delete it, or set another name in rate_limit`,
      )
    const before = limit && toRule(limit)
    const after = { ...rule, ...pick(limit ?? {}, PRESERVED_FIELDS) }
    if (!isDeepStrictEqual(before, after)) changes.push({ client, domain, name, location, before, after })
  }
  const { location } = rules[0]!
  for (const [name, limit] of current) {
    if (limit.envoy !== undefined)
      changes.push({ client, domain, name, location, before: toRule(limit), after: undefined })
    else if (limit.match !== undefined)
      io.log(
        `warning: rate limit ${name} in domain ${domain} was not imported, and also applies to Envoy's requests`,
      )
  }
  return changes
}

function pick(object: object, names: readonly string[]): object {
  return Object.fromEntries(Object.entries(object).filter(([name]) => names.includes(name)))
}

/**
 * Applies rate limit changes in order. If one fails, rolls back the earlier ones, because a partial import
 * would allow or reject the wrong requests.
 */
async function applyAll(changes: readonly LimitChange[]): Promise<void> {
  const put = ({ client, name }: LimitChange, rule: LimitRule | undefined) =>
    rule ? client.set(rule) : client.delete(name)
  for (const [index, change] of changes.entries()) {
    try {
      await put(change, change.after)
    } catch (error) {
      if (!(error instanceof CliError)) throw error
      let outcome = 'the earlier changes were undone'
      try {
        for (const applied of changes.slice(0, index).toReversed()) await put(applied, applied.before)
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

/** Defines the options, help and action of `limit import` on a subcommand that the caller created. */
export function defineLimitImportCommand(command: CliCommand): void {
  command
    .description('import rate limits from envoyproxy/ratelimit configuration files')
    .option('--dry-run', 'show the changes without applying them')
    .choiceOption(
      '--wildcards <position>',
      'where a * is a wildcard in your version of envoyproxy/ratelimit',
      ['trailing', 'anywhere'],
    )
    .httpAction(limitImport)
    .details(
      'Pass all files of a domain in one command. Previously imported limits that are not in the files are deleted.',
    )
    .examples('millrace limit import ratelimit.yaml --dry-run')
}
