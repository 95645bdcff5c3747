import { mkdtemp, rm, symlink } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { expect, it, onTestFinished } from 'vitest'
import { FakeIo } from '../../../test/support/fakes/fake-cli-io.ts'
import { appendFlushed, openAsLeader, openDirectory } from '../../../test/support/fixtures/storage.ts'
import { nodeFileSystem as fileSystem } from '../../storage/files/node-file-system.ts'
import { forEachProcess, logCheck } from './log-commands.ts'

it('finds the data directory of a partition behind a symbolic link', async () => {
  const root = await mkdtemp(`${tmpdir()}/millrace-link-`)
  const directory = await openDirectory(fileSystem, { path: `${root}/data` })
  onTestFinished(() => directory.close().then(() => rm(root, { recursive: true })))
  await appendFlushed(await openAsLeader(directory))
  await symlink(`${root}/data/t-0`, `${root}/t-0`)
  const context = { io: new FakeIo(), json: false, fileSystem }
  await expect(forEachProcess(context, `${root}/t-0`, logCheck, {})).rejects.toThrow(/in use|running/)
})
