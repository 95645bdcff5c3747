import { closeSync, openSync } from 'node:fs'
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

it('fails with both causes if no package provides flock', () => {
  expect(() => bindFlock(loadPackagesExcept('fs-ext', 'koffi'))).toThrow(
    /^cannot lock the data directory: .*'fs-ext'; Cannot find module 'koffi'\)$/,
  )
})
