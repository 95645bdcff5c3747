import { chmodSync, mkdirSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { recordingLogger } from '../../../test/support/fakes/recording-logger.ts'
import { testDirectory } from '../../../test/support/runtime/test-directory.ts'
import { restrictDataDirectory } from './data-directory-permissions.ts'

/**
 * Runs `restrictDataDirectory` on a new directory. Returns the resulting octal mode and the number of log
 * lines.
 */
function modeAfter(mode: number, entries: readonly string[]): [mode: string, lineCount: number] {
  const path = join(testDirectory(), 'data')
  mkdirSync(path)
  for (const name of entries)
    if (name.endsWith('/')) mkdirSync(join(path, name))
    else writeFileSync(join(path, name), '')
  chmodSync(path, mode)
  const { logger, lines } = recordingLogger('info')
  restrictDataDirectory(path, logger)
  return [(statSync(path).mode & 0o7777).toString(8), lines.length]
}

const BROKER_FILES = ['raft.journal', 'meta.properties', 'orders-0/', 'orders-1.0123-delete/']

it('restricts a world-readable data directory to its owner', () => {
  expect(modeAfter(0o755, BROKER_FILES)).toEqual(['700', 1])
  expect(modeAfter(0o755, [])).toEqual(['700', 1])
  expect(modeAfter(0o700, BROKER_FILES)).toEqual(['700', 0])
})

it('keeps the mode of a directory with custom permissions or unrelated files', () => {
  expect(modeAfter(0o750, BROKER_FILES)).toEqual(['750', 0])
  expect(modeAfter(0o1777, BROKER_FILES)).toEqual(['1777', 0])
  expect(modeAfter(0o755, [...BROKER_FILES, 'www/'])).toEqual(['755', 0])
  expect(modeAfter(0o755, ['notes.txt'])).toEqual(['755', 0])
  restrictDataDirectory('/nowhere/data', recordingLogger('info').logger)
})
