import { chownSync, statSync, writeFileSync } from 'node:fs'
import { expect, it } from 'vitest'
import { testDirectory } from '../../../test/support/runtime/test-directory.ts'
import { withFile } from '../../storage/files/file-system.ts'
import { nodeFileSystem } from '../../storage/files/node-file-system.ts'
import { keepFileOwner } from './keep-file-owner.ts'

it.runIf(process.getuid?.() === 0)("gives the files that root creates to the broker's user", async () => {
  const data = testDirectory()
  writeFileSync(`${data}/meta.properties`, '')
  chownSync(`${data}/meta.properties`, 1234, 1235)
  const fileSystem = keepFileOwner(nodeFileSystem)
  ;(await fileSystem.lock(`${data}/.lock`, 'test')).release()
  await fileSystem.makeDirectory(`${data}/t-0`)
  await withFile(fileSystem, `${data}/t-0/file`, 'create', async () => {})
  for (const name of ['.lock', 't-0', 't-0/file'])
    expect(statSync(`${data}/${name}`)).toMatchObject({ uid: 1234, gid: 1235 })
})
