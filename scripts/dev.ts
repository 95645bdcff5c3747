import { watch } from 'node:fs'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type Child, outcomeOf, startChild } from '../test/support/child.ts'
import { builtFile, packageRoot } from '../test/support/package-root.ts'
import { sleep } from '../test/support/turns.ts'

/**
 * Runs the broker of this clone with its debug log, on a directory that goes with it, and starts it anew on the same data
 * when its source has changed and compiles. Options are those of `millrace start`.
 *
 *     npm run dev -- --listen 127.0.0.1:9093 --http 127.0.0.1:9644
 */
const START_MS = 60_000
const BUILD_MS = 300_000
/** An editor, or git, may write more than one file at once. */
const WRITING_MS = 100

const data = await mkdtemp(join(tmpdir(), 'millrace-dev-'))
let running: Promise<Child | null> = Promise.resolve(null)
let isEnding = false
let changeCount = 0
let changed = (): void => {}

for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.on(signal, () => void end())
for (const folder of ['src', 'bin']) {
  watch(join(packageRoot, folder), { recursive: true }, (_event, name) => {
    if (name === null || !name.endsWith('.ts') || name.endsWith('.test.ts')) return
    changeCount++
    changed()
  })
}

while (!isEnding) {
  let builtCount = changeCount
  running = start()
  await running
  do {
    await changeAfter(builtCount)
    builtCount = changeCount
  } while (!(await isBuilt()))
  await stop()
}

async function start(): Promise<Child | null> {
  const command = [builtFile('bin/millrace.cjs'), 'start', '--data', data, '--log-level', 'debug', '--json']
  const ready = { pattern: /^\{.*"port":.*\}$/m, withinMs: START_MS }
  const next = 'it restarts when a source file changes; press Ctrl-C to stop'
  try {
    const args = [...command, ...process.argv.slice(2)]
    const { child, said } = await startChild(process.execPath, args, ready, { isShown: true })
    const { host, port } = JSON.parse(said[0]) as { host: string; port: number }
    console.log(`broker on ${host}:${port}, data in ${data}; ${next}`)
    return child
  } catch {
    console.log(`the broker failed to start; ${next}`)
    return null
  }
}

async function stop(): Promise<void> {
  const broker = await running
  await broker?.kill('SIGTERM')
}

/** Resolves when more than `count` files have changed, and none does just now. */
async function changeAfter(count: number): Promise<void> {
  while (changeCount === count)
    await new Promise<void>((resolve) => {
      changed = resolve
    })
  for (let seen = -1; seen !== changeCount; await sleep(WRITING_MS)) seen = changeCount
}

async function isBuilt(): Promise<boolean> {
  const { code, stdout, stderr } = await outcomeOf('npm', ['run', '-s', 'build'], {
    directory: packageRoot,
    timeoutMs: BUILD_MS,
  })
  if (code !== 0)
    console.log(`${stdout}${stderr}the build failed: the broker keeps running the previous build`)
  return code === 0
}

/** Once more is at once: the broker takes a second signal for that. */
async function end(): Promise<void> {
  isEnding = true
  await stop()
  await rm(data, { recursive: true, force: true })
  process.exit(0)
}
