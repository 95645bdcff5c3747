import { deleteGroup, deleteGroupOffsets, fetchGroupOffsets } from '../../kafka-client/admin/group-admin.ts'
import { describeMembership } from '../../kafka-client/admin/group-membership.ts'
import { isPartitionSelected } from '../../kafka-client/topic-partition.ts'
import { CliError, EXIT_NOT_FOUND } from '../common/cli-error.ts'
import type { CliCommand } from '../common/command-runner.ts'
import type { CliSession } from '../common/connection/cli-session.ts'
import { forEachName } from '../common/names/name-arguments.ts'
import { parseTopicSelections } from '../common/names/name-selection.ts'
import { collectStrings, parseNonNegative } from '../common/option-parsers.ts'
import { addGroupResetCommand } from './reset-offsets-command.ts'

/**
 * Implements `group delete`: deletes consumer groups and their offsets. Continues if a group cannot be
 * deleted.
 */
async function groupDelete(session: CliSession, names: readonly string[]): Promise<number> {
  const { output } = session
  return forEachName(session, names, async (name) => {
    await deleteGroup(session.cluster, name)
    await output.status({ group: name, deleted: true }, `deleted group ${name}`)
  })
}

/** The options of `group delete-offsets`. */
interface DeleteOffsetsOptions {
  readonly topic: readonly string[]
  readonly partition?: number
}

/**
 * Implements `group delete-offsets`: deletes a consumer group's committed offsets for the selected topics.
 */
async function groupDeleteOffsets(
  { output, cluster }: CliSession,
  groupId: string,
  options: DeleteOffsetsOptions,
): Promise<void> {
  const selections = parseTopicSelections(options.topic, options.partition)
  const group = await describeMembership(cluster, groupId)
  const offsets = (await fetchGroupOffsets(cluster, group)).filter(({ topic, partition }) =>
    isPartitionSelected(selections, topic, partition),
  )
  if (offsets.length === 0)
    throw new CliError(
      `group ${groupId} has no committed offsets for ${options.topic.join(', ')}`,
      EXIT_NOT_FOUND,
    )
  await deleteGroupOffsets(cluster, group, offsets)
  for (const { topic, partition, offset } of offsets)
    await output.status(
      { group: groupId, topic, partition, before: offset, deleted: true },
      `deleted committed offset ${offset} of group ${groupId} for ${topic} [${partition}]`,
    )
}

/** Registers `group reset-offsets`, `delete` and `delete-offsets`. */
export function addGroupChangeCommands(group: CliCommand): void {
  addGroupResetCommand(group)
  group
    .command('delete')
    .argument('<name...>', 'group IDs')
    .description('delete empty groups and their offsets')
    .kafkaAction(groupDelete)
    .examples('millrace group delete billing')
  group
    .command('delete-offsets')
    .argument('<group>', 'group ID')
    .alias('offset-delete')
    .description("delete a group's committed offsets for topics it no longer consumes")
    .requiredOption(
      '-t, --topic <name>',
      'topic, or NAME:PARTITION,PARTITION for specific partitions; repeatable',
      collectStrings,
    )
    .option('-p, --partition <number>', 'only this partition; requires exactly one --topic', parseNonNegative)
    .kafkaAction(groupDeleteOffsets)
    .examples('millrace group delete-offsets billing --topic orders')
}
