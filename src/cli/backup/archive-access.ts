import { type ArchiveReferences, checkArchiveReferences } from '../../backup/archive-references.ts'
import type { ManifestHeader } from '../../backup/repository/manifest.ts'
import type { Repository } from '../../backup/repository/repository.ts'
import { ArchiveStore } from '../../broker/archive/archive-store.ts'
import { usageError } from '../common/cli-error.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { formatCount } from '../common/io/format-quantities.ts'
import type { Io } from '../common/io/io.ts'
import { readEncryptionKey } from './encryption-key.ts'
import { parseRepositoryLocation, type RepositoryAccessOptions, withStore } from './repository-access.ts'

/** The options of a `backup` command that can read the archive of tiered storage. */
export interface ArchiveOptions extends RepositoryAccessOptions {
  readonly archive?: string
  readonly archiveKeyFile?: string
}

/** Adds `--archive` and `--archive-key-file` to a command. */
export function withArchiveOptions(command: CliCommand): CliCommand {
  return command
    .option(
      '--archive <url>',
      "archive of tiered topics, which is only read: the cluster's remote.storage.url",
      parseRepositoryLocation,
    )
    .option('--archive-key-file <file>', "file with the archive's encryption key: remote.storage.key.file")
}

/** Opens the archive that the options name, or resolves to null if they name none. Sends no request. */
export async function openArchive(io: Io, options: ArchiveOptions): Promise<ArchiveStore | null> {
  const { archive, archiveKeyFile: keyFile } = options
  if (archive === undefined && keyFile !== undefined)
    throw usageError('--archive-key-file requires --archive')
  if (archive === undefined) return null
  const key = await readEncryptionKey({ keyFile })
  return withStore(io, archive, options, async (store) => new ArchiveStore(store, key, io.environment))
}

/** Logs that backups refer to an archive, and with `--archive`, which offsets it lacks. `headers` are oldest first. */
export async function reportArchiveReferences(
  io: Io,
  repository: Repository,
  headers: readonly ManifestHeader[],
  options: ArchiveOptions,
): Promise<ArchiveReferences> {
  const references = await checkArchiveReferences(repository, headers, await openArchive(io, options))
  const { topics, damage } = references
  const outcome =
    damage === null ? 'pass --archive to check it' : `checked it: ${formatCount(damage.length, 'gap')}`
  if (topics.length > 0)
    io.log(
      `backup ${headers.at(-1)!.sequence} refers to an archive for the older records of ${formatCount(topics.length, 'tiered topic')}, so a restored broker needs the same remote.storage.url; ${outcome}`,
    )
  for (const { backup, topic, partition, startOffset, endOffset, message } of damage ?? [])
    io.log(
      `backup ${backup} lacks offsets ${startOffset} to ${endOffset - 1} of ${topic} [${partition}]: ${message}`,
    )
  return references
}
