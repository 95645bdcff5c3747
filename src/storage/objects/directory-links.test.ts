import { createHook } from 'node:async_hooks'
import { execFileSync } from 'node:child_process'
import { mkdirSync, readdirSync, readFileSync, renameSync, symlinkSync, writeFileSync } from 'node:fs'
import { expect, it } from 'vitest'
import { testDirectory } from '../../../test/support/runtime/test-directory.ts'
import { systemEnvironment } from '../../base/environment.ts'
import type { ObjectStore } from './object-store.ts'
import { listObjects } from './object-store.ts'
import { openObjectStore } from './open-store.ts'

const lock = async (store: ObjectStore) => (await store.lock('test', 0, () => {})).release()

async function repository() {
  const path = testDirectory()
  const outside = testDirectory()
  mkdirSync(`${path}/backups`)
  writeFileSync(`${outside}/file`, 'untouched')
  return { path, outside, store: await openObjectStore(path, {}, systemEnvironment) }
}

it.each<[string, string, (store: ObjectStore) => Promise<unknown>]>([
  ['lock', 'file', lock],
  ['backups/1', 'file', (store) => store.get('backups/1', 0, 9)],
  ['backups/1.tmp', 'file', (store) => store.put('backups/1', Buffer.from('new'))],
  ['packs', '.', (store) => store.put('packs/a', Buffer.from('new'))],
  ['packs', '.', (store) => store.get('packs/file', 0, 9)],
  ['packs', '.', (store) => store.delete('packs/file')],
  ['packs', '.', (store) => listObjects(store, 'packs/')],
  ['packs', '.', lock],
])('does not follow a symbolic link (%#) at %s', async (link, target, use) => {
  const { path, outside, store } = await repository()
  symlinkSync(`${outside}/${target}`, `${path}/${link}`)
  await expect(use(store)).rejects.toThrow('not a symbolic link')
  expect(readdirSync(outside)).toEqual(['file'])
  expect(readFileSync(`${outside}/file`, 'utf8')).toBe('untouched')
})

it('does not wait for a FIFO', async () => {
  const { path, store } = await repository()
  execFileSync('mkfifo', [`${path}/backups/1`])
  await expect(store.get('backups/1', 0, 1)).rejects.toMatchObject({ kind: 'corrupt' })
})

it('accepts a repository path that is itself a symbolic link', async () => {
  const { path, outside } = await repository()
  symlinkSync(path, `${outside}/link`)
  const store = await openObjectStore(`${outside}/link`, {}, systemEnvironment)
  await lock(store)
  await store.put('packs/a', Buffer.from('new'))
  expect(readFileSync(`${path}/packs/a`, 'utf8')).toBe('new')
})

it.runIf(process.platform === 'linux')(
  'creates no file elsewhere, whenever a folder becomes a link',
  async () => {
    for (let steps = 1, isReplaced = true; isReplaced; steps++) {
      const { path, outside, store } = await repository()
      let remaining = steps
      const replaceFolder = (_id: number, type: string): void => {
        if (type !== 'FSREQCALLBACK' || --remaining !== 0) return
        renameSync(`${path}/backups`, `${path}/moved`)
        symlinkSync(outside, `${path}/backups`)
      }
      const hook = createHook({ init: replaceFolder }).enable()
      await store.put('backups/1', Buffer.from('new')).catch(() => {})
      hook.disable()
      isReplaced = remaining <= 0
      expect(readdirSync(outside)).toEqual(['file'])
    }
  },
)
