import type { Command } from 'commander'
import { deleteOffsets, fetchCommitted } from '../../src/client/committed-offsets.ts'
import { deleteGroup, describeGroup } from '../../src/client/group-admin.ts'
import { CliError, EXIT_NOT_FOUND, EXIT_OK } from '../exit-code.ts'
import { forEachName } from '../named.ts'
import { isSelected, parseSelections } from '../names.ts'
import { collectNames, parseWhole } from '../parse.ts'
import type { Session } from '../session.ts'
import type { Wiring } from '../wiring.ts'
import { groupResetCommand } from './group-reset.ts'

/** `group delete`: groups and their offsets. Goes on past one that cannot be deleted. */
async function groupDelete(session: Session, names: readonly string[]): Promise<number> {
  return forEachName(session, names, async (name) => {
    await deleteGroup(session.cluster, name)
    if (session.json) await session.io.out(`${JSON.stringify({ group: name, deleted: true })}\n`)
    else session.io.note(`deleted group ${name}`)
  })
}

/** The options of `group delete-offsets`. */
interface DeleteOffsetsOptions {
  readonly topic: readonly string[]
  readonly partition?: number
}

/** `group delete-offsets`: what a group has committed of topics. */
async function groupDeleteOffsets(
  session: Session,
  groupId: string,
  options: DeleteOffsetsOptions,
): Promise<number> {
  const { io, json, cluster } = session
  const selections = parseSelections(options.topic, options.partition)
  // Says so where there is no such group.
  await describeGroup(cluster, groupId)
  const found = (await fetchCommitted(cluster, groupId)).filter(({ topic, partition }) =>
    isSelected(selections, topic, partition),
  )
  if (found.length === 0)
    throw new CliError(
      `group ${groupId} has no committed offsets for ${options.topic.join(', ')}`,
      EXIT_NOT_FOUND,
    )
  await deleteOffsets(cluster, groupId, found)
  for (const { topic, partition, offset } of found)
    if (json)
      await io.out(`${JSON.stringify({ group: groupId, topic, partition, before: offset, deleted: true })}\n`)
    else io.note(`deleted committed offset ${offset} of group ${groupId} for ${topic} [${partition}]`)
  return EXIT_OK
}

/** The commands of the `group` group that change one. */
export function groupChangeCommands(group: Command, wiring: Wiring): void {
  groupResetCommand(group, wiring)
  const remove = group
    .command('delete')
    .argument('<name...>', 'group IDs')
    .description('delete empty consumer groups and their committed offsets')
    .action((names: string[]) => wiring.client(remove, (session) => groupDelete(session, names)))
  wiring.example(remove, 'millrace group delete billing')
  const forget = group
    .command('delete-offsets')
    .argument('<group>', 'group ID')
    .alias('offset-delete')
    .description("delete a group's committed offsets for topics it no longer consumes")
    .requiredOption(
      '-t, --topic <name>',
      'topic, or NAME:PARTITION,PARTITION for specific partitions; repeatable',
      collectNames,
    )
    .option('-p, --partition <number>', 'only this partition; requires exactly one --topic', parseWhole)
    .action((name: string, options: DeleteOffsetsOptions) =>
      wiring.client(forget, (session) => groupDeleteOffsets(session, name, options)),
    )
  wiring.example(forget, 'millrace group delete-offsets billing --topic orders')
}
