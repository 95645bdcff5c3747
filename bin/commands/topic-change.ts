import type { Command } from 'commander'
import type { ConfigChange } from '../../src/client/config-admin.ts'
import { addPartitions } from '../../src/client/partition-admin.ts'
import { findTopic } from '../../src/client/topic-admin.ts'
import { CliError, EXIT_USAGE } from '../exit-code.ts'
import { forEachName } from '../named.ts'
import { collectNames, collectPair, parseCount } from '../parse.ts'
import type { Session } from '../session.ts'
import type { Wiring } from '../wiring.ts'
import { configChange } from './config.ts'

/** The options of `topic alter`. */
interface TopicAlterOptions {
  readonly set?: Readonly<Record<string, string>>
  readonly unset?: readonly string[]
  readonly append?: Readonly<Record<string, string>>
  readonly subtract?: Readonly<Record<string, string>>
  readonly dryRun?: boolean
}

/** `topic alter`: changes configuration entries of topics, of each all or none. Goes on past one that refuses. */
async function topicAlter(
  session: Session,
  names: readonly string[],
  options: TopicAlterOptions,
): Promise<number> {
  const changes = changesOf(options)
  return forEachName(session, names, async (name) => {
    await configChange(session, { kind: 'topic', name }, changes, options)
  })
}

function changesOf(options: TopicAlterOptions): Map<string, ConfigChange> {
  const changes = new Map<string, ConfigChange>()
  const add = (name: string, change: ConfigChange): void => {
    if (changes.has(name))
      throw new CliError(`config ${name} is changed more than once in this command`, EXIT_USAGE)
    changes.set(name, change)
  }
  for (const [name, value] of Object.entries(options.set ?? {})) add(name, value)
  for (const name of options.unset ?? []) add(name, null)
  for (const [name, append] of Object.entries(options.append ?? {})) add(name, { append })
  for (const [name, subtract] of Object.entries(options.subtract ?? {})) add(name, { subtract })
  if (changes.size > 0) return changes
  throw new CliError('no changes specified: use --set NAME=VALUE or --unset NAME', EXIT_USAGE)
}

/** The options of `topic add-partitions`. */
interface AddPartitionsOptions {
  readonly to?: number
  readonly num?: number
  readonly dryRun?: boolean
}

/** `topic add-partitions`: grows topics to a number of partitions, or by one. Goes on past one that refuses. */
async function topicAddPartitions(
  session: Session,
  names: readonly string[],
  options: AddPartitionsOptions,
): Promise<number> {
  const { io, json, cluster } = session
  const { to, num } = options
  if ((to === undefined) === (num === undefined))
    throw new CliError(
      'specify either --to (the new partition count) or --num (how many partitions to add)',
      EXIT_USAGE,
    )
  const dryRun = options.dryRun === true
  return forEachName(session, names, async (name) => {
    const before = (await findTopic(cluster, name)).partitions.length
    const partitions = to ?? before + num!
    await addPartitions(cluster, name, partitions, { validateOnly: dryRun })
    if (json) await io.out(`${JSON.stringify({ topic: name, before, partitions, executed: !dryRun })}\n`)
    else
      io.note(
        `${dryRun ? 'would increase' : 'increased'} topic ${name} from ${before} to ${partitions} partitions (existing keys may map to different partitions)`,
      )
  })
}

/** The commands of the `topic` group that change one. */
export function topicChangeCommands(topic: Command, wiring: Wiring): void {
  const alter = topic
    .command('alter')
    .argument('<name...>', 'topic names')
    .alias('alter-config')
    .description('change topic configs')
    .option('-s, --set <name=value>', 'set a config; repeatable', collectPair)
    .option('--unset <name>', 'reset a config to the broker default; repeatable', collectNames)
    .option(
      '--append <name=value>',
      'add values to a list config, such as cleanup.policy; repeatable',
      collectPair,
    )
    .option('--subtract <name=value>', 'remove values from a list config; repeatable', collectPair)
    .option('--dry-run', 'validate the change without applying it')
    .action((names: string[], options: TopicAlterOptions) =>
      wiring.client(alter, (session) => topicAlter(session, names, options)),
    )
  wiring.example(
    alter,
    'millrace topic alter orders --set retention.ms=86400000 --unset cleanup.policy',
    'millrace topic alter orders payments --append cleanup.policy=compact',
  )
  const grow = topic
    .command('add-partitions')
    .argument('<name...>', 'topic names')
    .description('add partitions to topics (cannot be undone)')
    .option('--to <count>', 'new total number of partitions', parseCount)
    .option('-n, --num <count>', 'number of partitions to add', parseCount)
    .option('--dry-run', 'validate the change without applying it')
    .action((names: string[], options: AddPartitionsOptions) =>
      wiring.client(grow, (session) => topicAddPartitions(session, names, options)),
    )
  wiring.example(grow, 'millrace topic add-partitions orders --to 12')
}
