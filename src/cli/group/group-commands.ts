import { describeGroup, type GroupDescription, listGroups } from '../../sdk/kafka/group-admin.ts'
import { CliError, EXIT_OK, EXIT_USAGE } from '../common/cli-error.ts'
import type { CliCommand } from '../common/command-runner.ts'
import type { CliSession } from '../common/connection/cli-session.ts'
import { renderTable } from '../common/io/table.ts'
import { forEachName, REGEX_HELP } from '../common/names/name-arguments.ts'
import { matchingNames } from '../common/names/name-selection.ts'
import { collectStrings } from '../common/option-parsers.ts'
import { addGroupChangeCommands } from './change-commands.ts'
import { formatOffsetFile } from './offset-file.ts'

/** Implements `group list`: lists consumer groups with their state and type, optionally filtered by state. */
async function groupList(session: CliSession, options: { state?: readonly string[] }): Promise<number> {
  const { io } = session
  const states = options.state?.map((state) => state.toLowerCase())
  for (const state of options.state ?? []) checkState(state)
  const groups = (await listGroups(session.cluster)).filter(
    ({ state }) => states === undefined || states.includes(state.toLowerCase()),
  )
  if (session.json) {
    for (const { groupId, state, type, protocolType } of groups)
      await io.out(`${JSON.stringify({ group: groupId, state, type, protocol: protocolType })}\n`)
    return EXIT_OK
  }
  if (groups.length === 0) {
    io.log('no groups')
    return EXIT_OK
  }
  const rows = groups.map(({ groupId, state, type, protocolType }) => [groupId, state, type, protocolType])
  const columns = [
    { title: 'GROUP', name: true },
    { title: 'STATE' },
    { title: 'TYPE' },
    { title: 'PROTOCOL' },
  ]
  await io.out(renderTable(columns, rows, { columns: io.columns, colour: io.stdoutColour }))
  return EXIT_OK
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
    throw new CliError(`unknown group state '${requested}': expected one of ${STATES.join(', ')}`, EXIT_USAGE)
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
  const { io, json, cluster } = session
  const viewCount = [options.summary, options.byTopic, options.commits].filter((view) => view === true).length
  if (viewCount > 1) throw new CliError('use only one of --summary, --by-topic or --commits', EXIT_USAGE)
  const names = await resolveGroupNames(session, args, options)
  if (options.commits === true && names.length !== 1)
    throw new CliError('--commits requires exactly one group, whose committed offsets it prints', EXIT_USAGE)
  const groups: GroupDescription[] = []
  const exitCode = await forEachName(session, names, async (name) => {
    const group = await describeGroup(cluster, name)
    groups.push(group)
    if (json) await io.out(`${JSON.stringify(groupToJson(group))}\n`)
    else if (options.commits === true) await io.out(formatCommittedOffsets(group))
    else if (viewCount === 0) await io.out(`${groups.length === 1 ? '' : '\n'}${formatGroup(session, group)}`)
  })
  if (names.length === 0 && !json) io.log('no groups')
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

function formatCommittedOffsets({ progress }: GroupDescription): string {
  return formatOffsetFile(
    progress.flatMap(({ topic, partition, committed }) =>
      committed === null ? [] : [{ topic, partition, offset: committed }],
    ),
  )
}

function formatSummaryTable({ io }: CliSession, groups: readonly GroupDescription[]): string {
  const rows = groups.map(({ groupId, state, type, members, progress }) => [
    groupId,
    state,
    type,
    members.length,
    new Set(progress.map(({ topic }) => topic)).size,
    totalLag(progress),
  ])
  const columns = [
    { title: 'GROUP', name: true },
    { title: 'STATE' },
    { title: 'TYPE' },
    ...['MEMBERS', 'TOPICS', 'LAG'].map((title) => ({ title, numeric: true })),
  ]
  return renderTable(columns, rows, { columns: io.columns, colour: io.stdoutColour })
}

function formatTopicTable({ io }: CliSession, groups: readonly GroupDescription[]): string {
  const rows = groups.flatMap(({ groupId, progress }) =>
    [...new Set(progress.map(({ topic }) => topic))].map((topic) => {
      const partitions = progress.filter((entry) => entry.topic === topic)
      return [groupId, topic, partitions.length, totalLag(partitions)]
    }),
  )
  const columns = [
    { title: 'GROUP', name: true },
    { title: 'TOPIC', name: true },
    ...['PARTITIONS', 'LAG'].map((title) => ({ title, numeric: true })),
  ]
  return renderTable(columns, rows, { columns: io.columns, colour: io.stdoutColour })
}

function totalLag(progress: GroupDescription['progress']): number {
  return progress.reduce((sum, { lag }) => sum + (lag ?? 0), 0)
}

function groupToJson({ groupId, ...rest }: GroupDescription): object {
  return { group: groupId, ...rest }
}

function formatGroup(session: CliSession, group: GroupDescription): string {
  const { columns, stdoutColour: colour } = session.io
  const name = colour ? `\x1b[1m${group.groupId}\x1b[22m` : group.groupId
  const assignor = group.assignor === '' ? '' : `, assignor ${group.assignor}`
  const lag = totalLag(group.progress)
  const hasStaticMembers = group.members.some(({ instanceId }) => instanceId !== null)
  let text = `${name}  ${group.state}, ${group.type}${assignor}, members ${group.members.length}, lag ${lag}\n`
  if (group.members.length > 0)
    text += `\n${renderTable(
      [
        { title: 'MEMBER' },
        ...(hasStaticMembers ? [{ title: 'INSTANCE', name: true }] : []),
        { title: 'CLIENT' },
        { title: 'HOST' },
        { title: 'PARTITIONS', numeric: true },
      ],
      group.members.map((member) => [
        member.memberId,
        ...(hasStaticMembers ? [member.instanceId ?? '-'] : []),
        member.clientId,
        member.clientHost,
        member.assignment.length,
      ]),
      { columns, colour },
    )}`
  if (group.progress.length > 0)
    text += `\n${renderTable(
      [
        { title: 'TOPIC', name: true },
        { title: 'PARTITION', numeric: true },
        { title: 'COMMITTED', numeric: true },
        { title: 'END', numeric: true },
        { title: 'LAG', numeric: true },
        { title: 'MEMBER' },
      ],
      group.progress.map(({ topic, partition, committed, end, lag: partitionLag, memberId }) => [
        topic,
        partition,
        committed ?? '-',
        end ?? '-',
        partitionLag ?? '-',
        memberId ?? '-',
      ]),
      { columns, colour },
    )}`
  return text
}

/** Registers the `group` command and its subcommands. */
export function addGroupCommands(program: CliCommand): void {
  const group = program.command('group').description('manage consumer groups and their offsets')
  group
    .command('list')
    .alias('ls')
    .description('list consumer groups')
    .option(
      '-s, --state <state>',
      'only groups in this state, such as Stable or Empty; repeatable',
      collectStrings,
    )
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
    .examples(
      'millrace group describe billing',
      'millrace group describe --summary',
      'millrace group describe billing --commits > billing.offsets',
    )
  addGroupChangeCommands(group)
}
