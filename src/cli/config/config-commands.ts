import { InvalidArgumentError } from 'commander'
import {
  alterConfigs,
  type ConfigChange,
  type ConfigChanges,
  type ConfigKind,
  type ConfigResource,
  describeConfigs,
  formatResource,
  overrideWarnings,
} from '../../kafka-client/admin/config-admin.ts'
import { estimateRetentionLoss } from '../../kafka-client/admin/retention-loss.ts'
import { CliError, EXIT_NOT_FOUND, usageError } from '../common/cli-error.ts'
import type { CliCommand } from '../common/command-runner.ts'
import type { CliSession } from '../common/connection/cli-session.ts'
import { confirmDeletion } from '../common/io/confirm.ts'
import { checkBrokerExists } from '../common/names/name-arguments.ts'
import { splitPair } from '../common/option-parsers.ts'

/** The broker argument that selects the cluster-wide default configs. */
const ALL_BROKERS = 'all'
const KINDS: readonly ConfigKind[] = ['topic', 'broker', 'group']

/**
 * Implements `config get`: prints a resource's config overrides. Default values are included only with
 * `--all` or if requested by name.
 */
async function configGet(
  session: CliSession,
  resource: ConfigResource,
  names: readonly string[],
  options: { all?: boolean },
): Promise<void> {
  const { output, cluster } = session
  checkResource(session, resource)
  const entries = await describeConfigs(cluster, resource, names.length > 0 ? names : null)
  const unknown = names.find((name) => !entries.some((entry) => entry.name === name))
  const visible = names.length > 0 || options.all === true ? entries : entries.filter((entry) => entry.own)
  await output.list(visible, {
    empty: unknown === undefined ? 'no config overrides (use --all to show defaults)' : undefined,
    toJson: ({ name, value, origin, readOnly, sensitive }) => ({
      ...resourceToJson(resource),
      name,
      value,
      source: origin,
      read_only: readOnly,
      sensitive,
    }),
    columns: [
      { title: 'CONFIG', name: true, value: (entry) => entry.name },
      { title: 'VALUE', value: (entry) => (entry.sensitive ? '(hidden)' : entry.value) },
      { title: 'SOURCE', value: (entry) => entry.origin },
    ],
  })
  if (unknown !== undefined) throw unknownConfigError(resource, unknown)
}

function unknownConfigError(resource: ConfigResource, entry: string): CliError {
  return new CliError(
    `unknown ${resource.kind} config ${entry}: run 'millrace config get ${resource.kind} ${displayName(resource)} --all' to list valid names`,
    EXIT_NOT_FOUND,
  )
}

interface ChangeOptions {
  readonly dryRun?: boolean
  readonly yes?: boolean
}

export const YES_HELP = 'apply a change of retention that deletes records without a confirmation prompt'

/**
 * Atomically applies the changes of `config set`, `config unset` or `topic alter` to one resource. Reports
 * configs that cannot be unset because they have no override.
 */
export async function applyConfigChanges(
  session: CliSession,
  resource: ConfigResource,
  requested: ConfigChanges,
  options: ChangeOptions,
): Promise<void> {
  const { io, json, output, cluster } = session
  const dryRun = options.dryRun === true
  checkResource(session, resource)
  const notSet = await findAlreadyUnset(session, resource, requested)
  const changes = new Map([...requested].filter(([name]) => !notSet.includes(name)))
  if (changes.size > 0) await alterConfigs(cluster, resource, changes, { validateOnly: true })
  const deletion = await estimateRetentionLoss(cluster, resource, changes)
  if (deletion !== null && !dryRun && options.yes !== true) await confirmDeletion(io, deletion.description)
  else if (deletion !== null && !json) io.log(deletion.description)
  if (changes.size > 0 && !dryRun) await alterConfigs(cluster, resource, changes)
  const isForAll = resource.kind === 'broker' && resource.name === ''
  const warnings = isForAll ? await overrideWarnings(cluster, [...requested.keys()]) : []
  if (json) {
    const configs = Object.fromEntries(changes)
    return output.json({
      ...resourceToJson(resource),
      configs,
      executed: !dryRun,
      ...(deletion && { deletion }),
      ...(warnings.length > 0 && { warnings }),
    })
  }
  const subject = formatResource(resource)
  const summary = Array.from(changes, ([name, change]) => formatChange(name, change)).join(', ')
  if (changes.size > 0) io.log(`${dryRun ? 'would change' : 'changed'} ${subject}: ${summary}`)
  if (notSet.length > 0) io.log(`not set on ${subject}: ${notSet.join(', ')}`)
  for (const warning of warnings) io.log(`warning: ${warning}`)
}

/** Returns the configs that `changes` unsets although the resource does not override them. */
async function findAlreadyUnset(
  { cluster }: CliSession,
  resource: ConfigResource,
  changes: ConfigChanges,
): Promise<string[]> {
  const names = [...changes].filter(([, change]) => change === null).map(([name]) => name)
  if (names.length === 0) return []
  const entries = new Map(
    (await describeConfigs(cluster, resource, names)).map((entry) => [entry.name, entry]),
  )
  return names.filter((name) => {
    const entry = entries.get(name)
    if (entry === undefined) throw unknownConfigError(resource, name)
    return !entry.own
  })
}

function checkResource({ cluster }: CliSession, { kind, name }: ConfigResource): void {
  if (kind === 'broker' && name !== '') checkBrokerExists(cluster.nodeIds, Number(name))
}

function resourceToJson(resource: ConfigResource): Record<string, string> {
  return { [resource.kind]: displayName(resource) }
}

function displayName({ kind, name }: ConfigResource): string {
  return kind === 'broker' && name === '' ? ALL_BROKERS : name
}

function parseResource(kind: ConfigKind, name: string): ConfigResource {
  if (kind !== 'broker') return { kind, name }
  if (name === ALL_BROKERS) return { kind, name: '' }
  if (/^\d{1,10}$/.test(name)) return { kind, name }
  throw usageError(`invalid broker '${name}': expected a broker ID or '${ALL_BROKERS}'`)
}

function parseKind(text: string): ConfigKind {
  const kind = KINDS.find((candidate) => candidate === text)
  if (kind === undefined) throw new InvalidArgumentError(`expected one of ${KINDS.join(', ')}.`)
  return kind
}

const KIND_HELP = 'resource type: topic, broker or group'
const NAME_HELP = `topic or group name, broker ID, or '${ALL_BROKERS}' for the cluster-wide broker defaults`

function formatChange(name: string, change: ConfigChange): string {
  if (change === null) return `${name} unset`
  if (typeof change === 'string') return `${name}=${change}`
  return 'append' in change
    ? `${change.append} appended to ${name}`
    : `${change.subtract} removed from ${name}`
}

/** Registers the `config` command and its subcommands. */
export function addConfigCommands(program: CliCommand): void {
  const config = program.command('config').description('manage topic, broker and group configs')
  const command = (name: string): CliCommand =>
    config.command(name).argument('<type>', KIND_HELP, parseKind).argument('<name>', NAME_HELP)
  command('get')
    .description('show the config overrides of a topic, broker or group')
    .argument('[config...]', 'show these configs, even if they are not overridden')
    .option('-a, --all', 'include default and inherited values')
    .kafkaAction((session, kind: ConfigKind, name: string, entries: string[], options: { all?: boolean }) =>
      configGet(session, parseResource(kind, name), entries, options),
    )
    .examples('millrace config get topic orders', 'millrace config get broker 1 --all')
  command('set')
    .description('set configs atomically, without a restart')
    .argument('<config=value...>', 'configs to set; a duration or size may have a unit')
    .option('--dry-run', 'validate the change without applying it')
    .option('--yes', YES_HELP)
    .kafkaAction((session, kind: ConfigKind, name: string, pairs: string[], options: ChangeOptions) => {
      const changes = new Map(
        pairs.map((pair) => splitPair(pair, 'invalid config argument: expected NAME=VALUE')),
      )
      return applyConfigChanges(session, parseResource(kind, name), changes, options)
    })
    .examples('millrace config set topic orders retention.ms=30d max.message.bytes=2MB')
  command('unset')
    .description('remove config overrides, restoring the defaults')
    .argument('<config...>', 'configs to reset')
    .option('--dry-run', 'validate the change without applying it')
    .option('--yes', YES_HELP)
    .kafkaAction((session, kind: ConfigKind, name: string, entries: string[], options: ChangeOptions) => {
      const changes = new Map(entries.map((entry) => [entry, null] as const))
      return applyConfigChanges(session, parseResource(kind, name), changes, options)
    })
    .examples('millrace config unset topic orders retention.ms')
}
