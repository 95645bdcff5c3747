import type { Command } from 'commander'
import type { FileSystem } from '../../src/storage/files/file-system.ts'
import { CliError, EXIT_NOT_FOUND, EXIT_OK, EXIT_USAGE } from '../exit-code.ts'
import type { Io } from '../io.ts'
import { collectWholes, parseDirectory } from '../parse.ts'
import type { Wiring } from '../wiring.ts'
import { logRepair } from './log.ts'

interface RecoverOptions {
  readonly yes?: boolean
  readonly lostBrokers?: readonly number[]
}

const WARNING = `WARNING: unsafe recovery continues partitions from this broker's replicas alone, without a quorum.
  - Records stored only on the lost brokers are lost, even if they were acknowledged.
  - Consumers and transactions may see different records at offsets that they have already read.
Restart the lost brokers instead if you can. After recovery, never start them with their old data.`

/** `unsafe-recover`: has the copies in a data directory go on alone. Without `isDone` it only says what that means. `lost`: the brokers that are gone. */
export async function unsafeRecover(
  io: Io,
  json: boolean,
  fileSystem: FileSystem,
  directory: string,
  partitions: readonly string[],
  isDone: boolean,
  lost?: readonly number[],
): Promise<number> {
  if (!json) io.note(WARNING)
  const root = directory.replace(/\/+$/, '')
  const paths = partitions.map((word) => {
    const [, topic, index] = /^([^/]+):(\d+)$/.exec(word) ?? []
    if (topic === undefined)
      throw new CliError(
        `invalid partition '${word}': expected TOPIC:PARTITION, such as orders:0`,
        EXIT_USAGE,
      )
    return `${root}/${topic}-${index}`
  })
  for (const [at, path] of paths.entries())
    if ((await fileSystem.stat(path)) === null)
      throw new CliError(
        `no replica of ${partitions[at]} found in ${root}: nothing was changed by unsafe-recover`,
        EXIT_NOT_FOUND,
      )
  let exitCode = EXIT_OK
  for (const path of paths.length === 0 ? [root] : paths) {
    const found = await logRepair(io, json, fileSystem, path, {
      removeOtherReplicas: true,
      yes: isDone,
      lost,
    })
    if (found !== EXIT_OK) exitCode = found
  }
  if (isDone && exitCode === EXIT_OK && !json)
    io.note(
      'unsafe recovery is complete on this broker: recover any skipped partitions and the other surviving brokers, restart them, then start the lost brokers with empty data directories and their old IDs',
    )
  return exitCode
}

/** The `unsafe-recover` command. */
export function unsafeRecoverCommand(program: Command, wiring: Wiring): void {
  const recover = program
    .command('unsafe-recover')
    .description('recover partitions that lost quorum (may lose data)')
    .argument('<directory>', 'data directory of the surviving broker, which must be stopped', parseDirectory)
    .argument('[topic:partition...]', 'recover only these partitions')
    .option(
      '--lost-brokers <id,...>',
      'IDs of the permanently lost brokers; only partitions that have no quorum without these brokers are recovered',
      collectWholes,
    )
    .option('--yes', 'perform the unsafe recovery (default: dry run)')
    .action((directory: string, partitions: string[], { yes, lostBrokers }: RecoverOptions) =>
      wiring.local(recover, async (io, json) => {
        const { nodeFileSystem } = await import('../../src/storage/files/node-file-system.ts')
        return unsafeRecover(io, json, nodeFileSystem, directory, partitions, yes === true, lostBrokers)
      }),
    )
  wiring.details(
    recover,
    "Use unsafe-recover only when a majority of a partition's replicas is permanently lost. Run it on every " +
      'surviving broker. Records stored only on the lost brokers are lost, even if they were ' +
      'acknowledged. Never start those brokers with their old data again.',
    'With up to three brokers, --lost-brokers defaults to all other brokers. A replica that was ' +
      'still catching up, or whose partition has another surviving replica, is used for recovery only if you name its partition.',
  )
  wiring.example(
    recover,
    'millrace unsafe-recover /var/lib/millrace',
    'millrace unsafe-recover /var/lib/millrace orders:0 --yes',
  )
}
