import { describeLogDirectories, type LogDirectory } from '../../kafka-client/admin/cluster-admin.ts'
import { CliError, EXIT_NOT_FOUND } from '../common/cli-error.ts'
import type { CliCommand } from '../common/command-runner.ts'
import type { CliSession } from '../common/connection/cli-session.ts'
import { formatBytes } from '../common/io/format-quantities.ts'
import { checkBrokerExists } from '../common/names/name-arguments.ts'
import { suggestNames } from '../common/names/name-suggestions.ts'
import { collectStrings, parseNonNegative } from '../common/option-parsers.ts'

const LEVELS = ['broker', 'directory', 'topic', 'partition'] as const
type LogDirsLevel = (typeof LEVELS)[number]

/** The options of `cluster logdirs`. */
interface LogDirsOptions {
  readonly broker?: number
  readonly topic?: readonly string[]
  readonly by: LogDirsLevel
}

/** The total log size of one broker, directory, topic or partition, depending on `--by`. */
interface UsageRow {
  readonly broker: number
  readonly directory: string
  readonly topic: string
  readonly partition: number
  bytes: number
  partitions: number
}

/** Implements `cluster logdirs`: prints free disk space and log sizes, largest first. */
async function clusterLogDirs(session: CliSession, options: LogDirsOptions): Promise<void> {
  const { io, json, output, cluster } = session
  if (options.broker !== undefined) checkBrokerExists(cluster.nodeIds, options.broker)
  const directories = await describeLogDirectories(cluster, options.broker ?? null)
  const rows = aggregateUsage(directories, options)
  const missing = options.topic?.find((topic) => !containsTopic(directories, topic))
  if (json) for (const row of rows) await output.json(rowToJson(row, options.by))
  else {
    for (const directory of directories) await io.out(`${formatDirectory(directory)}\n`)
    if (rows.length > 0) await io.out(`\n${formatTable(session, rows, options.by, directories.length)}`)
  }
  if (missing === undefined) return
  const suggestion = await suggestNames(cluster, { kind: 'topic', name: missing })
  throw new CliError(
    `no log directory contains topic ${missing}${suggestion === null ? '' : `: ${suggestion}`}`,
    EXIT_NOT_FOUND,
  )
}

function containsTopic(directories: readonly LogDirectory[], topic: string): boolean {
  return directories.some(({ logs }) => logs.some((log) => log.topic === topic))
}

function aggregateUsage(
  directories: readonly LogDirectory[],
  { topic: topics, by }: LogDirsOptions,
): UsageRow[] {
  const level = LEVELS.indexOf(by)
  const rows = new Map<string, UsageRow>()
  for (const { brokerId: broker, path: directory, logs } of directories)
    for (const { topic, partition, bytes } of logs) {
      if (topics !== undefined && !topics.includes(topic)) continue
      const key = [broker, directory, topic, partition].slice(0, level + 1).join('\u0000')
      const row = rows.get(key)
      if (row === undefined) rows.set(key, { broker, directory, topic, partition, bytes, partitions: 1 })
      else {
        row.bytes += bytes
        row.partitions++
      }
    }
  return [...rows.values()].sort((a, b) => b.bytes - a.bytes || (a.topic < b.topic ? -1 : 1))
}

function rowToJson({ bytes, partitions, ...row }: UsageRow, by: LogDirsLevel) {
  const groupFields = LEVELS.slice(0, LEVELS.indexOf(by) + 1).map((level) => [level, row[level]] as const)
  return { ...Object.fromEntries(groupFields), ...(by === 'partition' ? {} : { partitions }), bytes }
}

function formatDirectory({ brokerId, path, totalBytes, usableBytes, logs }: LogDirectory): string {
  const bytes = logs.reduce((sum, log) => sum + log.bytes, 0)
  const freeSpace =
    totalBytes === null || usableBytes === null
      ? ''
      : `, ${formatBytes(usableBytes)} of ${formatBytes(totalBytes)} free`
  return `broker ${brokerId}  ${path}: ${logs.length} partitions, ${formatBytes(bytes)}${freeSpace}`
}

function formatTable(
  { output }: CliSession,
  rows: readonly UsageRow[],
  by: LogDirsLevel,
  directoryCount: number,
): string {
  // With a single directory, omit the broker and directory columns. Both are printed above the table.
  const level = LEVELS.indexOf(by)
  const isSingleDirectory = level >= LEVELS.indexOf('topic') && directoryCount === 1
  return output.formatTable(rows, [
    { title: 'BROKER', numeric: true, isHidden: isSingleDirectory, value: (row) => row.broker },
    { title: 'DIRECTORY', isHidden: isSingleDirectory || by === 'broker', value: (row) => row.directory },
    { title: 'TOPIC', name: true, isHidden: level < LEVELS.indexOf('topic'), value: (row) => row.topic },
    { title: 'PARTITION', numeric: true, isHidden: by !== 'partition', value: (row) => row.partition },
    { title: 'PARTITIONS', numeric: true, isHidden: by === 'partition', value: (row) => row.partitions },
    { title: 'SIZE', numeric: true, value: (row) => formatBytes(row.bytes) },
  ])
}

/** Registers the `cluster logdirs` command. */
export function addClusterLogDirsCommand(cluster: CliCommand): void {
  cluster
    .command('logdirs')
    .description('show disk usage by topic, and free disk space')
    .option('--broker <id>', 'only this broker', parseNonNegative)
    .option('-t, --topic <name>', 'only this topic; repeatable', collectStrings)
    .choiceOption('--by <level>', 'group disk usage by this level', LEVELS, 'topic')
    .kafkaAction(clusterLogDirs)
    .examples('millrace cluster logdirs', 'millrace cluster logdirs --topic orders --by partition')
}
