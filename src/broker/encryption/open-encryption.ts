import { OptionsError } from '../../base/options.ts'
import { checkFeatureLevel } from '../../storage/directory/directory-format.ts'
import {
  throwIfEncryptedSegment,
  throwIfKeyRequired,
} from '../../storage/encryption/unencrypted-directory.ts'
import { METADATA_TOPIC } from '../metadata/internal-topics.ts'
import type { BrokerEncryption, EncryptionSettings } from './broker-encryption.ts'

/**
 * Checks the configured key against a data directory, and writes nothing. Resolves to null if encryption is off.
 * @throws StorageError `unsupported-format` if the key is missing or wrong, or the directory's feature level is too new
 */
export async function openEncryption(
  settings: EncryptionSettings,
  path = settings.options.dataDirectory,
): Promise<BrokerEncryption | null> {
  const { options, fileSystem } = settings
  const file = options.get('log.encryption.key.file')
  const command = options.get('log.encryption.key.command')
  const names = 'log.encryption.key.file or log.encryption.key.command'
  if (file !== null && command !== null) throw new OptionsError([`set either ${names}, not both`])
  const source = file !== null ? { file } : command !== null ? { command } : null
  if (source !== null) {
    // The key ring of a newer release could look damaged.
    await checkFeatureLevel(fileSystem, path)
    return (await import('./broker-encryption.ts')).BrokerEncryption.open(settings, path, source)
  }
  await throwIfKeyRequired(fileSystem, path, names)
  // Bootstrapping reads this log before recovery checks the others.
  const metadata = `${path}/${METADATA_TOPIC}-0`
  if ((await fileSystem.stat(path))?.isDirectory && (await fileSystem.stat(metadata))?.isDirectory) {
    const last = (await fileSystem.list(metadata)).findLast((name) => name.endsWith('.log'))
    if (last !== undefined) await throwIfEncryptedSegment(fileSystem, `${metadata}/${last}`)
  }
  return null
}
