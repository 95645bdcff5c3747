import { describe, expect, it } from 'vitest'
import { scramKeys } from '../../../test/support/data/scram-keys.ts'
import { PasswordVerifier } from './password-verifier.ts'

describe('concurrent password checks', () => {
  it('accept only the correct password, including its duplicates', async () => {
    const keys = await scramKeys('7')
    const checks = new PasswordVerifier(Buffer.alloc(32))
    const guesses = [...Array(20).keys(), 7, 7].map((guess) =>
      checks.verify('SCRAM-SHA-256', keys, String(guess), 'host'),
    )
    const matches = (await Promise.all(guesses)).flatMap((isMatch, index) => (isMatch ? [index] : []))
    expect(matches).toEqual([7, 20, 21])
  })
})

describe('a 1 MiB password', () => {
  it('is rejected without hashing', async () => {
    const password = 'x'.repeat(2 ** 20)
    const checks = new PasswordVerifier(Buffer.alloc(32))
    expect(checks.verify('SCRAM-SHA-256', await scramKeys(password), password, 'host')).toBe(false)
  })
})
