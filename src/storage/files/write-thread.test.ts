import { closeSync, mkdtempSync, openSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { expect, it, onTestFinished, vi } from 'vitest'
import { packageRoot } from '../../../test/support/runtime/package-root.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { WriteThread } from './write-thread.ts'

const WORKER = pathToFileURL(join(packageRoot, 'dist/bundle/write-worker.js'))

/** Returns a running thread and an open file. */
async function start(workerUrl = WORKER) {
  const directory = mkdtempSync(join(tmpdir(), 'millrace-write-'))
  const path = join(directory, 'file')
  const file = openSync(path, 'w')
  const environment = new ManualEnvironment()
  environment.defer = (callback) => void setImmediate(callback)
  const thread = new WriteThread(environment, workerUrl)
  const idle = () => environment.advance(30_000)
  onTestFinished(async () => {
    await idle()
    closeSync(file)
    rmSync(directory, { recursive: true })
  })
  const write = (parts: string[], position: number, fd = file) =>
    new Promise((resolve) =>
      thread.write(
        fd,
        parts.map((part) => Buffer.from(part)),
        position,
        (error, count) => resolve(error?.code ?? count),
      ),
    )
  await Promise.all(Array.from({ length: 2001 }, () => write([], 0)))
  await vi.waitUntil(() => thread.isRunning, 30_000)
  return { thread, write, idle, path }
}

it.each([1, 300])('writes more than a batch can hold, with sizes in steps of %i bytes', async (step) => {
  const { write, path } = await start()
  const writes = Array.from({ length: 300 }, (_, index) => [
    `<${index}`,
    '',
    'x'.repeat((index % 120) * step),
    '>',
  ])
  const lengths = writes.map((parts) => parts.join('').length)
  let end = 0
  const results = writes.map((parts, index) => {
    end += lengths[index]!
    return write(parts, end - lengths[index]!)
  })
  expect(await Promise.all(results)).toEqual(lengths)
  expect(readFileSync(path, 'latin1') === writes.flat().join('')).toBe(true)
})

it('fails only the write that has an error, with its code', async () => {
  const { write, path } = await start()
  const readOnly = openSync(path, 'r')
  const results = await Promise.all([write(['a'], 0), write(['lost'], 0, readOnly), write(['bc'], 1)])
  closeSync(readOnly)
  expect([results, readFileSync(path, 'latin1')]).toEqual([[1, 'EBADF', 2], 'abc'])
})

it('stops when idle, and continues in the thread pool', async () => {
  const { thread, write, idle } = await start()
  await idle()
  expect([thread.isRunning, await write(['a'], 0)]).toEqual([false, 1])
})

it('repeats the writes of a thread that has crashed', async () => {
  const source = `import { parentPort, workerData } from 'node:worker_threads'
    parentPort.postMessage(null); Atomics.wait(new Int32Array(workerData), 0, 0); throw new Error('crash')`
  const { thread, write, path } = await start(new URL(`data:text/javascript,${encodeURIComponent(source)}`))
  await Promise.all(Array.from({ length: 200 }, (_, position) => write(['a'], position)))
  expect([thread.isRunning, readFileSync(path, 'latin1')]).toEqual([false, 'a'.repeat(200)])
})
