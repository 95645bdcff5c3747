import { spawnSync } from 'node:child_process'
import { mkdirSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { run } from '../../../support/runtime/child-process.ts'
import { testDirectory } from '../../../support/runtime/test-directory.ts'
import { preparePower } from './power-loss-injector.ts'

const hasGcc = spawnSync('gcc', ['--version']).status === 0

/** A program that syncs only some of its file changes. */
const PROGRAM = `
const fs = require('node:fs')
process.chdir(process.argv[1])
const root = process.argv[1] + '/'
const fd = fs.openSync(root + 'log', 'w+')
fs.writeSync(fd, 'synced', 0)
fs.fdatasyncSync(fd)
fs.writeSync(fd, 'NOT', 3)
fs.writeSync(fd, 'and more', 6)
for (const name of ['kept', 'renamed', 'deleted']) fs.closeSync(fs.openSync(root + name, 'w+'))
const here = fs.openSync(root, 'r')
fs.fsyncSync(here)
fs.closeSync(here)
fs.renameSync(root + 'renamed', root + 'another')
fs.unlinkSync(root + 'deleted')
fs.mkdirSync(root + 'new')
fs.closeSync(fs.openSync(root + 'new/file', 'w+'))
`

describe.skipIf(!hasGcc)('simulated power failure', () => {
  it('discards unsynced changes and keeps synced ones', async () => {
    const directory = testDirectory()
    const data = join(directory, 'data')
    mkdirSync(data)
    const power = preparePower(directory, () => data, null)!
    await run(process.execPath, ['-e', PROGRAM, data], { environment: power.environmentOf(1) })
    expect(readdirSync(data)).toEqual(['another', 'kept', 'log', 'new'])
    power.discardUnsynced(1, 'all')
    expect(readdirSync(data)).toEqual(['deleted', 'kept', 'log', 'renamed'])
    expect(readFileSync(join(data, 'log'), 'utf8')).toBe('synced')
  })
})
