import { watch } from 'node:fs'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type Child, runUnchecked, startChild } from '../test/support/runtime/child-process.ts'
import { builtFile, packageRoot } from '../test/support/runtime/package-root.ts'
import { sleep } from '../test/support/runtime/wait.ts'

/**
 * Runs a development broker with debug logging and a temporary data directory. Rebuilds and restarts it on
 * the same data when the source changes. Accepts the options of `millrace start`.
 *
 *     npm run dev -- --listen 127.0.0.1:9093 --http 127.0.0.1:9644
 */
const START_MS = 60_000
const BUILD_MS = 300_000
/**
 * How long source files must stay unchanged before a rebuild. An editor or git may write several files at
 * once.
 */
const DEBOUNCE_MS = 100

const data = await mkdtemp(join(tmpdir(), 'millrace-dev-'))
let running: Promise<Child | null> = Promise.resolve(null)
let isShuttingDown = false
let changeCount = 0
let onChange = (): void => {}

for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.on(signal, () => void shutDown())
for (const folder of ['src', 'sdk/javascript/src', 'bin']) {
  watch(join(packageRoot, folder), { recursive: true }, (_event, name) => {
    if (name === null || !name.endsWith('.ts') || name.endsWith('.test.ts')) return
    changeCount++
    onChange()
  })
}

while (!isShuttingDown) {
  let builtCount = changeCount
  running = start()
  await running
  do {
    await waitForChange(builtCount)
    builtCount = changeCount
  } while (!(await tryBuild()))
  await stop()
}

async function start(): Promise<Child | null> {
  const command = [builtFile('bin/millrace.cjs'), 'start', '--data', data, '--log-level', 'debug', '--json']
  const ready = { pattern: /^\{.*"port":.*\}$/m, withinMs: START_MS }
  const hint = 'it restarts when a source file changes; press Ctrl-C to stop'
  try {
    const args = [...command, ...process.argv.slice(2)]
    const { child, match } = await startChild(process.execPath, args, ready, { isInteractive: true })
    const { host, port } = JSON.parse(match[0]) as { host: string; port: number }
    console.log(`broker on ${host}:${port}, data in ${data}; ${hint}`)
    return child
  } catch {
    console.log(`the broker failed to start; ${hint}`)
    return null
  }
}

async function stop(): Promise<void> {
  const broker = await running
  await broker?.kill('SIGTERM')
}

/** Resolves once there are more than `count` changes and the debounce period has passed. */
async function waitForChange(count: number): Promise<void> {
  while (changeCount === count)
    await new Promise<void>((resolve) => {
      onChange = resolve
    })
  for (let seen = -1; seen !== changeCount; await sleep(DEBOUNCE_MS)) seen = changeCount
}

async function tryBuild(): Promise<boolean> {
  const { code, stdout, stderr } = await runUnchecked('npm', ['run', '-s', 'build'], {
    directory: packageRoot,
    timeoutMs: BUILD_MS,
  })
  if (code !== 0)
    console.log(`${stdout}${stderr}the build failed: the broker keeps running the previous build`)
  return code === 0
}

/**
 * Stops the development broker, deletes its data and exits. A second call sends a second signal, which makes
 * the broker exit immediately.
 */
async function shutDown(): Promise<void> {
  isShuttingDown = true
  await stop()
  await rm(data, { recursive: true, force: true })
  process.exit(0)
}
