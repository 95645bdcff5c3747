import { CliError, EXIT_NOT_FOUND, EXIT_OK, usageError } from '../common/cli-error.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { type DataKeyOptions, withDataKeyOptions } from '../common/data-key.ts'
import { collectIntegers, parseDirectory } from '../common/option-parsers.ts'
import { forEachProcess, logRepair, withLocalFiles } from './log-commands.ts'
import type { LogContext } from './log-dump.ts'

interface RecoverOptions extends DataKeyOptions {
  readonly yes?: boolean
  readonly lostBrokers?: readonly number[] | undefined
}

const WARNING = `WARNING: unsafe recovery continues partitions from this broker's replicas alone, without a quorum.
  - Records stored only on the lost brokers are lost, even if they were acknowledged.
  - Consumers and transactions may see different records at offsets that they have already read.
Restart the lost brokers instead if you can. After recovery, never start them with their old data.`

/**
 * Implements `unsafe-recover`: makes the replicas in a data directory the only replicas of partitions that
 * lost their quorum. This can lose acknowledged records. It is a dry run unless `shouldApply` is true.
 */
export async function unsafeRecover(
  context: LogContext,
  directory: string,
  partitions: readonly string[],
  { yes: shouldApply = false, lostBrokers }: RecoverOptions,
): Promise<number> {
  const { io, json, fileSystem } = context
  if (!json) io.log(WARNING)
  const root = directory.replace(/\/+$/, '')
  const paths = partitions.map((arg) => {
    const [, topic, index] = /^([^/]+):(\d+)$/.exec(arg) ?? []
    if (topic === undefined)
      throw usageError(`invalid partition '${arg}': expected TOPIC:PARTITION, such as orders:0`)
    return `${root}/${topic}-${index}`
  })
  for (const [index, path] of paths.entries())
    if ((await fileSystem.stat(path)) === null)
      throw new CliError(
        `no replica of ${partitions[index]} found in ${root}: nothing was changed by unsafe-recover`,
        EXIT_NOT_FOUND,
      )
  let exitCode = EXIT_OK
  for (const path of paths.length === 0 ? [root] : paths) {
    const repairExitCode = await forEachProcess(context, path, logRepair, {
      removeOtherReplicas: true,
      yes: shouldApply,
      lost: lostBrokers,
    })
    if (repairExitCode !== EXIT_OK) exitCode = repairExitCode
  }
  if (shouldApply && exitCode === EXIT_OK && !json)
    io.log(
      'unsafe recovery is complete on this broker: recover any skipped partitions and the other surviving brokers, restart them, then start the lost brokers with empty data directories and their old IDs',
    )
  return exitCode
}

/** Registers the `unsafe-recover` command. */
export function addUnsafeRecoverCommand(program: CliCommand): void {
  withDataKeyOptions(program.command('unsafe-recover'))
    .description('recover partitions that lost quorum (may lose data)')
    .argument('<directory>', 'data directory of the surviving broker, which must be stopped', parseDirectory)
    .argument('[topic:partition...]', 'recover only these partitions')
    .option(
      '--lost-brokers <id,...>',
      'IDs of the permanently lost brokers; only partitions that have no quorum without these brokers are recovered',
      collectIntegers,
    )
    .option('--yes', 'perform the unsafe recovery (default: dry run)')
    .localAction(async (context, directory: string, partitions: string[], options: RecoverOptions) =>
      unsafeRecover(await withLocalFiles(context, options), directory, partitions, options),
    )
    .details(
      "Use unsafe-recover only when a majority of a partition's replicas is permanently lost. Run it on every " +
        'surviving broker. Records stored only on the lost brokers are lost, even if they were ' +
        'acknowledged. Never start those brokers with their old data again.',
      'With up to three brokers, --lost-brokers defaults to all other brokers. A replica that was ' +
        'still catching up, or whose partition has another surviving replica, is used for recovery only if you name its partition.',
    )
    .examples(
      'millrace unsafe-recover /var/lib/millrace',
      'millrace unsafe-recover /var/lib/millrace orders:0 --yes',
    )
}
