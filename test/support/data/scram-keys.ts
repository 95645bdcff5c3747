import {
  deriveScramKeys,
  type ScramKeys,
  type ScramMechanism,
  saltPassword,
} from '../../../src/protocol/scram/keys.ts'

/** Derives the SCRAM keys of a password, by default with a fixed salt. */
export async function scramKeys(
  password: string,
  mechanism: ScramMechanism = 'SCRAM-SHA-256',
  iterations = 4096,
  salt = Buffer.from('0123456789abcdef'),
): Promise<ScramKeys> {
  return deriveScramKeys(
    mechanism,
    await saltPassword(mechanism, password, salt, iterations),
    salt,
    iterations,
  )
}
