import { closeSync, fchmodSync, fstatSync, openSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it, vi } from 'vitest'
import { FakeIo } from '../../../../test/support/fakes/fake-cli-io.ts'
import { testDirectory } from '../../../../test/support/runtime/test-directory.ts'
import { runCli } from '../../program.ts'
import { restrictToOwner, SECRET_PRINTING_COMMANDS } from './private-output.ts'

const folder = testDirectory()

it('makes an existing file private', () => {
  const fd = openSync(join(folder, 'app.env'), 'w')
  fchmodSync(fd, 0o644)
  restrictToOwner(fd)
  expect(fstatSync(fd).mode & 0o777).toBe(0o600)
  closeSync(fd)
})

/** Runs a command whose `restrictOutput` fails, so that it ends before it opens a connection. */
async function runWithSharedOutput(line: string) {
  const io = new FakeIo()
  vi.spyOn(io, 'restrictOutput').mockImplementation(() => {
    throw new Error('EPERM')
  })
  return { exitCode: await runCli(line.split(' '), io), notes: io.notes.join() }
}

it.each(SECRET_PRINTING_COMMANDS)('%s does nothing if its output cannot be made private', async (command) => {
  const name = /^(apikey|token)/.test(command) ? '' : ' shop'
  expect(await runWithSharedOutput(command + name)).toEqual({
    exitCode: 1,
    notes: expect.stringContaining('cannot make the output file private'),
  })
})

it('leaves the output of other commands alone', async () => {
  expect(await runWithSharedOutput('completion bash')).toMatchObject({ exitCode: 0 })
})

it('only the listed modules create files', () => {
  const root = join(import.meta.dirname, '../../..')
  const imports =
    /import (\* as \w+|\w+|\{[^}]*\b(open|writeFile|appendFile|copyFile|cp|createWriteStream)(Sync)?\b[^}]*\}) from 'node:fs/
  const writers = readdirSync(root, { recursive: true, encoding: 'utf8' }).filter(
    (path) => /(?<!\.test)\.ts$/.test(path) && imports.test(readFileSync(join(root, path), 'utf8')),
  )
  expect(writers.sort()).toEqual([
    // It has no secrets, and a Prometheus exporter must read it.
    'cli/backup/metrics-file.ts',
    // It opens files only for reading.
    'cli/common/io/read-file.ts',
    // It writes no secrets.
    'cli/doctor/host-checks.ts',
    // These use the mode 0600.
    'cli/profile/profile-commands.ts',
    'cli/security/secret-files.ts',
    'storage/files/node-file-system.ts',
  ])
})
