import { expect, it } from 'vitest'
import { run } from '../test/support/child.ts'
import { builtFile } from '../test/support/package-root.ts'

it.runIf(process.platform === 'linux')(
  'all threads of a process yield, also those that write its files',
  async () => {
    const program = `
    import { readdir } from 'node:fs/promises'
    import { getPriority } from 'node:os'
    import { yieldToOthers } from ${JSON.stringify(builtFile('bin/yield-to-others.js'))}
    const threads = await readdir('/proc/self/task')
    yieldToOthers()
    console.log(threads.length > 1, ...new Set(threads.map((thread) => getPriority(Number(thread)))))`
    const { stdout } = await run(process.execPath, ['--input-type=module', '--eval', program])
    expect(stdout.trim()).toBe('true 19')
  },
)
