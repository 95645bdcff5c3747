import { closeSync, openSync } from 'node:fs'
import { constants } from 'node:os'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { loadPackagesExcept } from '../../../test/support/fakes/missing-packages.ts'
import { testDirectory } from '../../../test/support/runtime/test-directory.ts'
import { bindFlock } from './flock.ts'

const installed = bindFlock()
const fallback = bindFlock(loadPackagesExcept('fs-ext'))

it.each([
  ['the fallback', 'the fallback', fallback, fallback],
  ['the fallback', 'the default binding', fallback, installed],
  ['the default binding', 'the fallback', installed, fallback],
])('a lock taken by %s excludes %s until the file is closed', (_first, _second, lockFirst, lockSecond) => {
  const path = join(testDirectory(), 'lock')
  const first = openSync(path, 'w')
  const second = openSync(path, 'w')
  expect(lockFirst(first)).toBe(true)
  expect(lockSecond(second)).toBe(false)
  closeSync(first)
  expect(lockSecond(second)).toBe(true)
  closeSync(second)
})

it.each([installed, fallback])('does not report a failure as a held lock (binding %#)', (tryLock) => {
  expect(() => tryLock(2 ** 30)).toThrow('flock(2) failed with EBADF')
})

it.each(['ENOLCK', 'ENOTSUP'] as const)('names %s from a file system without locks', (name) => {
  const flockSync = () => {
    throw Object.assign(new Error(), { errno: constants.errno[name] })
  }
  expect(() => bindFlock(() => ({ flockSync }))(0)).toThrow(
    `${name}: use a file system that supports file locks`,
  )
})

it('fails with both causes if no package provides flock', () => {
  expect(() => bindFlock(loadPackagesExcept('fs-ext', 'koffi'))).toThrow(
    /^cannot lock the data directory: .*'fs-ext'; Cannot find module 'koffi'\)$/,
  )
})
