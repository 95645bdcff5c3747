import { resolve } from 'node:path'
import type { Environment } from '../../base/environment.ts'
import { messageOf } from '../../base/errors.ts'
import { silentLogger } from '../../base/logger.ts'
import type { EncryptionSettings } from '../../broker/encryption/broker-encryption.ts'
import { openEncryption } from '../../broker/encryption/open-encryption.ts'
import type { FileSystem } from '../../storage/files/file-system.ts'
import { type Diagnosis, ok, warn } from './host-checks.ts'

const CHECK = 'encryption'

/** Checks the key as startup does, and writes nothing. Reports nothing if encryption at rest is off. */
export async function checkEncryption(
  options: EncryptionSettings['options'],
  fileSystem: FileSystem,
  environment: Environment,
): Promise<Diagnosis[]> {
  try {
    if ((await openEncryption({ options, fileSystem, environment, logger: silentLogger })) === null) return []
  } catch (error) {
    return [{ check: CHECK, status: 'fail', message: messageOf(error) }]
  }
  const file = options.get('log.encryption.key.file')
  if (file !== null && resolve(file).startsWith(`${resolve(options.dataDirectory)}/`))
    return [
      warn(CHECK, `${file} is in the data directory, so a copy has its own key: move it to another disk`),
    ]
  return [ok(CHECK, 'the broker can start with this key')]
}
