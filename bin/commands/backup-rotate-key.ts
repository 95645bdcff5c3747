import type { Command } from 'commander'
import { keyIdOf, rotateKey } from '../../src/backup/repository/data-key.ts'
import { readKey, repositoryKey } from '../backup-key.ts'
import { type PlaceOptions, withPlace, withStore } from '../backup-place.ts'
import { CliError, EXIT_OK, EXIT_USAGE } from '../exit-code.ts'
import type { Io } from '../io.ts'
import type { Wiring } from '../wiring.ts'

interface RotateOptions extends PlaceOptions {
  readonly newKeyFile?: string
  readonly newKeyCommand?: string
}

async function backupRotateKey(
  io: Io,
  json: boolean,
  place: string,
  options: RotateOptions,
): Promise<number> {
  const oldKey = await repositoryKey(io, options)
  if (oldKey === null) throw new CliError('pass the current key with --key-file or --key-command', EXIT_USAGE)
  const newKey = await readKey({ keyFile: options.newKeyFile, keyCommand: options.newKeyCommand })
  if (newKey === null)
    throw new CliError('pass the new key with --new-key-file or --new-key-command', EXIT_USAGE)
  await withStore(io, place, options, (store) =>
    rotateKey(store, oldKey, newKey, (count) => io.environment.randomBytes(count)),
  )
  const keyId = keyIdOf(newKey)
  if (json) await io.out(`${JSON.stringify({ keyId })}\n`)
  else io.note(`rotated the encryption key; the repository now requires the key with ID ${keyId}`)
  return EXIT_OK
}

/** The `backup rotate-key` command. */
export function backupRotateKeyCommand(backup: Command, wiring: Wiring): void {
  const command = withPlace(backup.command('rotate-key'))
    .description('replace the encryption key of a repository without rewriting its backups')
    .option('--new-key-file <file>', 'file with the new encryption key')
    .option('--new-key-command <command>', 'shell command that prints the new encryption key')
    .action((place: string, options: RotateOptions) =>
      wiring.local(command, (io, json) => backupRotateKey(io, json, place, options)),
    )
  wiring.details(
    command,
    'Backups can continue during the rotation. If the command is interrupted, keep both keys and run it again.',
  )
  wiring.example(
    command,
    'millrace backup rotate-key /mnt/backups/orders --key-file backup.key --new-key-file new-backup.key',
  )
}
