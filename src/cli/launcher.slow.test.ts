import { once } from 'node:events'
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { startBroker } from '../../test/support/brokers/broker-process.ts'
import { Child } from '../../test/support/runtime/child-process.ts'
import { builtFile } from '../../test/support/runtime/package-root.ts'
import { testDirectory } from '../../test/support/runtime/test-directory.ts'

const LAUNCHER = builtFile('bin/millrace.cjs')
const folder = testDirectory()

it('bounds the buffer for unread stderr output, and can still exit', async () => {
  const script = `
    import { processIo } from ${JSON.stringify(builtFile('src/cli/common/io/io.js'))}
    const io = processIo()
    const line = 'x'.repeat(999) + '\\n'
    let count = 0
    while (io.tryLog(line)) count++
    await io.flushLog(10)
    process.stdout.write(count + '\\n', () => process.exit(0))`
  const child = new Child(process.execPath, ['--input-type=module', '-e', script])
  child.process.stderr!.pause()
  const [count, [code]] = await Promise.all([child.nextLine(), once(child.process, 'exit')])
  expect(code).toBe(0)
  expect(Number(count)).toBeGreaterThan(1000)
  expect(Number(count)).toBeLessThan(10_000)
  child.process.stderr!.destroy()
})

describe('compiled millrace command', () => {
  it('runs a broker until SIGTERM, and exits with 0', async () => {
    const broker = await startBroker({ dataDirectory: join(folder, 'clean') })
    expect(await broker.stop()).toBe(0)
  })

  it.runIf(process.platform === 'linux')(
    'uses 16 libuv threads unless UV_THREADPOOL_SIZE is set',
    async () => {
      const counts: number[] = []
      for (const size of ['', '4']) {
        const environment: Record<string, string> = size === '' ? {} : { UV_THREADPOOL_SIZE: size }
        const broker = await startBroker({ dataDirectory: join(folder, `threads${size}`), environment })
        counts.push(readdirSync(`/proc/${broker.pid}/task`).length)
        await broker.stop()
      }
      expect(counts[0]! - counts[1]!).toBe(12)
    },
  )

  it('logs JSON lines if stderr is not a terminal', async () => {
    const child = new Child(process.execPath, [
      ...[LAUNCHER, 'start', '--data', join(folder, 'log'), '--listen', '127.0.0.1:0'],
      ...['--peer', '127.0.0.1:0', '--set', 'http.listener=none'],
    ])
    await child.waitFor('stderr', /"msg":"ready"\}\n/, 30_000)
    const { code, stdout, stderr } = await child.kill('SIGTERM')
    expect([code, stdout]).toEqual([0, ''])
    const messages = stderr
      .trim()
      .split('\n')
      .map((line) => (JSON.parse(line) as { msg: string }).msg)
    expect(messages).toEqual(['ready', 'stopping', 'stopped'])
  })

  it('keeps running after its stdout and stderr pipes close', async () => {
    const child = new Child(process.execPath, [
      ...[LAUNCHER, 'start', '--data', join(folder, 'unread'), '--listen', '127.0.0.1:0'],
      ...['--peer', '127.0.0.1:0', '--http', '127.0.0.1:0', '--log-level', 'debug'],
    ])
    const ready = await child.waitFor('stderr', /"http":"([^"]+)".*"msg":"ready"\}\n/, 30_000)
    child.process.stderr!.destroy()
    child.process.stdout!.destroy()
    const isLive = async () => (await fetch(`http://${ready[1]}/health/live`)).status
    expect(await isLive()).toBe(200)
    const ended = once(child.process, 'exit')
    child.process.kill('SIGTERM')
    expect(await ended).toEqual([0, null])
  })

  it.runIf(process.platform === 'linux')('prints a one-line error if it cannot write to stdout', async () => {
    const child = new Child('/bin/sh', [
      '-c',
      `"${process.execPath}" "${LAUNCHER}" --help > /dev/full; echo $?`,
    ])
    expect(await child.exited).toMatchObject({
      stdout: '1\n',
      stderr: expect.stringMatching(/^error: cannot write the output: ENOSPC[^\n]*\n$/),
    })
  })

  it('exits silently on a broken pipe', async () => {
    const child = new Child('/bin/sh', ['-c', `"${process.execPath}" "${LAUNCHER}" --help | true; echo done`])
    expect(await child.exited).toMatchObject({ code: 0, stdout: 'done\n', stderr: '' })
  })
})
