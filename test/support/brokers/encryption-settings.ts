import { randomBytes } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'

/** Writes a new key file into `directory`, and returns the broker configs for encryption at rest with it. */
export function encryptionSettings(directory: string): Record<string, string> {
  const path = join(directory, 'encryption.key')
  writeFileSync(path, randomBytes(32).toString('base64'), { mode: 0o600 })
  return { 'log.encryption.key.file': path }
}
