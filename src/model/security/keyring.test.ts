import { expect, it } from 'vitest'
import { formatKeyFile, Keyring, keyIdOf, parseKeyFile } from './keyring.ts'

const first = Buffer.alloc(32, 1)
const second = Buffer.alloc(32, 2)

it('a secret decrypts only with its key, in its context, and unmodified', () => {
  const keyring = new Keyring([first])
  const stored = keyring.encrypt('pässword', 'a')
  expect(keyIdOf(stored)).toBe(keyring.keyIds[0])
  expect(keyring.decrypt(stored, 'a')).toBe('pässword')
  expect(new Keyring([second, first]).decrypt(stored, 'a')).toBe('pässword')
  expect(new Keyring([second]).decrypt(stored, 'a')).toBeNull()
  expect(keyring.decrypt('pässword', 'a')).toBeNull()
  expect(keyring.decrypt(stored, 'b')).toBeNull()
  expect(keyring.decrypt(`${stored.slice(0, -8)}AAAAAAAA`, 'a')).toBeNull()
  expect(keyring.decrypt(stored.slice(0, 40), 'a')).toBeNull()
})

it('a nonce repeats only for the same secret in the same context', () => {
  const keyring = new Keyring([first])
  const nonceOf = (plaintext: string, context: string) =>
    keyring.encrypt(plaintext, context).split(':')[3]!.slice(0, 16)
  expect(new Set([nonceOf('x', 'a'), nonceOf('x', 'a'), nonceOf('y', 'a'), nonceOf('x', 'b')]).size).toBe(3)
})

it('a key file has one key per line, and is rejected as a whole if a line is malformed', () => {
  expect(parseKeyFile(formatKeyFile([first, second]))).toEqual([first, second])
  expect(parseKeyFile(`${first.toString('base64')}\r\n`)).toEqual([first])
  for (const text of ['', '# comment\n', `${formatKeyFile([first])}short\n`])
    expect(parseKeyFile(text)).toBeNull()
})
