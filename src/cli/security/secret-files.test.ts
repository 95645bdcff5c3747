import { readdirSync, readFileSync, statSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { testDirectory } from '../../../test/support/runtime/test-directory.ts'
import { CliError } from '../common/cli-error.ts'
import { SecretFiles } from './secret-files.ts'

it('renews a file with mode 600 even if a file or symbolic link occupies the temporary path', () => {
  const directory = testDirectory()
  const files = new SecretFiles(directory)
  const elsewhere = join(directory, 'elsewhere')
  writeFileSync(elsewhere, 'theirs', { mode: 0o644 })
  for (const name of ['open', 'led-away']) files.createIfMissing(name, 'old key')
  writeFileSync(join(directory, 'open.next'), '', { mode: 0o644 })
  symlinkSync(elsewhere, join(directory, 'led-away.next'))
  for (const name of ['open', 'led-away']) {
    files.replace(name, 'new key')
    const path = join(directory, name)
    expect(readFileSync(path, 'utf8')).toBe('new key')
    expect(statSync(path).mode & 0o777).toBe(0o600)
  }
  expect(readFileSync(elsewhere, 'utf8')).toBe('theirs')
})

it('hides a new directory from Git, and leaves an existing directory unchanged', () => {
  const existing = testDirectory()
  expect(readdirSync(new SecretFiles(existing).directory)).toEqual([])
  expect(new SecretFiles(join(existing, 'parent', 'new')).read('.gitignore')).toBe('*\n')
  expect(readdirSync(join(existing, 'parent'))).toEqual(['new'])
})

it.each(['/proc/none/such', ''])('rejects a directory that cannot be created: "%s"', (directory) => {
  expect(() => new SecretFiles(directory)).toThrow(CliError)
})
