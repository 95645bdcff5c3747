import { applyOffsetReset, planOffsetReset, type ResetTarget } from '../../kafka-client/admin/offset-reset.ts'
import { CliError, EXIT_NOT_FOUND, usageError } from '../common/cli-error.ts'
import type { CliCommand } from '../common/command-runner.ts'
import type { CliSession } from '../common/connection/cli-session.ts'
import { POSITION_HELP } from '../common/help-text.ts'
import { formatCount } from '../common/io/format-quantities.ts'
import { readTextFile } from '../common/io/read-file.ts'
import { parseTopicSelections } from '../common/names/name-selection.ts'
import { collectStrings, parseInteger, parseNonNegative } from '../common/option-parsers.ts'
import { parsePosition } from '../common/time-arguments.ts'
import { parseOffsetFile } from './offset-file.ts'

/** The options of `group reset-offsets`. */
interface ResetOptions {
  readonly to?: string
  readonly shiftBy?: number
  readonly toGroup?: string
  readonly toFile?: string
  readonly topic?: readonly string[]
  readonly partition?: number
  readonly share?: boolean
  readonly execute?: boolean
}

/**
 * Implements `group reset-offsets`: prints a consumer group's new offset for each partition. `--execute`
 * commits the offsets.
 */
async function groupResetOffsets(session: CliSession, groupId: string, options: ResetOptions): Promise<void> {
  const { io, json, output, cluster } = session
  const { to, shiftBy, toGroup, toFile } = options
  if ([to, shiftBy, toGroup, toFile].filter((value) => value !== undefined).length !== 1)
    throw usageError('specify exactly one of --to, --shift-by, --to-group or --to-file')
  const selections = parseTopicSelections(options.topic, options.partition)
  const executed = options.execute === true
  const target = parseTarget(options, io.environment.wallMs())
  const plan = await planOffsetReset(cluster, { groupId, target, selections, share: options.share })
  const { type, memberCount, resets } = plan
  if (memberCount > 0)
    throw new CliError(
      `cannot reset offsets while group ${groupId} has ${formatCount(memberCount, 'active member')}: stop its consumers first`,
    )
  if (resets.length === 0 && (toFile ?? toGroup) !== undefined) {
    const suffix = selections === null ? '' : ' for the topics given with --topic'
    throw new CliError(`${toFile ?? `group ${toGroup}`} has no offsets${suffix}`, EXIT_NOT_FOUND)
  }
  if (resets.length === 0 && selections === null)
    throw new CliError(
      `group ${groupId} has no committed offsets: specify topics with --topic`,
      EXIT_NOT_FOUND,
    )
  for (const warning of plan.warnings) io.log(`warning: ${warning}`)
  if (executed) await applyOffsetReset(cluster, plan)
  const rows = resets.map((reset) => ({ group: groupId, ...reset, lag: reset.end - reset.after, executed }))
  if (json) for (const row of rows) await output.json(row)
  else
    await io.out(
      output.formatTable(rows, [
        { title: 'TOPIC', name: true, value: (row) => row.topic },
        { title: 'PARTITION', numeric: true, value: (row) => row.partition },
        { title: type === 'share' ? 'START' : 'COMMITTED', numeric: true, value: (row) => row.before },
        { title: 'NEW', numeric: true, value: (row) => row.after },
        { title: 'END', numeric: true, value: (row) => row.end },
        { title: 'LAG', numeric: true, value: (row) => row.lag },
        { title: 'SKIPPED', isHidden: type === 'share', numeric: true, value: (row) => row.skipped },
      ]),
    )
  output.info(
    executed ? `reset the offsets of group ${groupId}` : 'dry run: pass --execute to reset the offsets',
  )
}

function parseTarget({ to, shiftBy, toGroup, toFile }: ResetOptions, nowMs: number): ResetTarget {
  if (toFile !== undefined) return { kind: 'offsets', offsets: parseOffsetFile(readTextFile(toFile), toFile) }
  if (toGroup !== undefined) return { kind: 'group', groupId: toGroup }
  if (shiftBy !== undefined) return { kind: 'committed', shift: shiftBy }
  return parsePosition(to!, nowMs, '--to')
}

/** Registers the `group reset-offsets` command. */
export function addGroupResetCommand(group: CliCommand): void {
  group
    .command('reset-offsets')
    .argument('<group>', 'group ID')
    .alias('seek')
    .description("reset a group's committed offsets (dry run without --execute)")
    .option('--to <position>', "reset the group's offsets to this position (see below)")
    .option(
      '--shift-by <number>',
      'move the committed offsets by this amount; negative values move back',
      parseInteger,
    )
    .option('--to-group <name>', 'copy the committed offsets of another group, but not its configs')
    .option('--to-file <path>', 'read offsets from a file with one TOPIC PARTITION OFFSET per line')
    .option(
      '-t, --topic <name>',
      'topic, or NAME:PARTITION,PARTITION; repeatable (default: all topics with committed offsets)',
      collectStrings,
    )
    .option('-p, --partition <number>', 'only this partition; requires exactly one --topic', parseNonNegative)
    .option('--share', 'if the group does not exist, create it as a share group')
    .option('--execute', "commit the group's new offsets (default: dry run)")
    .kafkaAction(groupResetOffsets)
    .details(
      'Stop the consumers of the group first. Offsets outside the log are clamped to its start or ' +
        'end. A group that does not exist is created if you pass --topic, --to-group or --to-file.',
      'SKIPPED counts offsets, and is negative if the group repeats them. Without a commit, it counts from the start of the partition.',
      'For a share group, this sets the start offsets and discards acknowledgements and delivery counts.',
      ...POSITION_HELP,
    )
    .examples(
      'millrace group reset-offsets billing --to 2h',
      'millrace group reset-offsets billing --topic orders --shift-by -100 --execute',
      'millrace group reset-offsets billing-2 --to-group billing --execute',
    )
}
