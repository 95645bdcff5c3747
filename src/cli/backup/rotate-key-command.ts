import { keyIdOf, rotateKey } from '../../storage/objects/data-encryption-key.ts'
import { usageError } from '../common/cli-error.ts'
import type { CommandContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { readEncryptionKey, resolveRepositoryKey } from './encryption-key.ts'
import { type RepositoryAccessOptions, withRepositoryArgument, withStore } from './repository-access.ts'

interface RotateOptions extends RepositoryAccessOptions {
  readonly newKeyFile?: string
  readonly newKeyCommand?: string
}

async function backupRotateKey(
  { io, output }: CommandContext,
  location: string,
  options: RotateOptions,
): Promise<void> {
  const oldKey = await resolveRepositoryKey(io, options)
  if (oldKey === null) throw usageError('pass the current key with --key-file or --key-command')
  const newKey = await readEncryptionKey({ keyFile: options.newKeyFile, keyCommand: options.newKeyCommand })
  if (newKey === null) throw usageError('pass the new key with --new-key-file or --new-key-command')
  await withStore(io, location, options, (store) =>
    rotateKey(store, oldKey, newKey, (count) => io.environment.randomBytes(count)),
  )
  const keyId = keyIdOf(newKey)
  await output.status(
    { key_id: keyId },
    `rotated the encryption key; the repository now requires the key with ID ${keyId}`,
  )
}

/** Registers the `backup rotate-key` command. */
export function addBackupRotateKeyCommand(backup: CliCommand): void {
  withRepositoryArgument(backup.command('rotate-key'))
    .description('replace the encryption key of a repository without rewriting its backups')
    .option('--new-key-file <file>', 'file with the new encryption key')
    .option('--new-key-command <command>', 'shell command that prints the new encryption key')
    .localAction(backupRotateKey)
    .details(
      'Backups can continue during the rotation. If the command is interrupted, keep both keys and run it again.',
    )
    .examples(
      'millrace backup rotate-key /mnt/backups/orders --key-file backup.key --new-key-file new-backup.key',
    )
}
