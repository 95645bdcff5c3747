import type { Command } from 'commander'
import type { FileSystem } from '../../src/storage/files/file-system.ts'
import { CliError, EXIT_NOT_FOUND, EXIT_OK, EXIT_USAGE } from '../exit-code.ts'
import type { Io } from '../io.ts'
import { collectWholes, parseDirectory } from '../parse.ts'
import type { Wiring } from '../wiring.ts'
import { logRepair } from './log.ts'

const WARNING = `Most replicas of some partitions are gone for good, and the copies here are to count alone. That gives up
- every record that only the lost brokers had, acknowledged ones too;
- what consumers, groups and transactions have seen of these: they may see other records at the same offsets.
Start the lost brokers again instead, if there is any way. If not, no broker may ever run with their old data.`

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
      throw new CliError(`'${word}' names no partition: TOPIC:PARTITION does, such as orders:0`, EXIT_USAGE)
    return `${root}/${topic}-${index}`
  })
  for (const [at, path] of paths.entries())
    if ((await fileSystem.stat(path)) === null)
      throw new CliError(
        `there is no copy of ${partitions[at]} in ${root}: nothing was changed`,
        EXIT_NOT_FOUND,
      )
  let exitCode = EXIT_OK
  for (const path of paths.length === 0 ? [root] : paths) {
    const found = await logRepair(io, json, fileSystem, path, { onlyCopy: true, yes: isDone, lost })
    if (found !== EXIT_OK) exitCode = found
  }
  if (isDone && exitCode === EXIT_OK && !json)
    io.note('start this broker again as it was, and the lost ones on empty disks, under their old numbers')
  return exitCode
}

/** The `unsafe-recover` command. */
export function unsafeRecoverCommand(program: Command, wiring: Wiring): void {
  const recover = program
    .command('unsafe-recover')
    .description(
      'go on with the copies of a stopped broker where most others are lost for good; loses records',
    )
    .argument('<directory>', 'its data directory', parseDirectory)
    .argument('[topic:partition...]', 'these partitions only')
    .option(
      '--lost <id,...>',
      'the brokers that are gone: only what has no leader without them goes on alone',
      collectWholes,
    )
    .option('--yes', 'do it')
    .action(
      (directory: string, partitions: string[], { yes, lost }: { yes?: boolean; lost?: readonly number[] }) =>
        wiring.local(recover, async (io, json) => {
          const { nodeFileSystem } = await import('../../src/storage/files/node-file-system.ts')
          return unsafeRecover(io, json, nodeFileSystem, directory, partitions, yes === true, lost)
        }),
    )
  wiring.example(
    recover,
    'millrace unsafe-recover /var/lib/millrace',
    'millrace unsafe-recover /var/lib/millrace orders:0 --yes',
  )
}
