import { type Command, InvalidArgumentError } from 'commander'
import {
  alterConfigs,
  type ConfigChanges,
  type ConfigKind,
  type ConfigResource,
  describeConfigs,
} from '../../src/client/config-admin.ts'
import { changesText, jsonChanges } from '../config-changes.ts'
import { CliError, EXIT_NOT_FOUND, EXIT_OK, EXIT_USAGE } from '../exit-code.ts'
import { checkBroker } from '../known-broker.ts'
import { parsePairs } from '../parse.ts'
import type { Session } from '../session.ts'
import { renderTable } from '../table.ts'
import type { Wiring } from '../wiring.ts'

/** The name that stands for all brokers. */
const ALL_BROKERS = 'all'
const KINDS: readonly ConfigKind[] = ['topic', 'broker', 'group']

/** `config get`: entries of a resource; only those that are its own unless all, or some by name, are asked for. */
async function configGet(
  session: Session,
  resource: ConfigResource,
  names: readonly string[],
  options: { all?: boolean },
): Promise<number> {
  const { io, json, cluster } = session
  checkResource(session, resource)
  const entries = await describeConfigs(cluster, resource, names.length > 0 ? names : null)
  const unknown = names.find((name) => !entries.some((entry) => entry.name === name))
  const shown = names.length > 0 || options.all === true ? entries : entries.filter((entry) => entry.own)
  if (json) {
    for (const { name, value, origin, readOnly, sensitive } of shown)
      await io.out(
        `${JSON.stringify({ ...spoken(resource), config: name, value, source: origin, readOnly, sensitive })}\n`,
      )
  } else if (shown.length === 0) {
    if (unknown === undefined) io.note('no config overrides (use --all to show defaults)')
  } else {
    const rows = shown.map(({ name, value, origin, sensitive }) => [
      name,
      sensitive ? '(hidden)' : (value ?? '-'),
      origin,
    ])
    const heading = [{ title: 'CONFIG', name: true }, { title: 'VALUE' }, { title: 'SOURCE' }]
    await io.out(renderTable(heading, rows, { columns: io.columns, colour: io.colourOut }))
  }
  if (unknown === undefined) return EXIT_OK
  throw noSuchEntry(resource, unknown)
}

function noSuchEntry(resource: ConfigResource, entry: string): CliError {
  return new CliError(
    `unknown ${resource.kind} config ${entry}: run 'millrace config get ${resource.kind} ${nameOf(resource)} --all' to list valid names`,
    EXIT_NOT_FOUND,
  )
}

/**
 * The change of `config set`, `config unset` and `topic alter`: all or none. What is to be taken back and is not set is
 * said.
 */
export async function configChange(
  session: Session,
  resource: ConfigResource,
  asked: ConfigChanges,
  options: { dryRun?: boolean },
): Promise<number> {
  const { io, json, cluster } = session
  const dryRun = options.dryRun === true
  checkResource(session, resource)
  const notSet = await notSetOf(session, resource, asked)
  const changes = new Map([...asked].filter(([name]) => !notSet.includes(name)))
  if (changes.size > 0) await alterConfigs(cluster, resource, changes, { validateOnly: dryRun })
  if (json) {
    const configs = jsonChanges(changes)
    await io.out(`${JSON.stringify({ ...spoken(resource), configs, executed: !dryRun })}\n`)
    return EXIT_OK
  }
  const { kind, name } = resource
  const subject = kind === 'broker' && name === '' ? 'all brokers' : `${kind} ${name}`
  if (changes.size > 0) io.note(`${dryRun ? 'would change' : 'changed'} ${subject}: ${changesText(changes)}`)
  if (notSet.length > 0) io.note(`not set on ${subject}: ${notSet.join(', ')}`)
  return EXIT_OK
}

/** The entries that are to be taken back and that the resource has no value of its own for. */
async function notSetOf(
  { cluster }: Session,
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
    if (entry === undefined) throw noSuchEntry(resource, name)
    return !entry.own
  })
}

function checkResource({ cluster }: Session, { kind, name }: ConfigResource): void {
  if (kind === 'broker' && name !== '') checkBroker(cluster, Number(name))
}

function spoken(resource: ConfigResource): Record<string, string> {
  return { [resource.kind]: nameOf(resource) }
}

function nameOf({ kind, name }: ConfigResource): string {
  return kind === 'broker' && name === '' ? ALL_BROKERS : name
}

function resourceOf(kind: ConfigKind, name: string): ConfigResource {
  if (kind !== 'broker') return { kind, name }
  if (name === ALL_BROKERS) return { kind, name: '' }
  if (/^\d{1,10}$/.test(name)) return { kind, name }
  throw new CliError(`invalid broker '${name}': expected a broker ID or '${ALL_BROKERS}'`, EXIT_USAGE)
}

function parseKind(text: string): ConfigKind {
  const kind = KINDS.find((known) => known === text)
  if (kind === undefined) throw new InvalidArgumentError(`expected one of ${KINDS.join(', ')}.`)
  return kind
}

const KIND_HELP = 'resource type: topic, broker or group'
const NAME_HELP = `topic or group name, broker ID, or '${ALL_BROKERS}' for the cluster-wide broker defaults`

/** The `config` group of commands. */
export function configCommands(program: Command, wiring: Wiring): void {
  const config = program.command('config').description('manage topic, broker and group configs')
  const get = config
    .command('get')
    .description('show the config overrides of a topic, broker or group')
    .argument('<type>', KIND_HELP, parseKind)
    .argument('<name>', NAME_HELP)
    .argument('[config...]', 'show these configs, even if they are not overridden')
    .option('-a, --all', 'include default and inherited values')
    .action((kind: ConfigKind, name: string, entries: string[], options: { all?: boolean }) =>
      wiring.client(get, (session) => configGet(session, resourceOf(kind, name), entries, options)),
    )
  wiring.example(get, 'millrace config get topic orders', 'millrace config get broker 1 --all')
  const set = config
    .command('set')
    .description('set configs atomically, without a restart')
    .argument('<type>', KIND_HELP, parseKind)
    .argument('<name>', NAME_HELP)
    .argument('<config=value...>', 'configs to set')
    .option('--dry-run', 'validate the change without applying it')
    .action((kind: ConfigKind, name: string, pairs: string[], options: { dryRun?: boolean }) =>
      wiring.client(set, (session) => {
        const changes = new Map(checkedPairs(pairs))
        return configChange(session, resourceOf(kind, name), changes, options)
      }),
    )
  wiring.example(set, 'millrace config set topic orders retention.ms=86400000 max.message.bytes=2000000')
  const unset = config
    .command('unset')
    .description('remove config overrides, restoring the defaults')
    .argument('<type>', KIND_HELP, parseKind)
    .argument('<name>', NAME_HELP)
    .argument('<config...>', 'configs to reset')
    .option('--dry-run', 'validate the change without applying it')
    .action((kind: ConfigKind, name: string, entries: string[], options: { dryRun?: boolean }) =>
      wiring.client(unset, (session) => {
        const changes = new Map(entries.map((entry) => [entry, null] as const))
        return configChange(session, resourceOf(kind, name), changes, options)
      }),
    )
  wiring.example(unset, 'millrace config unset topic orders retention.ms')
}

function checkedPairs(pairs: readonly string[]): readonly (readonly [string, string])[] {
  try {
    return parsePairs(pairs)
  } catch (error) {
    if (!(error instanceof InvalidArgumentError)) throw error
    throw new CliError('invalid config argument: expected NAME=VALUE', EXIT_USAGE)
  }
}
