import { expect, it } from 'vitest'
import { run } from '../../../../test/support/runtime/child-process.ts'
import { builtFile } from '../../../../test/support/runtime/package-root.ts'

it.runIf(process.platform === 'linux')(
  'lowers the priority of all threads, including the libuv thread pool',
  async () => {
    const program = `
    import { readdir } from 'node:fs/promises'
    import { getPriority } from 'node:os'
    import { lowerPriority } from ${JSON.stringify(builtFile('src/cli/common/io/lower-priority.js'))}
    const threads = await readdir('/proc/self/task')
    lowerPriority()
    console.log(threads.length > 1, ...new Set(threads.map((thread) => getPriority(Number(thread)))))`
    const { stdout } = await run(process.execPath, ['--input-type=module', '--eval', program])
    expect(stdout.trim()).toBe('true 19')
  },
)
