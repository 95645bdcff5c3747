import { existsSync, readFileSync } from 'node:fs'
import { expect, it } from 'vitest'
import { testDirectory } from '../../../test/support/runtime/test-directory.ts'
import { until } from '../../../test/support/runtime/wait.ts'
import { nodeFileSystem } from '../files/node-file-system.ts'
import { readKeys } from './key-source.ts'

const KEY = Buffer.alloc(32, 7)

it('accepts a key command that writes much to stderr', async () => {
  const command = `head -c 100000 /dev/zero >&2; echo ${KEY.toString('hex')}`
  expect(await readKeys(nodeFileSystem, { command })).toEqual([KEY])
})

it('does not quote a command that it cannot run', async () => {
  await expect(readKeys(nodeFileSystem, { command: 'echo secret\0' })).rejects.toThrow(/^(?!.*secret)/)
})

it.runIf(process.platform === 'linux')('kills the descendants of a key command that hangs', async () => {
  const path = `${testDirectory()}/pid`
  const stop = new AbortController()
  const command = `sleep 600 & echo $! > ${path}.tmp; mv ${path}.tmp ${path}; wait`
  const reading = readKeys(nodeFileSystem, { command }, stop.signal)
  await until(() => existsSync(path))
  stop.abort()
  await expect(reading).rejects.toThrow('encryption key command')
  const stat = `/proc/${Number(readFileSync(path, 'utf8'))}/stat`
  await until(() => {
    try {
      return readFileSync(stat, 'utf8').includes(') Z ')
    } catch {
      return true
    }
  })
})
