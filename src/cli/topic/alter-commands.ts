import type { ConfigChange } from '../../kafka-client/admin/config-admin.ts'
import { addPartitions } from '../../kafka-client/admin/partition-admin.ts'
import { findTopic } from '../../kafka-client/admin/topic-admin.ts'
import { usageError } from '../common/cli-error.ts'
import type { CliCommand } from '../common/command-runner.ts'
import type { CliSession } from '../common/connection/cli-session.ts'
import { forEachName } from '../common/names/name-arguments.ts'
import { collectKeyValues, collectStrings, parseCount } from '../common/option-parsers.ts'
import { applyConfigChanges, YES_HELP } from '../config/config-commands.ts'

/** The options of `topic alter`. */
interface TopicAlterOptions {
  readonly set?: Readonly<Record<string, string>>
  readonly unset?: readonly string[]
  readonly append?: Readonly<Record<string, string>>
  readonly subtract?: Readonly<Record<string, string>>
  readonly yes?: boolean
  readonly dryRun?: boolean
}

/**
 * Implements `topic alter`: changes topic configs, atomically per topic. Continues if the change is rejected
 * for a topic.
 */
async function topicAlter(
  session: CliSession,
  names: readonly string[],
  options: TopicAlterOptions,
): Promise<number> {
  const changes = collectChanges(options)
  return forEachName(session, names, async (name) => {
    await applyConfigChanges(session, { kind: 'topic', name }, changes, options)
  })
}

function collectChanges(options: TopicAlterOptions): Map<string, ConfigChange> {
  const changes = new Map<string, ConfigChange>()
  const add = (name: string, change: ConfigChange): void => {
    if (changes.has(name)) throw usageError(`config ${name} is changed more than once in this command`)
    changes.set(name, change)
  }
  for (const [name, value] of Object.entries(options.set ?? {})) add(name, value)
  for (const name of options.unset ?? []) add(name, null)
  for (const [name, append] of Object.entries(options.append ?? {})) add(name, { append })
  for (const [name, subtract] of Object.entries(options.subtract ?? {})) add(name, { subtract })
  if (changes.size > 0) return changes
  throw usageError('no changes specified: use --set NAME=VALUE or --unset NAME')
}

/** The options of `topic add-partitions`. */
interface AddPartitionsOptions {
  readonly to?: number
  readonly num?: number
  readonly dryRun?: boolean
}

/**
 * Implements `topic add-partitions`: increases topics to `--to` partitions, or by `--num` partitions.
 * Continues if the change is rejected for a topic.
 */
async function topicAddPartitions(
  session: CliSession,
  names: readonly string[],
  options: AddPartitionsOptions,
): Promise<number> {
  const { output, cluster } = session
  const { to, num } = options
  if ((to === undefined) === (num === undefined))
    throw usageError('specify either --to (the new partition count) or --num (how many partitions to add)')
  const dryRun = options.dryRun === true
  return forEachName(session, names, async (name) => {
    const before = (await findTopic(cluster, name)).partitions.length
    const partitions = to ?? before + num!
    await addPartitions(cluster, name, partitions, { validateOnly: dryRun })
    await output.status(
      { topic: name, before, partitions, executed: !dryRun },
      `${dryRun ? 'would increase' : 'increased'} topic ${name} from ${before} to ${partitions} partitions (existing keys may map to different partitions)`,
    )
  })
}

/** Registers `topic alter` and `topic add-partitions`. */
export function addTopicChangeCommands(topic: CliCommand): void {
  topic
    .command('alter')
    .argument('<name...>', 'topic names')
    .alias('alter-config')
    .description('change topic configs')
    .option('-s, --set <name=value>', 'set a config; repeatable', collectKeyValues)
    .option('--unset <name>', 'reset a config to the broker default; repeatable', collectStrings)
    .option(
      '--append <name=value>',
      'add values to a list config, such as cleanup.policy; repeatable',
      collectKeyValues,
    )
    .option('--subtract <name=value>', 'remove values from a list config; repeatable', collectKeyValues)
    .option('--dry-run', 'validate the change without applying it')
    .option('--yes', YES_HELP)
    .kafkaAction(topicAlter)
    .examples(
      'millrace topic alter orders --set retention.ms=86400000 --unset cleanup.policy',
      'millrace topic alter orders payments --append cleanup.policy=compact',
    )
  topic
    .command('add-partitions')
    .argument('<name...>', 'topic names')
    .description('add partitions to topics (cannot be undone)')
    .option('--to <count>', 'new total number of partitions', parseCount)
    .option('-n, --num <count>', 'number of partitions to add', parseCount)
    .option('--dry-run', 'validate the change without applying it')
    .kafkaAction(topicAddPartitions)
    .examples('millrace topic add-partitions orders --to 12')
}
