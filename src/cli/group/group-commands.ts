import { describeGroup, fetchGroupOffsets, listGroups } from '../../kafka-client/admin/group-admin.ts'
import type { GroupDescription } from '../../kafka-client/admin/group-lag.ts'
import { GROUP_TYPES, type GroupType } from '../../kafka-client/admin/group-membership.ts'
import { copyWarnings } from '../../kafka-client/admin/offset-reset.ts'
import { comparePartitions, groupByTopic } from '../../kafka-client/topic-partition.ts'
import { usageError } from '../common/cli-error.ts'
import type { CliCommand } from '../common/command-runner.ts'
import type { CliSession } from '../common/connection/cli-session.ts'
import { toSnakeCase } from '../common/io/json-output.ts'
import { forEachName, REGEX_HELP } from '../common/names/name-arguments.ts'
import { matchingNames } from '../common/names/name-selection.ts'
import { collectStrings } from '../common/option-parsers.ts'
import { formatGroup, formatTotalLag } from './format-group.ts'
import { formatOffsetFile } from './offset-file.ts'
import { addGroupChangeCommands } from './reset-and-delete-commands.ts'

/** Implements `group list`: lists groups, optionally filtered by state and type. */
async function groupList(
  session: CliSession,
  options: { state?: readonly string[]; type?: GroupType },
): Promise<void> {
  const { output } = session
  const states = options.state?.map((state) => state.toLowerCase())
  for (const state of options.state ?? []) checkState(state)
  const groups = (await listGroups(session.cluster)).filter(
    ({ state, type }) => (states?.includes(state.toLowerCase()) ?? true) && type === (options.type ?? type),
  )
  await output.list(groups, {
    empty: 'no groups',
    toJson: ({ groupId, state, type, protocolType }) => ({
      id: groupId,
      state,
      type,
      protocol: protocolType,
    }),
    columns: [
      { title: 'GROUP', name: true, value: (group) => group.groupId },
      { title: 'STATE', value: (group) => group.state },
      { title: 'TYPE', value: (group) => group.type },
      { title: 'PROTOCOL', value: (group) => group.protocolType },
    ],
  })
}

/** The options of `group describe`. */
interface GroupDescribeOptions {
  readonly regex?: boolean
  readonly summary?: boolean
  readonly byTopic?: boolean
  readonly commits?: boolean
}

/** Kafka's group state names, for all group types. */
const STATES = [
  'Stable',
  'Empty',
  'PreparingRebalance',
  'CompletingRebalance',
  'Assigning',
  'Reconciling',
  'NotReady',
  'Dead',
]

function checkState(requested: string): void {
  if (!STATES.some((state) => state.toLowerCase() === requested.toLowerCase()))
    throw usageError(`unknown group state '${requested}': expected one of ${STATES.join(', ')}`)
}

/**
 * Implements `group describe`: prints the state, members and lag of the given groups, or of all groups.
 * Continues if a group does not exist.
 */
async function groupDescribe(
  session: CliSession,
  args: readonly string[],
  options: GroupDescribeOptions,
): Promise<number> {
  const { io, json, output, cluster } = session
  const viewCount = [options.summary, options.byTopic, options.commits].filter((view) => view === true).length
  if (viewCount > 1) throw usageError('use only one of --summary, --by-topic or --commits')
  const names = await resolveGroupNames(session, args, options)
  if (options.commits === true && names.length !== 1)
    throw usageError('--commits requires exactly one group, whose committed offsets it prints')
  const groups: GroupDescription[] = []
  const exitCode = await forEachName(session, names, async (name) => {
    const group = await describeGroup(cluster, name)
    groups.push(group)
    if (json) await output.json(groupToJson(group))
    else if (options.commits === true) await printCommittedOffsets(session, group)
    else if (viewCount === 0) await io.out(`${groups.length === 1 ? '' : '\n'}${formatGroup(session, group)}`)
  })
  if (names.length === 0) output.info('no groups')
  if (json || groups.length === 0) return exitCode
  if (options.summary === true) await io.out(formatSummaryTable(session, groups))
  if (options.byTopic === true) await io.out(formatTopicTable(session, groups))
  return exitCode
}

async function resolveGroupNames(
  { cluster }: CliSession,
  args: readonly string[],
  options: GroupDescribeOptions,
): Promise<readonly string[]> {
  if (args.length > 0 && options.regex !== true) return args
  const existing = (await listGroups(cluster)).map(({ groupId }) => groupId)
  return args.length === 0 ? existing : matchingNames(args, existing, 'group')
}

async function printCommittedOffsets({ cluster, io }: CliSession, group: GroupDescription): Promise<void> {
  const offsets = await fetchGroupOffsets(cluster, group)
  for (const warning of copyWarnings(group.type, offsets, 'file')) io.log(`warning: ${warning}`)
  await io.out(formatOffsetFile(offsets.sort(comparePartitions)))
}

function formatSummaryTable({ output }: CliSession, groups: readonly GroupDescription[]): string {
  return output.formatTable(groups, [
    { title: 'GROUP', name: true, value: (group) => group.groupId },
    { title: 'STATE', value: (group) => group.state },
    { title: 'TYPE', value: (group) => group.type },
    { title: 'MEMBERS', numeric: true, value: (group) => group.members.length },
    {
      title: 'TOPICS',
      numeric: true,
      value: (group) => new Set(group.progress.map(({ topic }) => topic)).size,
    },
    { title: 'LAG', numeric: true, value: (group) => formatTotalLag(group.progress) },
  ])
}

function formatTopicTable({ output }: CliSession, groups: readonly GroupDescription[]): string {
  const rows = groups.flatMap(({ groupId, progress }) =>
    Array.from(groupByTopic(progress), ([topic, partitions]) => ({ groupId, topic, partitions })),
  )
  return output.formatTable(rows, [
    { title: 'GROUP', name: true, value: (row) => row.groupId },
    { title: 'TOPIC', name: true, value: (row) => row.topic },
    { title: 'PARTITIONS', numeric: true, value: (row) => row.partitions.length },
    { title: 'LAG', numeric: true, value: (row) => formatTotalLag(row.partitions) },
  ])
}

function groupToJson({ groupId, members, progress, ...rest }: GroupDescription) {
  return toSnakeCase({
    id: groupId,
    ...rest,
    members: members.map(({ memberId: id, clientHost: host, isClassic: classic, ...member }) => ({
      id,
      host,
      classic,
      ...member,
    })),
    partitions: progress.map(({ committed, end, ...lag }) => ({
      ...lag,
      committed_offset: committed,
      end_offset: end,
    })),
  })
}

/** Registers the `group` command and its subcommands. */
export function addGroupCommands(program: CliCommand): void {
  const group = program.command('group').description('manage consumer, share and streams groups')
  group
    .command('list')
    .alias('ls')
    .description('list groups')
    .option(
      '-s, --state <state>',
      'only groups in this state, such as Stable or Empty; repeatable',
      collectStrings,
    )
    .choiceOption('--type <type>', 'only groups of this type', GROUP_TYPES)
    .kafkaAction(groupList)
    .examples('millrace group list', 'millrace group list --state Empty')
  group
    .command('describe')
    .argument('[name...]', 'group IDs')
    .description('show the state, members, offsets and lag of groups (default: all groups)')
    .option('-r, --regex', REGEX_HELP)
    .option('-s, --summary', 'print one line per group with its state, member count and total lag')
    .option('-t, --by-topic', 'print one line per group and topic with its total lag')
    .option('-c, --commits', "print one group's committed offsets in the format of reset-offsets --to-file")
    .kafkaAction(groupDescribe)
    .details(
      'LAG counts offsets. Without a committed offset, the whole partition counts. LOST counts the offsets that were deleted before the group committed them. A total that starts with >= omits unavailable partitions.',
      "For a share group, START is the first unfinished offset, and LAG omits acknowledged records after it. TARGET is a member's assignment after the current rebalance. Use 'millrace config get group NAME' to show a group's configs.",
    )
    .examples(
      'millrace group describe billing',
      'millrace group describe --summary',
      'millrace group describe billing --commits > billing.offsets',
    )
  addGroupChangeCommands(group)
}
